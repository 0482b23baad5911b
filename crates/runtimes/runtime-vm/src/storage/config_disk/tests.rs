//! Tests configuration disks by reading them like a guest.

use std::collections::BTreeMap;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use fatfs::{FileSystem, FsOptions};
use ring_guard::Need;
use serde_json::Value;

use super::*;

/// Characters that need quotes or escapes in some format.
const NASTY: &str = "a 'b' \"c\" \\ $HOME `id` #x: - {y} \u{fc} %s";

fn seed() -> GuestConfig {
    let mount = |tag: &str, path: &str, destination: &str, read_only| ring_guest::Mount {
        tag: tag.to_owned(),
        path: path.to_owned(),
        destination: destination.to_owned(),
        read_only,
    };
    let file = |destination: &str, content: &'static str| MountedFile {
        destination: destination.to_owned(),
        content: content.into(),
        secret: true,
    };
    GuestConfig {
        instance: "01890000-0000-7000-8000-0000deadbeef".parse().expect("an id"),
        hostname: "web-1: #".to_owned(),
        environment: BTreeMap::from([
            ("NASTY".to_owned(), NASTY.to_owned()),
            ("LINES".to_owned(), "one\ntwo".to_owned()),
            ("TOKEN".to_owned(), "s3cr3t-of-the-environment".to_owned()),
        ]),
        files: vec![file("/mnt/app/it's secret", "s3cr3t-of-a-file"), file("/mnt/app/other", "")],
        mounts: vec![mount("ring1", "", "/mnt/data/inner", true), mount("ring0", "", "/mnt/data", false)],
        network: Some(NetworkAttachment {
            tap: "rvm-0001-0001".to_owned(),
            mac: "02:00:00:00:00:01".to_owned(),
            guest: "10.214.0.6/30".parse().expect("a network"),
            gateway: "10.214.0.5".parse().expect("an address"),
            dns: vec!["192.0.2.53".parse().expect("an address")],
            search: vec!["a.example".to_owned()],
            mtu: 1400,
        }),
    }
}

async fn written(dir: &Path) -> PathBuf {
    ConfigDisks::new(Some(dir.to_owned())).write(seed()).await.expect("the disk is written")
}

/// Reads a file of a volume with a FAT library.
fn read(path: &Path, name: &str) -> String {
    let file = std::fs::File::open(path).expect("the disk");
    // The library also writes. These writes are discarded.
    let volume = FileSystem::new(ReadOnly(file), FsOptions::new()).expect("a FAT volume");
    assert_eq!(volume.volume_label(), "CIDATA");
    let mut text = String::new();
    volume.root_dir().open_file(name).expect("the file").read_to_string(&mut text).expect("text");
    text
}

struct ReadOnly(std::fs::File);

