//! Gets images from the Docker engine of the host.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use bollard::query_parameters::{ExportImageOptions, InspectImageOptions};
use bollard::{API_DEFAULT_VERSION, Docker};
use futures::StreamExt;
use ring_runtime::{ImageCheck, is_only_stored};
use serde::Deserialize;
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;

use super::layer::Layer;
use crate::image::rootfs::RootImage;

/// Default socket.
const SOCKET: &str = "unix:///var/run/docker.sock";

/// Limit for the reply to a simple request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum time without progress while an image is saved.
const STALL_TIMEOUT: Duration = Duration::from_mins(2);

/// Timeout of the client library for the start of a reply, in seconds.
const LIBRARY_TIMEOUT: u64 = 3600;

/// Maximum size of the manifest and the configuration in an archive, in bytes.
const MAX_CONFIG: u64 = 8 << 20;

/// The Docker engine that is asked before a registry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum EngineAddress {
    /// The engine at the default socket, if it exists.
    #[default]
    Default,
    /// The engine at `unix:///path`, `/path`, `tcp://host:port` or `http://host:port`, if it exists.
    Address(String),
    /// No engine. All images come from registries.
    None,
}

/// Client for the engine, which may not exist.
pub(crate) struct Engine {
    /// None disables the engine.
    address: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EngineImage {
    /// Id in the engine. It identifies the content.
    pub(super) id: String,
    /// Digest of the registry, or the id if there is none.
    pub(crate) digest: String,
    pub(crate) volumes: Vec<String>,
    pub(crate) check: ImageCheck,
}

impl EngineImage {
    /// Returns whether a registry knows the digest. Some engines use this digest as the id. Their images all count as locally
    /// built.
    pub(super) fn is_from_registry(&self) -> bool {
        self.digest != self.id
    }

    /// Adds the data of the engine to a root file system.
    pub(super) fn describe(&self, root: RootImage) -> RootImage {
        RootImage { digest: self.digest.clone(), from_registry: self.is_from_registry(), ..root }
    }
}

impl Engine {
    pub(super) fn new(at: &EngineAddress) -> Self {
        let address = match at {
            EngineAddress::Default => Some(SOCKET.to_owned()),
            EngineAddress::Address(path) if path.starts_with('/') => Some(format!("unix://{path}")),
            EngineAddress::Address(address) => Some(address.clone()),
            EngineAddress::None => None,
        };
        Self { address }
    }

    fn connect(&self) -> Option<Docker> {
        let address = self.address.as_deref()?;
        let connected = match address.strip_prefix("unix://") {
            Some(path) if !Path::new(path).exists() => return None,
            Some(_) => Docker::connect_with_unix(address, LIBRARY_TIMEOUT, API_DEFAULT_VERSION),
            None => Docker::connect_with_http(address, LIBRARY_TIMEOUT, API_DEFAULT_VERSION),
        };
        connected.ok()
    }

    /// Returns the image with this name. Also returns None if the engine is missing or does not reply, because registries can
    /// provide the image.
    pub(crate) async fn find(&self, image: &str) -> Option<EngineImage> {
        let docker = self.connect()?;
        let request_future = async {
            let docker = docker.negotiate_version().await.ok()?;
            docker.inspect_image(image, None::<InspectImageOptions>).await.ok()
        };
        let found = timeout(REQUEST_TIMEOUT, request_future).await.ok()??;
        if is_only_stored(found.repo_tags.iter().chain(&found.repo_digests).flatten()) {
            return None;
        }
        let check = ImageCheck::from_config(&serde_json::to_value(&found.config).ok()?);
        let id = found.id?;
        let digests = found.repo_digests.unwrap_or_default();
        let display_digest = digests.iter().find_map(|digest| Some(digest.split_once('@')?.1.to_owned()));
        let volumes = found.config.and_then(|config| config.volumes).unwrap_or_default();
        Some(EngineImage { digest: display_digest.unwrap_or_else(|| id.clone()), id, volumes, check })
    }

