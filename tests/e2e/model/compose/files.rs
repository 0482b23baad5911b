//! The Compose file of a project.

use std::path::{Path, PathBuf};

use ring_testkit::lab::IMAGE;
use ring_testkit::network::PYTHON;
use serde_json::{Value, json};

use super::site::image;
use super::steps::{Program, Sequence, Service};
use crate::e2e::model::world::HOSTS;

pub(super) struct Files<'a> {
    pub(super) sequence: &'a Sequence,
    pub(super) namespace: String,
    /// Contains the records, and the files that control the programs.
    pub(super) folder: PathBuf,
    pub(super) program: Program,
    /// In the order of `Service::ALL`.
    pub(super) versions: [u32; 5],
}

impl Files<'_> {
    pub(super) fn host(&self) -> String {
        format!("{}.example.test", self.namespace)
    }

    pub(super) fn version(&self, service: Service) -> u32 {
        self.versions[service as usize]
    }

    pub(super) fn compose(&self) -> Value {
        let [mut db, mut migrate, mut seed, mut web, mut tool] = Service::ALL.map(|service| self.service(service));
        // Each probe starts a process in the container, so they become rare after the first success.
        let check = json!({ "test": "test -e /dev/shm/ready", "interval": "1m", "start_period": "5m", "start_interval": "1s" });
        let (healthy, shape) = (json!({ "db": { "condition": "service_healthy" } }), self.sequence.web);
        db["healthcheck"] = check.clone();
        db["restart"] = "always".into();
        db["volumes"] = json!(["data:/data"]);
        for dependent in [&mut migrate, &mut seed, &mut web] {
            dependent["depends_on"] = healthy.clone();
        }
        for built in [&mut migrate, &mut web] {
            built["image"] = image(&self.namespace).into();
            built["pull_policy"] = "always".into();
        }
        tool["profiles"] = json!(["tools"]);
        web["depends_on"]["db"]["restart"] = shape.follows_db.into();
        web["depends_on"]["migrate"] = json!({ "condition": "service_completed_successfully" });
        web["restart"] = "on-failure".into();
        web["deploy"] = json!({ "replicas": shape.replicas });
        web["x-ring"]["restart"] = json!({ "on": "failure", "backoff": "200ms", "max_backoff": "500ms" });
        if shape.has_check {
            web["healthcheck"] = check;
        }
        if shape.has_route {
            web["x-ring"]["routes"] = json!([{ "host": self.host(), "port": 8080, "tls": false }]);
        }
        let mut project = json!({
            "name": self.namespace,
            "services": { "db": db, "migrate": migrate, "seed": seed, "web": web, "tool": tool },
            "volumes": { "data": { "x-ring": { "backup": { "target": "disk", "mode": "live" } } } },
        });
        if !self.sequence.has_seed {
            project["services"].as_object_mut().unwrap().remove("seed");
        }
        if self.sequence.rolls_back {
            // The user crashes good versions too, which must not start a rollback.
            let watch = if self.program == Program::AnswersErrors { "5m" } else { "0s" };
            project["x-ring"] = json!({ "release": { "on_failure": "rollback", "watch": watch } });
        }
        project
    }

    fn service(&self, service: Service) -> Value {
        let program = self.folder.with_file_name("services.py");
        let behaviour = if service == Service::Web { self.program } else { Program::Good };
        let bind = |path: &Path, mode: &str| json!({ "type": "bind", "source": path, "destination": path, "permission": mode });
        let system = ["/usr", "/lib", "/lib64"].into_iter().map(Path::new).filter(|path| path.exists());
        let mut records = bind(&self.folder, "rw");
        records["shared"] = true.into();
        // As mounts of Compose, these would keep all services on one node.
        let mounts: Vec<_> = system.chain([&*program]).map(|path| bind(path, "ro")).chain([records]).collect();
        json!({
            "image": IMAGE, "init": true,
            "command": [PYTHON, "-S", program, service.name(), format!("{behaviour:?}"), self.folder],
            "environment": { "VERSION": self.version(service).to_string() },
            "x-ring": { "volumes": mounts, "placement": { "nodes": HOSTS } },
        })
    }
}
