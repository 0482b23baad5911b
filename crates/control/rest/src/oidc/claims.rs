//! Reads and compares the claims of an ID token.

use serde_json::{Map, Value};

/// The claims that say that the issuer has verified `email`. Entra ID has only the second one.
pub(crate) const EMAIL_PROOFS: [&str; 2] = ["email_verified", "xms_edov"];

#[derive(Clone, Debug, Default, serde::Deserialize)]
#[serde(transparent)]
pub(crate) struct Claims(pub(crate) Map<String, Value>);

impl Claims {
    /// A dot can separate the names of nested objects, or be a part of a name, as in `kubernetes.io.namespace`.
    pub(crate) fn get(&self, path: &str) -> Option<&Value> {
        fn find<'a>(object: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
            let mut dots = path.match_indices('.');
            object.get(path).or_else(|| dots.find_map(|(at, _)| find(object.get(&path[..at])?.as_object()?, &path[at + 1..])))
        }
        find(&self.0, path).filter(|value| !value.is_null())
    }

    /// A claim with a single value. Issuers differ in whether they quote numbers and booleans.
    pub(crate) fn text(&self, path: &str) -> Option<String> {
        self.get(path).and_then(scalar)
    }

    /// The value of a claim, or those in its list.
    pub(crate) fn values(&self, path: &str) -> Vec<String> {
        match self.get(path) {
            Some(Value::Array(list)) => list.iter().filter_map(scalar).collect(),
            single => single.and_then(scalar).into_iter().collect(),
        }
    }

    pub(crate) fn matches(&self, path: &str, patterns: &[String]) -> bool {
        let fits =
            |value: &str, pattern: &str| pattern.strip_suffix('*').map_or(value == pattern, |start| value.starts_with(start));
        self.values(path).iter().any(|value| patterns.iter().any(|pattern| fits(value, pattern)))
    }

    /// With many providers, people can enter any address.
    pub(crate) fn has_verified_email(&self) -> bool {
        EMAIL_PROOFS.iter().any(|name| self.text(name).is_some_and(|value| value == "true"))
    }

    /// Adds the claims that are still missing.
    pub(crate) fn complete(&mut self, mut other: Self) {
        // A proof describes only the address beside it.
        match self.get("email") {
            None => self.0.retain(|name, _| !EMAIL_PROOFS.contains(&name.as_str())),
            own if own != other.get("email") => other.0.retain(|name, _| !EMAIL_PROOFS.contains(&name.as_str())),
            Some(_) => {}
        }
        for (name, value) in other.0 {
            self.0.entry(name).or_insert(value);
        }
    }
}

fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn claims(value: Value) -> Claims {
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn a_pattern_matches_a_whole_value_of_any_type() {
        let found = claims(json!({
            "id": 74, "protected": true, "ref": "refs/tags/v1", "groups": ["ops", "shop-devs"], "none": null,
            "kubernetes.io": { "pod": { "name": "web" } }, "https://a.test/roles": ["admin"],
        }));
        for (name, pattern, expected) in [
            ("id", "74", true),
            ("id", "7", false),
            ("protected", "true", true),
            ("ref", "refs/tags/*", true),
            ("ref", "refs/*/v1", false),
            ("ref", "REFS/TAGS/V1", false),
            ("groups", "shop-devs", true),
            ("groups", "shop", false),
            ("none", "*", false),
            ("absent", "*", false),
            ("kubernetes.io", "*", false),
            ("kubernetes.io.pod.name", "web", true),
            ("https://a.test/roles", "admin", true),
        ] {
            assert_eq!(found.matches(name, &[pattern.to_owned()]), expected, "{name}={pattern}");
        }
    }

    #[test]
    fn the_verification_of_one_address_does_not_cover_another() {
        for (own, other, expected) in [
            (json!({ "email": "a" }), json!({ "email": "b", "email_verified": true }), false),
            (json!({ "email_verified": true }), json!({ "email": "b" }), false),
            (json!({ "email": "a" }), json!({ "email": "a", "email_verified": "true" }), true),
            (json!({ "xms_edov": true }), json!({ "email": "b" }), false),
            (json!({ "email": "a", "xms_edov": true }), json!({}), true),
            (json!({}), json!({ "email": "b", "email_verified": true }), true),
        ] {
            let mut all = claims(own);
            all.complete(claims(other));
            assert_eq!(all.has_verified_email(), expected, "{all:?}");
        }
    }
}
