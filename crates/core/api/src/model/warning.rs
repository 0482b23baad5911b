//! Warnings in replies. Each has a text for people and a kind for programs.

use std::borrow::Cow;
use std::fmt;
use std::ops::{Deref, DerefMut};

use serde::{Deserialize, Serialize};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

/// What a warning is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum WarningKind {
    /// A field of the manifest has no effect.
    IgnoredField,
    /// A step of a schedule does not give equal intervals.
    ScheduleStep,
    /// A secret does not exist yet. The subject is its name.
    MissingSecret,
    /// A config, one of its keys, or a volume does not exist yet.
    MissingObject,
    /// A rollback deletes a job that has not started.
    Removal,
    /// The nodes limit where the instances can run.
    Placement,
    /// The deployment gets other resources or another number of instances than the manifest has.
    Resources,
    /// With `anonymous_volumes: replace`, the new version starts with empty anonymous volumes.
    AnonymousVolume,
    /// Instances can start without their data, or damage it.
    Data,
    /// A backup is unused or doubtful.
    Backup,
    /// The image can differ from the one that was tested.
    Image,
    /// The update has a canary, is cancelled, or is not complete.
    Update,
    /// A rollback does not restore a part of the release.
    NotRestored,
    /// The caller may not read a part of the result.
    Hidden,
    /// A kind that this program does not know.
    #[serde(other)]
    Other,
}

/// A risk or a side effect of a request that has succeeded. It dereferences to its text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Warning {
    /// What it is about.
    pub kind: WarningKind,
    /// The name of the object, for the kinds that have one.
    pub subject: Option<String>,
    /// A sentence for people. It can change with each release.
    pub text: String,
}

impl Warning {
    /// A warning without a subject.
    pub fn new(kind: WarningKind, text: impl Into<String>) -> Self {
        Self { kind, subject: None, text: text.into() }
    }
}

impl Deref for Warning {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// The warnings of an object. In JSON, they are the two lists `warnings` and `warning_details` of that object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "WarningLists", into = "WarningLists")]
pub struct Warnings(Vec<Warning>);

impl Warnings {
    /// Warnings of one kind.
    pub fn of(kind: WarningKind, texts: impl IntoIterator<Item = String>) -> Self {
        texts.into_iter().map(|text| Warning::new(kind, text)).collect()
    }

    /// Appends warnings of one kind.
    pub fn add(&mut self, kind: WarningKind, texts: impl IntoIterator<Item = String>) {
        self.0.extend(Self::of(kind, texts));
    }

    /// The sentences for people.
    pub fn texts(&self) -> Vec<String> {
        self.0.iter().map(|warning| warning.text.clone()).collect()
    }
}

impl Deref for Warnings {
    type Target = Vec<Warning>;

    fn deref(&self) -> &Vec<Warning> {
        &self.0
    }
}

impl DerefMut for Warnings {
    fn deref_mut(&mut self) -> &mut Vec<Warning> {
        &mut self.0
    }
}

impl FromIterator<Warning> for Warnings {
    fn from_iter<I: IntoIterator<Item = Warning>>(warnings: I) -> Self {
        Self(warnings.into_iter().collect())
    }
}

impl IntoIterator for Warnings {
    type Item = Warning;
    type IntoIter = std::vec::IntoIter<Warning>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'a> IntoIterator for &'a Warnings {
    type Item = &'a Warning;
    type IntoIter = std::slice::Iter<'a, Warning>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter()
    }
}

/// Risks and side effects that the other fields do not show.
#[derive(Serialize, Deserialize, ToSchema)]
struct WarningLists {
    /// Sentences for people. They can change with each release.
    #[serde(default)]
    warnings: Vec<String>,
    /// The kind of each warning, in the same order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    warning_details: Vec<WarningDetails>,
}

/// The part of a warning for programs.
#[derive(Serialize, Deserialize, ToSchema)]
struct WarningDetails {
    /// What the warning is about.
    kind: WarningKind,
    /// For `missing_secret`: the name of the secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    subject: Option<String>,
}

impl From<Warnings> for WarningLists {
    fn from(all: Warnings) -> Self {
        let split = |Warning { kind, subject, text }| (text, WarningDetails { kind, subject });
        let (warnings, warning_details) = all.into_iter().map(split).unzip();
        Self { warnings, warning_details }
    }
}

impl From<WarningLists> for Warnings {
    fn from(lists: WarningLists) -> Self {
        let mut details = lists.warning_details.into_iter();
        let join = |text| match details.next() {
            Some(WarningDetails { kind, subject }) => Warning { kind, subject, text },
            None => Warning::new(WarningKind::Other, text),
        };
        lists.warnings.into_iter().map(join).collect()
    }
}

impl PartialSchema for Warnings {
    fn schema() -> RefOr<Schema> {
        WarningLists::schema()
    }
}

impl ToSchema for Warnings {
    fn name() -> Cow<'static, str> {
        Cow::Borrowed("Warnings")
    }

    fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
        WarningLists::schemas(schemas);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_texts_stay_a_list_of_strings_beside_their_kinds() {
        let mut warnings = Warnings::of(WarningKind::Data, ["it starts empty".to_owned()]);
        warnings.push(Warning { subject: Some("key".to_owned()), ..Warning::new(WarningKind::MissingSecret, "no secret") });
        let expected = json!({
            "warnings": ["it starts empty", "no secret"],
            "warning_details": [{ "kind": "data" }, { "kind": "missing_secret", "subject": "key" }],
        });
        assert_eq!(json!(warnings), expected);
        assert_eq!(serde_json::from_value::<Warnings>(expected).unwrap(), warnings);
        assert_eq!(json!(Warnings::default()), json!({ "warnings": [] }));
    }
}
