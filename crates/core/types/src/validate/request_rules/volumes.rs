//! Rules for the volumes of replicas, uploads and backup policies.

use crate::image::StoredRef;
use crate::specification::spec_limits::MAX_REPLICAS;
use crate::{
    BackupMode, BackupPolicy, CalendarError, Kind, MountSpec, Name, Permission, Retention, Rule, RuntimeKind, Span,
    Specification, Violation, VolumeDriver, VolumeKind,
};

/// Receives the field of the mount, the rule and the message.
type Fail<'a> = &'a mut dyn FnMut(&str, Rule, &str);

pub(super) fn rules(spec: &Specification, found: &mut Vec<Violation>) {
    for (i, mount) in spec.volumes.iter().enumerate() {
        let mut fail = |field: &str, rule: Rule, message: &str| {
            found.push(Violation::new(format!("volumes[{i}].{field}"), &format!("deployment.volumes.{field}"), rule, message));
        };
        contents(mount, &mut fail);
        if mount.create && (mount.kind != VolumeKind::Bind || spec.runtime == RuntimeKind::Process) {
            fail("create", Rule::NotOfType, "create needs type: bind, and another runtime than process: remove it");
        }
        if (mount.kind, mount.driver) != (VolumeKind::Volume, VolumeDriver::Local) || mount.source.is_empty() {
            for (field, _) in [("per_replica", mount.per_replica), ("backup", mount.backup.is_some())].iter().filter(|f| f.1) {
                fail(
                    field,
                    Rule::NotOfType,
                    &format!("{field} needs type: volume, a source and the driver local: write these, or remove it"),
                );
            }
            continue;
        }
        if mount.per_replica {
            per_replica(spec, mount, &mut fail);
        }
        if let Some(policy) = &mount.backup {
            backup(spec, policy, &mut fail);
        }
    }
}

fn per_replica(spec: &Specification, mount: &MountSpec, fail: Fail<'_>) {
    if spec.kind == Kind::Job {
        let message = format!("per_replica is for workers: remove it, and mount one volume such as '{}-0'", mount.source);
        fail("per_replica", Rule::Job, &message);
    }
    if spec.autoscale.is_some() {
        fail("per_replica", Rule::Ambiguous, "autoscale would stop members together with their data: remove one of the two");
    }
    if spec.update.is_some_and(|update| update.canary.is_some()) {
        fail("per_replica", Rule::Ambiguous, "a canary would be a second writer of the volume of its slot: remove update.canary");
    }
    if Name::new(&mount.source).is_ok() && mount.volume_of_slot(MAX_REPLICAS).is_none() {
        fail("source", Rule::Invalid, "the name is too long for the number of a slot at its end: shorten it to 90 characters");
    }
    if let Some((_, other)) = spec.named_volumes().find(|(_, name)| mount.names(name)) {
        fail(
            "source",
            Rule::Duplicate,
            &format!("'{other}' would belong to one slot, but all slots mount it: rename one of the two"),
        );
    }
}

fn backup(spec: &Specification, policy: &BackupPolicy, fail: Fail<'_>) {
    if let Err(error) = Name::new(&policy.target) {
        fail("backup.target", Rule::Invalid, &format!("the name {error}: see `ring backup target list`"));
    }
    for error in policy.times().map_or_default(|times| times.calendar_errors()) {
        match error {
            CalendarError::Cron(message) => fail("backup.schedule", Rule::Invalid, &message),
            CalendarError::Timezone(message) => fail("backup.timezone", Rule::Unknown, &message),
        }
    }
    if policy.timezone.is_some() && policy.schedule.is_none() {
        fail("backup.timezone", Rule::Mismatch, "timezone is for a schedule: add schedule, or remove timezone");
    }
    match (policy.mode == BackupMode::Dump, policy.command.is_empty()) {
        (true, true) => fail("backup.command", Rule::Required, "mode: dump stores the output of a command: add command"),
        (false, false) => fail("backup.command", Rule::Mismatch, "command is for mode: dump: remove it, or change the mode"),
        (true, false) if spec.kind == Kind::Job => {
            fail("backup.mode", Rule::Job, "a dump needs a running instance: choose another mode, or move backup to a worker");
        }
        _ => {}
    }
    if policy.max_pause == Some(Span::ZERO) {
        fail("backup.max_pause", Rule::Zero, "max_pause must be above zero: remove it for the default");
    } else if policy.max_pause.is_some() && policy.mode == BackupMode::Live {
        fail("backup.max_pause", Rule::Mismatch, "max_pause is for the modes pause and dump: remove it, or change the mode");
    }
    let Retention { last, hourly, daily, weekly, monthly } = policy.keep;
    for (field, count) in [("last", last), ("hourly", hourly), ("daily", daily), ("weekly", weekly), ("monthly", monthly)] {
        if count > Retention::MAX {
            fail(&format!("backup.keep.{field}"), Rule::Range, &format!("{field} is {count}: write at most {}", Retention::MAX));
        }
    }
}

fn contents(mount: &MountSpec, fail: Fail<'_>) {
    if mount.mode.is_some() && !matches!(mount.kind, VolumeKind::Config | VolumeKind::Secret) {
        fail("mode", Rule::NotOfType, "mode is for the file of a config or secret: remove it, or write permission");
    }
    let Some(upload) = &mount.upload else { return };
    if (mount.kind, mount.driver) != (VolumeKind::Volume, VolumeDriver::Local) {
        fail("upload", Rule::NotOfType, "upload needs type: volume and the driver local: write these, or remove it");
    } else if mount.source.is_empty() && mount.permission == Permission::ReadWrite {
        fail("upload", Rule::Mismatch, "written files need a volume: add its name as source, or write permission: ro");
    }
    if StoredRef::parse(&upload.image).is_none_or(|image| image.digest.is_none()) {
        fail(
            "upload.image",
            Rule::Invalid,
            "the image must be ring.internal/NAME@DIGEST: write path instead, and use ring apply",
        );
    }
}
