//! Recognises passwords that a manifest has as literal text, by their usual names.

use super::passwords::is_password_name;
use super::private::NOT_SHOWN;

/// The ends of names in a text. There are fewer than for variables, because `key` and `pass` are common in configuration files.
const ENDINGS: [&str; 11] =
    ["password", "passphrase", "passwd", "pwd", "secret", "token", "apikey", "api_key", "api-key", "requirepass", "masterauth"];
const KEY_FILES: [&str; 6] = [".env", ".p12", ".pfx", ".jks", "htpasswd", ".pgpass"];

/// Whether the name of a file or its content marks all of it as secret.
pub(super) fn is_key_file(path: &str, content: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    let has_name = is_password_name(name) || name.starts_with(".env.") || KEY_FILES.iter().any(|end| name.ends_with(end));
    has_name || content.contains("PRIVATE KEY-----")
}

/// Follows the words of a command, and finds the passwords among them.
#[derive(Default)]
pub(super) struct Arguments {
    expects_password: bool,
    has_redis: bool,
    has_mysql: bool,
}

impl Arguments {
    pub(super) fn is_password(&mut self, word: &str) -> bool {
        let is_password = self.expects_password || (self.has_mysql && word.len() > 2 && word.starts_with("-p"));
        let program = word.rsplit('/').next().unwrap_or(word);
        self.has_redis |= matches!(program, "redis-cli" | "valkey-cli");
        self.has_mysql |= program.starts_with("mysql") || program.starts_with("mariadb");
        self.expects_password = is_password_option(word) || (self.has_redis && word == "-a");
        is_password
    }
}

/// The start of a password in a line with a command.
fn argument_value(line: &str) -> Option<usize> {
    let (mut arguments, mut start) = (Arguments::default(), 0);
    for piece in line.split_inclusive(char::is_whitespace) {
        let word = piece.trim_end();
        if !word.is_empty() && arguments.is_password(word) && !is_reference(word.trim_start_matches("-p")) {
            return Some(start);
        }
        start += piece.len();
    }
    None
}

/// Whether the argument after this one is a password.
fn is_password_option(argument: &str) -> bool {
    argument.starts_with("--") && !argument.starts_with("--no-") && !argument.contains('=') && has_ending(argument)
}

fn has_ending(name: &str) -> bool {
    let ends_with =
        |end: &&str| name.len() >= end.len() && name.as_bytes()[name.len() - end.len()..].eq_ignore_ascii_case(end.as_bytes());
    name != "PWD" && ENDINGS.iter().any(ends_with)
}

/// Hides the password of each address, and the rest of each line after the name of a password.
pub fn hide_passwords(text: &str) -> String {
    let hide = |line: &str| {
        let (shown, end) = match named_value(line).into_iter().chain(argument_value(line)).min() {
            Some(start) => (&line[..start], [NOT_SHOWN, &line[line.trim_end().len()..]].concat()),
            None => (line, String::new()),
        };
        shown.split_inclusive(char::is_whitespace).map(hide_login).chain([end]).collect::<String>()
    };
    text.split_inclusive('\n').map(hide).collect()
}

/// The start of the value in `password=…`, `"password": …` or `requirepass …`.
fn named_value(line: &str) -> Option<usize> {
    let is_in_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
    let mut end = 0;
    for piece in line.split_inclusive(|c| !is_in_name(c)) {
        let name = piece.trim_end_matches(|c| !is_in_name(c));
        let rest = &line[end + name.len()..];
        end += piece.len();
        if !has_ending(name) {
            continue;
        }
        let needs_no_sign = rest.starts_with(' ') && matches!(name, "requirepass" | "masterauth");
        let assigned = rest.trim_start_matches(['"', '\'', ' ']).strip_prefix(['=', ':']);
        // A reference to a variable is no password.
        let value = assigned.or(needs_no_sign.then_some(rest)).map(str::trim_start);
        if let Some(value) = value.filter(|value| !value.is_empty() && !is_reference(value)) {
            return Some(line.len() - value.len());
        }
    }
    None
}

fn is_reference(value: &str) -> bool {
    let name = value.trim_start_matches(['"', '\'']).strip_prefix('$').map(|name| name.trim_start_matches('{'));
    name.is_some_and(|name| name.len() > 1 && name.bytes().take(2).all(|byte| byte.is_ascii_uppercase() || byte == b'_'))
}

/// Handles `scheme://user:password@host`, and `user:password@tcp(host)` of Go.
fn hide_login(word: &str) -> String {
    let start = word.find("://").map(|at| at + 3).or_else(|| word.contains("@tcp(").then_some(0));
    let hidden = start.and_then(|start| {
        let (login, host) = word[start..].rsplit_once('@')?;
        let (user, _) = login.split_once(':').filter(|(user, password)| !user.contains('/') && !is_reference(password))?;
        Some(format!("{}{user}:{NOT_SHOWN}@{host}", &word[..start]))
    });
    hidden.unwrap_or_else(|| word.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_names_and_addresses_show_a_password() {
        for (text, shown) in [
            ("postgres://shop:p@ss@db/shop", "postgres://shop:*@db/shop"),
            ("redis://:abc@cache", "redis://:*@cache"),
            ("shop:abc@tcp(db:3306)/shop", "shop:*@tcp(db:3306)/shop"),
            ("jdbc:postgresql://db/shop?user=ann&password=a b", "jdbc:postgresql://db/shop?user=ann&password=*"),
            ("Server=db;Pwd=abc;Pooling=true", "Server=db;Pwd=*"),
            ("redis-server --requirepass abc", "redis-server --requirepass *"),
            ("port 1\r\nrequirepass äbc\r\nsave 60\n", "port 1\r\nrequirepass *\r\nsave 60\n"),
            ("{\"client_secret\": \"abc\"}", "{\"client_secret\": *"),
            ("redis-cli -a abc ping", "redis-cli -a *"),
            ("mysqladmin ping -uroot -pabc", "mysqladmin ping -uroot *"),
            ("password: $2y$10$abc", "password: *"),
        ] {
            assert_eq!(hide_passwords(text), shown.replace('*', NOT_SHOWN));
        }
        for text in [
            "https://example.test/@ann",
            "proxy_pass http://web:80;",
            "key: value",
            "ls -a -p /data",
            "password:\n",
            "the password is elsewhere",
            "psql --no-password shop",
            "--password-file=/run/secrets/db",
            "PGPASSWORD=\"$DB_PASSWORD\" psql",
        ] {
            assert_eq!(hide_passwords(text), text);
        }
    }
}
