//! A job with the image and the settings of another deployment: `ring run --from`.

use serde::{Deserialize, Serialize};

use crate::{
    Kind, LogPolicy, Memory, MountSpec, Name, Permission, Placement, ProcessOptions, RuntimeKind, Span, Specification, Upload,
    UploadChanges, VolumeDriver, VolumeKind,
};

/// The origin of such a job. It is no field of a manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OneOff {
    /// The deployment in the same namespace.
    pub source: Name,
    /// The client sends the input.
    pub stdin: bool,
    pub tty: bool,
    /// The job writes to data that has one writer, so it excludes its source.
    pub has_data: bool,
}

impl OneOff {
    /// The time limit of a job that names none.
    pub const TIMEOUT: Span = Span::seconds(24 * 3600);
    /// The time from the preparation of an attached job to the arrival of its client.
    pub const CLIENT_WAIT: Span = Span::seconds(60);

    /// The job starts when its client has connected, and ends without it.
    pub const fn is_attached(&self) -> bool {
        self.stdin || self.tty
    }
}

/// The choices of a user that a [`Specification`] of the job cannot express.
#[derive(Clone, Copy, Debug, Default)]
pub struct OneOffOptions {
    pub stdin: bool,
    pub tty: bool,
    pub with_data: bool,
    pub memory: Option<Memory>,
}

impl MountSpec {
    /// A writable volume or host folder. Anonymous volumes belong to a slot, so no other deployment can mount them.
    pub fn is_writable_data(&self) -> bool {
        let is_named = self.kind == VolumeKind::Volume && !self.source.is_empty() && self.permission == Permission::ReadWrite;
        is_named || Self { shared: false, ..self.clone() }.is_data_folder()
    }
}

impl Specification {
    pub fn is_attached(&self) -> bool {
        self.one_off.as_deref().is_some_and(OneOff::is_attached)
    }

    /// The first word of the command, or else of the entrypoint.
    pub fn program(&self) -> Option<&String> {
        self.command.iter().chain(self.process.entrypoint.iter().flatten()).next()
    }

    /// The job that adds the settings of this deployment to `own`, which has name, command and the options of the user.
    #[must_use]
    pub fn one_off_job(&self, own: &Self, options: OneOffOptions) -> Self {
        let OneOffOptions { stdin, tty, with_data, memory } = options;
        let mut job = self.inherited_settings(&own.name);
        // As in Docker, another entrypoint drops the command.
        let repeats = own.command.is_empty() && own.process.entrypoint.is_none();
        job.command.clone_from(if repeats { &self.command } else { &own.command });
        job.timeout = own.timeout.or(Some(OneOff::TIMEOUT));
        job.environment.extend(own.environment.clone());
        // A shell has replaced the variables of an option, so each value can come from one.
        job.mark_private(own.environment.keys().map(|name| crate::ValuePlace::Variable(name).to_string()));
        job.process.entrypoint = own.process.entrypoint.clone().or(job.process.entrypoint);
        job.process.working_dir = own.process.working_dir.clone().or(job.process.working_dir);
        job.logs.live = own.logs.live;
        if stdin || tty {
            job.logs = LogPolicy { archive: false, export: false, live: false };
        }
        if let Some(memory) = memory {
            job.resources.limits.memory = Some(memory);
            job.resources.requests.memory = job.resources.requests.memory.map(|request| request.min(memory));
        }
        for mount in self.inherited_mounts(own) {
            job.add_mount(mount, with_data);
        }
        job.volumes.extend(own.volumes.iter().cloned());
        let is_exclusive = |mount: &MountSpec| mount.is_writable_data() && !mount.shared && mount.driver == VolumeDriver::Local;
        let has_data = with_data && self.inherited_mounts(own).any(is_exclusive);
        job.one_off = Some(Box::new(OneOff { source: self.name.clone(), stdin, tty, has_data }));
        job
    }

    fn inherited_settings(&self, job: &Name) -> Self {
        // The pattern has no `..`, so that a new field does not compile without a decision.
        let Self {
            namespace,
            name: _,
            runtime,
            image,
            environment,
            volumes: _,
            resources,
            config,
            network,
            networks,
            private,
            placement,
            stop_grace,
            container,
            logs,
            process,
            node_group,
            // These would give the job requests of the service, or a life of its own.
            kind: _,
            replicas: _,
            command: _,
            ports: _,
            labels: _,
            health_checks: _,
            primary: _,
            autoscale: _,
            restart: _,
            timeout: _,
            retries: _,
            depends_on: _,
            on_node_loss: _,
            reschedule_with_data: _,
            stop_on_disconnect: _,
            schedule: _,
            chain: _,
            artifacts: _,
            parallel: _,
            concurrency: _,
            allow_from: _,
            routes: _,
            update: _,
            aliases: _,
            stable_name: _,
            round_robin: _,
            every_node: _,
            restart_on: _,
            keep_anonymous: _,
            one_off: _,
        } = self;
        let (nodes, constraints) = (placement.nodes.clone(), placement.constraints.clone());
        let is_inherited = |name: &&String| name.starts_with("environment") || name.starts_with("entrypoint");
        Self {
            environment: environment.clone(),
            resources: *resources,
            config: config.clone(),
            network: *network,
            networks: networks.clone(),
            private: private.iter().filter(is_inherited).cloned().collect(),
            placement: Placement { nodes, constraints, ..Placement::default() },
            stop_grace: *stop_grace,
            container: container.clone(),
            logs: *logs,
            process: ProcessOptions { hostname: None, tty: false, stdin_open: false, ..process.clone() },
            node_group: node_group.clone(),
            ..Self::new(namespace.clone(), job.clone(), Kind::Job, *runtime, image)
        }
    }

    /// The mounts that no mount of `own` replaces.
    pub fn inherited_mounts<'a>(&'a self, own: &'a Self) -> impl Iterator<Item = &'a MountSpec> {
        self.volumes.iter().filter(|mount| own.volumes.iter().all(|other| other.destination != mount.destination))
    }

    fn add_mount(&mut self, mount: &MountSpec, with_data: bool) {
        let source = mount.volume_of_slot(0).map_or_else(|| mount.source.clone(), |name| name.to_string());
        let mut mount =
            MountSpec { source, per_replica: false, rollout_on_change: false, backup: None, no_backup: false, ..mount.clone() };
        if !mount.source.is_empty() && (with_data || !mount.is_writable_data()) {
            // The version of the job can be older than the files in the volume.
            mount.upload = mount.upload.map(|upload| Box::new(Upload { changes: UploadChanges::Ignore, ..*upload }));
        }
        if with_data || !mount.is_writable_data() {
            return self.volumes.push(mount);
        }
        // Files at this path would vanish with the job, so the program gets an error instead.
        if mount.upload.is_none() && matches!(self.runtime, RuntimeKind::Docker | RuntimeKind::Podman) {
            self.container.get_or_insert_default().tmpfs.insert(mount.destination, "ro".to_owned());
            return;
        }
        self.volumes.push(MountSpec {
            kind: VolumeKind::Volume,
            source: String::new(),
            driver: VolumeDriver::Local,
            permission: Permission::ReadOnly,
            shared: false,
            create: false,
            ..mount
        });
    }
}
