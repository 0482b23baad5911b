//! A cluster with one namespace or host for each outage.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use ring_testkit::authority::Authority;
use ring_testkit::cluster::Options;
use ring_testkit::lab::SmallDisk;
use ring_testkit::network::{CONTROL, NetworkLab, PYTHON, with_readiness};
use ring_testkit::work::{IN_TIME, Runtime, manifest, on, worker};
use ring_testkit::{Lab, cli, wait};
use serde_json::{Value, json};

pub(super) const EDGES: [&str; 2] = ["a1", "edge"];
const WALL: [&str; 7] = ["INPUT", "-p", "udp", "--dport", "3032", "-j", "DROP"];

pub(super) struct Site {
    pub(super) net: NetworkLab,
    disk: SmallDisk,
    authority: Authority,
    /// Its file `broken` makes the programs fail.
    flags: PathBuf,
}

impl Site {
    pub(super) fn start() -> Result<Option<Self>> {
        let hosts = Lab::builder("outages").docker_hosts(["a1"]).hosts(["edge", "far", "walled", "small"]);
        let adapt = |_: &Lab, options: Options| Ok(options.env("RING_ALERT_MINUTE", "4s"));
        let Some(mut net) = NetworkLab::start_with(hosts, &[CONTROL], adapt)? else { return Ok(None) };
        net.join(&["a1", "edge", "far", "walled"])?;
        let disk = net.lab.small_disk("small", "disk", 64 << 20)?;
        net.cluster.add_agents(&net.lab, &["small"], &Options::default().data_dir("small", &disk.path().join("ring")))?;
        net.enable_ingress(&EDGES)?;
        let (authority, flags) = (Authority::new(net.lab.dir())?, net.lab.dir().join("shared/flags"));
        fs::create_dir(&flags)?;
        fs::write(net.lab.dir().join("shared/shop.py"), include_str!("shop.py"))?;
        let site = Self { net, disk, authority, flags };
        site.deploy().map(|()| Some(site))
    }

    fn deploy(&self) -> Result<()> {
        self.ring("secret create password -n login -v right")?;
        self.put_certificate(self.authority.issue("old.test")?)?;
        self.ring(&format!("backup target create nas --path {}", self.net.lab.host("a1").dir().display()))?;
        let wait = "until test -e /flags/broken; do sleep 0.2; done";
        let mut login = self.script("login", "test $PASSWORD = right || { echo password rejected; exit 1; }; exec sleep 9999");
        login["environment"] = json!({ "PASSWORD": { "secretRef": "password" } });
        let mut dump = self.script("dump", "exec sleep 9999");
        let policy = json!({ "target": "nas", "mode": "dump", "command": ["sleep", "9999"] });
        dump["volumes"] = json!([{ "type": "volume", "source": "data", "destination": "/data", "backup": policy }]);
        let (mut old, mut db, mut far) = (self.web("old"), self.web("shop"), on(self.web("far"), "far"));
        old["routes"] = json!([{ "host": "old.test", "port": 8080, "certificate": "tls" }]);
        (db["name"], db["routes"], far["routes"]) = ("db".into(), json!([]), json!([]));
        let leak = "x=leak; while :; do x=$x$x; done";
        let crashing = [
            self.script("crash", &format!("{wait}; echo bad config; exit 3")),
            self.script("leak", &format!("{wait}; sleep 5; {leak}")),
            self.script("child", &format!("while :; do {wait}; ({leak}); sleep 5; done")),
        ];
        let all = [login, dump, old, db, far]
            .into_iter()
            .chain(crashing)
            .chain(["shop", "slow", "hang", "count"].map(|one| self.web(one)));
        let ids = all.map(|one| self.net.cluster.apply(&manifest([one]))).collect::<Result<Vec<_>>>()?;
        for id in ids.concat() {
            self.net.cluster.wait_deployment(&id, "its instance", |one| one["ready_replicas"] == 1)?;
        }
        let is_served = |edge: &&str| self.get(edge, "shop", "/orders", IN_TIME) == Some(200);
        wait::until(IN_TIME, "the routes", || EDGES.iter().all(is_served))?;
        let is_known = |edge: &&str| self.get(edge, "count", "/", IN_TIME) == Some(200);
        wait::until(IN_TIME, "the last route", || EDGES.iter().all(is_known))
    }

