//! The field `build` of a deployment.

use std::collections::BTreeMap;

use ring_types::{Memory, Rule};

use super::container;
use crate::manifest::syntax::Node;
use crate::manifest::table::Shape::{Boolean, Either};
use crate::manifest::table::shape::{ASSIGNMENT, PATH, SIZE, TEXT, TEXT_OR_EMPTY, list, map};
use crate::manifest::table::{FieldPath, FromNode, REQUIRED, Reader, Shape, table};

/// The fields of a build as they are written.
#[derive(Default)]
#[non_exhaustive]
#[doc(hidden)]
pub struct BuildFields {
    pub context: Option<String>,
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
    pub cache_to: Vec<String>,
    pub additional_contexts: BTreeMap<String, String>,
    pub extra_hosts: BTreeMap<String, String>,
    pub shm_size: Option<Memory>,
    pub ssh: Vec<String>,
    pub secrets: Vec<BuildSecretFields>,
}

const PAIRS: Shape = Either(&[map("name", &[TEXT_OR_EMPTY]), list(&[ASSIGNMENT])]);

table! {
    input BUILD: BuildFields = BuildFields {
        context, dockerfile, dockerfile_inline, args, target, labels, network, platform, no_cache, pull, cache_from,
        cache_to, additional_contexts, extra_hosts, shm_size, ssh, secrets,
    },
    "Build",
    "The short form is the value of `context`. `ring apply` builds with the local Docker or Podman, and stores the image in the \
     cluster. Equal builds run once.";
    "context": PATH, "`.`", "A folder, relative to the manifest, or the URL of a Git repository.", context;
    "dockerfile": PATH, "`Dockerfile`", "Relative to the context.", dockerfile;
    "dockerfile_inline": TEXT, "none", "The content of a Dockerfile. Not together with `dockerfile`.", dockerfile_inline;
    "args": PAIRS, "none", "Values for `ARG`.", args, read container::assignments;
    "target": TEXT, "the last stage", "", target;
    "labels": PAIRS, "none", "Labels of the image.", labels, read container::assignments;
    "network": TEXT, "the engine's own", "The network for `RUN`.", network;
    "platform": TEXT.such_as(&["linux/arm64"]), "that of most matching nodes", "", platform;
    "no_cache": Boolean, "`false`", "Repeats all steps, so each apply can update the deployment.", no_cache;
    "pull": Boolean, "`false`", "Pulls newer base images.", pull;
    "cache_from": list(&[TEXT]), "none", "Images with cached steps.", cache_from;
    "cache_to": list(&[TEXT]), "none", "Caches that get the steps after the build. A failed export is a warning.", cache_to;
    "additional_contexts": PAIRS, "none",
        "Folders or URLs by name. `service:NAME` is the image that another deployment of this file builds.",
        additional_contexts, read container::assignments;
    "extra_hosts": Either(&[map("name", &[TEXT]), list(&[TEXT.such_as(&["NAME=address"])])]), "none",
        "Entries for `/etc/hosts`.", extra_hosts, read container::extra_hosts;
    "shm_size": SIZE, "the engine's own", "Size of `/dev/shm`.", shm_size, read container::shm_size;
    "ssh": list(&[TEXT.such_as(&["default", "ID=PATH"])]), "none", "Agents and keys for `RUN --mount=type=ssh`.", ssh;
    "secrets": list(&[BUILD_SECRET.shape()]), "none", "", secrets;
}

impl FromNode for BuildFields {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        if node.entries().is_none() {
            return Some(Self { context: Some(reader.text(node, at)?), ..Self::default() });
        }
        let build = BUILD.parse(Self::default(), reader, node, at)?;
        if build.dockerfile.is_some() && build.dockerfile_inline.is_some() {
            let message = "a build has one Dockerfile: remove dockerfile or dockerfile_inline";
            reader.fail(&at.field("dockerfile_inline"), node.line, Rule::Invalid, message);
            return None;
        }
        Some(build)
    }
}

/// Has either `file` or `env`.
#[derive(Default)]
#[non_exhaustive]
#[doc(hidden)]
pub struct BuildSecretFields {
    pub id: String,
    pub file: Option<String>,
    pub env: Option<String>,
}

table! {
    input BUILD_SECRET: BuildSecretFields = BuildSecretFields { id, file, env },
    "Build secret",
    "A value for `RUN --mount=type=secret`, from either `file` or `env`. The cluster does not receive it.";
    "id": TEXT, REQUIRED, "The id in the Dockerfile.", id;
    "file": PATH, "none", "Relative to the manifest.", file;
    "env": TEXT, "none", "Name of a variable.", env;
}

impl FromNode for BuildSecretFields {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let secret = BUILD_SECRET.parse(Self::default(), reader, node, at)?;
        if secret.file.is_some() == secret.env.is_some() {
            reader.fail(at, node.line, Rule::Invalid, "a secret has one source: write either file or env");
            return None;
        }
        Some(secret)
    }
}
