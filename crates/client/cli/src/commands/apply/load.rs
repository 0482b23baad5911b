//! Reads manifest files and converts them to one request.

use std::path::{Path, PathBuf};

use ring_api::manifest::client_fields::{convert_relative_mounts, mark_private_files, replace_variables, take_client_fields};
use ring_api::manifest::{
    Defaults, ENV_FILE, EnvReader, Interpolated, MAX_MISTAKES, Manifest, ManifestError, Needed, Node, Variables, expand,
    set_defaults, take_in_files_as_bytes,
};
use ring_types::{Name, Rule, Violation};

pub(crate) use super::sources::Needs;

use super::files::{Inputs, ManifestArgs};
use super::input::{self, Input, check_size};
use super::loaded::{ComposeProject, LoadedManifest};
use super::local_files;
use super::merge::{self, LoadedFile};
use super::release::file_names;
use super::sources::Resolver;
use crate::amounts::counted;
use crate::context::Context;
use crate::env::is_ci;
use crate::error::CliError;
use crate::text;

/// Loads the manifests or the Compose project of a command line.
pub(crate) fn load(context: &Context, args: &ManifestArgs, needs: Needs) -> Result<LoadedManifest, CliError> {
    let (paths, loaded) = match args.with_services().read()? {
        Inputs::Manifests(files) => {
            (files.iter().map(|file| file.name.clone()).collect(), from_manifests(context, args, &files, needs)?)
        }
        Inputs::Compose(project) => (project.loaded.files.clone(), from_project(project, args, needs)?),
    };
    Ok(LoadedManifest { files: file_names(&paths), ..loaded })
}

pub(crate) fn from_manifests(
    context: &Context,
    args: &ManifestArgs,
    files: &[Input],
    needs: Needs,
) -> Result<LoadedManifest, CliError> {
    let (variables, namespace) = (variables(&args.env_files, needs)?, context.namespace(args.namespace.as_ref()));
    let load = |file: &Input| {
        let source = Source { folder: &file.folder, namespace: &namespace, variables: &variables, needs };
        let manifest = from_text(&file.text, source).map_err(|error| CliError::in_file(&file.name, error))?;
        Ok(LoadedFile { name: file.name.clone(), manifest })
    };
    let merged = merge::collect(files.iter().map(load).collect()).and_then(merge::merge);
    merged.map_err(|error| with_same_variables(error, args))
}

fn from_project(project: ComposeProject, args: &ManifestArgs, needs: Needs) -> Result<LoadedManifest, CliError> {
    let compose = &project.loaded;
    let (namespace, variables) = (&compose.namespace, &compose.variables);
    let source = Source { folder: &project.folder, namespace, variables, needs };
    let warnings = compose.warnings.iter().map(ToString::to_string).collect();
    // In CI, a warning would only be seen after the job.
    let is_strict = args.strict_env || is_ci();
    let rejected: Vec<_> = compose.warnings.iter().filter(|warning| is_strict && warning.has_unset_variable).collect();
    let hint = if rejected.is_empty() {
        "edit the project, or put the changes for ring into a second file: ring apply -f FILE -f CHANGES"
    } else {
        "in CI and with --strict-env, each variable needs a value: set it, add -e FILE, or write ${NAME:-} for an empty value"
    };
    let mut errors: Vec<_> = compose.errors.iter().chain(rejected).map(ToString::to_string).collect();
    // A service with errors is incomplete, so its violations would mislead.
    if errors.is_empty() {
        errors = match from_tree(compose.manifest.clone(), source, Interpolated { warnings, ..Interpolated::default() }) {
            Ok(loaded) => {
                let named = |(service, field): &(String, String)| Some((Name::new(service).ok()?, field.clone()));
                let unset = compose.unset.iter().filter_map(named).collect();
                return Ok(LoadedManifest { project: Some(project), unset, ..loaded });
            }
            Err(ManifestError::Invalid(violations)) => violations.iter().map(|one| compose.locate(one).to_string()).collect(),
            Err(ManifestError::Syntax { message } | ManifestError::Foreign { message }) => vec![message],
        };
    }
    Err(CliError::Failed {
        message: format!("{}: {}", compose.files.join(", "), counted(errors.len(), "error")),
        details: errors,
        hint: Some(hint.to_owned()),
    })
}

