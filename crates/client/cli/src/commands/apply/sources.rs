//! Resolves the paths and variables of builds, uploads and secrets.

use std::path::Path;

use ring_api::MAX_SECRET;
use ring_api::manifest::client_fields::{BuildSecretFields, ClientFields, SecretEntry, SecretOrigin, WrittenBuild};
use ring_api::manifest::{Manifest, Variables};
use ring_types::{RuntimeKind, Specification, Violation};

use super::input::read_bytes;
use super::loaded::{FullName, LocalBuild, LocalSecret, LocalSources, LocalUpload};
use crate::commands::image_names::name_part;
use crate::error::io_message;
use crate::push::{Build, BuildSecret, SecretSource, is_remote_context};

/// The start of a context that is the result of another build.
const SERVICE: &str = "service:";

/// The local files that a command needs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Needs {
    Everything,
    /// The command builds nothing.
    NoBuilds,
    /// The command uses only the names of the objects.
    Names,
}

pub(super) struct Resolver<'a> {
    pub(super) folder: &'a Path,
    pub(super) variables: &'a Variables,
    pub(super) needs: Needs,
}

type BuildOf<'a> = (&'a WrittenBuild, &'a Specification);

impl Resolver<'_> {
    pub(super) fn resolve(&self, fields: ClientFields, manifest: &Manifest) -> Result<LocalSources, Vec<Violation>> {
        let (mut local, mut violations) = (LocalSources::default(), Vec::new());
        let spec = |label: &str| manifest.deployments.iter().find(|entry| entry.label == label).map(|entry| &entry.spec);
        let builds = fields.builds.iter().filter_map(|build| Some((build, spec(&build.label)?))).collect();
        let builds = in_order(builds, manifest);
        for (i, build) in builds.iter().enumerate() {
            match self.build(*build, &builds[..i]) {
                Ok(build) => local.builds.push(build),
                Err(message) => violations.push(build.0.position.violation(&message)),
            }
        }
        local.uploads.extend(fields.uploads.into_iter().filter_map(|upload| {
            let spec = spec(&upload.label)?;
            Some(LocalUpload {
                deployment: FullName::of(spec),
                index: upload.mount,
                mount: spec.volumes.get(upload.mount)?.clone(),
                path: self.folder.join(&upload.path).components().collect(),
                written: upload.path,
                exclude: upload.exclude,
                changes: upload.changes,
            })
        }));
        for (entry, position) in fields.secrets {
            match self.secret(entry, &local.secrets) {
                Ok(secret) => local.secrets.push(secret),
                Err(message) => violations.push(position.violation(&message)),
            }
        }
        if violations.is_empty() { Ok(local) } else { Err(violations) }
    }

    fn build(&self, (written, spec): BuildOf<'_>, earlier: &[BuildOf<'_>]) -> Result<LocalBuild, String> {
        if spec.runtime == RuntimeKind::Process {
            return Err("the runtime process uses no image: remove build".to_owned());
        }
        let (fields, runs) = (&written.fields, self.needs == Needs::Everything);
        let all = fields.additional_contexts.iter();
        let folders =
            all.clone().filter(|(_, path)| !path.starts_with(SERVICE)).map(|(name, path)| (name.clone(), self.context(path)));
        let images =
            all.filter_map(|(name, path)| Some(built_image(path.strip_prefix(SERVICE)?, earlier).map(|tag| (name.clone(), tag))));
        let context = fields.context.as_deref().unwrap_or(".");
        context.strip_prefix(SERVICE).map(|name| built_image(name, &[])).transpose()?;
        let build = Build {
            context: self.context(context),
            dockerfile: fields.dockerfile.clone(),
            dockerfile_inline: fields.dockerfile_inline.clone(),
            args: fields.args.clone(),
            target: fields.target.clone(),
            labels: fields.labels.clone(),
            network: fields.network.clone(),
            platform: fields.platform.clone(),
            no_cache: fields.no_cache,
            pull: fields.pull,
            cache_from: fields.cache_from.clone(),
            cache_to: fields.cache_to.clone(),
            additional_contexts: folders.collect(),
            local_contexts: images.collect::<Result<_, String>>()?,
            extra_hosts: fields.extra_hosts.iter().map(|(host, address)| format!("{host}:{address}")).collect(),
            shm_size: fields.shm_size.map(|size| size.0),
            ssh: fields.ssh.iter().map(|entry| self.ssh(entry)).collect(),
            secrets: fields.secrets.iter().filter(|_| runs).map(|one| self.build_secret(one)).collect::<Result<_, _>>()?,
            tags: Vec::new(),
        };
        if runs {
            build.check().map_err(|error| error.to_string().trim_start_matches("build.").to_owned())?;
        }
        Ok(LocalBuild { deployment: FullName::of(spec), build, tag: tag((written, spec)), written_image: written.tag.clone() })
    }

    fn context(&self, path: &str) -> String {
        if is_remote_context(path) { path.to_owned() } else { self.absolute(path) }
    }

    fn absolute(&self, path: &str) -> String {
        self.folder.join(path).components().collect::<std::path::PathBuf>().display().to_string()
    }

    fn ssh(&self, entry: &str) -> String {
        entry.split_once('=').map_or_else(|| entry.to_owned(), |(id, path)| format!("{id}={}", self.absolute(path)))
    }

    fn build_secret(&self, secret: &BuildSecretFields) -> Result<BuildSecret, String> {
        let source = match &secret.file {
            Some(path) => SecretSource::File(self.folder.join(path)),
            None => SecretSource::Value(self.variable(secret.env.as_deref().unwrap_or_default())?),
        };
        Ok(BuildSecret { id: secret.id.clone(), source })
    }

    fn variable(&self, name: &str) -> Result<String, String> {
        let value = self.variables.get(name).map(str::to_owned);
        value.ok_or_else(|| format!("variable '{name}' is not set: set it in the environment or with -e FILE"))
    }

    fn secret(&self, entry: SecretEntry, earlier: &[LocalSecret]) -> Result<LocalSecret, String> {
        let name = FullName { namespace: entry.namespace, name: entry.name };
        if earlier.iter().any(|other| other.name == name) {
            return Err(format!("secret '{name}' appears twice: remove one of them"));
        }
        let value = match entry.origin {
            _ if self.needs == Needs::Names => Vec::new(),
            SecretOrigin::Variable(variable) => self.variable(&variable)?.into_bytes(),
            SecretOrigin::File(path) => read_bytes(&self.folder.join(&path))
                .map_err(|error| format!("cannot read '{path}': {}: create the file, or correct the path", io_message(&error)))?,
        };
        if value.len() > MAX_SECRET {
            return Err(format!("the value has more than {MAX_SECRET} bytes, which is the limit: split it"));
        }
        Ok(LocalSecret { name, value })
    }
}

