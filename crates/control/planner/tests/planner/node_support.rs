//! Tests that a node gets only instances that its agent and its processor can run.

use ring_state::{Command, ImageCommand, PushImage};
use ring_types::NodeInfo;
use ring_types::image::{Blob, ImageContents};

use crate::world::{World, gated, name};

#[test]
fn a_stored_image_runs_only_on_its_platform() {
    let mut world = World::with_nodes(2);
    for (label, platform) in [("n0", "linux/x86_64"), ("n1", "linux/aarch64")] {
        let node = world.state.node(world.node_named(label)).unwrap().clone();
        let info = NodeInfo { platform: platform.into(), ..node.info.clone() };
        world.apply(Command::RegisterNode { node: node.id, boot: node.boot, info });
    }
    let [foreign, arm] = [("riscv64", "1"), ("arm64", "2")].map(|(architecture, digit)| {
        let digest = format!("sha256:{}", digit.repeat(64));
        let contents = ImageContents { config: Blob { digest: digest.clone(), size: 1 }, digest, layers: Vec::new() };
        let (tag, platform) = (Some(architecture.to_owned()), format!("linux/{architecture}"));
        let push = PushImage { namespace: name("ns"), name: "app".into(), tag, platform, contents };
        world.attempt(Command::Image(ImageCommand::Push(Box::new(push)))).unwrap();
        world.create(gated(architecture, 2, &format!("ring.internal/app:{architecture}")))
    });
    world.settle();
    assert_eq!(world.live(arm).iter().map(|i| i.node).collect::<Vec<_>>(), [world.node_named("n1"); 2]);
    assert!(world.live(foreign).is_empty() && world.deployment(foreign).message.contains("platform linux/riscv64"));
}
