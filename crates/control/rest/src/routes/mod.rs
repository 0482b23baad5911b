//! Request handlers, one file for each kind of object. Each file declares its routes.

mod apply;
mod artifacts;
mod audit;
mod authority;
mod canaries;
mod certificates;
mod chains;
mod cluster;
mod configs;
mod crowding;
mod data_warnings;
mod dependencies;
mod deployments;
mod disks;
mod dns_zones;
mod events;
mod exec;
mod feasibility;
mod forward;
mod health_checks;
mod history;
mod host_folders;
mod images;
mod indexes;
mod ingress;
mod join_tokens;
mod keys;
mod live_output;
mod login;
mod logs;
mod meta;
mod metrics;
mod missing_references;
mod namespaced;
mod namespaces;
mod network;
mod nodes;
mod one_off;
mod outlook;
mod overview;
mod problems;
mod rebalance;
mod releases;
mod resource;
mod resource_list;
mod resource_openapi;
mod restart_rollback;
mod route_secrets;
mod runtime_changes;
mod scale;
mod schedules;
mod secrets;
mod session;
mod snapshot;
mod sse;
mod stale_nodes;
mod stop_start;
mod stopping;
mod stream_auth;
mod timeline;
mod tokens;
mod trust_login;
mod trust_rules;
mod users;
mod volumes;
mod webhooks;

use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouter};

use super::App;

pub(super) use resource_list::resource_action;

/// All routes with their descriptions.
pub(super) fn all() -> OpenApiRouter<App> {
    groups().into_iter().fold(OpenApiRouter::default(), OpenApiRouter::routes)
}

/// The handlers of all files, grouped by path.
fn groups() -> Vec<UtoipaMethodRouter<App>> {
    let files = [
        apply::routes(),
        audit::routes(),
        authority::routes(),
        canaries::routes(),
        certificates::routes(),
        cluster::routes(),
        deployments::routes(),
        disks::routes(),
        dns_zones::routes(),
        events::routes(),
        exec::routes(),
        forward::routes(),
        live_output::routes(),
        health_checks::routes(),
        history::routes(),
        images::routes(),
        indexes::routes(),
        artifacts::routes(),
        ingress::routes(),
        join_tokens::routes(),
        keys::routes(),
        login::routes(),
        logs::routes(),
        meta::routes(),
        metrics::routes(),
        namespaces::routes(),
        network::routes(),
        nodes::routes(),
        overview::routes(),
        problems::routes(),
        rebalance::routes(),
        releases::routes(),
        resource_list::routes(),
        restart_rollback::routes(),
        one_off::routes(),
        scale::routes(),
        schedules::routes(),
        session::routes(),
        snapshot::routes(),
        volumes::data_routes(),
        stop_start::routes(),
        timeline::routes(),
        tokens::routes(),
        trust_login::routes(),
        trust_rules::routes(),
        users::routes(),
        webhooks::routes(),
    ];
    files.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `routes!` would serve each handler on all paths of its group.
    #[test]
    fn the_handlers_of_a_group_have_the_same_path() {
        for (_, paths, _) in groups() {
            let paths: Vec<_> = paths.paths.into_keys().collect();
            assert_eq!(paths.len(), 1, "use one `routes!` for each of these paths: {paths:?}");
        }
    }
}
