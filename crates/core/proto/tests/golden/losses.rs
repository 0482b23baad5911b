//! Examples of the fields that keep a change from losing data.

use std::sync::Arc;

use ring_state::{ApplyDeployment, AuditedCommand, Command, Precedent, Row, TransferCommand, TransferWork};
use ring_types::ingress::RouteDefinition;
use ring_types::{BackupMode, BackupOrigin, BackupPolicy, Revision, Specification, Timestamp, TransferId};

use crate::{DEPLOYMENT, NODE, VOLUME, check_wire, name, object, spec};

pub(crate) fn precedent() -> Row {
    let (data_paths, guarded_routes) = ([("PGDATA".to_owned(), "/data".to_owned())].into(), vec![RouteDefinition::default()]);
    let (namespace, updated_at, version) = (name("shop"), Timestamp(1), Revision(2));
    Row::Precedent(Arc::new(Precedent {
        namespace,
        name: name("db"),
        has_data: true,
        data_paths,
        guarded_routes,
        local_ports: Vec::new(),
        deleted: None,
        release: None,
        updated_at,
        version,
    }))
}

#[test]
fn accepted_losses_and_the_places_of_data_keep_their_bytes() {
    let mut volumes = spec::full().volumes;
    volumes[0].no_backup = true;
    let spec = Arc::new(Specification { volumes, ..spec::plain() });
    let deployments = vec![ApplyDeployment { folder_nodes: vec![NODE], ..ApplyDeployment::new(DEPLOYMENT, spec) }];
    let (namespaces, configs, secrets) = Default::default();
    let command = Box::new(Command::Apply { namespaces, configs, secrets, deployments, force: false, rollout_deadline: None });
    let accepted = Some("data-hidden:shop/db,file-omitted".parse().unwrap());
    check_wire(
        "accepting_apply",
        &Command::Audited(Box::new(AuditedCommand {
            author: Some("admin (token ci)".to_owned()),
            accepted,
            note: object::audit_note(),
            command,
        })),
    );

    let policy = BackupPolicy::new("offsite".into(), BackupMode::Pause);
    let work = TransferWork::Backup { policy, deployment: String::new(), check_part: 0, origin: Some(BackupOrigin::Manual) };
    let start =
        TransferCommand::Start { id: TransferId(VOLUME.0), namespace: name("shop"), name: name("data"), node: NODE, work };
    check_wire("manual_backup", &Command::from(start));
}