/// Loads a manifest that a command has created from its options. Paths are relative to the current directory.
pub(crate) fn from_options(json: &serde_json::Value, namespace: &Name) -> Result<LoadedManifest, ManifestError> {
    let variables = &Variables::default();
    let source = Source { folder: Path::new("."), namespace, variables, needs: Needs::Everything };
    from_tree(Node::from_json(json.to_string().as_bytes())?, source, Interpolated::default())
}

/// The hint for a wrong manifest ends with a command that checks it. That command needs the same variables.
fn with_same_variables(error: CliError, args: &ManifestArgs) -> CliError {
    let paths = args.env_files.iter().map(|path| path.to_string_lossy());
    let options = paths.map(|path| format!(" -e {}", text::shell_word(&path))).collect::<Vec<_>>().concat();
    let (CliError::Syntax { .. } | CliError::Invalid { .. }, false, Some(step)) = (&error, options.is_empty(), error.next_step())
    else {
        return error;
    };
    CliError::Failed { message: error.to_string(), details: error.details(), hint: Some(step + &options) }
}

/// A later file has priority over an earlier one, and can refer to its values.
fn variables(env_files: &[PathBuf], needs: Needs) -> Result<Variables, CliError> {
    let environment = Variables::from_environment();
    let mut reader = EnvReader::new(&environment);
    for path in env_files {
        let text = input::read_env_file(path)?;
        reader.read(&text).map_err(|error| CliError::Config { path: path.clone(), message: error.to_string() })?;
    }
    let variables = reader.into_variables();
    let details: Vec<_> = variables.incomplete_values().take(MAX_MISTAKES).collect();
    if details.is_empty() || needs == Needs::Names {
        return Ok(variables);
    }
    let files: Vec<_> = env_files.iter().map(|path| path.display().to_string()).collect();
    Err(CliError::Failed {
        message: format!("{}: {}", files.join(", "), counted(details.len(), "error")),
        details,
        hint: Some("an env file has the syntax of Compose, which replaces $NAME and $$ outside of single quotes".to_owned()),
    })
}

/// The content of a file that a config includes. Only the replacement of variables needs text.
fn included_content(bytes: Vec<u8>, replace: bool, variables: &Variables) -> Result<Vec<u8>, String> {
    let bytes = check_size(bytes)?;
    if !replace {
        return Ok(bytes);
    }
    let text = text::decode_utf8(bytes).map_err(|error| format!("cannot replace variables in it: {error}"))?;
    let (text, unset) = expand(&text, variables).map_err(|error| error.to_string())?;
    if unset.is_empty() { Ok(text.into_bytes()) } else { Err(unset.join("; ")) }
}

/// The surroundings of a manifest.
#[derive(Clone, Copy)]
struct Source<'a> {
    /// The directory of relative paths.
    folder: &'a Path,
    /// Namespace of the objects that name none.
    namespace: &'a Name,
    variables: &'a Variables,
    needs: Needs,
}

fn from_text(text: &str, source: Source<'_>) -> Result<LoadedManifest, ManifestError> {
    let mut tree = Node::from_yaml(text)?;
    let read = |path: &str| input::read_text(&source.folder.join(path));
    let needed = if source.needs == Needs::Names { Needed::Names } else { Needed::Everything };
    let (variables, found) = replace_variables(&mut tree, source.variables, &read, needed).map_err(ManifestError::Invalid)?;
    from_tree(tree, Source { variables: &variables, ..source }, found)
}

