//! Prepares the guest before the workload is executed.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use ring_guest::{StartError, StartStep, Volumes, WorkloadSpec};

use super::exec_stub::ExecEnvironment;
use super::root::InitContext;
use super::users::resolve;
use super::{files, hosts_file, image_volumes, mounts, network};

/// Default search path for programs.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Applies a workload specification. After an error, the guest cannot be used again, so nothing is rolled back.
pub(super) fn apply(world: &InitContext, start: &WorkloadSpec, volumes: &Volumes) -> Result<ExecEnvironment, StartError> {
    let fail = |step| move |message| StartError { step, message };
    let has_mounts =
        !(volumes.of_image.is_empty() && start.mounts.is_empty() && start.tmpfs.is_empty() && start.files.is_empty());
    if world.isolated {
        image_volumes::apply(world, &volumes.of_image, &start.user).map_err(fail(StartStep::Mount))?;
        network::apply(start.network.as_ref()).map_err(fail(StartStep::Network))?;
        super::as_container::lift_limits(world);
        hosts_file::apply(start).map_err(fail(StartStep::Network))?;
        mounts::apply(world, start, &volumes.own).map_err(fail(StartStep::Mount))?;
        files::apply(&start.files).map_err(fail(StartStep::File))?;
    } else if has_mounts || start.network.is_some() {
        return Err(fail(StartStep::Mount)("mounts, files and networks need an init with its own namespaces".to_owned()));
    }
    let user = resolve(&start.user).map_err(fail(StartStep::User))?;
    let cwd = if start.cwd.is_empty() { "/" } else { &start.cwd };
    create_work_dir(cwd).map_err(fail(StartStep::Mount))?;
    let mut env = start.env.clone();
    let mut default = |name: &str, value: &str| {
        if !env.iter().any(|(known, _)| known == name) {
            env.push((name.to_owned(), value.to_owned()));
        }
    };
    default("PATH", PATH);
    default("HOME", &user.home);
    if !start.hostname.is_empty() {
        default("HOSTNAME", &start.hostname);
    }
    let unchanged = !rustix::process::geteuid().is_root() && start.user.is_empty();
    Ok(ExecEnvironment { env, cwd: cwd.to_owned(), ids: (!unchanged).then_some(user.ids) })
}

fn create_work_dir(path: &str) -> Result<(), String> {
    if Path::new(path).is_dir() {
        return Ok(());
    }
    let created = DirBuilder::new().mode(0o755).recursive(true).create(path);
    created.map_err(|error| format!("cannot create working directory '{path}': {error}"))
}

/// Creates a missing mount point.
pub(super) fn create_mount_point(path: &Path, is_dir: bool) -> std::io::Result<()> {
    if path.exists() {
        return Ok(());
    }
    if is_dir {
        return fs::create_dir_all(path);
    }
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent)?;
    }
    fs::File::create_new(path).map(drop)
}

/// Checks the destination of a mount or file.
pub(super) fn check_destination(path: &str) -> Result<&Path, String> {
    let checked = Path::new(path);
    let below = checked.components().count() > 1 && !path.contains('\0');
    let plain = !checked.components().any(|part| part == std::path::Component::ParentDir);
    if checked.is_absolute() && below && plain {
        return Ok(checked);
    }
    Err(format!("destination '{path}' must be an absolute path below /, without .."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn destinations_are_below_the_root() {
        assert_eq!(check_destination("/a/b"), Ok(Path::new("/a/b")));
        for wrong in ["", "/", "a", "/a/../b", "/a\0"] {
            assert!(check_destination(wrong).is_err(), "{wrong:?}");
        }
    }
}
