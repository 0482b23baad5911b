//! Tests that a node gets only instances that its agent and its processor can run.

use ring_state::{Command, ImageCommand, PushImage, SUPPORTED_VERSION};
use ring_types::image::{Blob, ImageContents};
use ring_types::{DataFormat, NodeInfo, Probe, RestartOn, Specification};

use crate::world::{World, gated, name};

#[test]
fn an_older_agent_gets_no_instance_with_a_field_that_it_would_ignore() {
    let edits: [fn(&mut Specification); 8] = [
        |spec| spec.process.entrypoint = Some(Vec::new()),
        |spec| spec.image = "ring.internal/app:1".into(),
        |spec| spec.health_checks[0].kind = Probe::Image,
        |spec| spec.aliases = vec!["other".into()],
        |spec| spec.stable_name = true,
        |spec| spec.every_node = true,
        |spec| spec.restart_on = RestartOn::Never,
        |spec| spec.keep_anonymous = true,
    ];
    for edit in edits {
        let (mut world, mut spec) = (World::with_agents(1, DataFormat(4)), gated("db", 1, "v1"));
        edit(&mut spec);
        let id = world.create(spec.clone());
        world.settle();
        assert!(world.live(id).is_empty() && world.message().contains("agent release too old"), "{spec:?}");
        world.agents = SUPPORTED_VERSION;
        world.register(world.node_named("n0"), 4000, 8000);
        world.settle();
        assert_eq!(world.live(id).len(), 1, "{spec:?}");
    }
}

#[test]
fn a_stored_image_runs_only_on_its_platform() {
    let mut world = World::current(2);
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
