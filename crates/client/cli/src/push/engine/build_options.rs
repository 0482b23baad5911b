//! The options of a build, and their arguments for each builder.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use ring_types::image::without_tag;
use tokio::process::Command;

use super::program::Builder;
use crate::push::error::{Error, Result};

/// The builder or its helpers read variables with these names, so such build arguments must stay out of its environment.
const RESERVED_NAMES: &str = "PATH HOME USER TMPDIR TMP TEMP TZ LANG TERM DEBUG GODEBUG GOGC GOMAXPROCS GOMEMLIMIT ENV IFS \
                              SHELLOPTS PS4 PWD KUBECONFIG GNUPGHOME GCONV_PATH";
const RESERVED_PREFIXES: &str = "DOCKER BUILDX_ BUILDKIT_ BUILDAH_ PODMAN_ CONTAINER REGISTRY_AUTH_ STORAGE_ EXPERIMENTAL_ XDG_ \
                                 LD_ DYLD_ SSH_ SSL_ GIT_ BASH DBUS_ OTEL_ PYTHON CLOUDSDK_ RING_ _";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Build {
    /// An absolute path or a URL.
    pub context: String,
    /// Relative to the context, or absolute.
    pub dockerfile: Option<String>,
    pub dockerfile_inline: Option<String>,
    pub args: BTreeMap<String, String>,
    pub target: Option<String>,
    pub labels: BTreeMap<String, String>,
    pub network: Option<String>,
    pub platform: Option<String>,
    pub no_cache: bool,
    pub pull: bool,
    pub cache_from: Vec<String>,
    /// See [`super::Engine::export_cache`].
    pub cache_to: Vec<String>,
    pub additional_contexts: BTreeMap<String, String>,
    /// Further contexts by name. Each is the tag of an image that only this engine has.
    pub local_contexts: BTreeMap<String, String>,
    /// `HOST:ADDRESS` or `HOST=ADDRESS`.
    pub extra_hosts: Vec<String>,
    /// In bytes.
    pub shm_size: Option<u64>,
    pub ssh: Vec<String>,
    pub secrets: Vec<BuildSecret>,
    /// The names of the result in the engine.
    pub tags: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BuildSecret {
    pub id: String,
    pub source: SecretSource,
}

#[derive(Clone, PartialEq, Eq)]
pub enum SecretSource {
    File(PathBuf),
    Value(String),
}

impl fmt::Debug for SecretSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => path.fmt(f),
            Self::Value(_) => f.write_str("<secret>"),
        }
    }
}

/// True if the builder fetches this context itself, so it is no path.
pub fn is_remote_context(context: &str) -> bool {
    context.contains("://") || context.starts_with("git@") || context.starts_with("github.com/")
}

impl Build {
    /// Finds missing files and invalid names without an engine.
    pub fn check(&self) -> Result<()> {
        let invalid = |field, reason| Err(Error::InvalidBuild { field, reason });
        let others = self.additional_contexts.values().map(|context| ("additional_contexts", context));
        for (field, context) in [("context", &self.context)].into_iter().chain(others) {
            if !is_remote_context(context) && !Path::new(context).is_dir() {
                return invalid(field, format!("{context} is not a folder"));
            }
        }
        if self.dockerfile.is_some() && self.dockerfile_inline.is_some() {
            return invalid("dockerfile_inline", "cannot be combined with `dockerfile`; remove one of them".to_owned());
        }
        if let Some(file) = self.local_dockerfile().filter(|file| !file.is_file()) {
            return invalid("dockerfile", format!("{} is not a file", file.display()));
        }
        if let Some(name) = self.args.keys().find(|name| name.is_empty() || name.contains('=')) {
            return invalid("args", format!("'{name}' is not the name of a variable"));
        }
        if self.platform.as_ref().is_some_and(|platform| platform.contains(',')) {
            return invalid("platform", "a stored image has one platform; name only one".to_owned());
        }
        for BuildSecret { id, source } in &self.secrets {
            if id.is_empty() || id.contains([',', '=', '"']) {
                return invalid("secrets", format!("the id '{id}' is empty, or contains a comma, `=` or a quote"));
            }
            if let SecretSource::File(file) = source
                && !file.exists()
            {
                return invalid("secrets", format!("{} does not exist", file.display()));
            }
        }
        Ok(())
    }

