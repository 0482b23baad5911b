//! The records of extension headers: `LENGTH KEY=VALUE\n`, as POSIX defines them for `pax`.

use std::collections::BTreeMap;
use std::str::FromStr;

use crate::attributes::is_portable;
use crate::error::{Error, Result, ensure, quoted};
use crate::inode::Time;

const ATTRIBUTE: &[u8] = b"SCHILY.xattr.";
const SECOND: i128 = 1_000_000_000;
/// Each key costs more memory than its bytes. Linux lists fewer attributes for one file.
const MAX_KEYS: usize = 16_384;

#[derive(Clone, Default)]
pub(super) struct Records(BTreeMap<Vec<u8>, Vec<u8>>);

impl Records {
    pub(super) fn get(&self, key: &str) -> Option<&[u8]> {
        self.0.get(key.as_bytes()).map(Vec::as_slice).filter(|value| !value.is_empty())
    }

    pub(super) fn number(&self, key: &str) -> Result<Option<u64>> {
        self.get(key).map(number).transpose()
    }

    pub(super) fn set(&mut self, key: &str, value: impl Into<Vec<u8>>) {
        self.0.insert(key.into(), value.into());
    }

    pub(super) fn parse(&mut self, mut text: &[u8]) -> Result<()> {
        while !text.is_empty() {
            let (key, value) = take_record(&mut text).ok_or_else(|| Error::new("an extension header is damaged"))?;
            if matches!(key, b"GNU.sparse.offset" | b"GNU.sparse.numbytes") {
                // Sparse format 0.0 repeats these keys, and format 0.1 joins their values.
                let map = self.0.entry(b"GNU.sparse.map".into()).or_default();
                map.extend((!map.is_empty()).then_some(b','));
                map.extend(value);
            } else {
                self.0.insert(key.into(), value.into());
            }
            ensure(self.0.len() <= MAX_KEYS, "an extension header is too large")?;
        }
        Ok(())
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut text = Vec::new();
        for (key, value) in &self.0 {
            // The length includes its own digits.
            let digits = |number: usize| number.ilog10() as usize + 1;
            let rest = key.len() + value.len() + " =\n".len();
            let length = rest + digits(rest + digits(rest));
            text.extend([length.to_string().as_bytes(), b" ", key, b"=", value, b"\n"].concat());
        }
        text
    }

    pub(super) fn set_modified(&mut self, time: Time) {
        let total = i128::from(time.seconds) * SECOND + i128::from(time.nanoseconds);
        let sign = if total < 0 { "-" } else { "" };
        self.set("mtime", format!("{sign}{}.{:09}", total.abs() / SECOND, total.abs() % SECOND));
    }

    pub(super) fn modified(&self) -> Result<Option<Time>> {
        let Some(text) = self.get("mtime") else { return Ok(None) };
        let (whole, fraction) = split_once(text, b'.').unwrap_or((text, b""));
        let digits: Vec<u8> = whole.iter().chain(fraction.iter().chain(b"000000000").take(9)).copied().collect();
        let total: i128 = number(&digits)?;
        let seconds = total.div_euclid(SECOND).try_into().map_err(|_| Error::new("the modification time is invalid"))?;
        Ok(Some(Time { seconds, nanoseconds: total.rem_euclid(SECOND) as u32 }))
    }

    pub(super) fn set_extended(&mut self, extended: BTreeMap<Vec<u8>, Vec<u8>>) {
        for (name, value) in extended {
            let name = substitute(&substitute(&name, b"%", b"%25"), b"=", b"%3D");
            self.0.insert([ATTRIBUTE, &name].concat(), value);
        }
    }

    pub(super) fn attributes(&self) -> impl Iterator<Item = (Vec<u8>, &Vec<u8>)> {
        self.0.iter().filter_map(|(key, value)| {
            let name = key.strip_prefix(ATTRIBUTE).filter(|name| is_portable(name))?;
            Some((substitute(&substitute(name, b"%3D", b"="), b"%25", b"%"), value))
        })
    }

    /// Like [`Self::attributes`], but fails if they would lose an ACL.
    pub(super) fn extended(&self) -> Result<BTreeMap<Vec<u8>, Vec<u8>>> {
        let extended: BTreeMap<_, _> = self.attributes().map(|(name, value)| (name, value.clone())).collect();
        // The text of an ACL names the users of another host. An access ACL without a mask only repeats the mode.
        let has_access = self.get("SCHILY.acl.access").is_some_and(|text| text.windows(5).any(|word| word == b"mask:"));
        let has_default = self.get("SCHILY.acl.default").is_some();
        for (has_text, name) in [(has_access, "system.posix_acl_access"), (has_default, "system.posix_acl_default")] {
            ensure(
                !has_text || extended.contains_key(name.as_bytes()),
                "the access control list is stored only as text; create the archive with --xattrs and without --acls",
            )?;
        }
        Ok(extended)
    }
}

pub(super) fn number<T: FromStr>(text: &[u8]) -> Result<T> {
    let parsed = str::from_utf8(text).ok().and_then(|text| text.parse().ok());
    parsed.ok_or_else(|| Error::new(format!("the archive contains the invalid number {}", quoted(text))))
}

/// Only the length delimits a record, because a value can contain line breaks.
fn take_record<'a>(text: &mut &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
    let (length, _) = split_once(text, b' ')?;
    let record = text.split_off(..number::<usize>(length).ok()?)?;
    split_once(record.get(length.len() + 1..)?.strip_suffix(b"\n")?, b'=')
}

fn split_once(text: &[u8], separator: u8) -> Option<(&[u8], &[u8])> {
    text.iter().position(|&byte| byte == separator).map(|index| (&text[..index], &text[index + 1..]))
}

fn substitute(mut text: &[u8], from: &[u8], to: &[u8]) -> Vec<u8> {
    let mut result = Vec::new();
    while !text.is_empty() {
        let (part, rest) = text.strip_prefix(from).map_or(text.split_at(1), |rest| (to, rest));
        result.extend(part);
        text = rest;
    }
    result
}
