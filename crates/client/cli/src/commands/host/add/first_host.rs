//! Creates or restores a cluster on its first host, and logs in. No repetition creates a second cluster.

use std::net::IpAddr;
use std::time::Duration;

use ring_api::client::{Client, ClientError};
use ring_api::model::LoginRequest;
use ring_config::ApiSection;
use ring_types::BackupLocation;

use super::super::facts::Facts;
use super::super::fleet::Fleet;
use super::super::remote::{Host, Job};
use super::request::{Newcomer, Setup};
use crate::commands::login::{put_context, store_token};
use crate::commands::poll::poll;
use crate::context::{Target, single_attempt};
use crate::error::CliError;
use crate::password::password_file;

const ADMIN: &str = "admin";
const PROBE: Duration = Duration::from_secs(3);

/// The cluster that an earlier run of this command has created on these hosts. None if the command has to create it.
pub(super) async fn earlier_result(setup: &Setup<'_>) -> Result<Option<Fleet>, CliError> {
    let (remembered, name) = (setup.records.load()?, setup.context.target_or_new()?.context);
    let has_context = setup.context.file.contexts.contains_key(&name);
    if let Some(founder) = &remembered.founder {
        let hint = format!("name that host too; if it has no cluster, delete {}", setup.records.file().display());
        let host = setup.hosts.iter().find(|host| host.destination() == founder);
        let host =
            host.ok_or_else(|| CliError::failed(format!("an interrupted run has begun to create '{name}' on {founder}"), hint))?;
        if host.facts.identity.is_some() {
            // The confirmation of the interrupted run covers this step.
            host.start_service().await?;
            log_in(setup, host).await?;
            return Ok(Some(Fleet::read(&setup.client()?).await?));
        }
    }
    let member = setup.hosts.iter().find(|host| host.facts.identity.is_some());
    match (member, &setup.args.restore) {
        // The checks name the hosts of other clusters.
        (Some(_), _) if !has_context => Ok(None),
        (Some(_), None) => Ok(Some(Fleet::read(&setup.client()?).await?)),
        (Some(host), Some(_)) => match Fleet::read(&setup.client()?).await {
            Ok(fleet) if remembered.restored.as_ref() == Some(&fleet.status.generation) => Ok(Some(fleet)),
            _ => Err(host.error(
                "it still belongs to a cluster, and a restore needs empty hosts",
                "see docs/guides/data.md for the loss of single hosts",
            )),
        },
        (None, None) if has_context => {
            let file = setup.context.paths.config_file.display();
            let hint = format!(
                "omit --new to add hosts to it, or use --restore {name} if it is lost; for a second cluster, choose another name, or delete [contexts.{name}] in {file}"
            );
            Err(CliError::failed(format!("the context '{name}' already has a cluster, so no host was changed"), hint))
        }
        (None, None) => Ok(None),
        (None, Some(_)) => {
            if has_context && answers(&setup.context.target()?).await {
                let message = format!("the cluster of the context '{name}' still answers, so no host was changed");
                return Err(CliError::failed(message, "switch its hosts off first; for a drill, see docs/reference/recovery.md"));
            }
            restore_options(setup, &mut Job::default()).map(|()| None)
        }
    }
}

/// An error of the API also shows that a control node runs.
pub(super) async fn answers(target: &Target) -> bool {
    let Ok(client) = target.client(None) else { return false };
    matches!(client.with_patience(single_attempt(PROBE)).health().await, Ok(_) | Err(ClientError::Problem(_)))
}

pub(super) async fn create(setup: &Setup<'_>, first: &Newcomer<'_>) -> Result<(), CliError> {
    let (args, host) = (setup.args, first.host);
    let mut job = args.job(first, if args.restore.is_some() { "restore" } else { "init" });
    if args.restore.is_some() {
        restore_options(setup, &mut job)?;
    } else {
        job.secret("admin-password-file", &setup.records.password_or_new()?);
    }
    if let Some(plan) = args.network_range {
        job.option("network-range", plan.range);
    }
    setup.records.change(|all| all.founder = Some(host.destination().to_owned()))?;
    host.say(if args.restore.is_some() { "restoring the cluster" } else { "creating the cluster" });
    if let Err(error) = host.install("the installation has failed", &job).await {
        // Another host may become the first one, if this one certainly has no cluster.
        if host.check_lock().is_ok() && Facts::read(&host.ssh).await.is_ok_and(|facts| facts.identity.is_none()) {
            setup.records.change(|all| all.founder = None)?;
        }
        return Err(error);
    }
    log_in(setup, host).await
}

