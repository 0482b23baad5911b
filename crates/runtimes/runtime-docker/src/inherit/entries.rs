//! Selects entries of a tar stream. They pass unchanged, so they keep their owners, times and attributes.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use tar::{Builder, EntryType, Header};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, copy_buf, sink};

const BLOCK: usize = 512;
/// The limit of the engines for a long name or the attributes of an entry.
const MAX_EXTENSION: u64 = 1 << 20;

struct Entry {
    /// The header, after those of its extensions.
    head: Vec<u8>,
    path: PathBuf,
    is_folder: bool,
    /// The length of the content with its padding.
    length: u64,
}

/// Writes an archive with the `wanted` paths that `allows` accepts. It reads only up to the last of them.
pub(super) async fn select(
    input: impl AsyncRead + Unpin,
    mut output: impl AsyncWrite + Unpin,
    mut wanted: BTreeSet<PathBuf>,
    allows: impl Fn(&Path, bool) -> bool,
) -> io::Result<()> {
    let mut input = BufReader::with_capacity(super::BUFFER_BYTES, input);
    while !wanted.is_empty()
        && let Some(entry) = next(&mut input).await?
    {
        let mut content = (&mut input).take(entry.length);
        let copied = if wanted.remove(&entry.path) && allows(&entry.path, entry.is_folder) {
            output.write_all(&entry.head).await?;
            copy_buf(&mut content, &mut output).await?
        } else {
            copy_buf(&mut content, &mut sink()).await?
        };
        if copied < entry.length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    output.write_all(&[0; 2 * BLOCK]).await
}

/// None at the mark for the end. A stream without this mark is incomplete.
async fn next(input: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Entry>> {
    let (mut head, mut long_name, mut long_size) = (Vec::new(), None, None);
    loop {
        let mut block = [0; BLOCK];
        input.read_exact(&mut block).await?;
        if block == [0; BLOCK] {
            return Ok(None);
        }
        head.extend(block);
        let header = Header::from_byte_slice(&block);
        let (kind, size) = (header.entry_type(), header.entry_size()?);
        if !matches!(kind, EntryType::XHeader | EntryType::GNULongName | EntryType::GNULongLink) {
            let path = listed_path(&long_name.unwrap_or_else(|| header.path_bytes().into_owned()));
            let length = if kind.is_file() { long_size.unwrap_or(size).next_multiple_of(BLOCK as u64) } else { 0 };
            return Ok(Some(Entry { head, path, is_folder: kind.is_dir(), length }));
        }
        if size > MAX_EXTENSION {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let (start, size) = (head.len(), size as usize);
        head.resize(start + size.next_multiple_of(BLOCK), 0);
        input.read_exact(&mut head[start..]).await?;
        let data = &head[start..start + size];
        if kind == EntryType::GNULongName {
            long_name = data.split(|byte| *byte == 0).next().map(<[u8]>::to_vec);
        } else if kind == EntryType::XHeader {
            long_name = pax_value(data, b"path=").map(<[u8]>::to_vec).or(long_name);
            long_size = pax_value(data, b"size=").and_then(number);
        }
    }
}

/// Records have the form `LENGTH KEY=VALUE\n`. A value can contain line ends, so only the length separates them.
fn pax_value<'a>(mut records: &'a [u8], key: &[u8]) -> Option<&'a [u8]> {
    loop {
        let digits = records.iter().position(|byte| *byte == b' ')?;
        let (record, rest) = records.split_at_checked(number(&records[..digits])?)?;
        if let Some(value) = record.get(digits + 1..)?.strip_prefix(key) {
            return value.strip_suffix(b"\n");
        }
        records = rest;
    }
}

fn number<T: std::str::FromStr>(digits: &[u8]) -> Option<T> {
    str::from_utf8(digits).ok()?.parse().ok()
}

/// A name as in the list of changes, whose JSON replaces each byte that is no UTF-8.
fn listed_path(name: &[u8]) -> PathBuf {
    let text: String =
        name.utf8_chunks().map(|part| part.valid().to_owned() + &"\u{fffd}".repeat(part.invalid().len())).collect();
    Path::new("/").join(text)
}

pub(super) fn link_to_itself(path: &Path) -> io::Result<Vec<u8>> {
    let (name, mut header) = (path.strip_prefix("/").unwrap_or(path), Header::new_gnu());
    header.set_entry_type(EntryType::Link);
    header.set_size(0);
    let mut archive = Builder::new(Vec::new());
    archive.append_link(&mut header, name, name)?;
    archive.into_inner()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn archive(names: &[&str]) -> Vec<u8> {
        let mut archive = Builder::new(Vec::new());
        for name in names {
            let mut header = Header::new_gnu();
            header.set_size(3);
            archive.append_data(&mut header, name, &b"abc"[..]).unwrap();
        }
        archive.into_inner().unwrap()
    }

    async fn selected(input: &[u8], names: &[&str]) -> io::Result<Vec<u8>> {
        let (mut output, wanted) = (Vec::new(), names.iter().map(|name| Path::new("/").join(name)).collect());
        select(input, &mut output, wanted, |path, _| !path.ends_with("refused")).await.map(|()| output)
    }

    #[tokio::test]
    async fn only_wanted_entries_pass() {
        let long = "long/".repeat(40) + "name";
        let input = archive(&["a", &long, "b", "refused", "c"]);
        assert_eq!(selected(&input, &[&long, "refused", "c", "socket"]).await.unwrap(), archive(&[&long, "c"]));
    }

    #[tokio::test]
    async fn an_incomplete_export_is_an_error() {
        for length in [0, 100, BLOCK + 1, 2 * BLOCK, 3 * BLOCK + 1] {
            assert!(selected(&archive(&["a", "b"])[..length], &["b"]).await.is_err(), "{length}");
        }
    }
}
