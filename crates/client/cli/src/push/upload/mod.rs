//! Packs a folder or a file as a stored image without a platform.

mod layers;
mod tree;

use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use self::tree::{Entry, Kind, Tree};
use crate::push::config::Config;
use crate::push::error::{Error, Result, blocking};
use crate::push::hashing::Hasher;
use crate::push::parts::Source;
use crate::push::target::{Pushed, Target};

/// The listing and the digests of a path. A push reads the files again, so it needs no temporary copy.
#[derive(Clone, Debug)]
pub struct Upload(Arc<Packed>);

#[derive(Debug)]
struct Packed {
    config: Config,
    layers: Vec<Vec<Entry>>,
    sizes: Vec<u64>,
    skipped: Vec<PathBuf>,
}

impl Upload {
    /// Reads all files. The digest depends on names, contents, modes and owners, but not on times.
    pub async fn scan(path: &Path, exclude: &[String]) -> Result<Self> {
        let exclude = exclude.iter().map(|text| tree::parse_exclude(text)).collect::<Result<_>>()?;
        let path = path.to_owned();
        blocking(move || Ok(Self(Arc::new(Packed::read(&path, &exclude)?)))).await
    }

    pub fn digest(&self) -> &str {
        &self.0.config.digest
    }

    pub fn is_file(&self) -> bool {
        self.0.root().kind == Kind::File
    }

    /// True for a folder that contains at most `.gitkeep`.
    pub fn is_empty(&self) -> bool {
        !self.is_file() && self.0.layers.iter().flatten().skip(1).all(|entry| entry.name == Path::new(".gitkeep"))
    }

    /// The bytes of all files.
    pub fn size(&self) -> u64 {
        self.0.layers.iter().flatten().map(|entry| entry.size).sum()
    }

    /// The sockets, pipes and devices, which an upload cannot contain.
    pub fn skipped(&self) -> &[PathBuf] {
        &self.0.skipped
    }

    pub async fn push(&self, target: Target<'_>) -> Result<Pushed> {
        target.push(self.0.clone()).await
    }
}

impl Packed {
    fn read(path: &Path, exclude: &BTreeSet<PathBuf>) -> Result<Self> {
        let tree = Tree::read(path, exclude)?;
        let layers = layers::divide(&tree.entries);
        let (mut digests, mut sizes) = (Vec::new(), Vec::new());
        for layer in &layers {
            let mut hasher = Hasher::default();
            layers::write(layer, &mut hasher)?;
            let blob = hasher.finish();
            digests.push(blob.digest);
            sizes.push(blob.size);
        }
        // An equal second listing shows that all files had these contents at the same time, as a database requires.
        if let Some(changed) = tree.difference(&Tree::read(path, exclude)?) {
            return Err(Error::Changed(changed.display().to_string()));
        }
        Ok(Self { config: Config::of_upload(digests, exclude), layers, sizes, skipped: tree.skipped })
    }

    fn root(&self) -> &Entry {
        &self.layers[0][0]
    }
}

impl Source for Packed {
    fn config(&self) -> &Config {
        &self.config
    }

    fn size(&self, index: usize) -> Result<u64> {
        Ok(self.sizes[index])
    }

    fn write(&self, index: usize, output: &mut dyn Write) -> Result<()> {
        layers::write(&self.layers[index], output)
    }

    fn mismatch(&self, _: usize) -> Error {
        Error::Changed(self.root().path.display().to_string())
    }
}