/// The tag for the context `service:NAME`.
fn built_image(name: &str, earlier: &[BuildOf<'_>]) -> Result<String, String> {
    let other = earlier.iter().find(|(_, spec)| spec.name.as_str() == name);
    other.map(|other| tag(*other)).ok_or_else(|| {
        format!("the context '{SERVICE}{name}' has no earlier build: enable the profile of '{name}', or give it a build that does not need this one")
    })
}

/// The default is that of Compose, because another Dockerfile can start `FROM` it.
fn tag((written, spec): BuildOf<'_>) -> String {
    written.tag.clone().unwrap_or_else(|| name_part(&format!("{}-{}", spec.namespace, spec.name)))
}

/// Puts each build after its contexts and, where this is possible, after the builds of its dependencies.
fn in_order<'a>(mut open: Vec<BuildOf<'a>>, manifest: &Manifest) -> Vec<BuildOf<'a>> {
    open.sort_by_cached_key(|(_, spec)| count_dependencies(spec, manifest));
    let mut ordered = Vec::new();
    while !open.is_empty() {
        let is_open = |name: &str| open.iter().any(|(_, spec)| spec.name.as_str() == name);
        let waits = |build: &WrittenBuild| {
            build.fields.additional_contexts.values().filter_map(|path| path.strip_prefix(SERVICE)).any(is_open)
        };
        // In a cycle, the first build later reports its missing context.
        let next = open.iter().position(|(build, _)| !waits(build)).unwrap_or(0);
        ordered.push(open.remove(next));
    }
    ordered
}

/// Includes indirect dependencies, so a deployment has a higher count than each of its dependencies.
fn count_dependencies(spec: &Specification, manifest: &Manifest) -> usize {
    let (mut seen, mut open) = (std::collections::BTreeSet::new(), vec![spec]);
    while let Some(next) = open.pop() {
        for name in next.depends_on.iter().map(|on| on.deployment.as_str()).filter(|name| seen.insert(*name)) {
            let all = manifest.deployments.iter().map(|entry| &entry.spec);
            open.extend(all.filter(|other| other.namespace == spec.namespace && other.name.as_str() == name));
        }
    }
    seen.len()
}
