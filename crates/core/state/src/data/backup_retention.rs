//! The retention that is in effect for a volume. A manifest shortens it only after a week, because neither a typo nor a token
//! that may deploy must delete backups.

use ring_types::{BackupPolicy, Retention, Span, Timestamp};

const DELAY: Span = Span::seconds(7 * 24 * 3600);

/// The last accepted retention of a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AcceptedRetention {
    /// In any other target, all backups stay.
    pub target: String,
    pub keep: Retention,
    /// The shorter retention of the policy.
    pub pending: Option<Retention>,
    /// The time at which `pending` is accepted.
    pub pending_until: Option<Timestamp>,
}

impl AcceptedRetention {
    pub(crate) fn of(policy: Option<&BackupPolicy>) -> Self {
        policy.map_or_else(Self::default, |policy| Self { target: policy.target.clone(), keep: policy.keep, ..Self::default() })
    }

    /// The record after the volume has got this policy, or still has it.
    pub(crate) fn follow(&self, policy: Option<&BackupPolicy>, now: Timestamp) -> Self {
        let wanted = Self::of(policy);
        let own = if self.target == wanted.target { self.clone() } else { Self { keep: Retention::default(), ..wanted.clone() } };
        let until = own.pending_until.filter(|_| own.pending == Some(wanted.keep)).unwrap_or(now + DELAY);
        if own.keep.union(wanted.keep) == wanted.keep || until <= now {
            return wanted;
        }
        Self { pending: Some(wanted.keep), pending_until: Some(until), ..own }
    }

    pub(crate) fn in_effect(&self) -> Retention {
        self.pending.map_or(self.keep, |pending| self.keep.union(pending))
    }
}
