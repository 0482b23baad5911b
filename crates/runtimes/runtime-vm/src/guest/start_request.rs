//! Creates the workload specification for a guest.

use std::collections::BTreeMap;

use ring_guest::{SecretFile, ToGuest, Volumes, WorkloadSpec};
use ring_runtime::{RuntimeError, file_mode};
use ring_types::{InstanceId, MountSpec, Permission, StartFailure, UserConfig, VolumeKind};

use crate::image::rootfs::RootImage;
use crate::instance::record::{BootSource, GuestDevices, InstanceRecord};
use crate::instance::secret_files::{SecretContents, StoredFile};

/// SIGTERM.
const TERM: i32 = 15;

/// Returns the workload specification for an OCI image.
pub(crate) fn workload_spec(
    instance: InstanceId,
    record: &InstanceRecord,
    devices: &GuestDevices,
    secrets: Option<SecretContents>,
) -> Result<WorkloadSpec, RuntimeError> {
    let BootSource::Image(image) = &record.boot else {
        let message = "disk images have no workload specification";
        return Err(RuntimeError::other(message));
    };
    let contents = secrets.ok_or_else(secrets_lost)?;
    let process = &record.spec.process;
    let (entrypoint, command) = contents.program.unwrap_or_else(|| (process.entrypoint.clone(), record.spec.command.clone()));
    let argv = argv(image, entrypoint.as_deref(), &command);
    if argv.is_empty() {
        let message = format!("image '{}' has no command: set `command` in the deployment", record.spec.image);
        return Err(RuntimeError::start(StartFailure::Create, message));
    }
    Ok(WorkloadSpec {
        argv,
        env: environment(image, contents.environment),
        cwd: process.working_dir.as_ref().or(image.working_dir.as_ref()).cloned().unwrap_or_default(),
        user: process.user.clone().unwrap_or_else(|| user(record.spec.config.user, image.user.as_deref().unwrap_or_default())),
        hostname: hostname(instance, record),
        mounts: devices.mounts.clone(),
        tmpfs: Vec::new(),
        files: contents.files.into_iter().map(|stored| file(record, stored)).collect(),
        network: devices.network.clone(),
    })
}

/// Returns the message that starts a workload.
pub(crate) fn message(record: &InstanceRecord, mut workload: WorkloadSpec) -> ToGuest {
    let of_image = &record.image_volumes.destinations;
    let is_own_volume = |mount: &&MountSpec| {
        (mount.kind, mount.permission) == (VolumeKind::Volume, Permission::ReadWrite) && !of_image.contains(&mount.destination)
    };
    let volumes = Volumes {
        of_image: workload.mounts.extract_if(.., |mount| of_image.contains(&mount.destination)).collect(),
        own: record.spec.volumes.iter().filter(is_own_volume).map(|mount| mount.destination.clone()).collect(),
    };
    let workload = Box::new(workload);
    if volumes == Volumes::default() { ToGuest::Start(workload) } else { ToGuest::StartWithVolumes { workload, volumes } }
}

/// Error if the secrets of a prepared instance are missing, after a restart of the host or without a tmpfs.
pub(crate) fn secrets_lost() -> RuntimeError {
    let message = "the environment is lost: it is only in memory, and the host was restarted before the start";
    RuntimeError::start(StartFailure::Config, message)
}

/// Combines the entry point with its arguments, like a container engine. The default arguments of the image do not apply to
/// another entry point.
fn argv(image: &RootImage, entrypoint: Option<&[String]>, command: &[String]) -> Vec<String> {
    let arguments = if command.is_empty() && entrypoint.is_none_or(<[_]>::is_empty) { &image.cmd } else { command };
    entrypoint.unwrap_or(&image.entrypoint).iter().chain(arguments).cloned().collect()
}

fn environment(image: &RootImage, own: BTreeMap<String, String>) -> Vec<(String, String)> {
    let pairs = image.env.iter().filter_map(|pair| pair.split_once('='));
    let mut all: BTreeMap<String, String> = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    all.extend(own);
    all.into_iter().collect()
}

/// Returns the user and group of the deployment. The image provides missing parts.
fn user(own: UserConfig, image: &str) -> String {
    let (user, group) = image.split_once(':').map_or((image, ""), |(user, group)| (user, group));
    let user = own.id.map_or_else(|| user.to_owned(), |id| id.to_string());
    let group = own.group.map_or_else(|| group.to_owned(), |group| group.to_string());
    if group.is_empty() { user } else { format!("{user}:{group}") }
}

/// The default is a unique name from the deployment and the instance id.
pub(crate) fn hostname(instance: InstanceId, record: &InstanceRecord) -> String {
    if let Some(name) = record.spec.process.hostname.as_ref().or(record.hostname.as_ref()) {
        return name.clone();
    }
    ring_types::network::HostSuffix::of(instance).host_name(&record.spec.name)
}

fn file(record: &InstanceRecord, file: StoredFile) -> SecretFile {
    let mode = file_mode(&record.spec, &file.destination);
    SecretFile { destination: file.destination, content: file.content.0, mode, uid: 0, gid: 0 }
}

