//! Converts the fields of the single-host program kemeter/ring 0.13 that have the same meaning in ring.

use ring_types::Span;

use crate::manifest::syntax::{Entry, Node, Value};

/// Converts the fields of a deployment that have the same meaning with another name. Fields with an invalid value, and fields
/// whose replacement is also set, stay unchanged and are errors.
pub(crate) fn convert(deployment: &mut Node) {
    let is_job = matches!(deployment.get("kind").map(|kind| &kind.value), Some(Value::Text(kind)) if kind == "job");
    let (has_retries, has_grace) = (deployment.get("retries").is_some(), deployment.get("stop_grace").is_some());
    let mut moved = Vec::new();
    if let Some(Value::Map(restart)) = deployment.get_mut("restart").map(|node| &mut node.value) {
        convert_restart(restart);
        if is_job && !has_retries {
            moved.extend(take(restart, "backoff_limit").map(|limit| Entry { key: "retries".to_owned(), ..limit }));
        }
    }
    if let Some(Value::Map(config)) = deployment.get_mut("config").map(|node| &mut node.value)
        && !has_grace
        && let Some(at) = config.iter().position(|entry| entry.key == "stop_timeout" && is_whole_number(&entry.value))
    {
        let mut timeout = config.remove(at);
        if let Value::Number(seconds) | Value::Text(seconds) = &timeout.value.value {
            timeout.value.value = Value::Text(format!("{seconds}s"));
        }
        moved.push(Entry { key: "stop_grace".to_owned(), ..timeout });
    }
    if let Some(Value::List(mounts)) = deployment.get_mut("volumes").map(|node| &mut node.value) {
        for value in mounts.iter_mut().filter_map(|mount| mount.get_mut("on_change")) {
            if is_word(value, "none") {
                value.value = Value::Text("ignore".to_owned());
            }
        }
    }
    if let Value::Map(fields) = &mut deployment.value {
        fields.extend(moved);
    }
}

/// The default maximum delay of the single-host program.
const DEFAULT_CAP: &str = "5m";
/// Its default limit, which applies only with `on_exhaustion: fail`.
const DEFAULT_MAX_ATTEMPTS: &str = "5";

fn convert_restart(restart: &mut Vec<Entry>) {
    let base = restart.iter().find(|entry| entry.key == "base");
    let is_long =
        |value: &Value| matches!(value, Value::Text(text) if text.parse().is_ok_and(|base: Span| base > Span::seconds(60)));
    // The default maximum delay of ring is only one minute.
    if let Some(line) = base.filter(|base| is_long(&base.value.value)).map(|base| base.line)
        && !has(restart, "cap")
        && !has(restart, "max_backoff")
    {
        let value = Node { value: Value::Text(DEFAULT_CAP.to_owned()), line };
        restart.push(Entry { key: "cap".to_owned(), line, value });
    }
    rename(restart, "base", "backoff");
    rename(restart, "cap", "max_backoff");
    let Some(at) = restart.iter().position(|entry| entry.key == "on_exhaustion") else { return };
    if is_word(&restart[at].value, "backoff") {
        restart.remove(at);
        take(restart, "max_attempts");
    } else if is_word(&restart[at].value, "fail") && !has(restart, "max") {
        let line = restart.remove(at).line;
        if !has(restart, "max_attempts") {
            let value = Node { value: Value::Number(DEFAULT_MAX_ATTEMPTS.to_owned()), line };
            restart.push(Entry { key: "max_attempts".to_owned(), line, value });
        }
        rename(restart, "max_attempts", "max");
    }
}

fn has(fields: &[Entry], key: &str) -> bool {
    fields.iter().any(|entry| entry.key == key)
}

fn take(fields: &mut Vec<Entry>, key: &str) -> Option<Entry> {
    fields.iter().position(|entry| entry.key == key).map(|at| fields.remove(at))
}

fn rename(fields: &mut [Entry], old: &str, new: &str) {
    if has(fields, new) {
        return;
    }
    if let Some(entry) = fields.iter_mut().find(|entry| entry.key == old) {
        new.clone_into(&mut entry.key);
    }
}

fn is_word(node: &Node, word: &str) -> bool {
    matches!(&node.value, Value::Text(text) if text == word)
}

fn is_whole_number(node: &Node) -> bool {
    matches!(&node.value, Value::Number(text) | Value::Text(text) if text.parse::<u32>().is_ok())
}

#[cfg(test)]
mod tests {
    use ring_types::{RestartPolicy, Span};

    use crate::manifest::{Manifest, ManifestError, Node};

    fn read(fields: &str) -> Result<Manifest, ManifestError> {
        Manifest::from_tree(
            &Node::from_yaml(&format!("deployments:\n  a:\n    name: a\n    namespace: n\n    image: x\n{fields}")).unwrap(),
        )
    }

    #[test]
    fn fields_with_the_same_meaning_work_unchanged() {
        let spec = |fields: &str| read(fields).unwrap_or_else(|error| panic!("{fields}: {error:?}")).deployments.remove(0).spec;
        let policy = |max, backoff, max_backoff| RestartPolicy {
            max,
            backoff: Span::seconds(backoff),
            max_backoff: Span::seconds(max_backoff),
        };
        for (restart, expected) in [
            ("{base: 10s, cap: 5m, on_exhaustion: fail, max_attempts: 3}", policy(3, 10, 300)),
            ("{on_exhaustion: fail}", policy(5, 1, 60)),
            ("{on_exhaustion: backoff, max_attempts: 3}", RestartPolicy::default()),
            ("{base: 2m}", policy(RestartPolicy::UNLIMITED, 120, 300)),
        ] {
            assert_eq!(spec(&format!("    restart: {restart}")).restart, expected, "{restart}");
        }
        assert_eq!(spec("    kind: job\n    restart: {backoff_limit: 2}").retries, 2);
        assert_eq!(spec("    config: {stop_timeout: 45}").stop_grace, Span::seconds(45));
        let mount =
            |change: &str| format!("    volumes: [{{type: config, source: c, key: k, destination: /k, on_change: {change}}}]");
        assert!(!spec(&mount("none")).volumes[0].rollout_on_change && spec(&mount("rollout")).volumes[0].rollout_on_change);
    }

    #[test]
    fn errors_about_other_fields_name_the_replacement() {
        for (fields, replacement) in [
            ("    restart: {stable_after: 10m}", "after max_backoff: remove the field"),
            ("    restart: {max_attempts: 3}", "write max for a limit"),
            ("    restart: {backoff_limit: 3}", "write retries in a deployment with kind: job"),
            ("    restart: {cap: 1m, max_backoff: 1m}", "write max_backoff"),
            ("    config: {stop_timeout: soon}", "write stop_grace in the deployment"),
            ("    volumes: [{type: config, source: c, key: k, destination: /k, on_change: live}]", "write rollout"),
            (
                "    volumes: [{type: config, source: c, key: k, destination: /k, reload_signal: SIGHUP}]",
                "write on_change: rollout",
            ),
            ("    secrets: {DATABASE_URL: $URL}", "write environment: {DATABASE_URL: {secretRef: database-url}}"),
            ("    secrets: [api-key]", "write environment: {API_KEY: {secretRef: api-key}}"),
        ] {
            let Err(ManifestError::Invalid(found)) = read(fields) else { panic!("{fields} is valid") };
            assert!(found.len() == 1 && found[0].message.contains(replacement), "{fields}: {found:?}");
            assert!(found[0].message.ends_with("(line 6)"), "{found:?}");
        }
    }
}