    /// Saves an image to a file. Returns its configuration and the positions of its layers in the file.
    pub(super) async fn save(&self, image: &EngineImage, file: PathBuf) -> Result<(Vec<u8>, Vec<Layer>), String> {
        let no_reply = || format!("no reply from the container engine at {}", self.address.as_deref().unwrap_or("no address"));
        let docker = timeout(REQUEST_TIMEOUT, self.connect().ok_or_else(no_reply)?.negotiate_version()).await;
        let docker = docker.map_err(|_| no_reply())?.map_err(|error| error.to_string())?;
        let mut stream = docker.export_image(&image.id, None::<ExportImageOptions>).boxed();
        let mut written = tokio::fs::File::create_new(&file).await.map_err(|error| error.to_string())?;
        while let Some(bytes) =
            timeout(STALL_TIMEOUT, stream.next()).await.map_err(|_| "the container engine stopped sending data".to_owned())?
        {
            let bytes = bytes.map_err(|error| error.to_string())?;
            written.write_all(&bytes).await.map_err(|error| error.to_string())?;
        }
        written.flush().await.map_err(|error| error.to_string())?;
        let read = tokio::task::spawn_blocking(move || read_archive(&file)).await.map_err(|error| error.to_string())?;
        read.map_err(|error| format!("the container engine sent an invalid image: {error}"))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ArchiveManifest {
    config: String,
    layers: Vec<String>,
}

enum ArchiveEntry {
    Bytes(u64, u64),
    /// A link to another entry.
    Link(String),
}

fn read_archive(path: &Path) -> io::Result<(Vec<u8>, Vec<Layer>)> {
    let parts = read_entries(File::open(path)?)?;
    let listed = read_entry(path, find_entry(&parts, "manifest.json")?)?;
    let listed: Vec<ArchiveManifest> = serde_json::from_slice(&listed)?;
    let [listed] = listed.as_slice() else { return Err(io::Error::other("the archive must contain exactly one image")) };
    let config = read_entry(path, find_entry(&parts, &listed.config)?)?;
    let layers = listed.layers.iter().map(|name| {
        let (offset, length) = find_entry(&parts, name)?;
        Ok(Layer { file: path.to_owned(), offset, length })
    });
    Ok((config, layers.collect::<io::Result<_>>()?))
}

fn read_entries(file: File) -> io::Result<HashMap<String, ArchiveEntry>> {
    let mut parts = HashMap::new();
    let mut archive = tar::Archive::new(file);
    for entry in archive.entries_with_seek()? {
        let entry = entry?;
        let name = entry.path()?.to_string_lossy().into_owned();
        let kind = entry.header().entry_type();
        let part = if kind.is_symlink() || kind.is_hard_link() {
            let target = entry.link_name()?.unwrap_or_default().into_owned();
            let dir = if kind.is_symlink() { Path::new(&name).parent().unwrap_or(Path::new("")) } else { Path::new("") };
            ArchiveEntry::Link(resolve_link(dir, &target))
        } else {
            ArchiveEntry::Bytes(entry.raw_file_position(), entry.size())
        };
        parts.insert(name, part);
    }
    Ok(parts)
}

fn resolve_link(dir: &Path, target: &Path) -> String {
    let mut path = dir.to_owned();
    for part in target.components() {
        match part {
            Component::Normal(name) => path.push(name),
            Component::ParentDir => {
                path.pop();
            }
            _ => {}
        }
    }
    path.to_string_lossy().into_owned()
}

fn find_entry(parts: &HashMap<String, ArchiveEntry>, name: &str) -> io::Result<(u64, u64)> {
    let missing = || io::Error::other(format!("'{name}' is missing in the archive"));
    match parts.get(name).ok_or_else(missing)? {
        ArchiveEntry::Bytes(offset, length) => Ok((*offset, *length)),
        ArchiveEntry::Link(target) => match parts.get(target).ok_or_else(missing)? {
            ArchiveEntry::Bytes(offset, length) => Ok((*offset, *length)),
            ArchiveEntry::Link(_) => Err(missing()),
        },
    }
}

fn read_entry(path: &Path, (offset, length): (u64, u64)) -> io::Result<Vec<u8>> {
    if length > MAX_CONFIG {
        return Err(io::Error::other("the image configuration is too large"));
    }
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(offset))?;
    let mut bytes = Vec::new();
    file.take(length).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn archive(entries: &[(&str, Result<&str, &str>)]) -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("image.tar");
        let mut tar = tar::Builder::new(File::create(&path).unwrap());
        for (name, content) in entries {
            let mut header = tar::Header::new_gnu();
            header.set_mode(0o644);
            match content {
                Ok(content) => {
                    header.set_size(content.len() as u64);
                    tar.append_data(&mut header, name, content.as_bytes()).unwrap();
                }
                Err(target) => {
                    header.set_entry_type(tar::EntryType::Symlink);
                    header.set_size(0);
                    tar.append_link(&mut header, name, target).unwrap();
                }
            }
        }
        tar.finish().unwrap();
        (dir, path)
    }

    #[test]
    fn an_archive_of_an_engine_is_read() {
        let list = r#"[{"Config": "c.json", "RepoTags": null, "Layers": ["1/layer.tar", "2/layer.tar"]}]"#;
        let entries = [
            ("1/layer.tar", Ok("first layer")),
            ("2/layer.tar", Err("../1/layer.tar")),
            ("c.json", Ok("{}")),
            ("manifest.json", Ok(list)),
        ];
        let (_dir, path) = archive(&entries);
        let (config, layers) = read_archive(&path).unwrap();
        assert_eq!(config, b"{}");
        let mut first = String::new();
        layers[0].open().unwrap().read_to_string(&mut first).unwrap();
        assert_eq!((first.as_str(), layers[0] == layers[1]), ("first layer", true));
        let (_dir, path) = archive(&entries[1..]);
        assert!(read_archive(&path).unwrap_err().to_string().contains("1/layer.tar"));
        let (_dir, path) = archive(&entries[..2]);
        assert!(read_archive(&path).unwrap_err().to_string().contains("manifest.json"));
    }
}
