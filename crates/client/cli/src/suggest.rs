//! Suggestions for unknown names.

/// Returns the closest of `names` if it is similar enough. A name that differs only in its namespace always is.
pub(crate) fn closest_name<S: AsRef<str>>(requested: &str, names: impl IntoIterator<Item = S>) -> Option<String> {
    let lower = requested.to_lowercase();
    let limit = (lower.chars().count() / 3).max(1);
    let last = |name: &str| name.rsplit('/').next().unwrap_or(name).to_owned();
    let distance = |name: &str| {
        let name = name.to_lowercase();
        if name.contains('/') && lower.contains('/') && last(&name) == last(&lower) {
            return 0;
        }
        strsim::damerau_levenshtein(&lower, &name)
    };
    let scored = names.into_iter().map(|name| (distance(name.as_ref()), name.as_ref().to_owned()));
    scored.filter(|(distance, _)| *distance <= limit).min().map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_closest_similar_name_is_suggested() {
        let names = ["web", "worker", "api"];
        for (typed, meant) in
            [("wbe", Some("web")), ("Web", Some("web")), ("worke", Some("worker")), ("database", None), ("x", None)]
        {
            assert_eq!(closest_name(typed, names).as_deref(), meant, "{typed}");
        }
    }

    #[test]
    fn the_same_name_in_another_namespace_is_suggested() {
        let names = ["staging/web", "production/api"];
        assert_eq!(closest_name("prod/web", names).as_deref(), Some("staging/web"));
        assert_eq!(closest_name("production/apo", names).as_deref(), Some("production/api"));
        assert_eq!(closest_name("prod/mail", names), None);
    }
}
