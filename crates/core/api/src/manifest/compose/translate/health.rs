//! Health checks.

use super::context::{Context, Service};
use crate::manifest::compose::model::{Item, scalars};

pub(super) fn translate(cx: &Context<'_>, service: &Service<'_>, out: &mut Item) {
    let (written, test) = (&service["healthcheck"], &service["healthcheck"]["test"]);
    let (kind, words) = test.items().split_first().map_or(("", &[][..]), |(kind, words)| (kind.as_str(), words));
    if written["disable"].is_true() || kind == "NONE" || (service.is_job && test.is_empty()) {
        return;
    }
    let command = match (kind, words) {
        ("", []) => test.clone(),
        ("CMD-SHELL", [script]) => script.clone(),
        // The engine passes further words to the shell as `$0`, `$1` and so on.
        ("CMD-SHELL", [_, ..]) => ["/bin/sh", "-c"].map(Item::from).iter().chain(words).collect(),
        ("CMD", [_, ..]) => words.iter().collect(),
        _ => return cx.report.reject(test, "the list has no command: start it with CMD or CMD-SHELL, or write [NONE]"),
    };
    let mut check = written.with(Item::map([("type", "image".into())]));
    if !command.is_empty() {
        check.set("type", "command");
        check.set("command", command);
        // The defaults of Docker differ from those of ring.
        check.set("interval", "30s");
        check.set("timeout", "30s");
    }
    // Zero selects the default.
    for key in ["interval", "timeout", "start_period", "start_interval"] {
        if scalars::milliseconds(written[key].as_str()) != Some(0) {
            check.set(key, cx.duration(&written[key]));
        }
    }
    if written["retries"].as_str() != "0" {
        check.set("threshold", &written["retries"]);
    }
    // Compose does not restart unhealthy containers.
    check.set("on_failure", "alert");
    if !service.is_job {
        check.set("readiness", Item::plain(true));
        check.set("min_healthy_time", "0s");
    }
    out.set("health_checks", Item::from_iter([check]));
}
