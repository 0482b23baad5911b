//! The configuration of a command, and its client for the selected cluster.

use std::cell::Cell;
use std::path::PathBuf;
use std::time::Duration;

use ring_api::client::{BY_HOST, Client, ClientTimeouts, Hosts, Trust};
use ring_api::manifest::Defaults;
use ring_config::{ApiSection, ConfigFile, KeyLocation, Paths};
use ring_types::Name;

use crate::config::{ControlNodes, Credential, Credentials, Origin};
use crate::env::env_var;
use crate::error::CliError;
use crate::globals::Globals;
use crate::job_login::JobLogin;
use crate::losses::with_consent;
use crate::suggest::closest_name;

/// Timeouts of a single attempt. The first answer or error ends the request.
pub(crate) const fn single_attempt(limit: Duration) -> ClientTimeouts {
    let (connect, none) = (Duration::from_secs(1), Duration::ZERO);
    ClientTimeouts { connect, attempt: limit, unreachable: none, unavailable: none, idle: limit }
}

/// The selected cluster and its connection settings.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    /// Name of the context.
    pub(crate) context: String,
    /// Control nodes, comma separated.
    pub(crate) hosts: String,
    /// Scheme, port and trusted authority.
    pub(crate) api: ApiSection,
}

impl Target {
    /// A context as its file has it, without the environment.
    pub(crate) fn stored(name: &str, section: &ring_config::ContextSection) -> Self {
        Self { context: name.to_owned(), hosts: section.host.clone(), api: section.api.clone() }
    }

    /// Creates a client for the configured control nodes.
    pub(crate) fn client(&self, token: Option<String>) -> Result<Client, CliError> {
        self.client_with(token, None)
    }

    /// Creates a client that can also use the other control nodes of the cluster.
    fn client_with(&self, token: Option<String>, others: Option<&ControlNodes>) -> Result<Client, CliError> {
        let (mut trust, mut hosts) = (self.trust()?, self.parse_hosts()?);
        let plain = hosts.urls().iter().find(|url| url.scheme() == "http");
        if let (Some(pinned), Some(plain)) = (self.pin_source(), plain) {
            let host = plain.as_str().trim_end_matches('/').to_owned();
            return Err(CliError::PinnedPlainHttp { host, pinned });
        }
        if let Some(others) = others {
            trust = others.trust(&hosts).unwrap_or(trust);
            hosts = others.extend(hosts)?;
        }
        let client = Client::trusting(hosts, token, ClientTimeouts::default(), trust)?.sending_no_traffic(true);
        Ok(client.with_traceparent(env_var("TRACEPARENT").as_deref()))
    }

    /// Parses the list of control nodes.
    pub(crate) fn parse_hosts(&self) -> Result<Hosts, CliError> {
        // A pinned authority needs TLS, also on loopback, where `auto` would select plain HTTP.
        let scheme = if self.pin_source().is_some() { "https" } else { &self.api.scheme };
        Ok(Hosts::parse(&self.hosts, scheme, self.api.port)?)
    }

    /// The setting that pins a certificate authority. `None`: the system decides.
    fn pin_source(&self) -> Option<&'static str> {
        self.api.ca_fingerprint.as_ref().map(|_| "a CA fingerprint").or(self.api.ca_file.as_ref().map(|_| "a CA file"))
    }

    /// The certificate authorities to trust.
    pub(crate) fn trust(&self) -> Result<Trust, CliError> {
        if let Some(list) = &self.api.ca_fingerprint {
            return Trust::pinned(list).map_err(|error| CliError::Usage(error.to_string()));
        }
        let Some(path) = &self.api.ca_file else { return Ok(Trust::System) };
        let pem = ring_support::input::read(path).map_err(|source| CliError::Read { path: path.clone(), source })?;
        Trust::authorities(&pem).map_err(|error| CliError::Config { path: path.clone(), message: error.to_string() })
    }

    /// The key of the context that makes a connection impossible. A value from the environment has no key.
    fn unusable_key(&self) -> Option<&'static str> {
        if Hosts::parse(&self.hosts, BY_HOST, self.api.port).is_err() {
            return (!has_env_hosts()).then_some("host");
        }
        // The addresses are valid with another scheme, so only the scheme can be the cause.
        let is_http = |hosts: Hosts| hosts.urls().iter().all(|url| matches!(url.scheme(), "http" | "https"));
        if !self.parse_hosts().is_ok_and(is_http) {
            return Some("api.scheme");
        }
        let is_bad_pin = self.api.ca_fingerprint.as_deref().is_some_and(|list| Trust::pinned(list).is_err());
        (is_bad_pin && env_var("RING_CA_FINGERPRINT").is_none()).then_some("api.ca_fingerprint")
    }
}

/// The environment of a command.
pub(crate) struct Context {
    pub(crate) paths: Paths,
    pub(crate) file: ConfigFile,
    pub(crate) globals: Globals,
    /// Whether the command has used the API.
    pub(crate) used_api: Cell<bool>,
}

/// Name of the context if none is configured.
const DEFAULT_CONTEXT: &str = "default";

impl Context {
    pub(crate) fn load(globals: Globals) -> Result<Self, CliError> {
        Self::load_with(globals, false)
    }

    /// A command that `replaces` the file ignores an invalid one, unless a node of this host needs its settings.
    pub(crate) fn load_with(globals: Globals, replaces: bool) -> Result<Self, CliError> {
        let paths = Paths::resolve(globals.config.clone(), None)?;
        let file = match ConfigFile::load(&paths.config_file) {
            Err(_) if replaces && matches!(KeyLocation::find(&paths), KeyLocation::Prepared(_)) => ConfigFile::default(),
            result => result?,
        };
        Ok(Self { paths, file, globals, used_api: Cell::new(false) })
    }

