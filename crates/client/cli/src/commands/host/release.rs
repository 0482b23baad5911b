//! Takes the program for a processor type out of a signed release.

use std::io::{Read as _, Seek as _};
use std::path::Path;
use std::time::Duration;

use aws_lc_rs::signature::{ED25519, UnparsedPublicKey};
use base64::Engine as _;
use ring_api::client::{Route, http_client};
use ring_types::root_cause;
use sha2::{Digest as _, Sha256};

use crate::env::env_var;
use crate::error::{CliError, io_message};

/// The DER form of an Ed25519 key starts with these bytes.
const KEY_PREFIX: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];
const SILENCE_LIMIT: Duration = Duration::from_mins(1);
const HINT: &str = "give --from the folder or address with all files of a release";

/// A release whose list of checksums has a valid signature.
pub(super) struct Release {
    place: String,
    checksums: String,
    pub(super) key: String,
}

impl Release {
    /// As in `install.sh`, the key is that of the script, unless `RING_INSTALL_KEY` names one.
    pub(super) async fn open(place: &str) -> Result<Self, CliError> {
        let place = place.trim_end_matches('/').trim_start_matches("file://");
        let (checksums, signature) = (fetch(place, "SHA256SUMS").await?, fetch(place, "SHA256SUMS.sig").await?);
        let key = if let Some(key) = env_var("RING_INSTALL_KEY") {
            key
        } else {
            let script = String::from_utf8_lossy(&fetch(place, "install.sh").await?).into_owned();
            script.lines().find_map(|line| line.strip_prefix("public_key='")?.strip_suffix('\'')).unwrap_or_default().to_owned()
        };
        let der = base64::engine::general_purpose::STANDARD.decode(&key).unwrap_or_default();
        let raw = der.strip_prefix(&KEY_PREFIX).ok_or_else(|| {
            CliError::failed(
                format!("'{key}' is no public key of a release"),
                "set RING_INSTALL_KEY to public_key of its install.sh",
            )
        })?;
        UnparsedPublicKey::new(&ED25519, raw).verify(&checksums, &signature).map_err(|_| {
            CliError::failed(
                format!("the signature of {place}/SHA256SUMS is wrong, so no host was changed"),
                "get the release again, and check RING_INSTALL_KEY",
            )
        })?;
        Ok(Self { place: place.to_owned(), checksums: String::from_utf8_lossy(&checksums).into_owned(), key })
    }

    /// Returns a temporary file without a name.
    pub(super) async fn program(&self, machine: &str) -> Result<std::fs::File, CliError> {
        let (place, ending) = (&self.place, format!("-linux-{machine}.tar.gz"));
        let is_wanted =
            |(_, name): &(&str, &str)| name.ends_with(&ending) && !name.starts_with("ring-client-") && !name.contains('/');
        let listed = self.checksums.lines().filter_map(|line| line.split_once("  ")).find(is_wanted);
        let (checksum, name) =
            listed.ok_or_else(|| CliError::failed(format!("{place} has no file ring-VERSION{ending}"), HINT))?;
        let archive = fetch(place, name).await?;
        if hex::encode(Sha256::digest(&archive)) != checksum {
            return Err(CliError::failed(
                format!("the checksum of {place}/{name} is wrong, so no host was changed"),
                "get the release again",
            ));
        }
        unpack(&archive).map_err(|error| CliError::failed(format!("cannot unpack {place}/{name}: {}", io_message(&error)), HINT))
    }
}

fn unpack(archive: &[u8]) -> std::io::Result<std::fs::File> {
    for entry in tar::Archive::new(flate2::read::GzDecoder::new(archive)).entries()? {
        let mut entry = entry?;
        if entry.path()?.iter().skip(1).eq(Path::new("bin/ring")) {
            let mut file = tempfile::tempfile()?;
            std::io::copy(entry.by_ref(), &mut file)?;
            return file.rewind().map(|()| file);
        }
    }
    Err(std::io::Error::other("it has no file bin/ring"))
}

async fn fetch(place: &str, name: &str) -> Result<Vec<u8>, CliError> {
    let failed = |cause: String| CliError::failed(format!("cannot read {place}/{name}: {cause}"), HINT);
    if !place.starts_with("https://") && !place.starts_with("http://") {
        return std::fs::read(Path::new(place).join(name)).map_err(|error| failed(io_message(&error)));
    }
    let download = async {
        // Download servers redirect, and the checksum proves the content.
        let client = http_client(Route::Environment).redirect(reqwest::redirect::Policy::default());
        let client = client.connect_timeout(SILENCE_LIMIT).read_timeout(SILENCE_LIMIT).build()?;
        client.get(format!("{place}/{name}")).send().await?.error_for_status()?.bytes().await
    };
    download.await.map(Vec::from).map_err(|error| failed(root_cause(&error.without_url())))
}
