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
    if option.is_some() || !items.iter().any(|item| item.short_name() == Some(reference)) {
        return resolve(items, reference);
    }
    let selected = client.context_namespace();
    let own = format!("{}/{reference}", selected.unwrap_or(&Defaults::default().namespace));
    // If the own namespace had priority in a deletion, the same command would first delete the object there, and then the one whose
    // name has become unique.
    if purpose == Purpose::Use && items.iter().any(|item| item.full_name() == own) {
        return resolve(items, &own);
    }
    let found = resolve(items, reference)?;
    if selected.is_some() && found.full_name() != own {
        print_warning(&format!("{} '{own}' does not exist; using '{}'", T::KIND, found.full_name()));
    }
    Ok(found)
}
