//! Text in shell commands.

/// One word that a POSIX shell passes on unchanged.
pub fn shell_quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
