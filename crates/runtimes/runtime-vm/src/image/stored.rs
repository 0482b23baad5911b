//! Downloads the blobs of a stored image.

use std::io;
use std::path::Path;

use futures::TryStreamExt;
use ring_runtime::{ImageSource, RuntimeError};
use tokio::io::AsyncWriteExt;

use super::layer::Layer;

pub(super) async fn fetch_config(source: &ImageSource) -> Result<Vec<u8>, RuntimeError> {
    source.blobs.open(&source.contents.config).await?.map_ok(Vec::from).try_concat().await
}

/// Writes each layer to its own file in `dir`. `failed` converts errors of these files.
pub(super) async fn fetch_layers(
    source: &ImageSource,
    dir: &Path,
    failed: impl Fn(io::Error) -> RuntimeError + Sync,
) -> Result<Vec<Layer>, RuntimeError> {
    let mut layers = Vec::new();
    for (number, blob) in source.contents.layers.iter().enumerate() {
        let path = dir.join(format!("layer-{number}"));
        let mut file = tokio::fs::File::create_new(&path).await.map_err(&failed)?;
        let mut content = source.blobs.open(blob).await?;
        while let Some(bytes) = content.try_next().await? {
            file.write_all(&bytes).await.map_err(&failed)?;
        }
        file.flush().await.map_err(&failed)?;
        layers.push(Layer { file: path, offset: 0, length: blob.size });
    }
    Ok(layers)
}