/// Returns the stop signal of the deployment or of the image, or SIGTERM.
pub(crate) fn stop_signal(record: &InstanceRecord) -> i32 {
    let BootSource::Image(image) = &record.boot else { return TERM };
    let named = record.spec.process.stop_signal.as_deref().or(image.stop_signal.as_deref());
    named.and_then(ring_types::signal).map_or(TERM, |(number, _)| number)
}

#[cfg(test)]
mod tests {
    use ring_types::{Generation, Kind, Memory, Name, RuntimeKind, Specification};

    use super::*;

    fn record(image: RootImage) -> InstanceRecord {
        let name = |text| Name::new(text).unwrap();
        let spec = Specification::new(name("ns"), name("web"), Kind::Job, RuntimeKind::CloudHypervisor, "app:1");
        let deployment = "00000000-0000-0000-0000-000000000001".parse().unwrap();
        InstanceRecord {
            deployment,
            generation: Generation(1),
            cluster: None,
            hostname: None,
            spec,
            boot: BootSource::Image(image),
            cpus: 1,
            memory: Memory(1),
            volume_ids: Default::default(),
            image_volumes: Default::default(),
        }
    }

    fn words(words: &[&str]) -> Vec<String> {
        words.iter().map(ToString::to_string).collect()
    }

    fn instance() -> InstanceId {
        "00000000-0000-0000-0000-0000abcdef12".parse().unwrap()
    }

    #[test]
    fn the_image_provides_defaults() {
        let image = RootImage {
            entrypoint: words(&["/entry"]),
            cmd: words(&["serve"]),
            env: words(&["PATH=/opt/bin", "MODE=image"]),
            user: Some("app".to_owned()),
            working_dir: Some("/srv".to_owned()),
            ..RootImage::default()
        };
        let mut record = record(image);
        let kept =
            SecretContents { environment: BTreeMap::from([("MODE".to_owned(), "own".to_owned())]), ..SecretContents::default() };
        let told = workload_spec(instance(), &record, &GuestDevices::default(), Some(kept.clone())).unwrap();
        assert_eq!((told.argv, told.user, told.cwd), (words(&["/entry", "serve"]), "app".to_owned(), "/srv".to_owned()));
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        assert_eq!(told.env, [pair("MODE", "own"), pair("PATH", "/opt/bin")]);
        assert_eq!(told.hostname, "web-abcdef12");
        record.spec.command = words(&["migrate"]);
        record.spec.config.user.group = Some(7);
        let told = workload_spec(instance(), &record, &GuestDevices::default(), Some(kept)).unwrap();
        assert_eq!((told.argv, told.user), (words(&["/entry", "migrate"]), "app:7".to_owned()));
    }

    #[test]
    fn another_entry_point_discards_the_arguments_of_the_image() {
        let image = RootImage { entrypoint: words(&["/entry"]), cmd: words(&["serve"]), ..RootImage::default() };
        assert_eq!(argv(&image, Some(&words(&["/own"])), &[]), ["/own"]);
        assert_eq!(argv(&image, Some(&[]), &words(&["run"])), ["run"]);
        assert_eq!(argv(&image, Some(&[]), &[]), ["serve"]);
    }

    #[test]
    fn the_image_has_the_part_of_the_user_that_is_not_set() {
        let cases = [
            ("1234", None, Some(1000), "1234:1000"),
            ("app:staff", None, Some(7), "app:7"),
            ("app:staff", Some(5), None, "5:staff"),
            ("app", Some(5), None, "5"),
            ("app:staff", None, None, "app:staff"),
            ("app:staff", Some(5), Some(7), "5:7"),
            ("", None, Some(7), ":7"),
            ("", None, None, ""),
        ];
        for (image, id, group, expected) in cases {
            assert_eq!(user(UserConfig { id, group, ..UserConfig::default() }, image), expected, "{image:?} {id:?} {group:?}");
        }
    }

    #[test]
    fn an_unstartable_workload_is_reported() {
        let record = record(RootImage::default());
        let refused = workload_spec(instance(), &record, &GuestDevices::default(), Some(SecretContents::default())).unwrap_err();
        assert!(refused.message.contains("app:1") && refused.message.contains("`command`"), "{refused}");
        assert!(
            workload_spec(instance(), &record, &GuestDevices::default(), None)
                .unwrap_err()
                .message
                .contains("environment is lost")
        );
    }

    #[test]
    fn an_image_may_name_the_signal_that_ends_it() {
        let of = |named: Option<&str>| {
            stop_signal(&record(RootImage { stop_signal: named.map(str::to_owned), ..RootImage::default() }))
        };
        let cases =
            [(None, 15), (Some("SIGQUIT"), 3), (Some("INT"), 2), (Some("10"), 10), (Some("SIGRTMIN+3"), 37), (Some("x"), 15)];
        for (named, number) in cases {
            assert_eq!(of(named), number, "{named:?}");
        }
    }
}
