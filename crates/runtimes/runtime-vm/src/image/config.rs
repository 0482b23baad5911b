//! Parses the configuration of an image.

use std::collections::BTreeMap;

use ring_runtime::ImageCheck;
use serde::Deserialize;

use super::layer::digest_of;

/// The configuration of an image. Its digest identifies the image, because it contains the digests of all layers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ImageConfig {
    pub(super) digest: String,
    /// Digests of the uncompressed layers, from the lowest to the highest.
    pub(super) layers: Vec<String>,
    pub(crate) run: RunConfig,
}

/// Default process settings of the image.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct RunConfig {
    pub(super) entrypoint: Option<Vec<String>>,
    pub(super) cmd: Option<Vec<String>>,
    pub(super) env: Option<Vec<String>>,
    pub(super) user: Option<String>,
    pub(super) working_dir: Option<String>,
    pub(super) stop_signal: Option<String>,
    /// A set of paths, written as an object with empty values.
    volumes: Option<BTreeMap<String, serde_json::Value>>,
    #[serde(flatten)]
    other: serde_json::Value,
}

impl RunConfig {
    pub(crate) fn check(&self) -> ImageCheck {
        ImageCheck::from_config(&self.other)
    }

    pub(crate) fn volumes(&self) -> Vec<String> {
        self.volumes.iter().flat_map(BTreeMap::keys).cloned().collect()
    }
}

#[derive(Deserialize)]
struct RawImageConfig {
    architecture: Option<String>,
    os: Option<String>,
    config: Option<RunConfig>,
    rootfs: RootFs,
}

#[derive(Deserialize)]
struct RootFs {
    #[serde(default)]
    diff_ids: Option<Vec<String>>,
}

impl ImageConfig {
    /// Parses a configuration. Rejects images for other platforms.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, String> {
        let whole: RawImageConfig =
            serde_json::from_slice(bytes).map_err(|error| format!("invalid image configuration: {error}"))?;
        let os = whole.os.as_deref().filter(|os| !os.is_empty()).unwrap_or("linux");
        let architecture = whole.architecture.as_deref().filter(|name| !name.is_empty()).unwrap_or(own_architecture());
        if os != "linux" || architecture != own_architecture() {
            return Err(format!("the image is for {os}/{architecture}, but this host is linux/{}", own_architecture()));
        }
        Ok(Self {
            digest: digest_of(bytes),
            layers: whole.rootfs.diff_ids.unwrap_or_default(),
            run: whole.config.unwrap_or_default(),
        })
    }
}

/// Returns the architecture of this host in the notation of images.
fn own_architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_settings_are_parsed_from_the_configuration() {
        let text = format!(
            r#"{{"architecture": "{}", "os": "linux", "config": {{"Entrypoint": ["/app"], "Cmd": null, "Env": ["A=1"],
                "User": "ann", "WorkingDir": "/srv", "StopSignal": "SIGQUIT"}}, "rootfs": {{"type": "layers", "diff_ids": ["sha256:1"]}}}}"#,
            own_architecture()
        );
        let config = ImageConfig::parse(text.as_bytes()).unwrap();
        assert_eq!(config.layers, ["sha256:1"]);
        assert_eq!(config.run.entrypoint, Some(vec!["/app".to_owned()]));
        assert_eq!((config.run.cmd, config.run.env), (None, Some(vec!["A=1".to_owned()])));
        assert_eq!(config.run.stop_signal.as_deref(), Some("SIGQUIT"));
        assert!(config.digest.starts_with("sha256:") && config.digest.len() == 71);
    }

    #[test]
    fn an_incompatible_image_is_rejected() {
        let other = ImageConfig::parse(br#"{"architecture": "s390x", "os": "linux", "rootfs": {"diff_ids": []}}"#).unwrap_err();
        assert!(other.contains("linux/s390x"), "{other}");
        assert!(ImageConfig::parse(br#"{"os": "windows", "rootfs": {}}"#).is_err());
        assert!(ImageConfig::parse(b"[]").is_err());
        assert!(ImageConfig::parse(br#"{"rootfs": {}}"#).unwrap().layers.is_empty());
    }
}
