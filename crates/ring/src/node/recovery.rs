//! The commands `ring cluster snapshot inspect`, `list` and `restore`, and `ring cluster recover`.

use std::io::{self, BufRead, IsTerminal};
use std::path::Path;
use std::process::ExitCode;

use ring_cli::output::{print_data, print_error_message, print_note};
use ring_cli::{
    ClusterRecover, Exit, NodeSettings, SnapshotInspect, SnapshotList, SnapshotReport, SnapshotRestore, StoredSnapshot,
};
use ring_server::node::{
    BackupSummary, NodeError, Recovered, Recovery, RecoveryPlan, RestoreOptions, RestoreResult, inspect_backup,
    restore as restore_cluster,
};
use ring_server::pki::{HostFiles, SecretKey};
use ring_types::{Name, Timestamp};

use super::leftovers::unsupervised_processes;
use super::options::{prepared_key, settings as node_settings};
use super::stored_snapshot::{self, download};

const REJOIN_CONTROL_NODES: &str = "They can join again with their data: ring cluster token create --role control --replace NODE";
const ADMIT_HOSTS: &str =
    "The other hosts wait. After the login, name each one that you have not removed or replaced since: ring node admit NODE...";
const RETRY_IMAGES: &str =
    "remove the folders `identity` and `store` and restore again, or start the control node and push the missing images";

/// An error message and the next step.
type Failure = (String, Option<&'static str>);

fn exit_code(result: Result<(), Failure>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err((message, hint)) => print_error_message(&message, hint, Exit::General),
    }
}

fn failure(error: &NodeError) -> Failure {
    let hint = match error {
        NodeError::Backup(_) => Some("use another snapshot: this one is damaged or incomplete"),
        NodeError::SnapshotKey => {
            Some("give the secret key of the original cluster in --secret-key-file, RING_SECRET_KEY or the file secret-key")
        }
        NodeError::NoSecretKey(_) => Some("write the secret key of the cluster to this file or to RING_SECRET_KEY"),
        NodeError::AlreadyJoined { .. } | NodeError::IncompleteCluster(_) => {
            Some("use an empty data directory; to keep the volumes in this one, remove only its folders `identity` and `store`")
        }
        NodeError::NotJoined(_) | NodeError::NotControl(_) => {
            Some("run this command on the host of a control node, with the same --data-dir")
        }
        _ => None,
    };
    (ring_types::with_causes(error), hint)
}

/// Checks a snapshot and shows its properties.
pub(super) fn inspect(args: &SnapshotInspect) -> ExitCode {
    let backup_info = inspect_backup(&args.file).map_err(|error| failure(&error.into()));
    exit_code(backup_info.and_then(|summary| args.show(&report(&summary)).map_err(|error| (error.to_string(), None))))
}

fn report(summary: &BackupSummary) -> SnapshotReport {
    SnapshotReport {
        format: summary.format,
        cluster: summary.cluster.to_string(),
        generation: summary.generation.to_string(),
        created_at: summary.created_at.to_string(),
        release: summary.release.clone(),
        log_index: summary.index,
        log_term: summary.term,
        revision: summary.revision.0,
        bytes: summary.bytes,
        sha256: hex::encode(summary.sha256),
        counts: summary.counts.iter().map(|(table, count)| (table.object_name(), *count)).collect(),
    }
}

/// Lists the snapshots in a folder or bucket.
pub(super) fn list(settings: &NodeSettings, args: &SnapshotList) -> ExitCode {
    let listed = secret_key(settings, args.secret_key_file.as_deref()).and_then(|key| {
        let (_, all) = stored_snapshot::list(&args.location, &key).map_err(plain)?;
        let rows =
            all.into_iter().map(|one| StoredSnapshot { id: one.id, created_at: Timestamp(one.time_ms), size_bytes: one.bytes });
        args.show(rows.collect()).map_err(|error| (error.to_string(), None))
    });
    exit_code(listed)
}

/// Creates a cluster on this host from a snapshot.
pub(super) fn restore(settings: &NodeSettings, args: &SnapshotRestore) -> ExitCode {
    exit_code(restore_snapshot(settings, args, true).map(|restored| {
        let RestoreResult { summary, generation, member, continues_node, join_commands, locked_admin, .. } = restored;
        print_note(&format!(
            "Restored cluster {} as of {} (log index {}). It continues with generation {generation}, and this host is control \
             node {} at {}.",
            summary.cluster, summary.created_at, summary.index, member.id, member.address
        ));
        if continues_node {
            print_note(&format!(
                "This host continues as node '{}', with its instances and the data that is on this host.",
                member.name
            ));
        } else if !args.no_agent {
            print_note("This host is a new node. To get the data of a node of the snapshot, restore again with --replace NODE.");
        }
        locked_admin.iter().for_each(print_access_steps);
        if args.hosts_lost || args.drill {
            return print_recovery_steps(&join_commands, args.drill);
        }
        print_note(&format!("The cluster rejects control nodes of earlier generations. {REJOIN_CONTROL_NODES}"));
        print_note("Next step: ring server start");
        if !args.keep_access {
            print_note(ADMIT_HOSTS);
        }
        if args.file.is_none() {
            print_note("Then restore the volumes of lost nodes: ring volume restore --lost");
            print_note("Backups are suspended. If the original cluster no longer runs: ring backup target resume NAME");
        }
    }))
}

