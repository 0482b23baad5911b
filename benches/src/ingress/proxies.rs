//! Starts the instances and the compared proxies.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use ring_testkit::authority::Authority;
use ring_testkit::ingress::wait_status;
use ring_testkit::lab::has_programs;
use ring_testkit::network::{NetworkLab, with_readiness};
use ring_testkit::{Host, Lab, Process};
use rustix::thread::{CpuSet, sched_getaffinity};
use serde_json::json;

use super::{GZIP_HOST, HOST, LOGIN, NODE, RULES_HOST};

const BODY_BYTES: usize = 1000;
const PAGE_BYTES: usize = 32 << 10;
/// Starts nginx at the address of its instance. The arguments are the template and the core.
const INSTANCE: &str = r#"file="$0.$RING_INSTANCE_ADDRESS"
sed "s/@ADDRESS@/$RING_INSTANCE_ADDRESS/" "$0" > "$file"
exec taskset -c "$1" /usr/sbin/nginx -c "$file""#;

/// An ingress node with two instances.
pub(super) struct Setup {
    net: NetworkLab,
    authority: Authority,
    pem: PathBuf,
    proxy_core: String,
    pub(super) load_core: String,
}

/// A running proxy.
pub(super) struct Proxy {
    pub(super) pid: i32,
    pub(super) http_port: u16,
    pub(super) https_port: u16,
    _process: Option<Process>,
}

impl Setup {
    pub(super) fn start() -> Result<Option<Self>> {
        if !has_programs(&["nginx", "haproxy", "caddy", "h2load", "openssl", "taskset"]) {
            return Ok(None);
        }
        let allowed = sched_getaffinity(None)?;
        let mut cores = (0..CpuSet::MAX_CPU).filter(|&core| allowed.is_set(core)).map(|core| core.to_string());
        let (load_core, proxy_core) = cores.next().zip(cores.next_back()).context("the comparison of proxies needs two cores")?;
        let Some(mut net) = NetworkLab::start(Lab::builder("ingress-figures").hosts([NODE]))? else { return Ok(None) };
        net.join(&[NODE])?;
        net.enable_ingress(&[NODE])?;
        let authority = Authority::new(net.lab.dir())?;
        let pem = authority.issue(HOST)?;
        net.put_secret("bench", &pem)?;
        let setup = Self { net, authority, pem, proxy_core, load_core };
        setup.net.put_secret("users", &setup.write_config("users", LOGIN)?)?;
        // Plain text is the fastest form of a password for nginx.
        setup.write_config("htpasswd", &LOGIN.replace(':', ":{PLAIN}"))?;
        let page = include_bytes!("../../../docs/reference/cli.md");
        fs::write(setup.net.lab.dir().join("shared/page"), &page[..PAGE_BYTES])?;
        let template =
            setup.write_config("instance", &include_str!("instance.conf").replace("@BODY@", &"x".repeat(BODY_BYTES)))?;
        let mut worker = with_readiness(setup.net.worker("web", "process", &[NODE]));
        worker["replicas"] = 2.into();
        worker["command"] = json!(["sh", "-ec", INSTANCE, template, setup.load_core]);
        worker["routes"] = json!([
            { "host": HOST, "port": 8080, "certificate": "bench", "https_redirect": false },
            { "host": GZIP_HOST, "port": 8080, "tls": false, "compress": true },
            {
                "host": RULES_HOST, "port": 8080, "tls": false, "allow": ["192.0.2.0/24", "127.0.0.0/8"], "basic_auth": "users",
                "rate_limit": { "requests": 1_000_000, "per": "1s" },
            },
        ]);
        let id = setup.net.cluster.apply_one(worker)?;
        setup.net.cluster.wait_deployment(&id, "both instances", |one| one["ready_replicas"] == 2)?;
        Ok(Some(setup))
    }

    pub(super) fn host(&self) -> &Host {
        self.net.lab.host(NODE)
    }

    /// Starts a proxy and waits until it answers. All proxies except ring use the same ports.
    pub(super) fn proxy(&self, name: &str) -> Result<Proxy> {
        let proxy = match name {
            "ring" => self.ring(false),
            "ring-log" => self.ring(true),
            "nginx" => self.other(name, &["-c"], include_str!("nginx.conf")),
            "haproxy" => self.other(name, &["-db", "-f"], include_str!("haproxy.conf")),
            "caddy" => self.other(name, &["run", "--adapter", "caddyfile", "--config"], include_str!("caddy.conf")),
            _ => bail!("unknown proxy '{name}'"),
        }?;
        let request = self.net.request(NODE, &format!("https://{HOST}:{}/", proxy.https_port));
        wait_status(&request.authority(&self.authority.root()), 200).with_context(|| format!("{name} does not answer"))?;
        Ok(proxy)
    }

    fn ring(&self, access_log: bool) -> Result<Proxy> {
        const SECTION: &str = "\n[server.ingress]\n";
        let file = self.host().dir().join("config/config.toml");
        let old = fs::read_to_string(&file)?;
        let new = format!("{}{SECTION}threads = 1\naccess_log = {access_log}\n", old.split(SECTION).next().unwrap_or_default());
        if new != old {
            fs::write(&file, new)?;
            self.net.replace_ingress(NODE)?;
        }
        let pid = self.net.ingress_pid(NODE)?;
        self.host().exec("taskset", ["-apc", &self.proxy_core, &pid.to_string()])?.ok()?;
        Ok(Proxy { pid, http_port: 80, https_port: 443, _process: None })
    }

    fn other(&self, name: &str, arguments: &[&str], template: &str) -> Result<Proxy> {
        let addresses = self.net.addresses("web")?;
        let config = self.write_config(name, &template.replace("@FIRST@", &addresses[0]).replace("@SECOND@", &addresses[1]))?;
        let host = self.host();
        let mut command = host.command("taskset", ["-c", &self.proxy_core, name]);
        command.args(arguments).arg(config).env("XDG_CONFIG_HOME", host.dir()).env("XDG_DATA_HOME", host.dir());
        let process = host.spawn(name, command)?;
        Ok(Proxy { pid: process.pid(), http_port: 8000, https_port: 8443, _process: Some(process) })
    }

    fn write_config(&self, name: &str, template: &str) -> Result<PathBuf> {
        let dir = self.net.lab.dir().join("shared");
        let text = template.replace("@DIR@", &dir.to_string_lossy()).replace("@PEM@", &self.pem.to_string_lossy());
        let file = dir.join(format!("{name}.conf"));
        fs::write(&file, text.replace("@HOST@", HOST))?;
        Ok(file)
    }
}
