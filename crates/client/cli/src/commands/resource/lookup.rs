//! Finds the object for a name without a namespace. The namespace of the context has priority, as in `ring apply`.

use ring_api::client::Client;
use ring_api::manifest::Defaults;

use crate::error::CliError;
use crate::output::print_warning;
use crate::resolve::{Named, resolve};

/// What a command does with the object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Use,
    /// A repeated command must not continue with the object of the same name in another namespace.
    Delete,
}

/// Like [`resolve`]. `option` is the value of `-n`, and `items` are the objects of that namespace or of all.
pub(crate) fn resolve_name<'a, T: Named>(
    client: &Client,
    items: &'a [T],
    option: Option<&str>,
    reference: &str,
    purpose: Purpose,
) -> Result<&'a T, CliError> {
    let namesake = items.iter().find(|item| item.short_name() == Some(reference));
    let Some(namesake) = namesake.filter(|_| option.is_none()) else { return resolve(items, reference) };
    let selected = client.context_namespace();
    let own = format!("{}/{reference}", selected.unwrap_or(&Defaults::default().namespace));
    match (selected, purpose) {
        // Without a selected namespace, a unique name works everywhere. If `default` had priority, the same command would first
        // delete the object there, and then the one whose name has become unique.
        (None, Purpose::Delete) => resolve(items, reference),
        _ if items.iter().any(|item| item.full_name() == own) => resolve(items, &own),
        (None, Purpose::Use) => resolve(items, reference),
        (Some(_), Purpose::Use) => resolve(items, reference)
            .inspect(|found| print_warning(&format!("{} '{own}' does not exist; using '{}'", T::KIND, found.full_name()))),
        (Some(_), Purpose::Delete) => Err(CliError::NotFound { kind: T::KIND, wanted: own, near: Some(namesake.full_name()) }),
    }
}
