//! Reads manifest files and converts them to one request.

use std::ffi::OsStr;
use std::io::Read;
use std::path::{Path, PathBuf};

use ring_api::MAX_BODY;
use ring_api::manifest::{
    Defaults, ManifestError, Node, ParsedManifest, Variables, convert_local_mounts, expand, interpolate, set_defaults,
    take_in_files_as_bytes,
};
use ring_types::Name;

use super::files::{ManifestArgs, is_stdin};
use super::loaded::LoadedManifest;
use super::local_files;
use super::merge::{self, LoadedFile};
use crate::context::Context;
use crate::error::CliError;
use crate::text;

/// How to treat variables without a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MissingVariables {
    /// Keep the reference as text, with a warning.
    Warning,
    /// Reject the manifest.
    Error,
}

impl MissingVariables {
    /// Returns `Error` on request and in CI, where a warning would only be seen after the job.
    pub(crate) fn error_if(enabled: bool) -> Self {
        if enabled || is_ci(std::env::var_os("CI").as_deref()) { Self::Error } else { Self::Warning }
    }
}

fn is_ci(variable: Option<&OsStr>) -> bool {
    variable.is_some_and(|value| !value.is_empty() && value != "0" && !value.eq_ignore_ascii_case("false"))
}

/// Loads all manifests of a command line.
pub(crate) fn load(context: &Context, args: &ManifestArgs, missing: MissingVariables) -> Result<LoadedManifest, CliError> {
    let (files, variables) = (args.files()?, variables(args.env_file.as_deref())?);
    let namespace = context.namespace(args.namespace.as_ref());
    let load = |file: &PathBuf| load_file(file, &namespace, &variables, missing);
    let merged = merge::collect(files.iter().map(load).collect()).and_then(merge::merge);
    merged.map_err(|error| with_env_file(error, args.env_file.as_deref()))
}

/// The hint for a wrong manifest ends with a command that checks it. That command needs the same variables.
fn with_env_file(error: CliError, env_file: Option<&Path>) -> CliError {
    let (CliError::Syntax { .. } | CliError::Invalid { .. }, Some(path), Some(step)) = (&error, env_file, error.next_step())
    else {
        return error;
    };
    let path = path.to_str().filter(|path| !path.contains(char::is_whitespace)).unwrap_or("ENVFILE");
    CliError::Failed { message: error.to_string(), details: error.details(), hint: Some(format!("{step} -e {path}")) }
}

fn load_file(file: &Path, namespace: &Name, variables: &Variables, missing: MissingVariables) -> Result<LoadedFile, CliError> {
    let (name, text, folder) = if is_stdin(file) {
        let name = "standard input".to_owned();
        let bytes = read_limited(std::io::stdin().lock()).map_err(|error| CliError::Input("standard input", error))?;
        let text = decode_limited(bytes).map_err(|message| CliError::Syntax { file: name.clone(), message })?;
        (name, text, Path::new("."))
    } else {
        (file.display().to_string(), read(file)?, file.parent().unwrap_or(Path::new(".")))
    };
    let source = Source { file: &name, text: &text, folder, namespace };
    let manifest = from_text(&source, variables, missing)?;
    Ok(LoadedFile { name, manifest })
}

fn read(path: &Path) -> Result<String, CliError> {
    let bytes =
        std::fs::File::open(path).and_then(read_limited).map_err(|source| CliError::Read { path: path.to_owned(), source })?;
    decode_limited(bytes).map_err(|message| CliError::Syntax { file: path.display().to_string(), message })
}

/// Reads at most one byte more than the limit, because the input may be endless.
fn read_limited(from: impl Read) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.take(MAX_BODY as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn decode_limited(bytes: Vec<u8>) -> Result<String, String> {
    check_size(bytes).and_then(text::decode)
}

fn check_size(bytes: Vec<u8>) -> Result<Vec<u8>, String> {
    if bytes.len() <= MAX_BODY {
        return Ok(bytes);
    }
    Err(format!("it has more than {MAX_BODY} bytes, which is the limit"))
}

fn variables(env_file: Option<&Path>) -> Result<Variables, CliError> {
    let environment = Variables::from_environment();
    let Some(path) = env_file else { return Ok(environment) };
    // A syntax error has the advice to check the file as a manifest.
    let invalid = |message| CliError::Config { path: path.to_owned(), message };
    let text = read(path).map_err(|error| if let CliError::Syntax { message, .. } = error { invalid(message) } else { error })?;
    environment.with_env_file(&text).map_err(|error| invalid(error.to_string()))
}

/// The content of a file that a config includes. Only the replacement of variables needs text.
fn included_content(bytes: Vec<u8>, replace: bool, variables: &Variables, missing: MissingVariables) -> Result<Vec<u8>, String> {
    let bytes = check_size(bytes)?;
    if !replace {
        return Ok(bytes);
    }
    let text = text::decode_utf8(bytes).map_err(|error| format!("cannot replace variables in it: {error}"))?;
    let (text, unset) = expand(&text, variables).map_err(|error| error.to_string())?;
    let fatal = unset.iter().filter(|unset| unset.required || missing == MissingVariables::Error);
    let fatal: Vec<_> = fatal.map(|unset| unset.message.as_str()).collect();
    if fatal.is_empty() { Ok(text.into_bytes()) } else { Err(fatal.join("; ")) }
}

/// A manifest file before its conversion.
struct Source<'a> {
    /// Name of the file, for messages.
    file: &'a str,
    text: &'a str,
    /// The directory of relative paths.
    folder: &'a Path,
    /// Namespace of the objects that name none.
    namespace: &'a Name,
}