impl io::Read for ReadOnly {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl io::Write for ReadOnly {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl io::Seek for ReadOnly {
    fn seek(&mut self, position: io::SeekFrom) -> io::Result<u64> {
        self.0.seek(position)
    }
}

#[tokio::test]
async fn a_seed_disk_has_its_settings_and_user_data_has_no_secret() {
    let dir = tempfile::tempdir_in("/dev/shm").unwrap();
    let path = written(dir.path()).await;
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    let parsed = |name: &str| serde_yaml::from_str::<Value>(&read(&path, name)).unwrap();
    let meta = parsed("meta-data");
    assert_eq!(meta["instance-id"], "01890000-0000-7000-8000-0000deadbeef");
    assert_eq!(meta["local-hostname"], "web-1: #");
    let network = parsed("network-config");
    let ethernet = &network["ethernets"]["ring0"];
    assert_eq!((&network["version"], &ethernet["mtu"]), (&Value::from(2), &Value::from(1400)));
    assert_eq!(ethernet["match"]["macaddress"], "02:00:00:00:00:01");
    assert_eq!(ethernet["addresses"][0], "10.214.0.6/30");
    assert_eq!((&ethernet["routes"][0]["to"], &ethernet["routes"][0]["via"]), (&"0.0.0.0/0".into(), &"10.214.0.5".into()));
    assert_eq!((&ethernet["nameservers"]["addresses"][0], &ethernet["dhcp4"]), (&"192.0.2.53".into(), &false.into()));
    let user = read(&path, "user-data");
    assert!(user.starts_with("#cloud-config\n"));
    let user: Value = serde_yaml::from_str(&user).unwrap();
    assert_eq!(user["bootcmd"][0][2], script::BOOT);
    for name in ["user-data", "meta-data", "network-config", "ring-setup.sh"] {
        assert!(!read(&path, name).contains("s3cr3t"), "{name}");
    }
    assert!(read(&path, "ring-environment").contains("TOKEN=\"s3cr3t-of-the-environment\"\n"));
    assert_eq!(read(&path, "ring-file-0"), "s3cr3t-of-a-file");
}

#[tokio::test]
async fn other_tools_can_read_the_disk() {
    let dir = tempfile::tempdir_in("/dev/shm").unwrap();
    let path = written(dir.path()).await;
    if !ring_guard::has(&[Need::Program("mtype")]) {
        return;
    }
    let run = |program: &str, arguments: &[&str]| {
        let done = Command::new(program).arg("-i").arg(&path).args(arguments).output().unwrap();
        assert!(done.status.success(), "{program}: {}", String::from_utf8_lossy(&done.stderr));
        String::from_utf8_lossy(&done.stdout).into_owned()
    };
    assert!(run("mlabel", &["-s", "::"]).contains("CIDATA"));
    assert_eq!(run("mtype", &["::ring-file-0"]), "s3cr3t-of-a-file");
    assert_eq!(run("mtype", &["::user-data"]), read(&path, "user-data"));
    if ring_guard::has(&[Need::Program("fsck.vfat")]) {
        let checked = Command::new("fsck.vfat").arg("-n").arg(&path).output().unwrap();
        assert!(checked.status.success(), "{}", String::from_utf8_lossy(&checked.stdout));
    }
}

#[tokio::test]
async fn disks_are_created_removed_and_rewritten() {
    let dir = tempfile::tempdir_in("/dev/shm").unwrap();
    let seeds = ConfigDisks::new(Some(dir.path().to_owned()));
    let large = MountedFile { destination: "/x".to_owned(), content: vec![7; 3 << 20].into(), secret: true };
    for files in [Vec::new(), vec![large; 5]] {
        seeds.write(GuestConfig { files, ..seed() }).await.unwrap();
    }
    assert_eq!(seeds.leftovers(), [seed().instance]);
    let bad = GuestConfig { environment: BTreeMap::from([("A".to_owned(), "s3cr3t\0".to_owned())]), ..seed() };
    let refused = seeds.write(bad).await.unwrap_err();
    assert!(refused.message.contains("'A'") && !refused.message.contains("s3cr3t"), "{refused}");
    seeds.remove(seed().instance).await.unwrap();
    seeds.remove(seed().instance).await.unwrap();
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[test]
fn the_environment_file_has_only_values_that_pam_supports() {
    let of = |pairs: &[(&str, &str)]| pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let all: BTreeMap<String, String> = of(&[
        ("BACK", r"a\b"),
        ("COLOR", "#ff0000"),
        ("JSON", r#"{"a": 1}"#),
        ("LINES", "one\ntwo"),
        ("PLAIN", "it's $HOME"),
        ("discovery.type", "single-node"),
    ]);
    let expected = "BACK=\"a\\\\b\"\nJSON='{\"a\": 1}'\nPLAIN=\"it's $HOME\"\ndiscovery.type=\"single-node\"\n";
    assert_eq!(script::environment(&all).unwrap(), expected);
    let profile = script::profile(&all).unwrap();
    assert!(profile.contains("export COLOR='#ff0000'\n") && !profile.contains("discovery"), "{profile}");
    for (name, value) in [("a b", "1"), ("a\nB", "1"), ("", "1"), ("A", "\0"), ("discovery.type", "#1")] {
        let refused = script::environment(&of(&[(name, value)])).unwrap_err().to_string();
        assert!(refused.contains(&format!("'{name}'")), "{refused}");
    }
}

/// Runs the setup script in a mount namespace with empty `/run`, `/etc` and `/mnt`. A replacement for `mount` only creates bind
/// mounts.
#[tokio::test]
async fn the_script_puts_everything_in_its_place_and_a_second_run_changes_nothing() {
    let dir = tempfile::tempdir_in("/dev/shm").unwrap();
    for (name, content) in files(&seed()).unwrap() {
        let path = dir.path().join("disk").join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }
    let script = r#"
        set -e
        for place in /run /etc /mnt; do mount -t tmpfs tmpfs $place; done
        mkdir -p /run/ring/seed /etc/profile.d /run/bin
        cp -r "$1"/. /run/ring/seed
        printf 'LANG="C"' > /etc/environment
        real=$(command -v mount)
        printf '#!/bin/sh\n[ "$1" = --bind ] && exec %s "$@"\necho "$*" >> /run/asked\nexec %s -t tmpfs tmpfs "$6"\n' $real $real > /run/bin/mount
        chmod +x /run/bin/mount
        PATH=/run/bin:$PATH
        cp /etc/environment /run/original
        for round in 1 2; do sh /run/ring/seed/ring-setup.sh; done
        cat /run/asked
        echo ==
        cat "/mnt/app/it's secret"
        echo ==
        grep -c TOKEN /etc/environment
        grep LANG /etc/environment
        stat -c %a /etc/environment "/mnt/app/it's secret" /run/ring/kept
        echo ==
        . /etc/profile.d/ring.sh
        printf %s "$NASTY"
        echo ==
        printf %s "$LINES"
        echo ==
        umount /etc/environment
        cat /etc/environment
    "#;
    if !ring_guard::has(&[Need::Mounts]) {
        return;
    }
    let done = Command::new("unshare").args(["--mount", "sh", "-c", script, "sh"]).arg(dir.path().join("disk")).output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let said = String::from_utf8_lossy(&done.stdout).into_owned();
    let parts: Vec<&str> = said.split("==\n").collect();
    assert_eq!(parts[0], "-t virtiofs -o rw ring0 /mnt/data\n-t virtiofs -o ro ring1 /mnt/data/inner\n");
    assert_eq!(parts[1], "s3cr3t-of-a-file");
    assert_eq!(parts[2], "1\nLANG=\"C\"\n644\n444\n711\n");
    assert_eq!((parts[3], parts[4]), (NASTY, "one\ntwo"));
    assert_eq!(parts[5], "LANG=\"C\"", "the file of the image must not change");
}

#[test]
fn shell_only_values_reach_shells() {
    let dir = tempfile::tempdir_in("/dev/shm").unwrap();
    let environment = BTreeMap::from([("COLOR".to_owned(), "#ff0000".to_owned())]);
    for (name, content) in files(&GuestConfig { environment, files: Vec::new(), mounts: Vec::new(), ..seed() }).unwrap() {
        std::fs::write(dir.path().join(name), content).unwrap();
    }
    let script = r#"
        set -e
        for place in /run /etc; do mount -t tmpfs tmpfs $place; done
        mkdir -p /run/ring/seed /etc/profile.d
        cp -r "$1"/. /run/ring/seed
        sh /run/ring/seed/ring-setup.sh
        . /etc/profile.d/ring.sh
        printf %s "$COLOR"
        cat /etc/environment
    "#;
    if !ring_guard::has(&[Need::Mounts]) {
        return;
    }
    let done = Command::new("unshare").args(["--mount", "sh", "-c", script, "sh"]).arg(dir.path()).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&done.stdout), "#ff0000\n", "{}", String::from_utf8_lossy(&done.stderr));
}
