//! Converts the environment and the configuration to the settings of a node.

use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use ring_cli::{NodeSettings, password_file};
pub(super) use ring_config::node_variable as variable;
use ring_config::{
    DashboardSection, ImageStoreSection, SecuritySection, ServerSection, TlsMode, WebhooksSection, read_secret_key,
};
use ring_server::node::{
    ApiSettings, ApiTlsMode, BlobOptions, CallerLimits, ConnectionLimits, DashboardFile, DashboardSettings, SecurityPolicy,
    Settings, WebhookOptions,
};
use ring_server::pki::SecretKey;
use ring_types::{HostPaths, Span};
use zeroize::Zeroizing;

/// The initial password of `admin`, from a file or the environment.
pub(super) fn admin_password(file: Option<&Path>) -> anyhow::Result<Option<Zeroizing<String>>> {
    let file = file.map(Path::to_owned).or_else(|| variable("RING_ADMIN_PASSWORD_FILE").map(PathBuf::from));
    match (file, variable("RING_ADMIN_PASSWORD")) {
        (Some(_), Some(_)) => {
            bail!("the password of 'admin' is given twice: unset RING_ADMIN_PASSWORD, or omit the password file")
        }
        (Some(path), None) => Ok(Some(Zeroizing::new(password_file(&path).context("the password of 'admin'")?))),
        (None, given) => Ok(given.map(Zeroizing::new)),
    }
}

/// The settings of a control node.
pub(super) fn settings(settings: &NodeSettings) -> anyhow::Result<Settings> {
    let mut found = Settings::default();
    if let Some(text) = variable("RING_SECRET_KEY") {
        found.secret_key = Some(SecretKey::from_base64(&text).context("RING_SECRET_KEY")?);
    }
    found.api = api(&settings.config.server)?;
    let installed_names = std::fs::read_to_string(settings.paths.data_dir.join(ring_config::API_NAMES_FILE));
    found.api.names.extend(installed_names.unwrap_or_default().lines().map(str::to_owned));
    // A timer cannot have the period zero. The configuration has a warning for this value.
    if let Some(interval) = settings.config.server.scheduler.interval.filter(|interval| *interval != Span::ZERO) {
        found.controllers.sweep_interval = interval.duration();
    }
    found.controllers.remove_dead_after = remove_dead_after(settings.config.server.members.remove_dead_after)?;
    found.holds_format = settings.config.server.upgrade.hold;
    webhooks(&mut found.webhooks, &settings.config.server.webhooks)?;
    found.security = security(&settings.config.server.security)?;
    found.blobs = image_store(&settings.config.server.image_store)?;
    if let Some(grace) = variable("RING_NODE_GRACE") {
        found.controllers.leases.lost_after = grace.parse::<Span>().context("RING_NODE_GRACE")?;
    }
    if let Some(pause) = variable("RING_AUTOSCALE_PAUSE") {
        let pause = pause.parse::<Span>().context("RING_AUTOSCALE_PAUSE")?;
        (found.controllers.autoscale.up_after, found.controllers.autoscale.down_after) = (pause, pause);
    }
    if let Some(wait) = variable("RING_READY_AFTER") {
        found.controllers.waits.ready_after = wait.parse().context("RING_READY_AFTER")?;
    }
    if let Some(wait) = variable("RING_NEW_LEADER_WAIT") {
        found.controllers.waits.new_leader = wait.parse().context("RING_NEW_LEADER_WAIT")?;
    }
    if let Some(minute) = variable("RING_ALERT_MINUTE") {
        found.controllers.alerts.0 = minute.parse::<Span>().context("RING_ALERT_MINUTE")?.max(Span::seconds(1));
    }
    if let Some(deadline) = variable("RING_ROLLOUT_DEADLINE") {
        found.rollout_deadline = span_or_seconds(&deadline).context("RING_ROLLOUT_DEADLINE")?;
    }
    if let Some(lifetime) = variable("RING_CERTIFICATE_LIFETIME") {
        found.certificate_lifetime = lifetime.parse::<Span>().context("RING_CERTIFICATE_LIFETIME")?.duration();
    }
    if let Some(entries) = variable("RING_SNAPSHOT_EVERY") {
        let every =
            entries.parse::<NonZeroU64>().context("RING_SNAPSHOT_EVERY: expected a number of log entries, at least 1")?.get();
        found.compaction.keep = found.compaction.keep.min(every);
        found.compaction.every = every;
    }
    Ok(found)
}

/// The values that prevent the start of a control node, or of its dashboard.
pub(super) fn invalid_settings(server: &ServerSection) -> Vec<String> {
    let dashboard_address = server.dashboard.listen_address.as_ref().filter(|_| server.dashboard.enabled);
    let dashboard_address = dashboard_address.map(|text| {
        text.parse::<SocketAddr>().with_context(|| format!("server.dashboard.listen_address: '{text}' is not IP:PORT"))
    });
    let errors = [
        api(server).err(),
        remove_dead_after(server.members.remove_dead_after).err(),
        webhooks(&mut Settings::default().webhooks, &server.webhooks).err(),
        security(&server.security).err(),
        image_store(&server.image_store).err(),
        dashboard_address.and_then(Result::err),
    ];
    errors.into_iter().flatten().map(|error| format!("{error:#}")).collect()
}

