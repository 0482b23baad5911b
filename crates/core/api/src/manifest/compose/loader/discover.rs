//! Finds the Compose files and the env file of a project.

use std::path::{Path, PathBuf};

use crate::manifest::compose::model::paths::clean;
use crate::manifest::compose::project::{Project, Source};
use crate::manifest::variables::Variables;
use crate::manifest::variables::dotenv::EnvReader;

/// The standard names of Compose files. The first one that exists is used.
pub const FILE_NAMES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDE_NAMES: [&str; 4] =
    ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];

pub(super) fn source(project: &Project<'_>, path: &Path) -> Result<Source, String> {
    Ok(Source::new(project.spell(path).trim_start_matches("./"), project.read_text(path)?))
}

/// The files in the order of their merge, and the base of their relative paths.
pub(super) fn files(project: &Project<'_>, given: &[Source], variables: &Variables) -> Result<(Vec<Source>, PathBuf), String> {
    let folder = clean(project.folder);
    let standard = match given {
        [one] => FILE_NAMES.iter().find(|name| Path::new(&one.path).ends_with(name)).map(|name| folder.join(name)),
        _ => None,
    };
    if standard.is_none() && !given.is_empty() {
        return Ok((given.to_vec(), folder));
    }
    let separator = variables.get("COMPOSE_PATH_SEPARATOR").filter(|text| !text.is_empty()).unwrap_or(":");
    let listed = variables.get("COMPOSE_FILE").unwrap_or_default().split(separator).filter(|path| !path.is_empty());
    let listed: Vec<_> = listed.map(|path| clean(&folder.join(path))).collect();
    if let Some(first) = listed.first().filter(|_| standard.is_none_or(|path| listed.contains(&path))) {
        let files: Result<_, _> = listed.iter().map(|path| source(project, path)).collect();
        return Ok((files.map_err(|error| format!("COMPOSE_FILE: {error}"))?, clean(&first.join(".."))));
    }
    let find = |names: [&str; 4]| {
        let path = names.iter().map(|name| folder.join(name)).find(|path| project.exists(path));
        path.map(|path| source(project, &path)).transpose()
    };
    let main = if given.is_empty() { find(FILE_NAMES)? } else { given.first().cloned() };
    let main = main.ok_or_else(|| format!("{} contains no compose.yaml: name the file with -f", folder.display()))?;
    Ok((std::iter::once(main).chain(find(OVERRIDE_NAMES)?).collect(), folder))
}

/// The file `.env` of a folder, if it has one.
pub(super) fn default_env_file(project: &Project<'_>, folder: &Path) -> Result<Vec<Source>, String> {
    let path = folder.join(".env");
    // Python projects can have a folder of this name.
    let is_folder = project.read_bytes(&path).is_err_and(|error| error.kind() == std::io::ErrorKind::IsADirectory);
    Ok(if project.exists(&path) && !is_folder { vec![source(project, &path)?] } else { Vec::new() })
}

pub(super) fn read_env_files<'a>(files: &[Source], known: &'a Variables) -> Result<EnvReader<'a>, String> {
    let mut reader = EnvReader::new(known);
    for file in files {
        reader.read(&file.text).map_err(|error| format!("{}: {error}", file.path))?;
    }
    Ok(reader)
}
