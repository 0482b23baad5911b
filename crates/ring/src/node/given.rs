//! A setting from the environment or the configuration. The environment has priority.

/// The text of a setting, if there is one, and the name of its source.
pub(super) struct Given(Option<String>, String);

impl Given {
    pub(super) fn new(variable: &dyn Fn(&str) -> Option<String>, name: &str, key: String, configured: Option<String>) -> Self {
        match variable(name) {
            Some(text) => Self(Some(text), name.to_owned()),
            None => Self(configured, key),
        }
    }

    pub(super) fn parse<T>(self, expected: &str, parse: impl Fn(&str) -> Option<T>) -> Result<Option<T>, String> {
        let Self(text, source) = self;
        text.map(|text| parse(&text).ok_or_else(|| format!("{source}: '{text}' is invalid; use {expected}"))).transpose()
    }
}