    fn local_dockerfile(&self) -> Option<PathBuf> {
        if self.dockerfile_inline.is_some() || is_remote_context(&self.context) {
            return None;
        }
        let context = Path::new(&self.context);
        let existing = || ["Dockerfile", "dockerfile", "Containerfile"].into_iter().find(|name| context.join(name).is_file());
        Some(context.join(self.dockerfile.as_deref().or_else(existing).unwrap_or("Dockerfile")))
    }

    /// Adds all arguments except the context.
    pub(super) fn configure(&self, builder: Builder, command: &mut Command) -> Result<()> {
        match builder {
            Builder::Classic if !self.additional_contexts.is_empty() || !self.local_contexts.is_empty() => {
                let reason = "needs BuildKit; install the buildx plug-in of Docker, or use Podman".to_owned();
                return Err(Error::InvalidBuild { field: "additional_contexts", reason });
            }
            // Docker 20.10 has BuildKit without the plug-in. Later versions explain how to install it.
            Builder::Classic if !self.secrets.is_empty() || !self.ssh.is_empty() => {
                command.arg("build").env("DOCKER_BUILDKIT", "1")
            }
            Builder::Classic => command.args(["build", "--force-rm"]),
            // An attestation contains the time, so each cached build would get a new id.
            Builder::Buildx => command.args(["buildx", "build", "--load"]).env("BUILDX_NO_DEFAULT_ATTESTATIONS", "1"),
            // The OCI format would lose HEALTHCHECK and SHELL.
            Builder::Podman => command.args(["build", "--format=docker", "--layers"]),
        };
        command.env("BUILDKIT_PROGRESS", "plain").args(self.flags(builder));
        // Other users can read the command line of a process, but not its environment.
        for (name, value) in &self.args {
            if fits_environment(name, value) {
                command.arg(format!("--build-arg={name}")).env(name, value);
            } else {
                command.arg(format!("--build-arg={name}={value}"));
            }
        }
        for (index, BuildSecret { id, source }) in self.secrets.iter().enumerate() {
            let variable = format!("RING_BUILD_SECRET_{index}");
            match source {
                SecretSource::File(file) => command.arg(format!("--secret=id={id},src={}", file.display())),
                SecretSource::Value(value) => command.arg(format!("--secret=id={id},env={variable}")).env(variable, value),
            };
        }
        Ok(())
    }

    /// The arguments that export the cache. `inline` has no effect, because it needs a push of the image to a registry.
    pub(super) fn export_flags(&self, builder: Builder) -> Vec<String> {
        let caches = self.cache_to.iter().filter(|cache| !cache.contains("type=inline")).filter_map(|cache| match builder {
            Builder::Buildx | Builder::Classic => Some(cache.as_str()),
            Builder::Podman => cache_image(cache).map(without_tag),
        });
        flag("cache-to", caches).collect()
    }

    fn flags(&self, builder: Builder) -> Vec<String> {
        let pull = match builder {
            // Unlike `always`, it accepts an image that no registry has.
            Builder::Podman if !self.local_contexts.is_empty() => "newer",
            Builder::Podman => "always",
            Builder::Classic | Builder::Buildx => "true",
        };
        let file = match self.dockerfile_inline {
            Some(_) => Some("-".to_owned()),
            None => self.local_dockerfile().map(|file| file.display().to_string()).or_else(|| self.dockerfile.clone()),
        };
        let pair = |(name, value)| format!("{name}={value}");
        let caches = self.cache_from.iter().filter_map(|cache| match builder {
            Builder::Buildx => Some(cache.as_str()),
            Builder::Classic => cache_image(cache),
            // Podman keeps its cache in a whole repository, and rejects a tag.
            Builder::Podman => cache_image(cache).map(without_tag),
        });
        flag("file", file)
            .chain(flag("tag", &self.tags))
            .chain(flag("target", &self.target))
            .chain(flag("label", self.labels.iter().map(pair)))
            .chain(flag("network", &self.network))
            .chain(flag("platform", &self.platform))
            .chain(flag("no-cache", self.no_cache.then_some("true")))
            .chain(flag("pull", self.pull.then_some(pull)))
            .chain(flag("cache-from", caches))
            .chain(flag("build-context", self.additional_contexts.iter().map(pair)))
            .chain(flag("build-context", self.local_contexts.iter().map(|(name, tag)| format!("{name}=docker-image://{tag}"))))
            .chain(flag("add-host", self.extra_hosts.iter().map(|host| host.replacen('=', ":", 1))))
            .chain(flag("shm-size", self.shm_size))
            .chain(flag("ssh", &self.ssh))
            .collect()
    }
}