fn image_store(section: &ImageStoreSection) -> anyhow::Result<BlobOptions> {
    if section.directory.as_ref().is_some_and(|path| !path.is_absolute()) {
        bail!("server.image_store.directory: expected an absolute path, such as /srv/ring-images");
    }
    if section.max_transfers == Some(0) {
        bail!("server.image_store.max_transfers: expected at least 1");
    }
    let default = BlobOptions::default();
    Ok(BlobOptions {
        directory: section.directory.clone().unwrap_or(default.directory),
        quota: section.quota.map_or(default.quota, |size| size.0),
        min_free: section.min_free.map_or(default.min_free, |size| size.0),
        max_transfers: section.max_transfers.map_or(default.max_transfers, usize::from),
    })
}

/// With a shorter time, an upgrade or a restart would remove a member.
const MIN_REMOVE_DEAD_AFTER: Duration = Duration::from_secs(10);

fn remove_dead_after(given: Option<Span>) -> anyhow::Result<Option<Duration>> {
    match given.map(Span::duration) {
        Some(after) if after < MIN_REMOVE_DEAD_AFTER => {
            bail!("server.members.remove_dead_after: expected at least 10s; to disable the removal, omit the key")
        }
        after => Ok(after),
    }
}

/// Access of instances to hosts. An invalid path is an error, because it would allow nothing or too much.
fn security(section: &SecuritySection) -> anyhow::Result<SecurityPolicy> {
    Ok(SecurityPolicy { default_level: section.default_level, allowed_host_paths: host_paths(section)?.unwrap_or_default() })
}

/// The allowed host paths. `None` if the configuration has no list.
pub(super) fn host_paths(section: &SecuritySection) -> anyhow::Result<Option<HostPaths>> {
    let checked = section.allowed_host_paths.clone().map(HostPaths::new).transpose();
    checked.map_err(|reason| anyhow::anyhow!("server.security.allowed_host_paths: {reason}"))
}

/// The settings of webhooks. An invalid file of authorities is an error, because deliveries would fail later.
fn webhooks(found: &mut WebhookOptions, section: &WebhooksSection) -> anyhow::Result<()> {
    found.allow_local = section.allow_local;
    if let Some(path) = &section.ca_file {
        let in_file = || format!("server.webhooks.ca_file: {}", path.display());
        let pem = ring_support::input::read(path).with_context(in_file)?;
        found.trust(&pem).with_context(in_file)?;
    }
    Ok(())
}

/// TLS and limits of the REST API.
fn api(server: &ServerSection) -> anyhow::Result<ApiSettings> {
    let (tls, limits) = (&server.tls, &server.limits);
    let mode = match (&tls.certificate, &tls.key, tls.mode) {
        (Some(_), Some(_), TlsMode::Plain) => {
            bail!("server.tls: mode = \"plain\" cannot be used with a certificate: remove one of them")
        }
        (Some(certificate), Some(key), _) => ApiTlsMode::Custom { certificate: certificate.clone(), key: key.clone() },
        (Some(_), None, _) => bail!("server.tls: the certificate needs a key: set server.tls.key"),
        (None, Some(_), _) => bail!("server.tls: the key needs a certificate: set server.tls.certificate"),
        (None, None, TlsMode::Auto) => ApiTlsMode::Auto,
        (None, None, TlsMode::Cluster) => ApiTlsMode::Cluster,
        (None, None, TlsMode::Plain) => ApiTlsMode::Plain,
    };
    let (default_limits, callers) = (ConnectionLimits::default(), CallerLimits::default());
    Ok(ApiSettings {
        tls: mode,
        names: tls.names.clone(),
        dashboard: dashboard(&server.dashboard),
        connections: ConnectionLimits {
            connections: limits.connections.unwrap_or(default_limits.connections),
            connections_per_address: limits.connections_per_address.unwrap_or(default_limits.connections_per_address),
            handshakes_per_second: limits.handshakes_per_second.unwrap_or(default_limits.handshakes_per_second),
            ..default_limits
        },
        callers: CallerLimits {
            requests_per_second: limits.requests_per_second.unwrap_or(callers.requests_per_second),
            anonymous_per_second: limits.anonymous_requests_per_second.unwrap_or(callers.anonymous_per_second),
            streams_per_token: limits.streams_per_token.unwrap_or(callers.streams_per_token),
            ..callers
        },
    })
}

/// The files and the address of the dashboard.
fn dashboard(section: &DashboardSection) -> DashboardSettings {
    if !section.enabled {
        return DashboardSettings::default();
    }
    const FILES: &[DashboardFile] = include!(concat!(env!("OUT_DIR"), "/dashboard.rs"));
    DashboardSettings { files: FILES.to_vec(), listen_address: section.listen_address.clone() }
}

/// Disables TLS if the command line requests it.
pub(super) fn with_plain_http(mut settings: Settings, plain: bool) -> anyhow::Result<Settings> {
    if plain {
        if matches!(settings.api.tls, ApiTlsMode::Custom { .. }) {
            bail!("--plain-http cannot be used with the certificate in [server.tls]: remove one of them");
        }
        settings.api.tls = ApiTlsMode::Plain;
    }
    Ok(settings)
}

/// A duration, or a number of seconds.
fn span_or_seconds(text: &str) -> anyhow::Result<Span> {
    match text.parse::<u64>() {
        Ok(seconds) => Ok(Span(seconds.saturating_mul(1000))),
        Err(_) => Ok(text.parse::<Span>()?),
    }
}

/// The key that `ring init` created, for a new cluster.
pub(super) fn prepared_key(settings: &NodeSettings) -> anyhow::Result<Option<SecretKey>> {
    let bytes = read_secret_key(&settings.paths.secret_key())?;
    Ok(bytes.map(|bytes| SecretKey::from_bytes(&bytes)).transpose()?)
}