/// The variables of the tree must be replaced. `found` has the problems of the earlier steps.
fn from_tree(mut tree: Node, source: Source<'_>, mut found: Interpolated) -> Result<LoadedManifest, ManifestError> {
    let Source { folder, namespace, variables, needs } = source;
    set_defaults(&mut tree, &Defaults { namespace: namespace.clone() });
    found.violations.extend(convert_relative_mounts(&mut tree, |path| local_files::list(folder, path)));
    if tree.get("secret_values").is_some() {
        let message = "this field is only for the REST API: write `secrets` with a file or a variable";
        found.violations.push(Violation::new("secret_values", "manifest.secret_values", Rule::Invalid, message));
    }
    let programs = local_files::Programs::find(&tree, folder);
    let (fields, violations) = take_client_fields(&mut tree, namespace);
    found.violations.extend(violations);
    mark_private_files(&mut tree, |path| local_files::is_private(&folder.join(path)));
    let files = take_in_files_as_bytes(&mut tree, |path, replace| {
        let bytes = input::read_bytes(&folder.join(path));
        let bytes = bytes.map_err(|error| format!("cannot read '{path}': {error}"))?;
        included_content(bytes, replace && needs != Needs::Names, variables)
            .map_err(|error| format!("cannot include '{path}': {error}"))
    });
    found.violations.extend(files.err().unwrap_or_default());
    match Manifest::from_tree(&tree) {
        Ok(manifest) if found.violations.is_empty() => {
            let mut local = Resolver { folder, variables, needs }.resolve(fields, &manifest).map_err(ManifestError::Invalid)?;
            local.programs = programs.mounts(&manifest);
            let lacking = manifest.deployments.iter().filter(|entry| found.lack_env_file.contains(&entry.label));
            let unset = lacking.map(|entry| (entry.spec.name.clone(), ENV_FILE.to_owned())).collect();
            Ok(LoadedManifest { manifest, warnings: found.warnings, local, unset, ..LoadedManifest::default() })
        }
        // A missing variable can also make a name invalid. Each path appears once.
        Err(ManifestError::Invalid(more)) => {
            let known = |path: &String| found.violations.iter().any(|v| v.property_path == *path);
            let more: Vec<_> = more.into_iter().filter(|violation| !known(&violation.property_path)).collect();
            found.violations.extend(more);
            Err(ManifestError::Invalid(found.violations))
        }
        Ok(_) => Err(ManifestError::Invalid(found.violations)),
        Err(error) => Err(error),
    }
}

/// The request as YAML for people, without registry passwords, private values and the values of secrets.
pub(super) fn redacted_yaml(manifest: &Manifest) -> Result<String, CliError> {
    let mut shown = Manifest { secret_values: Vec::new(), ..manifest.clone() };
    for password in shown.deployments.iter_mut().filter_map(|entry| entry.registry_password.as_mut()) {
        ring_api::model::NOT_SHOWN.clone_into(password);
    }
    for entry in &mut shown.deployments {
        entry.spec = entry.spec.without_private();
    }
    let mut json = shown.to_json();
    for config in &manifest.configs {
        for field in ["data", "binary"] {
            let files = json["configs"][&config.label].get_mut(field).and_then(serde_json::Value::as_object_mut);
            for (key, content) in files.into_iter().flatten() {
                *content = ring_types::file_without_private(key, content.as_str().unwrap_or_default(), &config.private).into();
            }
        }
    }
    let text = serde_yaml::to_string(&json).map_err(|error| CliError::Format("YAML", error.to_string()))?;
    Ok(text.trim_end().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_objects_without_a_namespace_get_one() {
        let names = |text: &str| {
            let mut tree = Node::from_yaml(text).unwrap();
            set_defaults(&mut tree, &Defaults { namespace: Name::new("shop").unwrap() });
            let manifest = Manifest::from_tree(&tree).unwrap();
            let configs = manifest.configs.iter().map(|one| one.namespace.to_string());
            configs.chain(manifest.deployments.iter().map(|one| one.spec.namespace.to_string())).collect::<Vec<_>>()
        };
        let text = "configs: {c: {name: c, data: {}}}\ndeployments: {a: {name: a, image: i, namespace: own}, b: {name: b, image: i, namespace: }}";
        assert_eq!(names(text), ["shop", "own", "shop"]);
        assert_eq!(names("name: a\nimage: i\n"), ["shop"]);
    }
}
