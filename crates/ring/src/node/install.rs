//! `ring host install`: the one way from a program on a host to a running service. The install script and the SSH commands call it.

mod docker;
mod files;
mod service;

use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context as _, Result, bail, ensure};
use ring_cli::output::{print_error_message, print_note};
use ring_cli::{ClusterJoin, Exit, HostInstall, InstallAs, JoinAs, NodeSettings};
use ring_config::{API_NAMES_FILE, ConfigFile, KnownNode, Paths, service_variable, write_private};
use ring_server::JoinRole;
use ring_server::pki::{HostFiles, HostRecord, JoinTokenText, TrustStore};

use self::files::Installation;
use self::service::Service;
use super::{agent, control, data_dir, recovery};

pub(super) fn run(args: HostInstall) -> ExitCode {
    match install(args) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => print_error_message(&data_dir::with_real_paths(&format!("{error:#}")), None, Exit::General),
    }
}

fn install(mut args: HostInstall) -> Result<()> {
    let (settings, has_systemd) = (check_host(&args)?, Path::new("/run/systemd/system").is_dir());
    let (is_quiet, dir) = (args.quiet, &settings.paths.data_dir);
    let say = |line: &str| {
        if !is_quiet {
            print_note(line);
        }
    };
    let before = HostFiles::new(dir).record()?;
    if args.undo {
        return undo_or_stay(before.as_ref()).inspect(|()| say("The previous files are back."));
    }
    let enrolment =
        args.enrolment.take().map(|wanted| needed_enrolment(&settings, before.as_ref(), wanted)).transpose()?.flatten();
    if args.install_docker {
        docker::install()?;
    }
    let installation = Installation::of_this_host();
    let replaced = before.as_ref().and_then(|record| Service::of(record).other_program(&installation.program()));
    let installation = installation.with_replaced(replaced);
    let was_running = before.as_ref().is_some_and(|record| Service::of(record).pid().is_some());
    let has_changed = installation.install()?;
    let is_update = before.is_some() && enrolment.is_none() && has_changed;
    if let Some(enrolment) = enrolment {
        enrol(&settings, enrolment, is_quiet)?;
    }
    let Some(record) = HostFiles::new(dir).record()? else {
        say(
            "ring is installed. Next step: ring host install init --advertise IP, or: ring host install join ADDRESS --token-file FILE",
        );
        return Ok(());
    };
    super::identity::remember_current(&settings.paths);
    if !args.api_names.is_empty() {
        write_private(&dir.join(API_NAMES_FILE), &args.api_names.join("\n"))?;
    }
    let service = Service::of(&record);
    if !has_systemd {
        say(&format!("This host has no systemd. Start ring with: ring {} start", service.unit().trim_start_matches("ring-")));
        return Ok(());
    }
    match service.ensure_running(&installation.program(), has_changed) {
        Err(error) if was_running && has_changed => {
            undo(Some(&record)).with_context(|| format!("{error:#}\nthe return to the previous program has failed too"))?;
            bail!("{error:#}\nThe previous program runs again.")
        }
        Err(error) if is_update && installation.can_undo() => {
            let returned = service.stop().and_then(|()| installation.undo());
            returned.with_context(|| format!("{error:#}\nthe return to the previous program has failed too"))?;
            bail!("{error:#}\nThe previous files are back, and the service is stopped as before.")
        }
        started => started?,
    }
    say(&format!("The service {} is running.", service.unit()));
    if record.member.is_some() && before.is_none() {
        let (address, authority) =
            (record.member.iter().map(|own| own.api_address.as_str()).collect::<String>(), authorities(&settings.paths)?);
        let pin = authority.fingerprints().iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
        say(&format!("To log in: ring login --host https://{address} --ca-fingerprint {pin} -u admin"));
    }
    Ok(())
}