/// `ring host install restore`. It creates no join tokens, because its output goes to logs.
pub(super) fn restore_for_service(settings: &NodeSettings, args: &SnapshotRestore) -> anyhow::Result<()> {
    let explain = |(message, hint): Failure| anyhow::anyhow!("{message}{}", hint.map_or_default(|hint| format!("; {hint}")));
    let RestoreResult { summary, member, locked_admin, .. } = restore_snapshot(settings, args, false).map_err(explain)?;
    print_note(&format!(
        "Restored the cluster as of {}, with this host as '{}'.",
        summary.created_at.whole_seconds(),
        member.name
    ));
    locked_admin.iter().for_each(print_access_steps);
    if !args.keep_access && !args.hosts_lost && !args.drill {
        print_note(ADMIT_HOSTS);
    }
    Ok(())
}

fn print_access_steps(admin: &Name) {
    print_note(
        "All passwords, tokens and trust rules are revoked, because the snapshot does not know what you have revoked since.",
    );
    print_note(&format!("When ring runs, get a new password on this host: ring user reset-password {admin}"));
}

fn print_recovery_steps(join_commands: &[String], is_drill: bool) {
    if is_drill {
        print_note("This is a drill. Nothing runs until you name it in `ring start`, and nothing is written to backup targets.");
    }
    print_note("If a backup target is a folder, mount its disk on each new host first.");
    print_note("Next step: ring server start");
    if !join_commands.is_empty() {
        print_note("Then run one of these commands on each other host. It gets the name, labels and roles of a former one:");
    }
    for command in join_commands {
        // The cluster exists, and `ring cluster token create --replace` gives the same commands.
        let _ = print_data(command);
    }
    print_note("Then run the `ring login` command that the server prints, and restore the data: ring volume restore --lost");
}

#[expect(clippy::needless_pass_by_value, reason = "the signature that map_err requires")]
fn plain(error: anyhow::Error) -> Failure {
    (format!("{error:#}"), None)
}

fn restore_snapshot(settings: &NodeSettings, args: &SnapshotRestore, invites: bool) -> Result<RestoreResult, Failure> {
    let node = node_settings(settings).map_err(plain)?;
    if let Some(problem) = unsupervised_processes(&settings.paths.data_dir).filter(|_| !args.no_agent) {
        return Err((problem, None));
    }
    let mut options = RestoreOptions {
        file: args.file.clone().unwrap_or_default(),
        data_dir: settings.paths.data_dir.clone(),
        name: args.name.clone(),
        advertise: args.advertise,
        api_listen: args.api_listen,
        labels: args.labels.iter().cloned().collect(),
        with_agent: !args.no_agent,
        replace: args.replace.clone(),
        hosts_lost: args.hosts_lost,
        drill: args.drill,
        keeps_access: args.keep_access,
        invites,
        key: secret_key(settings, args.secret_key_file.as_deref())?,
        stores_key: node.secret_key.is_none() || args.secret_key_file.is_some(),
        certificate_lifetime: node.certificate_lifetime,
    };
    // The temporary file must exist until the restore has read it.
    let mut downloaded = None;
    if args.file.is_none() {
        let found = download(&args.location, args.backup.as_deref(), &options.key).map_err(plain)?;
        options.file = downloaded.insert(found).file.path().into();
    }
    let restored = restore_cluster(&options).map_err(|error| failure(&error))?;
    super::identity::remember_current(&settings.paths);
    // The mark of an earlier restore on this host would halt the cluster.
    let _ = std::fs::remove_file(super::identity::second_mark(&settings.paths));
    if restored.images > 0 {
        let failed = |error| (format!("the cluster is restored, but not all its images: {error:#}"), Some(RETRY_IMAGES));
        match downloaded {
            Some(download) => download.restore_images(&options.data_dir, &options.key, node.blobs).map_err(failed)?,
            None => print_note(
                "A snapshot file has no image contents. Push the images again that `ring image list` shows as missing.",
            ),
        }
    }
    Ok(restored)
}

fn secret_key(settings: &NodeSettings, file: Option<&Path>) -> Result<SecretKey, Failure> {
    if let Some(file) = file {
        let key = ring_support::input::read_to_string(file)
            .map_err(anyhow::Error::from)
            .and_then(|text| Ok(SecretKey::from_base64(&text)?));
        let hint = "use a copy of the file secret-key of a control node";
        return key.map_err(|error| (format!("cannot read the secret key in {}: {error}", file.display()), Some(hint)));
    }
    if let Some(key) = node_settings(settings).map_err(plain)?.secret_key {
        return Ok(key);
    }
    let files = HostFiles::new(&settings.paths.data_dir);
    match files.secret_key().map_err(|error| failure(&error.into()))? {
        Some(key) => Ok(key),
        None => prepared_key(settings).map_err(plain)?.ok_or_else(|| failure(&NodeError::NoSecretKey(files.secret_key_path()))),
    }
}

