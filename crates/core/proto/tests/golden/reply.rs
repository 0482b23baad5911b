//! An example of each reply.

use ring_state::{ClaimOutcome, DeploymentChange, DeploymentOutcome, Refusal, RefusalCode, Reply};
use ring_types::{Epoch, MemberId};

use crate::{DEPLOYMENT, INSTANCE, NODE, OLDER, name};

/// The outcomes of a rolling update.
pub(crate) fn rolling() -> Reply {
    let outcomes = [DeploymentChange::Updated(OLDER), DeploymentChange::Restored(OLDER)];
    Reply::Deployments(outcomes.into_iter().map(|outcome| DeploymentOutcome { id: DEPLOYMENT, outcome }).collect())
}

pub(crate) fn examples() -> Vec<Reply> {
    let outcomes =
        [DeploymentChange::Created, DeploymentChange::Scaled, DeploymentChange::Replaced(OLDER), DeploymentChange::Unchanged];
    vec![
        Reply::Done,
        Reply::Refused(Refusal::new(RefusalCode::Conflict, "namespace shop is not empty")),
        Reply::Deployments(outcomes.into_iter().map(|outcome| DeploymentOutcome { id: DEPLOYMENT, outcome }).collect()),
        Reply::Deleted(vec![DEPLOYMENT, OLDER]),
        Reply::Member(MemberId(3), name("c3")),
        Reply::Node(NODE, name("n1")),
        Reply::Epoch(Epoch(5)),
        Reply::Claims(vec![
            ClaimOutcome { instance: INSTANCE, granted: true },
            ClaimOutcome { instance: INSTANCE, granted: false },
        ]),
        Reply::Planned { skipped: 1 },
        crate::release::reply(),
    ]
}
