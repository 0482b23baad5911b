//! Tests of stored images, and of images that only a host has, with real engines.

use std::sync::Arc;

use futures::future::join_all;
use ring_runtime::conformance::finish;
use ring_runtime::conformance::images::MemoryImage;
use ring_runtime::{Runtime, Workload};
use ring_types::{CheckAction, CheckSpec, Name, Probe, PullPolicy, Span};
use serde_json::json;
use sha2::{Digest, Sha256};

use crate::common::{Daemon, busybox, output_of, workload};

#[tokio::test(flavor = "multi_thread")]
async fn images_in_docker() {
    let Some(daemon) = Daemon::get() else { return };
    Box::pin(check(&daemon)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn images_in_podman() {
    let Some(daemon) = Daemon::podman() else { return };
    Box::pin(check(&daemon)).await;
}

async fn check(daemon: &Daemon) {
    only_missing_layers_are_fetched(daemon).await;
    a_damaged_image_is_not_loaded(daemon).await;
    another_namespace_cannot_start_a_stored_image(daemon).await;
    an_entrypoint_replaces_that_of_the_image(daemon).await;
    either_the_agent_or_the_engine_runs_the_check_of_the_image(daemon).await;
    a_version_keeps_its_build(daemon).await;
}

fn layer(path: &str, content: &[u8]) -> Vec<u8> {
    let (mut archive, mut header) = (tar::Builder::new(Vec::new()), tar::Header::new_gnu());
    header.set_size(content.len() as u64);
    header.set_mode(0o755);
    archive.append_data(&mut header, path, content).unwrap();
    archive.into_inner().unwrap()
}

/// An image that prints its version. Its last layer appears twice.
fn image(version: &str) -> MemoryImage {
    let (base, own) = (layer("busybox", &std::fs::read(busybox()).unwrap()), layer("version", version.as_bytes()));
    let check = json!({ "Test": ["CMD", "/busybox", "true"], "Retries": 5 });
    let settings = json!({ "Entrypoint": ["/busybox", "cat"], "Cmd": ["/version"], "Healthcheck": check });
    MemoryImage::new(&settings, &[&base, &own, &own], |bytes| hex::encode(Sha256::digest(bytes)))
}

fn named(image: &str, command: &[&str]) -> Workload {
    let mut job = workload(command);
    let spec = Arc::make_mut(&mut job.spec);
    (spec.image, spec.config.image_pull_policy) = (image.to_owned(), PullPolicy::Never);
    job
}

fn stored(image: &Arc<MemoryImage>, command: &[&str]) -> Workload {
    Workload { stored_image: Some(image.source()), ..named("ring.internal/my.-app:1", command) }
}

async fn only_missing_layers_are_fetched(daemon: &Daemon) {
    let runtime = daemon.runtime();
    for (version, requests) in [("one", [1, 1, 1, 1]), ("two", [1, 0, 1, 1])] {
        let image = Arc::new(image(version));
        let job = stored(&image, &[]);
        for fetched in join_all((0..3).map(|_| runtime.fetch_image(&job))).await {
            assert_eq!(fetched.unwrap().image_digest, Some(image.source().contents.digest));
        }
        assert_eq!(output_of(&runtime, &job).await, [version]);
        assert_eq!(image.requests(), requests);
    }
    let (store, old) = (runtime.images().unwrap(), stored(&Arc::new(image("one")), &[]));
    let found = store.find_image(&old.image()).await.unwrap().unwrap();
    assert_eq!(found.tags, [store.normalize(&old.image())].into());
    assert!(store.delete_image(&found).await.unwrap());
    assert_eq!(store.find_image(&old.image()).await.unwrap(), None);
}

async fn a_damaged_image_is_not_loaded(daemon: &Daemon) {
    let (runtime, mut damaged) = (daemon.runtime(), image("damaged"));
    damaged.is_damaged = true;
    let job = stored(&Arc::new(damaged), &[]);
    assert_eq!(runtime.prepare(&job).await.unwrap_err().message, "damaged");
    assert_eq!(runtime.images().unwrap().find_image(&job.image()).await.unwrap(), None);
}

async fn another_namespace_cannot_start_a_stored_image(daemon: &Daemon) {
    let (runtime, image) = (daemon.runtime(), Arc::new(image("two")));
    let own = stored(&image, &[]);
    runtime.fetch_image(&own).await.unwrap();
    let (tag, id) = (own.image(), &image.contents.digest);
    for reference in [&*tag, tag.trim_start_matches("ring.internal/"), id, &id[7..19]] {
        let mut other = named(reference, &[]);
        Arc::make_mut(&mut other.spec).namespace = Name::new("other").unwrap();
        let refused = runtime.prepare(&other).await.unwrap_err();
        assert!(refused.message.contains("ring image push"), "{reference}: {refused}");
    }
}

async fn an_entrypoint_replaces_that_of_the_image(daemon: &Daemon) {
    let (image, echo) = (Arc::new(image("two")), ["/busybox", "echo", "own"]);
    for (entrypoint, command) in [0, 1, 3].map(|words| echo.split_at(words)) {
        let mut job = stored(&image, command);
        Arc::make_mut(&mut job.spec).process.entrypoint = Some(entrypoint.iter().map(ToString::to_string).collect());
        assert_eq!(output_of(&daemon.runtime(), &job).await, ["own"], "{entrypoint:?}");
    }
}

async fn either_the_agent_or_the_engine_runs_the_check_of_the_image(daemon: &Daemon) {
    let own = CheckSpec {
        kind: Probe::Image,
        interval: Span::ZERO,
        timeout: Span::ZERO,
        threshold: 0,
        on_failure: CheckAction::Alert,
        readiness: true,
        min_healthy_time: Span::ZERO,
        start_period: Span::ZERO,
        start_interval: None,
        implicit_readiness: false,
    };
    let with_check = || stored(&Arc::new(image("two")), &[]);
    for (mut job, min_healthy_time, threshold, of_engine) in [
        (with_check(), Span::ZERO, Some(5), "[CMD /busybox true]"),
        (with_check(), Span::seconds(1), Some(5), "[NONE]"),
        (workload(&["true"]), Span::seconds(1), None, "[NONE]"),
    ] {
        let own = CheckSpec { min_healthy_time, ..own.clone() };
        Arc::make_mut(&mut job.spec).health_checks.push(own.clone());
        ring_runtime::conformance::launch(&daemon.runtime(), &job).await;
        let runtime = daemon.runtime();
        let check = runtime.image_check(job.instance).await.unwrap().and_then(|check| check.complete(&own));
        assert_eq!(check.map(|check| check.threshold), threshold);
        let id = daemon.docker(&["ps", "-aq", "--filter", &format!("label=ring_instance={}", job.instance)]);
        assert_eq!(daemon.docker(&["inspect", "--format", "{{.Config.Healthcheck.Test}}", &id]), of_engine);
        finish(&runtime, &job).await;
    }
}

async fn a_version_keeps_its_build(daemon: &Daemon) {
    const TAG: &str = "localhost/built:1";
    let runtime = daemon.runtime();
    let job = |image_digest, exact_image| Workload { image_digest, exact_image, ..named(TAG, &["sh", "-c", "echo $BUILD"]) };
    daemon.import_as(TAG, &["--change", "ENV BUILD=first"]);
    let pin = runtime.fetch_image(&job(None, true)).await.unwrap().image_digest;
    daemon.import_as(TAG, &["--change", "ENV BUILD=second"]);
    assert_eq!(output_of(&runtime, &job(pin, true)).await, ["first"]);
    let of_other_host = Some(format!("sha256:{}", "a".repeat(64)));
    let refused = runtime.prepare(&job(of_other_host.clone(), true)).await.unwrap_err();
    assert!(refused.message.contains("use `build`, or `ring image push localhost/built:1 -n "), "{refused}");
    assert_eq!(output_of(&runtime, &job(of_other_host, false)).await, ["second"], "a version of an older release");
}
