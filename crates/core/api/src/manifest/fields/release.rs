//! The name of a release, and the trial of a new version.

use ring_types::spec_limits::MAX_REPLICAS;
use ring_types::{CanaryPolicy, Name, OnReleaseFailure, ReleasePolicy, Span};

use crate::manifest::syntax::Node;
use crate::manifest::table::Shape::{Either, Words};
use crate::manifest::table::shape::{DURATION, ERROR_RATE, NAME, PERCENTAGE, integer};
use crate::manifest::table::{FieldPath, FromNode, REQUIRED, Reader, table};

/// A release before its required name is read.
#[derive(Default)]
pub(crate) struct ReleaseFields {
    name: Option<Name>,
    on_failure: OnReleaseFailure,
    watch: Option<Span>,
}

table! {
    input RELEASE: ReleaseFields = ReleaseFields { name, on_failure, watch },
    "Release",
    "Gives the deployments and configs of the manifest a common [history](releases.md). They must be in one namespace.";
    "name": NAME, REQUIRED, "Unique in the namespace.", name;
    "on_failure": Words(OnReleaseFailure::WORDS), "`keep`",
        "With `rollback`, the leader returns to the last successful release when a job, an update or a canary fails.", on_failure;
    "watch": DURATION, "`1m`",
        "Within this time after its success, the release still fails if a changed worker crashes or fails a health check, or if \
         its routes have more errors than before. `0s` turns this off.", watch;
}

impl FromNode for ReleasePolicy {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        if node.entries().is_none() {
            return Name::from_node(reader, node, at).map(|name| Self {
                name,
                on_failure: OnReleaseFailure::default(),
                watch: None,
            });
        }
        let fields = RELEASE.parse(ReleaseFields::default(), reader, node, at)?;
        Some(Self { name: fields.name?, on_failure: fields.on_failure, watch: fields.watch })
    }
}

table! {
    CANARY: CanaryPolicy = CanaryPolicy { replicas, weight, duration, max_error_rate, keep_previous },
    "Canary",
    "The new version first runs [beside all old instances](releases.md). Blue-green is `replicas: 100%` with `weight: 0`.";
    "replicas": Either(&[integer(1, MAX_REPLICAS), PERCENTAGE]), "1",
        "Number of new instances before the promotion. A percentage of the replicas is rounded up.", replicas;
    "weight": integer(0, 100), "10", "Percentage of the clients of `routes` that reach the new version.", weight;
    "duration": DURATION, "until a user promotes", "ring promotes the canary after it has been ready for this time.", duration;
    "max_error_rate": ERROR_RATE, "`2%`",
        "The canary fails if its share of errors exceeds that of the old version by more than this.", max_error_rate;
    "keep_previous": DURATION, "`5m`",
        "Only with `replicas: 100%`. The old instances stay for this time after the promotion, so an abort needs no start.",
        keep_previous;
}

impl FromNode for CanaryPolicy {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        CANARY.parse(Self::default(), reader, node, at)
    }
}
