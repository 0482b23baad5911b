//! Conversion of the replies to commands.

use ring_state::{ClaimOutcome, DeploymentChange, DeploymentOutcome, RefusalCode, Reply};

message! {
    DeploymentOutcome => DeploymentOutcome { id, outcome }
    ClaimOutcome => ClaimOutcome { instance, granted }
}

oneof! {
    Reply => Reply in reply {
        values { Refused, Epoch, Release }
        records { Done {}, Planned { skipped } }
        tuples { Deployments(deployments), Deleted(ids), Member(id, name), Node(id, name), Claims(claims) }
    }
}

oneof! {
    DeploymentChange => ApplyOutcome in apply_outcome {
        values { Replaced, Updated, Restored }
        records { Created {}, Scaled {}, Unchanged {} }
        tuples {}
    }
}

enumeration! {
    RefusalCode => RefusalCode { NotFound, Conflict, Forbidden, LimitReached, Invalid, Stale }
}
