//! Reads passwords from a terminal, standard input or a file.

use std::io::{self, BufRead, IsTerminal, Read};
use std::path::Path;

use ring_support::input;
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

use crate::error::CliError;
use crate::output::print_note;
use crate::text;

/// Prompts for a password on a terminal. Otherwise, reads the first line of standard input.
pub fn read_password(username: &str) -> Result<String, CliError> {
    let stdin = io::stdin();
    if !stdin.is_terminal() {
        return read_line();
    }
    print_note(&format!("password of '{username}':"));
    let failed = |error: rustix::io::Errno| CliError::Input("the terminal", error.into());
    let before = tcgetattr(&stdin).map_err(failed)?;
    let mut quiet = before.clone();
    quiet.local_modes.remove(LocalModes::ECHO);
    tcsetattr(&stdin, OptionalActions::Flush, &quiet).map_err(failed)?;
    let line = read_line();
    tcsetattr(&stdin, OptionalActions::Flush, &before).map_err(failed)?;
    line
}

fn read_line() -> Result<String, CliError> {
    let mut line = String::new();
    let failed = |error| CliError::Input("standard input", error);
    let count = io::stdin().lock().take(input::MAX_SETTINGS as u64).read_line(&mut line).map_err(failed)?;
    if count == 0 {
        return Err(failed(io::ErrorKind::UnexpectedEof.into()));
    }
    let line = line.strip_prefix('\u{feff}').unwrap_or(&line);
    Ok(line.trim_end_matches(['\r', '\n']).to_owned())
}

/// Reads a password from a file, without the last line ending and the byte order mark.
///
/// # Errors
/// [`CliError::Read`] if the file cannot be read, [`CliError::Config`] if it is empty or not text.
pub fn password_file(path: &Path) -> Result<String, CliError> {
    let bytes = input::read(path).map_err(|source| CliError::Read { path: path.to_owned(), source })?;
    let text = text::decode(bytes).map_err(|message| CliError::Config { path: path.to_owned(), message })?;
    let text = text::without_line_ending(&text).to_owned();
    if text.is_empty() {
        let message = "the password file is empty: write the password into it".to_owned();
        return Err(CliError::Config { path: path.to_owned(), message });
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(content: &[u8]) -> Result<String, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, content).unwrap();
        let path = file.path().display().to_string();
        password_file(file.path()).map_err(|error| error.to_string().replace(&path, "FILE"))
    }

    #[test]
    fn one_line_end_is_not_part_of_a_password() {
        assert_eq!(read(b" a b \n"), Ok(" a b ".to_owned()));
        assert_eq!(read(b"a\r\n"), Ok("a".to_owned()));
        assert_eq!(read(b"a\n\n"), Ok("a\n".to_owned()));
        assert_eq!(read(b"a"), Ok("a".to_owned()));
    }

    #[test]
    fn windows_editor_artifacts_are_removed_from_a_password() {
        assert_eq!(read(b"\xef\xbb\xbfhush\r\n"), Ok("hush".to_owned()));
        assert_eq!(read(b"\xff\xfeh\x00i\x00\r\x00\n\x00"), Ok("hi".to_owned()));
    }

    #[test]
    fn a_file_without_a_password_is_reported() {
        for empty in [&b""[..], b"\n", b"\r\n"] {
            assert_eq!(read(empty), Err("FILE: the password file is empty: write the password into it".to_owned()));
        }
        assert_eq!(read(b"\xfc"), Err("FILE: byte 1 (line 1) is not UTF-8: save it as UTF-8".to_owned()));
        let missing = password_file(Path::new("/nowhere/at/all")).unwrap_err().to_string();
        assert_eq!(missing, "cannot read /nowhere/at/all: No such file or directory");
    }
}
