//! The services of a command that names only some.

use std::collections::BTreeSet;

use super::context::{Context, Service};

/// All active services if `names` is empty.
pub(super) fn with_dependencies<'a>(cx: &Context<'a>, names: &[String]) -> BTreeSet<&'a str> {
    let mut open: Vec<_> =
        cx.services.iter().filter(|one| names.is_empty() || names.iter().any(|name| name == one.name)).collect();
    let mut selected = BTreeSet::new();
    while let Some(service) = open.pop() {
        if selected.insert(service.name) {
            open.extend(needed_by(service).filter_map(|name| cx.service(name)));
        }
    }
    selected
}

fn needed_by<'a>(service: &'a Service<'_>) -> impl Iterator<Item = &'a str> {
    let linked = service["links"].children().chain(service["volumes_from"].children());
    let own = service["x-ring"]["depends_on"].children().map(|one| one["deployment"].or(one).as_str());
    let bases = service["build"]["additional_contexts"].children().filter_map(|one| one.as_str().strip_prefix("service:"));
    let written = service["depends_on"].entries().map(|(name, _)| name);
    written.chain(linked.filter_map(|link| link.as_str().split(':').next())).chain(own).chain(bases)
}