    fn script(&self, namespace: &str, script: &str) -> Value {
        let mut one = on(worker("web", Runtime::Docker, script), "a1");
        (one["namespace"], one["stop_grace"]) = (namespace.into(), "1s".into());
        one["resources"] = json!({ "limits": { "memory": "32Mi" } });
        one["restart"] = json!({ "backoff": "2s", "max_backoff": "2s" });
        one["volumes"] = json!([{ "type": "bind", "source": self.flags, "destination": "/flags", "permission": "ro" }]);
        one
    }

    fn web(&self, namespace: &str) -> Value {
        let mut one = with_readiness(self.net.worker("web", "process", &["a1"]));
        one["namespace"] = namespace.into();
        one["command"] = json!([PYTHON, "-S", self.net.lab.dir().join("shared/shop.py")]);
        one["routes"] = json!([{ "host": format!("{namespace}.test"), "port": 8080, "tls": false }]);
        one
    }

    fn put_certificate(&self, file: PathBuf) -> Result<()> {
        self.ring(&format!("secret create tls -n old --value-file {}", file.display()))
    }

    fn put_password(&self, value: &str) -> Result<()> {
        self.ring(&format!("secret create password -n login -v {value}"))?;
        self.ring("start login/web")
    }

    fn wall(&self, action: &str) -> Result<()> {
        self.net.lab.host("walled").exec("iptables", ["--wait", action].into_iter().chain(WALL))?.ok().map(drop)
    }

    pub(super) fn break_all(&self) -> Result<()> {
        self.wall("--insert")?;
        self.net.agent("far").kill9()?;
        self.disk.fill()?;
        fs::write(self.flags.join("broken"), "")?;
        self.put_certificate(self.authority.expired("old.test")?)?;
        ["backup create dump/data --detach", "stop shop/db", "stop login/web"]
            .into_iter()
            .try_for_each(|line| self.ring(line))?;
        self.put_password("wrong")
    }

    pub(super) fn repair_all(&self) -> Result<()> {
        self.wall("--delete")?;
        self.net.agent("far").start()?;
        self.disk.free()?;
        fs::remove_file(self.flags.join("broken"))?;
        self.put_certificate(self.authority.issue("old.test")?)?;
        ["volume cancel dump/data", "start shop/db", "stop login/web"].into_iter().try_for_each(|line| self.ring(line))?;
        self.put_password("right")
    }

    fn ring(&self, line: &str) -> Result<()> {
        self.net.cluster.cli().ok(line.split(' ')).map(drop)
    }

    /// Runs a command as a user who pastes it, and returns all that it prints.
    pub(super) fn shell(&self, arguments: &str) -> Result<String> {
        let shell = self.net.cluster.cli().clone().binary("sh".as_ref());
        Ok(shell.run(["-c", &format!("'{}' {arguments} 2>&1", cli::binary()?.display())])?.stdout)
    }

    /// The status, or None if it has not arrived in time.
    pub(super) fn get(&self, edge: &str, namespace: &str, path: &str, patience: Duration) -> Option<u16> {
        let (mut stream, mut answer) = (TcpStream::connect((self.net.lab.host(edge).ip(), 80)).ok()?, String::new());
        stream.set_read_timeout(Some(patience)).ok()?;
        write!(stream, "GET {path} HTTP/1.1\r\nhost: {namespace}.test\r\nconnection: close\r\n\r\n").ok()?;
        stream.read_to_string(&mut answer).ok()?;
        answer.split(' ').nth(1)?.parse().ok()
    }
}
