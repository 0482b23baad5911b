//! A home directory with a simulated engine, and a control node that remembers the last manifest.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

use ring_api::errors::ErrorCode;
use ring_api::manifest::{Manifest, to_manifest};
use ring_api::model::{AppliedRelease, DeletedWorker, Image, VolumeStatus};
use ring_api::problem::Problem;
use serde_json::{Value, json};

use crate::support::{Answer, Home, Ran, Request, Stub, judged, with};

const TIME: &str = "2026-01-01T00:00:00.000Z";

/// Has the built image, `mine:1`, `pulled:1` of a registry, and the volume `shop_old`.
const ENGINE: &str = r#"#!/bin/sh
id=$(printf 'sha256:%064d' 7)
describe() { echo "[{\"Id\": \"$id\", \"Os\": \"linux\", \"Architecture\": \"arm64\", \"RepoDigests\": [$1]}]"; }
case "$*" in
info*) echo '{"OSType": "linux", "Architecture": "x86_64"}' ;;
volume*) echo shop_old ;;
buildx*) exit 1 ;;
build*broken*) echo 'step 2 failed'; exit 1 ;;
build*endless*) while echo working; do :; done ;;
build*)
    echo "$*" >> "$HOME/builds"
    while [ "$1" != --iidfile ]; do shift; done
    echo "$id" > "$2"
    echo 'step 1 done' ;;
*"$id" | *mine:1) describe ;;
*pulled:1) describe "\"pulled@$id\"" ;;
*) echo 'No such image' >&2; exit 1 ;;
esac
"#;

#[derive(Default)]
pub(super) struct Cluster {
    applied: Value,
    /// The labels that the last apply has named in `repeat`.
    repeated: Vec<String>,
    /// The field `secret_values` of the last apply.
    pub(super) secret_values: Option<Value>,
    /// The volumes of the namespace `shop` that have data.
    pub(super) volumes: Vec<&'static str>,
    pub(super) deleted_workers: Vec<DeletedWorker>,
    /// The status of all deployments. The default is `running`.
    pub(super) status: Option<&'static str>,
    pub(super) image_digest: Option<String>,
    pub(super) secret_time: Option<&'static str>,
    /// Requests that contain this text get the error.
    pub(super) rejects: Option<(&'static str, ErrorCode)>,
}

fn id(number: usize) -> String {
    format!("00000000-0000-4000-8000-{number:012}")
}

impl Cluster {
    fn deployments(&self) -> Vec<Value> {
        let manifest = Manifest::from_json(self.applied.to_string().as_bytes()).unwrap_or_default();
        let specs = manifest.deployments.iter().map(|entry| &entry.spec).enumerate();
        let all = specs.map(|(i, spec)| {
            let written = to_manifest(spec);
            json!({ "id": id(i), "created_at": TIME, "updated_at": TIME, "status": self.status.unwrap_or("running"),
                "namespace": spec.namespace, "name": spec.name, "kind": spec.kind, "runtime": "docker", "image": spec.image,
                "replicas": 1, "desired_replicas": 1, "labels": spec.labels, "manifest": written, "image_digest": self.image_digest,
                "release": "shop", "ports": spec.ports,
                "volumes": written["volumes"].as_array().cloned().unwrap_or_default() })
        });
        all.map(judged).collect()
    }

    fn apply(&mut self, request: &Request, mut body: Value) -> Value {
        let release = Manifest::from_json(request.body.as_bytes()).unwrap().release.map(|_| AppliedRelease::default());
        let mut planned = Vec::new();
        let secret_values = body.as_object_mut().unwrap().remove("secret_values");
        if !request.path.contains("dry_run") {
            (self.applied, self.secret_values) = (body, secret_values);
            self.repeated =
                request.path.split(['?', '&']).filter_map(|pair| pair.strip_prefix("repeat=")).map(Into::into).collect();
        } else if self.applied == body {
            let unchanged =
                |one: Value| with(json!({ "label": one["name"], "outcome": "unchanged", "current_id": one["id"] }), one);
            planned.extend(self.deployments().into_iter().map(unchanged));
        }
        json!({ "deployments": planned, "revision": 1, "release": release })
    }

