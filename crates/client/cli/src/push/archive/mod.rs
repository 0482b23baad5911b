//! Pushes an image from the output of `docker save` or from an OCI archive.

mod catalog;
mod files;
mod selection;

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;

use self::catalog::Image;
use self::files::Files;
pub use self::selection::Selection;
use crate::push::config::Config;
use crate::push::error::{Error, Result, blocking, reason};
use crate::push::parts::Source;
use crate::push::progress::{Progress, Reporter};
use crate::push::section::{BUFFER_BYTES, Section, decompress};
use crate::push::target::{Pushed, Target};

/// The archive can be compressed with gzip or zstd, and `path` can be a pipe.
pub async fn push_archive(path: &Path, selection: &Selection, target: Target<'_>) -> Result<Pushed> {
    let (path, selection, reporter) = (path.to_owned(), selection.clone(), target.reporter.clone());
    let archive = blocking(move || Archive::read(&open(&path, &reporter)?, &selection, path.display().to_string())).await?;
    target.push(Arc::new(archive)).await
}

/// One image in an uncompressed tar file.
pub(crate) struct Archive {
    files: Files,
    image: Image,
    /// The name of the archive in errors.
    origin: String,
}

impl Archive {
    pub(crate) fn read(whole: &Section, selection: &Selection, origin: String) -> Result<Self> {
        let files = Files::index(whole).map_err(|error| invalid(&origin, &error))?;
        let images = catalog::read(&files).map_err(|error| invalid(&origin, &error))?;
        Ok(Self { image: selection.choose(&images, &origin)?, files, origin })
    }

    fn with_layer<T>(&self, index: usize, read: impl FnOnce(Section) -> io::Result<T>) -> Result<T> {
        self.files.get(&self.image.layers[index]).and_then(read).map_err(|error| invalid(&self.origin, &error))
    }
}

impl Source for Archive {
    fn config(&self) -> &Config {
        &self.image.config
    }

    fn size(&self, index: usize) -> Result<u64> {
        self.with_layer(index, |layer| if layer.is_compressed()? { layer.copy_to(&mut io::sink()) } else { Ok(layer.size()) })
    }

    fn write(&self, index: usize, output: &mut dyn Write) -> Result<()> {
        self.with_layer(index, |layer| layer.copy_to(output).map(drop))
    }

    fn mismatch(&self, index: usize) -> Error {
        let reason = format!("{} does not match its digest", self.image.layers[index]);
        Error::InvalidArchive { origin: self.origin.clone(), reason }
    }
}

/// Copies pipes and compressed archives to a temporary file, because the list of layers can follow the layers.
fn open(path: &Path, reporter: &Reporter) -> Result<Section> {
    let unreadable = |error| Error::open(path, &error);
    let file = Arc::new(File::open(path).map_err(unreadable)?);
    let metadata = file.metadata().map_err(unreadable)?;
    let whole = Section::new(file.clone(), 0, metadata.len());
    if metadata.is_file() && !whole.is_compressed().map_err(unreadable)? {
        return Ok(whole);
    }
    let damaged = |error| invalid(&path.display().to_string(), &error);
    let (mut input, mut copy, mut buffer) = (decompress(file).map_err(damaged)?, Section::temporary()?, vec![0; BUFFER_BYTES]);
    loop {
        match input.read(&mut buffer).map_err(damaged)? {
            0 => return Ok(copy),
            count => copy.append(&buffer[..count])?,
        }
        reporter(Progress::Reading { bytes: copy.size() });
    }
}

fn invalid(origin: &str, error: &io::Error) -> Error {
    Error::InvalidArchive { origin: origin.to_owned(), reason: reason(error) }
}
