//! Decides which local folders a request needs, and stores them.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use ring_api::client::Client;
use ring_types::image::PREFIX;
use ring_types::{Name, Upload as UploadField, UploadChanges};
use tempfile::TempDir;

use super::databases::DatabaseFiles;
use super::deployed::Deployed;
use crate::commands::apply::loaded::{LoadedManifest, LocalUpload};
use crate::commands::image_names::name_part;
use crate::commands::image_progress::{image_error, sent_summary, with_progress};
use crate::error::CliError;
use crate::output::{print_note, print_warning};
use crate::push::{Error, Target, Upload};

/// The start of the name of an upload with files.
const FILES: &str = "upload/";
/// The same for an empty folder, which gives a new volume only its owner and mode.
const EMPTY: &str = "empty/";

#[derive(Default)]
pub(super) struct Uploads {
    /// By path and exclusions, so that all mounts of a folder get the same content.
    scanned: BTreeMap<(PathBuf, Vec<String>), Upload>,
    /// The written path and the files, by namespace, name and digest of the image.
    needed: BTreeMap<(Name, String, String), (String, Upload)>,
    notes: BTreeSet<String>,
    warnings: BTreeSet<String>,
    /// Compose mounts an empty folder for a missing path.
    accepts_missing: bool,
    /// They have to exist until the push.
    empty_folders: Vec<TempDir>,
}

impl Uploads {
    /// Replaces the placeholders of the request.
    pub(super) async fn scan(loaded: &mut LoadedManifest, deployed: &Deployed) -> Result<Self, CliError> {
        let (mut uploads, mut fields) = (Self { accepts_missing: loaded.project.is_some(), ..Self::default() }, Vec::new());
        for upload in &loaded.local.uploads {
            let earlier = deployed.upload(&upload.deployment, &upload.mount);
            let field = if upload.mount.source.is_empty() {
                uploads.for_plain_mount(upload, earlier).await?
            } else {
                uploads.for_volume(upload, earlier.filter(|field| !is_empty_folder(field)), deployed).await?
            };
            fields.push((upload.deployment.clone(), upload.index, field.or_else(|| earlier.cloned())));
        }
        for (deployment, index, field) in fields {
            if let Some(mount) = loaded.mount_mut(&deployment, index) {
                mount.upload = field.map(Box::new);
            }
        }
        uploads.warnings.iter().for_each(|line| print_warning(line));
        uploads.notes.iter().for_each(|line| print_note(line));
        Ok(uploads)
    }

    /// Returns the field `upload`. `None` keeps the deployed field, or its absence.
    async fn for_plain_mount(
        &mut self,
        upload: &LocalUpload,
        earlier: Option<&UploadField>,
    ) -> Result<Option<UploadField>, CliError> {
        let (name, path) = (format!("{}-{}", upload.deployment.name, upload.mount.destination), &upload.written);
        let files = match self.read(upload).await {
            Err(Error::NoSuchPath(_)) if earlier.is_some() => {
                self.warnings.insert(format!("'{path}' does not exist, so the deployed files stay"));
                return Ok(None);
            }
            Err(Error::NoSuchPath(_)) if self.accepts_missing => {
                self.warnings.insert(format!("'{path}' does not exist, so an empty folder takes its place"));
                let folder = empty_folder().map_err(|source| CliError::Write { path: std::env::temp_dir(), source })?;
                let files = Upload::scan(folder.path(), &[]).await;
                self.empty_folders.push(folder);
                files
            }
            other => other,
        };
        let files = files.map_err(|error| read_error(upload, error))?;
        Ok(Some(self.add(upload, (FILES, &name), files, upload.changes.unwrap_or_default())))
    }

