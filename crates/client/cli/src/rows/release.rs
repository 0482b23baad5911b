//! Table rows and names of releases.

use std::collections::BTreeSet;

use ring_api::model::Release;

use crate::output::{Cell, Row};
use crate::resolve::Named;
use crate::text::first_names;

impl Row for Release {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Namespace", false),
        ("Name", false),
        ("Number", false),
        ("Status", false),
        ("Restores", false),
        ("Created", false),
        ("Ended", true),
        ("Author", false),
        ("Images", true),
        ("Note", false),
        ("Message", false),
    ];
    const OPTIONAL: &'static [&'static str] = &["Author", "Created", "Message"];
    const OMIT_EMPTY: &'static [&'static str] = &["Restores", "Note", "Message"];

    fn cells(&self) -> Vec<Cell> {
        let images: BTreeSet<_> = self.members.iter().map(|one| one.image.as_str()).filter(|image| !image.is_empty()).collect();
        vec![
            self.namespace.as_str().into(),
            self.name.as_str().into(),
            self.number.to_string().into(),
            Cell::status(self.status.as_str()),
            self.rollback_to.map_or_default(|number| number.to_string()).into(),
            Cell::time(self.created_at),
            Cell::time(self.ended_at),
            self.author.as_str().into(),
            Cell::keep_end(first_names(images.into_iter())),
            Cell::keep_start(self.note.as_str()),
            Cell::keep_start(self.message.as_str()),
        ]
    }
}

impl Named for Release {
    const KIND: &'static str = "release";

    fn id(&self) -> String {
        self.number.to_string()
    }

    fn full_name(&self) -> String {
        format!("{}/{}", self.namespace, self.name)
    }

    fn short_name(&self) -> Option<&str> {
        Some(&self.name)
    }
}

/// `release 41 of production/shop`
pub(crate) fn release_title(release: &Release) -> String {
    format!("release {} of {}", release.number, release.full_name())
}