    fn answer(&mut self, request: &Request) -> Answer {
        if let Some((_, code)) = self.rejects.filter(|(text, _)| request.path.contains(text) || request.body.contains(text)) {
            let problem = Problem::new(code, "rejected");
            return Answer::Problem(problem.status, json!(problem).to_string());
        }
        let body: Value = serde_json::from_str(&request.body).unwrap_or_default();
        let (path, query) = request.path.split_once('?').unwrap_or((&request.path, ""));
        let image = |fields| with(json!(Image::default()), fields);
        let volume = |name| with(json!(VolumeStatus::default()), json!({ "namespace": "shop", "name": name, "used": true }));
        let reply = match (request.method.as_str(), path) {
            ("POST", "/deployments") => self.apply(request, body),
            ("POST", "/secrets") => {
                with(body, json!({ "id": id(0), "updated_at": self.secret_time.unwrap_or(TIME), "revision": 1 }))
            }
            ("POST", _) if path.ends_with("/images") => json!({ "image": image(body), "missing": [] }),
            ("DELETE", _) => json!({ "revision": 1 }),
            (_, "/images") => {
                let digest = format!("sha256:{:064}", 7);
                json!([image(json!({ "namespace": "shop", "name": "app", "tags": ["1"], "digest": digest, "missing": true }))])
            }
            (_, "/images/platforms") => json!([{ "platform": "linux/arm64", "nodes": 1 }]),
            (_, "/volumes/status") => self.volumes.iter().copied().map(volume).collect(),
            (_, "/deleted-workers") => json!(self.deleted_workers),
            (_, "/deployments") => {
                let is_wanted = |one: &Value| !query.contains("namespace") || query.contains(one["namespace"].as_str().unwrap());
                self.deployments().into_iter().filter(is_wanted).collect()
            }
            _ => self.deployments().into_iter().find(|one| path.ends_with(one["id"].as_str().unwrap())).unwrap_or(json!([])),
        };
        Answer::Json(200, reply.to_string())
    }
}

pub(super) struct Workstation {
    pub(super) home: Home,
    pub(super) server: Stub,
    cluster: Arc<Mutex<Cluster>>,
}

impl Workstation {
    pub(super) fn with(files: &[(&str, &str)]) -> Self {
        let cluster = Arc::<Mutex<Cluster>>::default();
        let shared = Arc::clone(&cluster);
        let station =
            Self { home: Home::new(), server: Stub::start(move |request| shared.lock().unwrap().answer(request)), cluster };
        for (path, text) in files.iter().chain(&[("engine", ENGINE)]) {
            station.write(path, text);
        }
        station.make_executable("engine");
        station
    }

    pub(super) fn path(&self, path: &str) -> PathBuf {
        self.home.0.path().join(path)
    }

    pub(super) fn write(&self, path: &str, text: &str) {
        std::fs::create_dir_all(self.path(path).parent().unwrap()).unwrap();
        self.home.file(path, text);
    }

    pub(super) fn make_executable(&self, path: &str) {
        std::fs::set_permissions(self.path(path), std::fs::Permissions::from_mode(0o755)).unwrap();
    }

    pub(super) fn cluster(&self) -> MutexGuard<'_, Cluster> {
        self.cluster.lock().unwrap()
    }

    fn run(&self, line: &str) -> Ran {
        self.home.run(&self.server.address, &line.split_whitespace().collect::<Vec<_>>())
    }

    #[track_caller]
    pub(super) fn succeeds(&self, line: &str) -> Ran {
        let ran = self.run(line);
        assert_eq!(ran.code, 0, "{line}: {}", ran.err);
        ran
    }

    /// Returns the deployments of the request, and the messages.
    #[track_caller]
    pub(super) fn apply(&self, arguments: &str) -> (Value, String) {
        let ran = self.succeeds(&format!("apply --detach {arguments}"));
        (self.cluster().applied["deployments"].clone(), ran.err)
    }

    /// Returns the labels of the deployments for which the request wants new instances, and the messages.
    #[track_caller]
    pub(super) fn repeated_by(&self, arguments: &str) -> (String, String) {
        let messages = self.apply(arguments).1;
        (self.cluster().repeated.join(" "), messages)
    }

    /// Expects an error with this text, and no change of the cluster.
    #[track_caller]
    pub(super) fn fails(&self, line: &str, text: &str) -> Ran {
        let (before, ran) = (self.changes(), self.run(line));
        assert!(ran.code != 0 && ran.err.contains(text), "{line}: expected '{text}' in: {}", ran.err);
        assert_eq!(self.changes(), before);
        ran
    }

    /// The paths of the requests that change the cluster.
    pub(super) fn changes(&self) -> Vec<String> {
        let paths = self.server.seen().into_iter().filter(|request| request.method != "GET").map(|request| request.path);
        paths.filter(|path| !path.contains("dry_run") && !path.ends_with("/blobs")).collect()
    }

    /// The arguments of all successful builds.
    pub(super) fn builds(&self) -> Vec<String> {
        std::fs::read_to_string(self.path("builds")).unwrap_or_default().lines().map(str::to_owned).collect()
    }
}
