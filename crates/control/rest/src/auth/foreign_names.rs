//! Removes the names of objects in other namespaces from the texts of the state machine.
//!
//! The state machine stores one refusal for all readers, so only a reply can adapt it to its caller. The argument `owner` of a
//! reason decides what is hidden. Nouns before a quote only select the grammar, and cover the texts of migrated refusals.

use ring_api::resource::NOUNS;
use ring_types::Name;

use super::Caller;

/// The words that precede `'NAMESPACE/NAME'` in these texts, besides the nouns of resources. A route has the same form, but is
/// not secret.
const WORKLOADS: [&str; 3] = ["deployment", "job", "worker"];

/// Replaces each `KIND 'NAMESPACE/NAME'` whose namespace the caller may not access, and a foreign `owner` in any wording.
pub(crate) fn hide_foreign_names(caller: &Caller, text: &str, owner: Option<&str>) -> String {
    let is_visible = |namespace: &Name| caller.may_access_namespace(namespace);
    hide_owner(hide(text, is_visible), owner, is_visible)
}

fn hide_owner(text: String, owner: Option<&str>, is_visible: impl Fn(&Name) -> bool) -> String {
    let namespace = owner.and_then(|owner| Name::new(owner.split_once('/')?.0).ok());
    match owner.zip(namespace) {
        Some((owner, namespace)) if !is_visible(&namespace) => text.replace(owner, "(another namespace)"),
        _ => text,
    }
}

fn hide(text: &str, is_visible: impl Fn(&Name) -> bool) -> String {
    let (mut shown, mut rest) = (String::new(), text);
    while let Some((before, quoted)) = rest.split_once(" '") {
        let kind = WORKLOADS.iter().chain(NOUNS).copied().find(|kind| before.ends_with(kind));
        let foreign = quoted.split_once('\'').filter(|(object, _)| {
            object.split_once('/').is_some_and(|(namespace, _)| Name::new(namespace).is_ok_and(|name| !is_visible(&name)))
        });
        if let Some((kind, (_, after))) = kind.zip(foreign) {
            let start = &before[..before.len() - kind.len()];
            match start.strip_suffix("the namespace of ") {
                Some(start) => shown.extend([start, "another namespace"]),
                None => shown.extend([start, "a ", kind, " of another namespace"]),
            }
            rest = after;
        } else {
            shown.extend([before, " '"]);
            rest = quoted;
        }
    }
    shown + rest
}

#[cfg(test)]
mod tests {
    use ring_state::RefusalReason;

    use super::*;

    #[test]
    fn no_refusal_shows_an_owner_from_another_namespace() {
        let argument = |name: &str| if name == "owner" { "other/hidden" } else { "own/web" }.to_owned();
        let mut checked = 0;
        for reason in RefusalReason::examples(&argument) {
            let text = reason.to_string();
            checked += usize::from(text.contains("hidden"));
            let shown = hide(&text, |namespace| namespace.as_str() == "own");
            assert!(!shown.contains("hidden"), "{shown}");
        }
        assert!(checked > 0, "no reason has the argument `owner`");
    }

    #[test]
    fn an_owner_is_hidden_in_any_wording() {
        let shown = |owner| hide_owner(format!("ask {owner} first"), Some(owner), |namespace| namespace.as_str() == "own");
        assert_eq!([shown("other/web"), shown("own/web")], ["ask (another namespace) first", "ask own/web first"]);
    }

    #[test]
    fn only_objects_of_other_namespaces_lose_their_names() {
        for (stored, shown) in [
            (
                "deployment 'own/web': route 'a.test/it's' belongs to deployment 'a/web'; change it",
                "deployment 'own/web': route 'a.test/it's' belongs to a deployment of another namespace; change it",
            ),
            ("host 'a.test' belongs to the namespace of deployment 'a/web'", "host 'a.test' belongs to another namespace"),
            ("secret 'a/pem' of job 'b/x'", "a secret of another namespace of a job of another namespace"),
            ("deployment 'web' and deployment '", "deployment 'web' and deployment '"),
        ] {
            assert_eq!(hide(stored, |namespace| namespace.as_str() == "own"), shown);
        }
    }
}
