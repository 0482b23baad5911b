//! The formats of archives, and damaged ones.

use std::io::Write;

use ring_cli::push::{Pushed, Result, Selection, push_archive};
use serde_json::{Value, json};
use tar::{Builder, EntryType, Header};

use crate::push::control_node::{Cluster, digest};

struct Tar(Builder<Vec<u8>>);

impl Tar {
    fn file(&mut self, name: &str, bytes: impl AsRef<[u8]>) {
        let mut header = Header::new_gnu();
        header.set_size(bytes.as_ref().len() as u64);
        self.0.append_data(&mut header, name, bytes.as_ref()).unwrap();
    }

    fn link(&mut self, name: &str, target: &str) {
        let mut header = Header::new_gnu();
        header.set_entry_type(EntryType::Symlink);
        header.set_size(0);
        self.0.append_link(&mut header, name, target).unwrap();
    }

    fn blob(&mut self, bytes: impl AsRef<[u8]>) -> Value {
        let digest = digest(bytes.as_ref());
        self.file(&format!("blobs/{}", digest.replace(':', "/")), bytes);
        json!({ "digest": digest })
    }

    /// Adds an OCI image with one gzip layer and one zstd layer.
    fn image(&mut self, platform: &str) -> Value {
        let mut config = self.blob(config(platform, &[b"base", b"code"]));
        config["mediaType"] = "application/vnd.oci.image.config.v1+json".into();
        let layers = [self.blob(gzip(b"base")), self.blob(zstd::bulk::compress(b"code", 1).unwrap())];
        self.blob(json!({ "config": config, "layers": layers }).to_string())
    }
}

fn tar(fill: impl FnOnce(&mut Tar)) -> Vec<u8> {
    let mut tar = Tar(Builder::new(Vec::new()));
    fill(&mut tar);
    tar.0.into_inner().unwrap()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn config(platform: &str, layers: &[&[u8]]) -> Vec<u8> {
    let ((os, architecture), ids) = (platform.split_once('/').unwrap(), layers.iter().copied().map(digest).collect::<Vec<_>>());
    json!({ "os": os, "architecture": architecture, "rootfs": { "diff_ids": ids } }).to_string().into()
}

/// The format of Docker before version 25, with the same layer twice.
pub(crate) fn saved(layer: &[u8]) -> Vec<u8> {
    let config = config("linux/amd64", &[layer, layer]);
    let name = format!("{}.json", &digest(&config)[7..]);
    tar(|tar| {
        tar.link("a/layer.tar", "../b/layer.tar");
        tar.file("b/layer.tar", layer);
        tar.file(&name, config);
        tar.file(
            "manifest.json",
            json!([{ "Config": name, "RepoTags": null, "Layers": ["a/layer.tar", "b/layer.tar"] }]).to_string(),
        );
    })
}

async fn select(cluster: &Cluster, bytes: &[u8], image: Option<&str>, platform: Option<&str>) -> Result<Pushed> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, bytes).unwrap();
    let selection = Selection { image: image.map(Into::into), platform: platform.map(Into::into) };
    push_archive(file.path(), &selection, cluster.target()).await
}

pub(crate) async fn push(cluster: &Cluster, bytes: &[u8]) -> Result<Pushed> {
    select(cluster, bytes, Some("any"), None).await
}

#[tokio::test]
async fn equal_layers_are_sent_once_from_plain_and_compressed_archives() {
    let plain = saved(b"code");
    for archive in [gzip(&plain), zstd::bulk::compress(&plain, 1).unwrap(), plain] {
        let cluster = Cluster::start().await;
        let pushed = push(&cluster, &archive).await.unwrap();
        assert_eq!(pushed.reference, format!("ring.internal/web:1@{}", digest(&config("linux/amd64", &[b"code", b"code"]))));
        assert_eq!((pushed.layers, pushed.sent_layers), (2, 1));
        assert_eq!(push(&cluster, &archive).await.unwrap().sent_bytes, 0);
    }
}

#[tokio::test]
async fn name_and_platform_select_an_image_of_the_containerd_store() {
    let archive = tar(|tar| {
        let not_pulled = json!({ "digest": digest(b"absent") });
        let platforms = [tar.image("linux/amd64"), tar.image("linux/arm64"), tar.image("unknown/unknown"), not_pulled];
        let (mut web, mut db) = (tar.blob(json!({ "manifests": platforms }).to_string()), tar.image("linux/riscv64"));
        web["annotations"] = json!({ "io.containerd.image.name": "docker.io/library/web:latest" });
        db["annotations"] = json!({ "org.opencontainers.image.ref.name": "localhost/db:2" });
        tar.file("index.json", json!({ "manifests": [web, db] }).to_string());
    });
    let cluster = Cluster::start().await;
    for (image, platform, found) in [("web", Some("linux/arm64/v8"), "linux/arm64"), ("db:2", None, "linux/riscv64")] {
        let pushed = select(&cluster, &archive, Some(image), platform).await.unwrap();
        assert_eq!(pushed.digest, digest(&config(found, &[b"base", b"code"])));
    }
    for (image, platform, problem) in
        [("web", None, "several images"), ("db", None, "no image 'db'"), ("web", Some("linux/s390x"), "no image for linux/s390x")]
    {
        let error = select(&cluster, &archive, Some(image), platform).await.unwrap_err().to_string();
        let expected = format!("{problem}; it contains web (linux/amd64), web (linux/arm64), db:2 (linux/riscv64)");
        assert!(error.ends_with(&expected), "{error}");
    }
}

#[tokio::test]
async fn a_damaged_archive_adds_no_image() {
    let good = saved(b"code");
    let replace = |old, new| String::from_utf8_lossy(&good).replace::<&str>(old, new).into_bytes();
    let circle = tar(|tar| {
        tar.file("index.json", r#"{"manifests":[{"digest":"a:b"}]}"#);
        tar.link("blobs/a/b", "../../index.json");
    });
    for (archive, cause) in [
        (replace("code", "evil"), "a/layer.tar does not match its digest"),
        (replace("amd64", "arm64"), ".json does not match its digest"),
        (replace("\"a/layer", "\"c/layer"), "c/layer.tar is missing"),
        (good[..1026].to_vec(), "it ends inside b/layer.tar"),
        (b"FROM scratch".to_vec(), "it is not a complete tar file"),
        (tar(|tar| tar.link("manifest.json", "manifest.json")), "no manifest.json or index.json"),
        (circle, "more than 1000 manifests"),
    ] {
        let cluster = Cluster::start().await;
        let error = push(&cluster, &archive).await.unwrap_err();
        assert!(error.to_string().contains(cause), "{cause}: {error}");
        assert_eq!(cluster.node(0).commits, 0);
    }
}