fn from_text(source: &Source<'_>, variables: &Variables, missing: MissingVariables) -> Result<LoadedManifest, CliError> {
    let Source { file, text, folder, namespace } = *source;
    let failed = |error| match error {
        ManifestError::Syntax { message } => CliError::Syntax { file: file.to_owned(), message },
        ManifestError::Invalid(violations) => CliError::Invalid { file: file.to_owned(), violations },
    };
    let mut tree = Node::from_yaml(text).map_err(failed)?;
    let mut found = interpolate(&mut tree, variables, missing == MissingVariables::Error);
    set_defaults(&mut tree, &Defaults { namespace: namespace.clone() });
    let rejected = convert_local_mounts(&mut tree, |path| local_files::list(folder, path, &mut found.warnings));
    found.violations.extend(rejected);
    let files = take_in_files_as_bytes(&mut tree, |path, replace| {
        let bytes = std::fs::File::open(folder.join(path)).and_then(read_limited);
        let bytes = bytes.map_err(|error| format!("cannot read '{path}': {error}"))?;
        included_content(bytes, replace, variables, missing).map_err(|error| format!("cannot include '{path}': {error}"))
    });
    found.violations.extend(files.err().unwrap_or_default());
    match ParsedManifest::from_tree(&tree) {
        Ok(manifest) if found.violations.is_empty() => {
            Ok(LoadedManifest { manifest, json: request_json(&tree), warnings: found.warnings })
        }
        // A missing variable can also make a name invalid. Each path appears once.
        Err(ManifestError::Invalid(more)) => {
            let known = |path: &String| found.violations.iter().any(|v| v.property_path == *path);
            let more: Vec<_> = more.into_iter().filter(|violation| !known(&violation.property_path)).collect();
            found.violations.extend(more);
            Err(failed(ManifestError::Invalid(found.violations)))
        }
        Ok(_) => Err(failed(ManifestError::Invalid(found.violations))),
        Err(error) => Err(failed(error)),
    }
}

/// The manifest as JSON. Older servers reject a manifest without `deployments`.
fn request_json(tree: &Node) -> serde_json::Value {
    let mut json = tree.to_json();
    if let Some(fields) =
        json.as_object_mut().filter(|fields| fields.contains_key("configs") || fields.contains_key("namespaces"))
    {
        fields.entry("deployments").or_insert_with(|| serde_json::json!({}));
    }
    json
}

/// The request as YAML for people, without registry passwords.
pub(super) fn redacted_yaml(json: &serde_json::Value) -> Result<String, CliError> {
    let mut json = json.clone();
    let hide = |deployment: &mut serde_json::Value| {
        if let Some(password) = deployment.get_mut("config").and_then(|config| config.get_mut("password")) {
            *password = ring_api::model::NOT_SHOWN.into();
        }
    };
    // A manifest can be a single deployment without `deployments` around it.
    hide(&mut json);
    let deployments = json.get_mut("deployments").and_then(serde_json::Value::as_object_mut);
    deployments.into_iter().flat_map(|map| map.values_mut()).for_each(hide);
    let text = serde_yaml::to_string(&json).map_err(|error| CliError::Format("YAML", error.to_string()))?;
    Ok(text.trim_end().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ci_is_detected_from_the_environment() {
        for (value, ci) in [("true", true), ("1", true), ("woodpecker", true), ("", false), ("0", false), ("False", false)] {
            assert_eq!(is_ci(Some(OsStr::new(value))), ci, "{value}");
        }
        assert!(!is_ci(None));
    }

    #[test]
    fn only_objects_without_a_namespace_get_one() {
        let names = |text: &str| {
            let mut tree = Node::from_yaml(text).unwrap();
            set_defaults(&mut tree, &Defaults { namespace: Name::new("shop").unwrap() });
            let manifest = ParsedManifest::from_tree(&tree).unwrap();
            let configs = manifest.configs.iter().map(|one| one.namespace.to_string());
            configs.chain(manifest.deployments.iter().map(|one| one.spec.namespace.to_string())).collect::<Vec<_>>()
        };
        let text = "configs: {c: {name: c, data: {}}}\ndeployments: {a: {name: a, image: i, namespace: own}, b: {name: b, image: i, namespace: }}";
        assert_eq!(names(text), ["shop", "own", "shop"]);
        assert_eq!(names("name: a\nimage: i\n"), ["shop"]);
    }
}