/// Returns the settings that the service will have. Those of the user would give it another data directory or key.
fn check_host(args: &HostInstall) -> Result<NodeSettings> {
    ensure!(rustix::process::geteuid().is_root(), "the installation needs root: run it with sudo");
    ensure!(
        args.without_systemd || Path::new("/run/systemd/system").is_dir(),
        "this host does not run systemd: use `ring cluster init` or `ring cluster join`, and start ring with your own supervisor"
    );
    let paths = Paths::of_service()?;
    let is_own_dir = |dir: &Path| dir == paths.data_dir;
    for name in ["RING_DATA_DIR", "RING_CONFIG_DIR", "RING_CONFIG_FILE", "RING_SECRET_KEY"] {
        let own = std::env::var(name).ok().filter(|value| !value.is_empty() && !is_own_dir(Path::new(value)));
        ensure!(
            own.is_none() || own == service_variable(name),
            "the service would lack {name}: write it into /etc/ring/ring.env, or unset it"
        );
    }
    let given = args.enrolment.as_ref().and_then(InstallAs::data_dir);
    ensure!(
        given.is_none_or(is_own_dir),
        "--data-dir: the service uses {}; set RING_DATA_DIR in /etc/ring/ring.env",
        paths.data_dir.display()
    );
    Ok(NodeSettings { config: ConfigFile::load(&paths.config_file)?, paths })
}

pub(super) fn authorities(paths: &Paths) -> Result<TrustStore> {
    Ok(TrustStore::from_pem(&HostFiles::new(&paths.data_dir).certificates()?.1)?)
}

/// None if the host already has the identity that the command would give it.
fn needed_enrolment(settings: &NodeSettings, record: Option<&HostRecord>, wanted: InstallAs) -> Result<Option<InstallAs>> {
    let (paths, dir) = (&settings.paths, settings.paths.data_dir.display());
    let Some(record) = record else {
        // cloud-init can run before the disk is mounted.
        let is_expected = matches!(&wanted, InstallAs::Restore(_) | InstallAs::Join(ClusterJoin { replace: Some(_), .. }));
        if let Some(known) = KnownNode::load(paths)?.filter(|known| !is_expected && !known.was_deleted(&paths.data_dir)) {
            let file = KnownNode::file(paths);
            bail!(
                "{dir} lacks the data of '{}': mount its disk, or delete {} to start as a new host",
                known.name,
                file.display()
            );
        }
        return Ok(Some(wanted));
    };
    let taken = format!(
        "this host already is '{}' in cluster {}: take it out with `ring host remove` first",
        record.name, record.cluster
    );
    match wanted {
        InstallAs::Init(init) if record.member.as_ref().is_some_and(|own| own.address == init.advertise.to_string()) => Ok(None),
        InstallAs::Join(mut join) => {
            if let Some(file) = join.token_file.take() {
                join.token = agent::join_token(&file)?;
            }
            ensure!(authorities(paths)?.contains(join.token.parse::<JoinTokenText>()?.authority), taken);
            if join.replace.is_some() && Service::of(record).pid().is_none() {
                Service::of(record).disable()?;
                return Ok(Some(InstallAs::Join(join)));
            }
            ensure!((join.role == JoinAs::Control) == record.member.is_some(), taken);
            Ok(None)
        }
        InstallAs::Init(_) | InstallAs::Restore(_) => bail!(taken),
    }
}

fn enrol(settings: &NodeSettings, wanted: InstallAs, is_quiet: bool) -> Result<()> {
    let runtime = || tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    match wanted {
        InstallAs::Init(init) => {
            let password = runtime()?.block_on(control::create(settings, init))?;
            if let Some(text) = password {
                print_note(&format!("The password of the user 'admin' is {}\nStore the password: it is not shown again.", *text));
            }
        }
        InstallAs::Join(join) => {
            let role = if join.role == JoinAs::Control { JoinRole::Control } else { JoinRole::Agent };
            runtime()?.block_on(agent::enrol(settings, join, role, is_quiet))?;
        }
        InstallAs::Restore(restore) => recovery::restore_for_service(settings, &restore)?,
    }
    Ok(())
}

/// The previous program cannot read the data after a change of its format.
fn undo_or_stay(record: Option<&HostRecord>) -> Result<()> {
    let installation = Installation::of_this_host();
    ensure!(installation.can_undo(), "this host has no previous program to return to, so nothing was changed");
    let Some(record) = record else { return undo(None) };
    let Err(error) = undo(Some(record)) else { return Ok(()) };
    let stayed = installation.install().and_then(|_| Service::of(record).ensure_running(&installation.program(), true));
    bail!(
        "{error:#}\n{}",
        if stayed.is_ok() { "The newer program runs again." } else { "The newer program does not start either." }
    )
}

fn undo(record: Option<&HostRecord>) -> Result<()> {
    let installation = Installation::of_this_host();
    installation.undo()?;
    record.map_or(Ok(()), |record| Service::of(record).ensure_running(&installation.program(), true))
}
