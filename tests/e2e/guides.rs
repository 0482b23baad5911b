//! Follows the ten guides in their order: writes their files, runs their commands, and compares the output that they show.
//! The first three use the node of `ring dev`, and the others a cluster on empty servers.

use std::fs;
use std::path::{Path, PathBuf};

use ring_testkit::Lab;
use ring_testkit::authority::Authority;
use ring_testkit::lab::{Server, ServerKind, has_programs, server_image};
use ring_testkit::operator::Operator;
use ring_testkit::pebble::{self, Pebble};
use ring_testkit::public_images::{self, REGISTRY};
use ring_testkit::s3::{ACCESS_KEY, S3Server, SECRET_KEY};
use ring_testkit::workstation::{self, Workstation};

const DOMAINS: [&str; 2] = ["shop.example.test", "staging.example.test"];

#[test]
fn the_guides_lead_from_a_first_job_to_production() {
    if !public_images::are_installed() || !has_programs(&["pebble", "pebble-challtestsrv", "openssl", "unshare"]) {
        return;
    }
    let Some(compose) = workstation::compose_or_skip() else { return };
    let Some(image) = server_image(ServerKind::Container) else { return };
    let Some(lab) = Lab::builder("guides").docker_hosts([workstation::HOST]).hosts([pebble::HOST]).start_or_skip() else {
        return;
    };
    let Some(s3) = S3Server::start_or_skip(lab.own_ip()).unwrap() else { return };
    let servers = lab.start_servers(1..=4, (ServerKind::Container, &image), &[], &[]).unwrap();
    let operator = Operator::new(&lab, "operator", &servers).unwrap();
    let ring = operator.ring.clone().env("RING_DATA_DIR", operator.dir().join("data").display().to_string());
    let laptop = Workstation::with(&lab, &ring).unwrap();
    let mut processes = public_images::serve(&lab, &laptop).unwrap();
    processes.push(pebble::start_dns(&lab).unwrap());
    for server in &servers {
        processes.push(public_images::serve_on(server, &laptop).unwrap());
        server.use_name_server(lab.host(pebble::HOST).ip()).unwrap();
    }
    for domain in DOMAINS {
        pebble::point_to(&lab, domain, &servers[..3].iter().map(Server::ip).collect::<Vec<_>>()).unwrap();
    }

    let mut reader = Reader::new(&laptop);
    reader.replace("$ docker compose", &format!("$ '{}'", compose.display()));
    reader.replace("--endpoint https://s3.example.com --bucket backups", &s3.location());
    reader.follow("first", &["start", "jobs-in-ci"]);
    reader.follow("shop", &["compose", "hosts"]);

    let acme = Pebble::start(&lab, &operator.ring, &Authority::new(lab.dir()).unwrap(), 14000, 90 * 86_400).unwrap();
    let addresses = DOMAINS.map(|domain| format!("--resolve {domain}:443:{}", servers[1].ip())).join(" ");
    reader.replace("$ curl", &format!("$ curl --cacert {} {addresses}", acme.root.display()));
    let keys = format!("AWS_ACCESS_KEY_ID={ACCESS_KEY}\nAWS_SECRET_ACCESS_KEY={SECRET_KEY}\n");
    fs::write(laptop.folder("shop").unwrap().join("s3.env"), keys).unwrap();
    reader.follow("shop", &["https", "releases", "data", "staging", "go-live", "outage"]);

    assert_eq!(reader.followed, fs::read_dir(guides()).unwrap().count(), "add the new guide to this test");
    assert_eq!(acme.orders().unwrap(), DOMAINS.len());
    assert_eq!(operator.ring.line("deployment inspect shop/web -o json").unwrap().json().unwrap()["ready_replicas"], 3);
}

fn guides() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/guides")
}

/// Types the commands of the guides, with the names of the lab in place of the examples.
struct Reader<'a> {
    laptop: &'a Workstation,
    replacements: Vec<(String, String)>,
    followed: usize,
}

impl<'a> Reader<'a> {
    fn new(laptop: &'a Workstation) -> Self {
        let mut reader = Self { laptop, replacements: Vec::new(), followed: 0 };
        reader.replace("image: ", &format!("image: {REGISTRY}/"));
        reader.replace("FROM ", &format!("FROM {REGISTRY}/"));
        reader.replace(" busybox ", &format!(" {REGISTRY}/busybox:1 "));
        // Without a terminal, these commands cannot ask.
        for verb in ["add", "remove", "upgrade", "reboot"] {
            reader.replace(&format!("$ ring host {verb}"), &format!("$ ring host {verb} --yes"));
        }
        for number in 1..=4 {
            for before in [" ", "@", "/"] {
                reader.replace(&format!("{before}h{number}"), &format!("{before}s{number}"));
            }
        }
        for domain in DOMAINS {
            reader.replace(&domain.replace(".test", ".com"), domain);
        }
        reader
    }

    fn replace(&mut self, example: &str, real: &str) {
        self.replacements.push((example.to_owned(), real.to_owned()));
    }

    fn follow(&mut self, folder: &str, names: &[&str]) {
        let folder = self.laptop.folder(folder).unwrap();
        for name in names {
            let page = fs::read_to_string(guides().join(format!("{name}.md"))).unwrap();
            let page = self.replacements.iter().fold(page, |page, (example, real)| page.replace(example, real));
            for block in page.split("```").skip(1).step_by(2) {
                match block.split_once('\n').unwrap() {
                    ("console", _) => block.trim_end().split("\n$ ").skip(1).for_each(|step| self.run(&folder, step)),
                    (_, text) => write_file(&folder, text),
                }
            }
            self.followed += 1;
        }
    }

    /// A step is a command, and optionally its output. A first line `…` stands for any beginning.
    fn run(&self, folder: &Path, step: &str) {
        let (command, shown) = step.split_once('\n').unwrap_or((step, ""));
        let printed = self.laptop.shell(folder, command).unwrap().ok().unwrap();
        let matches = shown.strip_prefix("…\n").map_or(shown.is_empty() || printed == shown, |end| printed.ends_with(end));
        assert!(matches, "`{command}` printed {printed:?}, but the guide shows {shown:?}");
    }
}

impl Drop for Reader<'_> {
    /// The node of `ring dev` and its processes would outlive a failed test.
    fn drop(&mut self) {
        if std::thread::panicking() {
            for line in ["-c dev namespace delete demo --all --yes", "dev stop"] {
                drop(self.laptop.ring.line(line));
            }
        }
    }
}

/// Writes a block whose first line is a comment with the name of a file, or with `Append to` and that name.
fn write_file(folder: &Path, text: &str) {
    let words: Vec<_> = text.lines().next().unwrap_or_default().split(' ').collect();
    let (file, before) = match words[..] {
        ["#" | "--", name] => (folder.join(name), String::new()),
        ["#", "Append", "to", name] => (folder.join(name), fs::read_to_string(folder.join(name)).unwrap()),
        _ => return,
    };
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, before + text).unwrap();
}
