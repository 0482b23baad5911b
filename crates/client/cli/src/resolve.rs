//! Finds the object that a user names by its id, a unique prefix of the id, or its name.

use crate::error::CliError;
use crate::suggest::closest_name;
use ring_types::InstanceId;

/// The last characters of an instance id, as in its host name and the dashboard. `-c` accepts them.
///
/// The beginning is the creation time, which several instances can share.
pub(crate) fn short_id(id: InstanceId) -> String {
    let mut id = id.to_string();
    id.split_off(id.len() - 8)
}

/// An object that a user can name on the command line.
pub(crate) trait Named {
    /// Kind of the object, for messages.
    const KIND: &'static str;

    fn id(&self) -> String;

    /// The full name: `namespace/name`, or just the name if the object has no namespace.
    fn full_name(&self) -> String;

    /// The name without its namespace. It identifies the object if it is unique.
    fn short_name(&self) -> Option<&str> {
        None
    }

    /// Whether this object has priority over others with the same name.
    fn preferred(&self) -> bool {
        true
    }
}

/// Implements [`Named`]. `by FIELD` is for a single name, `by namespace / name` for a name in a namespace.
macro_rules! named {
    ($object:ty as $kind:literal by $name:ident) => {
        impl $crate::resolve::Named for $object {
            const KIND: &'static str = $kind;

            fn id(&self) -> String {
                self.id.to_string()
            }

            fn full_name(&self) -> String {
                self.$name.to_string()
            }
        }
    };
    ($object:ty as $kind:literal by namespace / name) => {
        impl $crate::resolve::Named for $object {
            const KIND: &'static str = $kind;

            fn id(&self) -> String {
                self.id.to_string()
            }

            fn full_name(&self) -> String {
                format!("{}/{}", self.namespace, self.name)
            }

            fn short_name(&self) -> Option<&str> {
                Some(&self.name)
            }
        }
    };
}
pub(crate) use named;

/// Minimum length of an id prefix.
const MIN_PREFIX: usize = 4;

/// Finds an object by its id, full name, id prefix or short name, in this order.
pub(crate) fn resolve<'a, T: Named>(items: &'a [T], reference: &str) -> Result<&'a T, CliError> {
    let lower = reference.to_lowercase();
    let by_id = |item: &&T| item.id() == lower;
    let by_name = |item: &&T| item.full_name() == reference;
    let by_prefix = |item: &&T| reference.len() >= MIN_PREFIX && item.id().starts_with(&lower);
    let by_short = |item: &&T| item.short_name() == Some(reference);
    let matchers: [&dyn Fn(&&T) -> bool; 4] = [&by_id, &by_name, &by_prefix, &by_short];
    for matcher in matchers {
        let found: Vec<&T> = items.iter().filter(matcher).collect();
        if let Some(one) = single_match(&found) {
            return Ok(one);
        }
        if !found.is_empty() {
            let matches = found.iter().map(|item| format!("{}  {}", item.id(), item.full_name())).collect();
            return Err(CliError::Ambiguous { kind: T::KIND, wanted: reference.to_owned(), matches });
        }
    }
    Err(CliError::NotFound { kind: T::KIND, wanted: reference.to_owned(), near: suggest_name(items, reference) })
}

/// The closest existing name.
pub(crate) fn suggest_name<T: Named>(items: &[T], requested: &str) -> Option<String> {
    if !requested.contains('/')
        && let Some(short) = closest_name(requested, items.iter().filter_map(T::short_name))
    {
        return Some(short);
    }
    closest_name(requested, items.iter().map(T::full_name))
}

fn single_match<'a, T: Named>(found: &[&'a T]) -> Option<&'a T> {
    let same_name = found.windows(2).all(|pair| pair[0].full_name() == pair[1].full_name());
    let preferred: Vec<_> = found.iter().filter(|item| item.preferred()).copied().collect();
    match (found, preferred.as_slice()) {
        ([one], _) => Some(one),
        (_, [one]) if same_name => Some(one),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Thing(&'static str, &'static str, bool);

    impl Named for Thing {
        const KIND: &'static str = "thing";

        fn id(&self) -> String {
            self.0.to_owned()
        }

        fn full_name(&self) -> String {
            self.1.to_owned()
        }

        fn short_name(&self) -> Option<&str> {
            self.1.split_once('/').map(|(_, name)| name)
        }

        fn preferred(&self) -> bool {
            self.2
        }
    }

    #[test]
    fn every_form_of_reference_resolves() {
        let things = [Thing("aaaa1", "n/web", true), Thing("aaaa2", "n/job", true), Thing("bbbb1", "m/web", true)];
        for (typed, id) in [("aaaa1", "aaaa1"), ("n/web", "aaaa1"), ("bbbb", "bbbb1"), ("job", "aaaa2"), ("BBBB1", "bbbb1")] {
            assert_eq!(resolve(&things, typed).map(Named::id).unwrap(), id, "{typed}");
        }
        assert!(matches!(resolve(&things, "aaaa"), Err(CliError::Ambiguous { matches, .. }) if matches.len() == 2));
        assert!(matches!(resolve(&things, "web"), Err(CliError::Ambiguous { .. })));
        assert!(matches!(resolve(&things, "bb"), Err(CliError::NotFound { near: None, .. })));
        for (typed, meant) in [("wbe", "web"), ("m/wbe", "m/web"), ("x/job", "n/job")] {
            let error = resolve(&things, typed).map(Named::id).unwrap_err();
            assert_eq!(error.to_string(), format!("thing '{typed}' not found; did you mean '{meant}'?"));
        }
    }

    #[test]
    fn a_name_resolves_to_the_live_object() {
        let things = [Thing("aaaa1", "n/web", false), Thing("aaaa2", "n/web", true)];
        assert_eq!(resolve(&things, "n/web").unwrap().0, "aaaa2");
        assert_eq!(resolve(&things, "web").unwrap().0, "aaaa2");
    }
}