fn given_key(setup: &Setup<'_>) -> Result<String, CliError> {
    let stored = setup.records.key_file();
    if setup.args.secret_key_file.is_none() && !stored.exists() {
        let message = format!("the restore needs the secret key of the lost cluster, and {} does not exist", stored.display());
        return Err(CliError::failed(message, "name your copy of the file secret-key with --secret-key-file"));
    }
    Ok(password_file(setup.args.secret_key_file.as_ref().unwrap_or(&stored))?.trim().to_owned())
}

fn restore_options(setup: &Setup<'_>, job: &mut Job) -> Result<(), CliError> {
    let location = &setup.args.location;
    job.word("--hosts-lost").secret("secret-key-file", &given_key(setup)?);
    if setup.args.keep_access {
        job.word("--keep-access");
    }
    if let Some(id) = &setup.args.backup {
        job.option("backup", id);
    }
    match location.location()? {
        BackupLocation::Folder { path } => drop(job.option("path", path)),
        BackupLocation::Bucket { endpoint, bucket, prefix, region } => {
            job.option("endpoint", endpoint).option("bucket", bucket).option("prefix", prefix).option("region", region);
            job.secret("credentials-file", &location.keys()?.as_env_file());
            let options = location.options()?;
            if let Some(authority) = &options.authority {
                job.secret("ca-file", authority);
            }
            if options.virtual_hosts {
                job.word("--virtual-hosts");
            }
        }
    }
    Ok(())
}

/// The names at which this machine may reach the API of a control node, the best first.
pub(super) async fn api_names(host: &Host, address: IpAddr) -> Vec<String> {
    let with_brackets = |name: String| if name.contains(':') { format!("[{name}]") } else { name };
    host.ssh.host_name().await.into_iter().chain([address.to_string()]).map(with_brackets).collect()
}

/// The fingerprint comes through SSH, so the key of the host vouches for it.
async fn log_in(setup: &Setup<'_>, host: &Host) -> Result<(), CliError> {
    let facts = Facts::read(&host.ssh).await?;
    let member = facts.identity.as_ref().and_then(|identity| identity.member.as_ref());
    let (member, authority) = member
        .zip(facts.authority())
        .ok_or_else(|| host.error("its control node does not run", "see there: journalctl -u ring-server"))?;
    let api = ApiSection {
        scheme: "https".to_owned(),
        port: member.api_address.port(),
        ca_fingerprint: Some(authority.to_owned()),
        ca_file: None,
    };
    let all = Target { hosts: api_names(host, member.api_address.ip()).await.join(","), api, ..setup.context.target_or_new()? };
    let mut target = None;
    for name in all.hosts.split(',') {
        let one = Target { hosts: name.to_owned(), ..all.clone() };
        if target.is_none() && answers(&one).await {
            target = Some(one);
        }
    }
    let target = target.unwrap_or(all);
    let key =
        host.ssh.run("cannot read the secret key", &format!("cat {} 2>/dev/null || true", host.data_path("secret-key"))).await?;
    let (client, request) =
        (target.client(None)?, LoginRequest { username: ADMIN.to_owned(), password: setup.records.password_or_new()? });
    let reply = match try_login(setup, &client, &request).await {
        // The restore has revoked the password, or the snapshot has an older one. The key proves that the cluster is the restored one.
        Err(CliError::Api(error)) if error.status() == Some(401) && setup.args.restore.is_some() && key == given_key(setup)? => {
            host.say("admin gets a new password");
            let request = LoginRequest { password: setup.records.renew_password()?, ..request };
            host.run_job(
                "cannot set the password",
                "ring user reset-password admin",
                Job::default().secret("password-file", &request.password),
            )
            .await?;
            try_login(setup, &client, &request).await?
        }
        reply => reply?,
    };
    if !key.is_empty() {
        setup.records.store_key(&key)?;
    }
    put_context(&setup.context, &target)?;
    store_token(&setup.context, &target, &reply, true).await?;
    let generation = setup.client()?.cluster().await?.generation;
    setup.records.change(|all| (all.founder, all.restored) = (None, setup.args.restore.as_ref().map(|_| generation)))
}

/// The first election can take a moment.
async fn try_login(setup: &Setup<'_>, client: &Client, request: &LoginRequest) -> Result<ring_api::model::LoginReply, CliError> {
    let reply = poll(Some(setup.args.timeout), async || client.login(request).await, |reply, _| Ok(Some(reply))).await?;
    reply.ok_or_else(|| CliError::TimedOut(format!("the control node at {} does not answer", client.hosts())))
}