/// Joins name and value, so the builder never reads a value as a flag.
fn flag(name: &str, values: impl IntoIterator<Item: fmt::Display>) -> impl Iterator<Item = String> {
    values.into_iter().map(move |value| format!("--{name}={value}"))
}

/// Reads `NAME` and `type=registry,ref=NAME`. The Compose specification lets a builder ignore other types.
fn cache_image(cache: &str) -> Option<&str> {
    let field = |name: &str| cache.split(',').find_map(|field| field.trim().strip_prefix(name));
    if cache.contains('=') { field("ref=").filter(|_| field("type=") == Some("registry")) } else { Some(cache) }
}

/// True if the variable reaches the builder, also through a shell script, and does not change its behaviour.
fn fits_environment(name: &str, value: &str) -> bool {
    if let Some(own) = std::env::var_os(name) {
        return own == value;
    }
    !value.is_empty()
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        && !name.to_ascii_uppercase().ends_with("_PROXY")
        && !RESERVED_NAMES.split(' ').any(|reserved| name == reserved)
        && !RESERVED_PREFIXES.split(' ').any(|prefix| name.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(build: &Build, builder: Builder) -> String {
        let mut command = Command::new("engine");
        build.configure(builder, &mut command).unwrap();
        command.as_std().get_args().map(|argument| argument.to_str().unwrap()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn only_values_that_would_configure_the_builder_are_on_the_command_line() {
        let build = Build {
            context: "git@example.test:shop.git".into(),
            args: [("SHOP_TOKEN".into(), "hidden".into()), ("DOCKER_CONFIG".into(), "/app".into())].into(),
            secrets: vec![BuildSecret { id: "key".into(), source: SecretSource::Value("hidden".into()) }],
            ..Build::default()
        };
        assert_eq!(
            line(&build, Builder::Buildx),
            "buildx build --load --build-arg=DOCKER_CONFIG=/app --build-arg=SHOP_TOKEN --secret=id=key,env=RING_BUILD_SECRET_0"
        );
    }

    #[test]
    fn each_builder_gets_its_own_spelling() {
        let build = Build {
            context: "https://example.test/shop.git#main:web".into(),
            dockerfile: Some("ci/file".into()),
            pull: true,
            cache_from: vec!["host:5000/web:1".into()],
            ..Build::default()
        };
        assert_eq!(line(&build, Builder::Classic), "build --force-rm --file=ci/file --pull=true --cache-from=host:5000/web:1");
        assert!(line(&build, Builder::Podman).ends_with("--layers --file=ci/file --pull=always --cache-from=host:5000/web"));
        let typed = Build { cache_from: vec!["type=gha".into(), "ref=host:5000/web:1,type=registry".into()], ..build.clone() };
        for builder in [Builder::Classic, Builder::Podman] {
            assert_eq!(line(&typed, builder), line(&build, builder));
        }
        assert!(line(&typed, Builder::Buildx).contains("--cache-from=type=gha --cache-from=ref="));
    }

    #[test]
    fn the_check_names_the_field() {
        let dir = tempfile::tempdir().unwrap();
        let context = dir.path().display().to_string();
        let valid = || Build { context: context.clone(), dockerfile_inline: Some("FROM scratch".into()), ..Build::default() };
        let secret = BuildSecret { id: "key".into(), source: SecretSource::File(dir.path().join("key")) };
        valid().check().unwrap();
        for (build, name) in [
            (Build { context: format!("{context}/missing"), ..valid() }, "context"),
            (Build { dockerfile_inline: None, ..valid() }, "dockerfile"),
            (Build { dockerfile: Some("file".into()), ..valid() }, "dockerfile_inline"),
            (Build { args: [("A=B".into(), "c".into())].into(), ..valid() }, "args"),
            (Build { platform: Some("linux/amd64,linux/arm64".into()), ..valid() }, "platform"),
            (Build { secrets: vec![secret], ..valid() }, "secrets"),
        ] {
            assert!(matches!(build.check(), Err(Error::InvalidBuild { field, .. }) if field == name), "{name}");
        }
    }
}