    /// The cluster for this command. `RING_HOST` has priority over the hosts of the context. `RING_CA_FINGERPRINT` and
    /// `RING_CA_FILE` have priority over its trusted authority.
    pub(crate) fn target(&self) -> Result<Target, CliError> {
        match self.globals.context.as_deref() {
            Some(name) if !self.file.contexts.contains_key(name) => Err(self.no_context(name)),
            _ => self.target_or_new(),
        }
    }

    /// Like [`Self::target`], for a command that connects: a value of the file that prevents this is an error with its key.
    pub(crate) fn usable_target(&self) -> Result<Target, CliError> {
        let target = self.target()?;
        let key = target.unusable_key().map(|key| format!("contexts.{}.{key}", target.context));
        match self.file.invalid_values().iter().find(|value| Some(&value.key) == key.as_ref()) {
            Some(value) => Err(CliError::Config { path: self.paths.config_file.clone(), message: value.to_string() }),
            None => Ok(target),
        }
    }

    /// The warnings about invalid values in the selected context.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let selected = self.file.context(self.globals.context.as_deref());
        selected.map_or_default(|(name, _)| self.file.warnings(&format!("contexts.{name}.")))
    }

    /// The error for an unknown context, with the closest existing name.
    pub(crate) fn no_context(&self, name: &str) -> CliError {
        CliError::NotFound { kind: "context", wanted: name.to_owned(), near: closest_name(name, self.file.contexts.keys()) }
    }

    /// Like [`Self::target`], but the selected context does not have to exist.
    pub(crate) fn target_or_new(&self) -> Result<Target, CliError> {
        let chosen = self.globals.context.as_deref();
        let found = self.file.context(chosen);
        let (context, section) = found.map_or((chosen.unwrap_or(DEFAULT_CONTEXT), None), |(name, section)| (name, Some(section)));
        let from_env = env_var("RING_HOST");
        let from_file = section.map(|section| section.host.clone()).filter(|host| !host.is_empty());
        let mut api = section.map_or_default(|section| section.api.clone());
        if from_env.is_some() && api.scheme == "http" {
            // This scheme applies only to the hosts of the context.
            BY_HOST.clone_into(&mut api.scheme);
        }
        match trust_from_env()? {
            (None, None) => {}
            pins => (api.ca_fingerprint, api.ca_file) = pins,
        }
        let hosts = from_env.or(from_file).unwrap_or_else(|| "127.0.0.1".to_owned());
        Ok(Target { context: context.to_owned(), hosts, api })
    }

    /// The namespace of new objects: the value of `-n`, else the namespace of the context, else `default`.
    pub(crate) fn namespace(&self, option: Option<&Name>) -> Name {
        option.or(self.configured_namespace()).cloned().unwrap_or_else(|| Defaults::default().namespace)
    }

    fn configured_namespace(&self) -> Option<&Name> {
        self.file.context(self.globals.context.as_deref())?.1.namespace.as_ref()
    }

    /// The token for this command: `RING_TOKEN`, else the stored token of the context.
    pub(crate) fn token(&self, target: &Target) -> Result<Option<String>, CliError> {
        if let Some(token) = env_var("RING_TOKEN") {
            return Ok(Some(token));
        }
        Ok(self.credential(target)?.map(|credential| credential.token))
    }

    pub(crate) fn credential(&self, target: &Target) -> Result<Option<Credential>, CliError> {
        Ok(Credentials::load(&self.paths.credentials())?.get(&self.origin(target)).cloned())
    }

    /// Replaces or deletes the stored token of a context.
    pub(crate) fn change_credential(
        &self,
        target: &Target,
        change: impl FnOnce(Option<Credential>) -> Option<Credential>,
    ) -> Result<(), CliError> {
        Credentials::change(&self.paths.credentials(), self.origin(target), change)
    }

    fn origin(&self, target: &Target) -> Origin {
        let (file, hosts) = (&self.paths.config_file, target.parse_hosts());
        let urls = hosts.iter().flat_map(Hosts::urls).map(ToString::to_string).collect();
        Origin { context: target.context.clone(), file: std::path::absolute(file).unwrap_or_else(|_| file.clone()), urls }
    }

    /// Creates a client with the token for this command.
    pub(crate) fn client(&self) -> Result<Client, CliError> {
        let target = self.usable_target()?;
        // An unreadable file is only an error if it has to provide the token.
        let others = if has_env_hosts() { None } else { self.credential(&target).ok().flatten() };
        let others = others.and_then(|credential| credential.control_nodes);
        let connect = |token| target.client_with(token, others.as_ref());
        let client = match JobLogin::from_env(|| connect(None))? {
            Some(login) => connect(None)?.with_token_source(login),
            None => connect(Some(self.token(&target)?.ok_or_else(|| CliError::NotLoggedIn(target.hosts.clone()))?))?,
        };
        self.used_api.set(true);
        Ok(with_consent(client, &self.globals.accept).with_context_namespace(self.configured_namespace().cloned()))
    }
}

/// Returns whether `RING_HOST` is set.
pub(crate) fn has_env_hosts() -> bool {
    env_var("RING_HOST").is_some()
}

/// The fingerprints or the file of the trusted authority, from the environment.
pub(crate) fn trust_from_env() -> Result<(Option<String>, Option<PathBuf>), CliError> {
    match (env_var("RING_CA_FINGERPRINT"), env_var("RING_CA_FILE")) {
        (Some(_), Some(_)) => Err(CliError::Usage("set either RING_CA_FINGERPRINT or RING_CA_FILE, not both".to_owned())),
        (list, file) => Ok((list, file.map(Into::into))),
    }
}
