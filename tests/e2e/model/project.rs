//! The files and variables of a pipeline: a snapshot, a migration, a web server and a smoke test.

use std::path::{Path, PathBuf};

use ring_testkit::network::PYTHON;
use ring_testkit::work::{self, Runtime};
use serde_json::{Value, json};

use super::steps::{Check, Code, Mode, Order, Program, Sequence};
use super::world::{HOSTS, World};

/// The inputs of one pipeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Sources {
    pub(super) version: u32,
    pub(super) code: Code,
    pub(super) secret: String,
    pub(super) config: String,
    pub(super) has_extra: bool,
}

impl Sources {
    pub(super) fn serves(&self) -> bool {
        self.code.program.serves() && !self.secret.contains("wrong")
    }
}

pub(super) struct Project<'a> {
    pub(super) world: &'a World,
    pub(super) sequence: &'a Sequence,
    pub(super) namespace: String,
    /// Contains the records, and the files that control the programs.
    pub(super) folder: PathBuf,
}

impl Project<'_> {
    pub(super) fn host(&self) -> String {
        format!("{}.example.test", self.namespace)
    }

    pub(super) fn manifest(&self, sources: &Sources) -> Value {
        let after = |name: &str, condition: &str| json!([{ "deployment": name, "condition": condition }]);
        let mut migrate = self.deployment("migrate", "job", &format!("{:?}", sources.code.migration), sources.version);
        migrate["depends_on"] = after("snapshot", "completed");
        let mut web = self.web(sources);
        web["depends_on"] = after("migrate", "completed");
        let mut smoke = self.deployment("smoke", "job", "", sources.version);
        smoke["depends_on"] = after("web", if self.world.is_version_5 { "running" } else { "deployed" });
        let mut extra = self.deployment("extra", "worker", "", 0);
        extra["health_checks"] = json!([{ "type": "command", "command": "true", "readiness": true, "min_healthy_time": "0s" }]);
        let optional = [self.sequence.has_smoke_test.then_some(smoke), sources.has_extra.then_some(extra)];
        let snapshot = self.deployment("snapshot", "job", "", sources.version);
        let mut manifest = work::manifest([snapshot, migrate, web].into_iter().chain(optional.into_iter().flatten()));
        manifest["secrets"] = json!({ "password": { "environment": "PASSWORD" } });
        manifest["configs"] =
            json!({ "settings": { "name": "settings", "namespace": self.namespace, "data": { "text": sources.config } } });
        match self.sequence.mode {
            Mode::Plain => {}
            Mode::Release => manifest["release"] = json!({ "name": "shop" }),
            Mode::ReleaseWithRollback => manifest["release"] = json!({ "name": "shop", "on_failure": "rollback" }),
        }
        if self.sequence.mode == Mode::ReleaseWithRollback && !self.world.is_version_5 {
            // The user crashes good versions too, to see what their next start gets.
            manifest["release"]["watch"] = if sources.code.program == Program::CrashesAfterSuccess { "5m" } else { "0s" }.into();
        }
        manifest
    }

    fn web(&self, sources: &Sources) -> Value {
        let Code { program, check, order, .. } = sources.code;
        let mut web = self.deployment("web", "worker", &format!("{program:?}"), sources.version);
        web["replicas"] = self.sequence.replicas.into();
        web["environment"]["PASSWORD"] = json!({ "secretRef": "password" });
        web["routes"] = json!([{ "host": self.host(), "port": 8080, "tls": false }]);
        web["restart"] = json!({ "backoff": "200ms", "max_backoff": "500ms" });
        web["volumes"].as_array_mut().unwrap().push(json!({
            "type": "config", "source": "settings", "key": "text", "destination": self.world.shared.join("config"),
        }));
        let port = if program == Program::WrongPort { 8081 } else { 8080 };
        web["health_checks"] = match check {
            Check::None => json!([]),
            Check::Readiness => json!([{
                "type": "http", "url": format!("http://localhost:{port}/"), "interval": "1s", "timeout": "5s", "on_failure": "alert",
                "readiness": true, "min_healthy_time": "0s",
            }]),
            // Only a request notices that this program is not ready.
            Check::Liveness if program == Program::WarmsUp => {
                json!([{ "type": "http", "url": "http://localhost:8080/", "interval": "1s", "timeout": "5s", "on_failure": "alert" }])
            }
            // The check of the job guide.
            Check::Liveness => {
                json!([{ "type": "tcp", "port": port, "interval": "10s", "threshold": 3, "on_failure": "restart" }])
            }
        };
        if order != Order::Unset {
            let order = if order == Order::StartFirst { "start_first" } else { "stop_first" };
            let deadline = if program.serves() { "3m" } else { "15s" };
            web["update"] = json!({ "order": order, "deadline": deadline, "stop_delay": "500ms" });
        }
        web
    }

    fn deployment(&self, name: &str, kind: &str, behaviour: &str, version: u32) -> Value {
        let World { shared, runtime, .. } = self.world;
        let mut one = work::job(name, *runtime, "");
        one["kind"] = kind.into();
        one["namespace"] = self.namespace.as_str().into();
        one["command"] = json!([PYTHON, "-S", shared.join("program.py"), name, behaviour, self.folder]);
        one["environment"] = json!({ "VERSION": version.to_string() });
        one["placement"] = json!({ "nodes": HOSTS });
        one["volumes"] = json!([]);
        if *runtime == Runtime::Docker {
            let bind =
                |path: &Path, mode: &str| json!({ "type": "bind", "source": path, "destination": path, "permission": mode });
            let program = shared.join("program.py");
            let system = ["/usr", "/lib", "/lib64"].into_iter().map(Path::new).filter(|path| path.exists());
            let mut records = bind(&self.folder, "rw");
            records["shared"] = true.into();
            one["volumes"] = system.chain([&*program]).map(|path| bind(path, "ro")).chain([records]).collect();
            // As process 1, the program would ignore a SIGTERM that precedes its handler, and end without a record.
            one["init"] = true.into();
            one["environment"]["LISTEN"] = "0.0.0.0".into();
        }
        one
    }
}
