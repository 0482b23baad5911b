//! Warnings about fields that have no effect beside the other fields of their deployment.
//!
//! Existing manifests have these fields, so they are no errors. They also stay in the specification, because a changed
//! specification would replace the instances.

use ring_types::{ImageConfig, Kind, PullPolicy, RestartPolicy, RuntimeKind, Schedule, Specification};

use crate::manifest::syntax::{Node, Value};
use crate::model::{WarningKind, Warnings};

/// `written` is the deployment with its short forms.
pub(super) fn warnings(spec: &Specification, written: &Node) -> Warnings {
    let mut found = Vec::new();
    runtime(spec, &mut found);
    restart(spec, written, &mut found);
    let is_written = written.get("replicas").is_some_and(|node| node.value != Value::Null);
    if let Some(bounds) = spec.autoscale.filter(|bounds| is_written && bounds.within(spec.replicas) != spec.replicas) {
        let (replicas, min, max) = (spec.replicas, bounds.min, bounds.max);
        found.push(format!("autoscale keeps {min} to {max} instances, so replicas: {replicas} is ignored: remove replicas"));
    }
    let mut warnings = Warnings::of(WarningKind::IgnoredField, found);
    warnings.add(WarningKind::ScheduleStep, spec.schedule.iter().flat_map(Schedule::step_warnings));
    warnings
}

fn runtime(spec: &Specification, found: &mut Vec<String>) {
    let ImageConfig { image_pull_policy, server, username, use_host_auth, image_pull_secret, user } = &spec.config;
    let runtime = spec.runtime;
    if user.privileged && !matches!(runtime, RuntimeKind::Docker | RuntimeKind::Podman) {
        found.push(format!("runtime {runtime} has no privileged mode, so config.user.privileged is ignored: remove it"));
    }
    if runtime != RuntimeKind::Process {
        if server.is_some() && username.is_none() && image_pull_secret.is_none() {
            found.push("config.server is ignored without username or image_pull_secret: write the registry in image".to_owned());
        }
        return;
    }
    let about_images = [
        ("image", !spec.image.is_empty()),
        ("config.image_pull_policy", *image_pull_policy != PullPolicy::default()),
        ("config.server", server.is_some()),
        ("config.username", username.is_some()),
        ("config.use_host_auth", *use_host_auth),
        ("config.image_pull_secret", image_pull_secret.is_some()),
    ];
    for (field, _) in about_images.into_iter().filter(|(_, is_set)| *is_set) {
        found.push(format!("runtime process uses no image, so {field} is ignored: remove it, or use runtime docker"));
    }
    if let Some((i, port)) = spec.ports.iter().enumerate().find(|(_, port)| port.published != port.target) {
        let published = port.published;
        found.push(format!(
            "runtime process forwards no ports, so ports[{i}].target is ignored: let the program listen on {published}, and \
             write {published}:{published}"
        ));
    }
}

fn restart(spec: &Specification, written: &Node, found: &mut Vec<String>) {
    let RestartPolicy { max, backoff, max_backoff } = spec.restart;
    // The long form of `always` is empty, so only the written text shows it.
    let is_always = matches!(written.get("restart").map(|node| &node.value), Some(Value::Text(text)) if text.trim() != "no");
    // `no` is true for a job without retries.
    let has_limit = max != RestartPolicy::UNLIMITED && max != spec.retries;
    if spec.kind == Kind::Job && (is_always || has_limit) {
        let field = if is_always { "restart" } else { "restart.max" };
        found.push(format!("retries sets the attempts of a job, so {field} is ignored: remove it, and write retries"));
    }
    if backoff > max_backoff {
        found.push(format!("no delay is longer than {max_backoff}, so restart.backoff: {backoff} is ignored: raise max_backoff"));
    }
}
