//! Tests a change of `canary.replicas` while the canary runs.

use ring_types::DeploymentId;
use ring_types::UpdateParallelism::{Count, Percent};

use super::{canary, manual};
use crate::world::{World, gated};

#[test]
fn a_canary_shrinks_after_an_apply_lowers_its_replicas() {
    let live_ids = |world: &World, id: DeploymentId| world.live(id).iter().map(|instance| instance.id).collect::<Vec<_>>();
    for (first, second, before, after) in [(Count(3), Count(1), 3, 1), (Percent(100), Percent(50), 4, 2)] {
        let (mut world, old, new) = canary(first);
        assert_eq!(world.sizes([old, new]), [4, before]);
        let (old_instances, observed) = (live_ids(&world, old), world.deployment(new).canary());

        assert_eq!(world.create(manual(gated("db", 4, "v2"), second)), new);
        world.settle();
        assert_eq!(world.sizes([old, new]), [4, after]);

        world.run_for(10);
        assert_eq!((world.sizes([old, new]), world.live(new).len()), ([4, after], after));
        assert_eq!(live_ids(&world, old), old_instances);
        assert!(world.deployment(new).is_canary());
        assert_eq!(world.deployment(new).canary(), observed, "the observation continues");
    }
}
