//! What a change does to data, protection and availability, and which of these losses a request accepts.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::outcome::status::words;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConsequenceKind {
    /// Data is deleted for good.
    DataDeleted,
    /// Data stays on its host, but its program no longer finds it.
    DataHidden,
    /// A program starts without data that exists, or that it had.
    StartsEmpty,
    /// A second copy of a program writes to the files of the first.
    TwoWriters,
    /// A route or a port admits more clients.
    AccessOpened,
    /// Scheduled backups end.
    BackupRemoved,
    /// A deployed value becomes empty, or loses a part.
    ValueEmptied,
    /// A release lacks one of the files of the last one.
    FileOmitted,
    /// A job keeps a result from before its data was replaced.
    JobSkipped,
    /// Clients no longer reach a service at its address.
    AddressMoved,
    /// A service stops before its replacement is ready.
    Downtime,
}

words!(ConsequenceKind {
    DataDeleted = "data-deleted",
    DataHidden = "data-hidden",
    StartsEmpty = "starts-empty",
    TwoWriters = "two-writers",
    AccessOpened = "access-opened",
    BackupRemoved = "backup-removed",
    ValueEmptied = "value-emptied",
    FileOmitted = "file-omitted",
    JobSkipped = "job-skipped",
    AddressMoved = "address-moved",
    Downtime = "downtime",
});

/// One effect of a change on data, protection or availability.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct Consequence {
    /// What happens.
    pub kind: ConsequenceKind,
    /// `NAMESPACE/NAME`, or the name of a namespace, a node or a backup target.
    pub object: String,
    /// Data or protection is lost, so the request needs `KIND:OBJECT` in its header `Ring-Accept`.
    pub harmful: bool,
    /// The effect, for people.
    pub loss: String,
    /// How to avoid it, for people.
    pub safe_way: String,
}

impl Consequence {
    pub fn new(kind: ConsequenceKind, object: impl fmt::Display, loss: impl Into<String>, safe_way: impl Into<String>) -> Self {
        let harmful = !matches!(kind, ConsequenceKind::AddressMoved | ConsequenceKind::Downtime);
        Self { kind, object: object.to_string(), harmful, loss: loss.into(), safe_way: safe_way.into() }
    }

    /// The name by which a request accepts it.
    pub fn name(&self) -> LossName {
        LossName { kind: self.kind, object: Some(self.object.clone()) }
    }
}

impl fmt::Display for Consequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}; {}", self.object, self.loss, self.safe_way)
    }
}

/// `KIND:OBJECT`, or `KIND` for all objects.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LossName {
    pub kind: ConsequenceKind,
    pub object: Option<String>,
}

impl From<ConsequenceKind> for LossName {
    fn from(kind: ConsequenceKind) -> Self {
        Self { kind, object: None }
    }
}

impl fmt::Display for LossName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.kind)?;
        self.object.iter().try_for_each(|object| write!(f, ":{object}"))
    }
}

impl FromStr for LossName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some((kind, object)) = text.split_once(':') else { return text.parse::<ConsequenceKind>().map(Self::from) };
        if let Some(error) = object.splitn(2, '/').find_map(|part| crate::Name::new(part).err()) {
            return Err(format!("the name after '{kind}:' {error}"));
        }
        Ok(Self { kind: kind.parse()?, object: Some(object.to_owned()) })
    }
}

/// The losses that a request accepts. As a text, they are separated by commas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Accepted {
    /// Each one is a [`LossName`].
    pub names: Vec<String>,
}

impl Accepted {
    pub fn add(&mut self, name: impl Into<LossName>) {
        let name = name.into().to_string();
        if !self.names.contains(&name) {
            self.names.push(name);
        }
    }

    /// Whether the request names this loss, or its kind.
    pub fn contains(&self, loss: &LossName) -> bool {
        let full = loss.to_string();
        self.names.iter().any(|name| *name == full || name == loss.kind.as_str())
    }

    /// The harmful consequences that the request does not name.
    pub fn refused(&self, all: &[Consequence]) -> Vec<Consequence> {
        all.iter().filter(|one| one.harmful && !self.contains(&one.name())).cloned().collect()
    }
}

impl FromIterator<LossName> for Accepted {
    fn from_iter<I: IntoIterator<Item = LossName>>(names: I) -> Self {
        let mut all = Self::default();
        for name in names {
            all.add(name);
        }
        all
    }
}

impl fmt::Display for Accepted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names.join(","))
    }
}

impl FromStr for Accepted {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        text.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::parse::<LossName>).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_accepts_only_its_own_loss() {
        let one = |kind, object: &str| Consequence::new(kind, object, "", "");
        let all = [
            one(ConsequenceKind::DataHidden, "shop/db"),
            one(ConsequenceKind::DataHidden, "shop/db2"),
            one(ConsequenceKind::AccessOpened, "shop/db"),
            one(ConsequenceKind::Downtime, "shop/db"),
        ];
        for (accepted, refused) in [
            ("", "data-hidden:shop/db,data-hidden:shop/db2,access-opened:shop/db"),
            ("data-hidden:shop/db", "data-hidden:shop/db2,access-opened:shop/db"),
            ("data-hidden, access-opened:shop/web", "access-opened:shop/db"),
        ] {
            let left: Accepted = accepted.parse::<Accepted>().unwrap().refused(&all).iter().map(Consequence::name).collect();
            assert_eq!(left.to_string(), refused);
        }
        for invalid in ["all", "data-hidden:", "data-hidden:shop/", "data-hidden:shop/*"] {
            assert!(invalid.parse::<Accepted>().is_err(), "{invalid}");
        }
    }
}
