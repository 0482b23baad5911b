//! Serves each resource in the list of `ring-api`. A kind without [`resource::Served`] or without permissions does not compile.

use ring_api::model;
use ring_api::resource::Resource;
use utoipa_axum::router::UtoipaMethodRouter;

use super::resource;
use crate::App;
use crate::auth::has_permissions;

macro_rules! serve {
    ($($kind:ident),+) => {
        $(const _: () = assert!(
            has_permissions(model::$kind::PATH, "") && has_permissions(model::$kind::PATH, "/{id}"),
            concat!("add the four routes of ", stringify!($kind), " to crates/control/rest/src/auth/table.rs"),
        );)+

        /// The routes of all resources, grouped by path.
        pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
            [$(resource::routes::<model::$kind>()),+].into_iter().flatten().collect()
        }

        /// The name of an action in the audit log, if its route belongs to a resource. `verb` follows from the method.
        pub(crate) fn resource_action(path: &str, verb: &str) -> Option<String> {
            None$(.or_else(|| resource::action::<model::$kind>(path, verb)))+
        }
    };
}
ring_api::with_resources!(serve);

#[cfg(test)]
mod tests {
    use super::*;

    /// Generated clients name their methods after these ids.
    #[test]
    fn the_released_operation_ids_remain() {
        let items = routes().into_iter().flat_map(|(_, paths, _)| paths.paths.into_values());
        let operations = items.flat_map(|item| [item.get, item.post, item.put, item.delete]).flatten();
        let ids: Vec<_> = operations.filter_map(|operation| operation.operation_id).collect();
        let released = "list_secrets put_secret get_secret delete_secret list_configs create_config get_config replace_config \
                        delete_config list_volumes create_volume get_volume delete_volume";
        for id in released.split(' ') {
            assert!(ids.iter().any(|found| found == id), "{id} is not in {ids:?}");
        }
    }
}
