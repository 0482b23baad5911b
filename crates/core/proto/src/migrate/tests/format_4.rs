//! Tests the step from format 4 to 5.

use std::sync::Arc;

use ring_state::{Command, Instance, Row, Volume};
use ring_types::network::{AddressPlan, NodeNetwork, NodeTunnel};
use ring_types::{Goal, NodeInfo, Port, Protocol, Specification, VolumeKind};

use super::old_cluster::{DEPLOYMENT, INSTANCE, NODE, OldCluster, VOLUME, mounting, worker};

#[test]
fn a_running_slot_stays_with_its_host_folder() {
    for is_in_rows in [false, true] {
        let mut old = OldCluster::new(4);
        old.start(mounting(VolumeKind::Bind, "/srv/db"));
        if is_in_rows {
            old.write_rows();
        }
        let state = old.migrate().state;
        let home = state.folder_home(state.deployment(DEPLOYMENT).unwrap(), 0).unwrap();
        assert_eq!((home.node, home.used, home.folders.clone()), (NODE, true, vec!["/srv/db".to_owned()]));
        assert_eq!(state.instance(INSTANCE), old.state.instance(INSTANCE));
    }
}

#[test]
fn a_placement_without_a_start_binds_no_slot() {
    let mut old = OldCluster::new(4);
    old.place(mounting(VolumeKind::Bind, "/srv/db"));
    assert_eq!(old.migrate().state.slot_homes().count(), 0);
    assert!(!old.migrated_deployment().exact_image);
}

#[test]
fn an_instance_above_the_replicas_takes_a_free_slot_without_a_restart() {
    let mut old = OldCluster::new(4);
    old.start(mounting(VolumeKind::Bind, "/srv/db"));
    let drained = Instance { slot: 1, ..Instance::clone(old.state.instance(INSTANCE).unwrap()) };
    old.state.delete_migrated(&Row::Instance(Arc::new(drained.clone())).key());
    old.state.put_migrated(Row::Instance(Arc::new(drained.clone())));
    old.write_rows();
    let state = old.migrate().state;
    let adopted: Vec<_> = state.instances_of_slot(DEPLOYMENT, 0).map(|one| (one.id, one.goal, one.generation)).collect();
    assert_eq!(adopted, [(INSTANCE, Goal::Run, drained.generation.next())]);
    assert_eq!(state.home_node(state.deployment(DEPLOYMENT).unwrap(), 0), Some(NODE));
}

#[test]
fn a_single_replica_keeps_the_node_of_its_port() {
    let mut old = OldCluster::new(4);
    let port = Port { published: 8080, target: 80, protocol: Protocol::Tcp, host_ip: String::new() };
    old.start(Specification { ports: vec![port], ..worker(1) });
    old.write_rows();
    let state = old.migrate().state;
    assert_eq!(state.address_node(state.deployment(DEPLOYMENT).unwrap()), Some(NODE));
}

#[test]
fn a_volume_has_data_unless_its_first_instance_has_not_started() {
    for has_started in [false, true] {
        let mut old = OldCluster::new(4);
        let spec = mounting(VolumeKind::Volume, "data");
        if has_started {
            old.start(spec);
        } else {
            old.place(spec);
        }
        let unused = Volume { used: false, ..Volume::clone(old.state.volume(VOLUME).unwrap()) };
        old.state.put_migrated(Row::Volume(Arc::new(unused)));
        old.write_rows();
        assert_eq!(old.migrate().state.volume(VOLUME).unwrap().used, has_started);
    }
}

#[test]
fn the_tail_selects_the_range_of_its_format() {
    let configured = AddressPlan { range: "10.8.0.0/13".parse().unwrap(), node_prefix: 21 };
    for (format, plan, expected) in [(4, None, "10.160.0.0/21"), (5, None, "10.56.0.0/21"), (4, Some(configured), "10.8.0.0/21")]
    {
        let mut old = OldCluster::new(format);
        old.run(Command::ConfigureNetwork { enabled: true, plan });
        let tunnel = Some(NodeTunnel { public_key: [1; 32], port: 3032, endpoints: Vec::new(), mtu: 1420 });
        let network = NodeNetwork { tunnel, ..NodeNetwork::default() };
        old.register(NodeInfo { network: Some(Box::new(network)), ..NodeInfo::default() });
        let state = old.migrate().state;
        assert_eq!(state.node(NODE).unwrap().block.unwrap().to_string(), expected);
    }
}
