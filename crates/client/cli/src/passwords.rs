//! Hides passwords of the environment in output for people, which ends up in screenshots and in the logs of pipelines.

use ring_types::is_password_name;
use serde_json::Value;

const HIDDEN: &str = "(hidden)";

/// The value of a variable, without what its name or the form of a URL marks as a password.
pub(crate) fn hide(name: &str, value: &str) -> String {
    if is_password_name(name) && !value.is_empty() {
        return HIDDEN.to_owned();
    }
    let in_url = value.split_once("://").and_then(|(scheme, rest)| {
        let (login, host) = rest.rsplit_once('@')?;
        let (user, _) = login.split_once(':').filter(|(user, _)| !user.contains('/'))?;
        Some(format!("{scheme}://{user}:{HIDDEN}@{host}"))
    });
    in_url.unwrap_or_else(|| value.to_owned())
}

/// Hides the passwords in the field of a manifest at `path`.
pub(crate) fn hide_in_field(path: &str, value: &Value) -> Value {
    match (path.strip_prefix("environment."), value) {
        (Some(name), Value::String(text)) => hide(name, text).into(),
        (None, Value::Object(all)) if path == "environment" => {
            all.iter().map(|(name, one)| (name.clone(), hide_in_field(&format!("{path}.{name}"), one))).collect()
        }
        _ => value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_urls_show_a_password() {
        for (name, value, shown) in [
            ("PGPASSWORD", "a", HIDDEN),
            ("secret_key_base", "a", HIDDEN),
            ("DB_PASSWORD_FILE", "/run/secrets/db", "/run/secrets/db"),
            ("KEYBOARD", "de", "de"),
            ("DATABASE_URL", "postgres://shop:p@ss@db/shop", "postgres://shop:(hidden)@db/shop"),
            ("SITE", "https://example.test/@ann", "https://example.test/@ann"),
        ] {
            assert_eq!(hide(name, value), shown);
        }
    }
}