/// Recovers the cluster from the data of this control node.
pub(super) fn recover(settings: &NodeSettings, args: &ClusterRecover) -> ExitCode {
    exit_code(recover_cluster(settings, args))
}

fn recover_cluster(settings: &NodeSettings, args: &ClusterRecover) -> Result<(), Failure> {
    let recovery =
        Recovery::open(&settings.paths.data_dir, &node_settings(settings).map_err(plain)?).map_err(|error| failure(&error))?;
    let plan = recovery.plan(args.keep_access);
    for line in plan_lines(&plan, args.keep_access) {
        if args.dry_run {
            print_data(&line).map_err(|error| (error.to_string(), None))?;
        } else {
            print_note(&line);
        }
    }
    if args.dry_run {
        return Ok(());
    }
    if confirmation(args)?.trim() != plan.cluster.to_string() {
        let hint = "use the id of the cluster as shown above";
        return Err(("that is not the id of this cluster: nothing was changed".to_owned(), Some(hint)));
    }
    let Recovered { generation, login } = recovery.run(args.keep_access).map_err(|error| failure(&error))?;
    if plan.halt.is_some() {
        let start = if plan.is_running { "" } else { "start ring on this host, and " };
        print_note(&format!("The cluster continues with generation {generation}. Next step: {start}apply your current files."));
        print_note("Backups are suspended until `ring backup target resume NAME`.");
    } else {
        print_note(&format!(
            "The cluster continues with generation {generation}, and this is its only control node. Next step: ring server start"
        ));
    }
    if !plan.lost_members.is_empty() {
        print_note(&format!("The cluster rejects the other control nodes. {REJOIN_CONTROL_NODES}"));
    }
    let Some((user, password)) = login else { return Ok(()) };
    print_note(ADMIT_HOSTS);
    print_note("Give the other users new passwords with `ring user update`, and create tokens and trust rules again.");
    print_note(&format!("Run `ring login` as '{user}', with this password. It is shown only once:"));
    print_data(&password).map_err(|error| (error.to_string(), Some("run `ring user reset-password`")))
}

fn plan_lines(plan: &RecoveryPlan, keeps_access: bool) -> Vec<String> {
    let (id, name) = &plan.member;
    let mut lines = vec![format!("Cluster {}, generation {}.", plan.cluster, plan.generation)];
    if let Some(halt) = &plan.halt {
        lines.push(format!(
            "Its data is an old copy, and node '{}' has seen a later change of {}. All changes since the copy are lost.",
            halt.node,
            halt.seen_at.whole_seconds()
        ));
        lines.push("Newer instances stop, and the versions that `ring ps` shows start on the present data.".to_owned());
        lines.push("Nodes that have joined since stop their instances, and have to join again.".to_owned());
        lines.push("Jobs that were waiting at the time of the copy run, even if they have run since.".to_owned());
        lines.push("The next apply repeats each job that is newer than the copy, such as a migration.".to_owned());
    } else {
        lines.push(format!("Control node {id} ({name}) becomes its only control node."));
        lines.push(format!("Its last log entry: index {}, term {}, {}. Later changes are lost.", plan.index, plan.term, plan.at));
    }
    if !plan.lost_members.is_empty() {
        lines.push("The cluster permanently rejects these control nodes. They stop, and must join again:".to_owned());
    }
    lines.extend(plan.lost_members.iter().map(|(id, name, address)| format!("  control node {id} ({name}) at {address}")));
    let admitted = plan.admitted.join(", ");
    if keeps_access {
        lines.push(format!("These keep their access, even if a lost change has revoked it: {admitted}."));
    } else {
        lines.push(format!("A lost change can have revoked any access, so all these lose theirs: {admitted}."));
        lines.push("You get a new password, and the other hosts wait for `ring node admit`.".to_owned());
        lines.push("If you have revoked and removed nothing, --keep-access keeps all logins and hosts, after a halt also the control nodes.".to_owned());
    }
    lines
}

fn confirmation(args: &ClusterRecover) -> Result<String, Failure> {
    if let Some(id) = &args.yes_i_know {
        return Ok(id.clone());
    }
    let input = io::stdin();
    if !input.is_terminal() {
        let hint = "run the command on a terminal, or confirm with --yes-i-know CLUSTER-ID";
        return Err(("the recovery needs a confirmation, and standard input is not a terminal".to_owned(), Some(hint)));
    }
    print_note("To continue, enter the id of the cluster:");
    let mut line = String::new();
    input.lock().read_line(&mut line).map_err(|error| (format!("cannot read the answer: {error}"), None))?;
    Ok(line)
}
