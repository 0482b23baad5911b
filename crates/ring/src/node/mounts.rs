//! Reads the mount table of this process.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;

pub(super) struct Mount {
    pub(super) path: PathBuf,
    pub(super) file_system: String,
}

/// Parses the content of `/proc/self/mountinfo`.
pub(super) fn parse(table: &[u8]) -> impl Iterator<Item = Mount> {
    table.split(|byte| *byte == b'\n').filter_map(|line| {
        let mut fields = line.split(|byte| *byte == b' ');
        let path = unescape(fields.nth(4)?);
        let file_system = fields.skip_while(|field| *field != b"-").nth(1)?;
        Some(Mount { path, file_system: String::from_utf8_lossy(file_system).into_owned() })
    })
}

/// The kernel writes white space and backslashes as a backslash with three octal digits.
fn unescape(field: &[u8]) -> PathBuf {
    let mut parts = field.split(|byte| *byte == b'\\');
    let mut bytes = parts.next().unwrap_or_default().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at(part.len().min(3));
        bytes.extend(str::from_utf8(digits).ok().and_then(|digits| u8::from_str_radix(digits, 8).ok()));
        bytes.extend(rest);
    }
    OsString::from_vec(bytes).into()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_mount_point_can_contain_spaces() {
        let found: Vec<_> = super::parse(b"36 25 8:1 / /srv/my\\040disk rw shared:1 - ext4 /dev/sda1 rw\n").collect();
        assert_eq!((found[0].path.to_str(), found[0].file_system.as_str()), (Some("/srv/my disk"), "ext4"));
    }
}