    /// As [`Self::for_plain_mount`], for a named volume. `earlier` has files.
    async fn for_volume(
        &mut self,
        upload: &LocalUpload,
        earlier: Option<&UploadField>,
        deployed: &Deployed,
    ) -> Result<Option<UploadField>, CliError> {
        let (namespace, source, path) = (&upload.deployment.namespace, &upload.mount.source, &upload.written);
        let is_own = |name: &str| name == source || (upload.mount.per_replica && name.strip_suffix("-0") == Some(source));
        // Only the field tells the node that a mount is one file, so such a mount cannot lose it.
        let can_keep = deployed.used_volumes(namespace).any(is_own) && (earlier.is_some() || !upload.path.is_file());
        let database = DatabaseFiles::find(&upload.path, &upload.exclude);
        // The rest of a deleted local database must not become a change that deletes the deployed one.
        let is_data = database.is_database() || earlier.is_some_and(|field| field.changes == UploadChanges::Ignore);
        let changes = upload.changes.unwrap_or(if is_data { UploadChanges::Ignore } else { UploadChanges::Merge });
        let stays = format!("volume {namespace}/{source} keeps its data");
        if can_keep && changes == UploadChanges::Ignore {
            self.notes.extend(upload.path.exists().then(|| format!("{stays}, so '{path}' is not used (changes: ignore)")));
            return Ok(None);
        }
        if let Some(sign) = database.running_server() {
            return Err(CliError::failed(
                format!("{}: its database seems to run, because {sign}", subject(upload)),
                "a copy would be damaged: stop the server cleanly (docker compose stop), or move the database away to start without it",
            ));
        }
        let is_bare = can_keep && has_only_placeholders(&upload.path);
        match self.read(upload).await {
            Ok(files) if !files.is_empty() && !is_bare => return Ok(Some(self.add(upload, (FILES, source), files, changes))),
            Ok(_) if !can_keep && earlier.is_none() => {
                // A new database rejects a folder with any file. With `ignore`, the node adds no list of the uploaded files.
                let exclude = [&upload.exclude[..], &[".gitkeep".to_owned()]].concat();
                let folder = Upload::scan(&upload.path, &exclude).await.map_err(|error| read_error(upload, error))?;
                return Ok(Some(self.add(upload, (EMPTY, source), folder, UploadChanges::Ignore)));
            }
            Ok(_) | Err(Error::NoSuchPath(_)) => {
                self.notes.extend(earlier.map(|_| format!("'{path}' is missing or empty, so {stays}")));
            }
            // A local server can take over its folder. But one unreadable file must not keep the old code in service.
            Err(error @ Error::Read { .. }) if can_keep && (earlier.is_none() || is_closed(&upload.path)) => {
                self.warnings.extend([format!("'{path}' is not used, and {stays}: {error}")]);
            }
            Err(error) => return Err(read_error(upload, error)),
        }
        Ok(None)
    }

    async fn read(&mut self, upload: &LocalUpload) -> Result<Upload, Error> {
        let key = (upload.path.clone(), upload.exclude.clone());
        if let Some(files) = self.scanned.get(&key) {
            return Ok(files.clone());
        }
        let files = with_progress(&format!("{}: reading", upload.written), async |_| Upload::scan(&key.0, &key.1).await).await?;
        let skipped =
            |path: &PathBuf| format!("'{}': sockets, pipes and devices are omitted, such as {}", upload.written, path.display());
        self.warnings.extend(files.skipped().first().map(skipped));
        Ok(self.scanned.entry(key).or_insert(files).clone())
    }

    fn add(&mut self, upload: &LocalUpload, (kind, name): (&str, &str), files: Upload, changes: UploadChanges) -> UploadField {
        let (name, digest) = (format!("{kind}{}", name_part(name)), files.digest().to_owned());
        let field = UploadField { image: format!("{PREFIX}{name}@{digest}"), file: files.is_file(), changes };
        self.needed.insert((upload.deployment.namespace.clone(), name, digest), (upload.written.clone(), files));
        field
    }

    /// Also pushes unchanged uploads, because this repairs one that the cluster has lost.
    pub(super) async fn push(&self, client: &Client) -> Result<(), CliError> {
        for ((namespace, name, _), (path, files)) in &self.needed {
            let pushed =
                with_progress(path, async |reporter| files.push(Target { client, namespace, name, tag: None, reporter }).await);
            let pushed = pushed.await.map_err(|error| image_error(&format!("cannot upload '{path}'"), error))?;
            if pushed.sent_layers > 0 {
                print_note(&format!("{path}: {}", sent_summary(&pushed)));
            }
        }
        Ok(())
    }
}

/// Each user of the instance can read it, whatever the umask is.
fn empty_folder() -> std::io::Result<TempDir> {
    let folder = tempfile::tempdir()?;
    std::fs::set_permissions(&folder, std::fs::Permissions::from_mode(0o755))?;
    Ok(folder)
}

fn is_empty_folder(field: &UploadField) -> bool {
    field.image.strip_prefix(PREFIX).is_some_and(|name| name.starts_with(EMPTY))
}

fn is_closed(folder: &Path) -> bool {
    folder.is_dir() && folder.read_dir().is_err()
}

/// A fresh checkout has only these files in a folder that Git ignores. Its upload would delete all earlier files.
fn has_only_placeholders(folder: &Path) -> bool {
    let is_placeholder = |path: PathBuf| {
        [".gitignore", ".gitkeep", ".keep"].iter().any(|name| path.ends_with(name))
            || (!path.is_symlink() && has_only_placeholders(&path))
    };
    folder.read_dir().is_ok_and(|mut entries| entries.all(|entry| entry.is_ok_and(|entry| is_placeholder(entry.path()))))
}

fn subject(upload: &LocalUpload) -> String {
    format!("cannot upload '{}' to {} of {}", upload.written, upload.mount.destination, upload.deployment)
}

fn read_error(upload: &LocalUpload, error: Error) -> CliError {
    let hint = match error {
        Error::NoSuchPath(_) => "create it, or correct the path",
        Error::Read { .. } => {
            "repeat the command as a user who can read the files (sudo -E), list them in upload.exclude, or move them away"
        }
        _ => return image_error(&subject(upload), error),
    };
    CliError::failed(format!("{}: {error}", subject(upload)), hint)
}
