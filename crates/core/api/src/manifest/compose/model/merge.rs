//! Merges trees for override files, `extends` and `x-ring`.

use super::item::{Data, Item, Tag};

impl Item {
    /// Merges with the rules of Compose. Both items must be in their long forms. Lists are joined, so their readers let the last
    /// one of two equal mounts or ports win.
    pub(crate) fn merge(&mut self, over: Self) {
        let keys: Vec<_> = over.keys().iter().map(String::as_str).collect();
        let replaces = matches!(
            keys.as_slice(),
            ["services", _, "command" | "entrypoint"]
                | ["services", _, "healthcheck", "test"]
                | ["services", _, "environment" | "labels", ..] | ["services", _, "build", "args", ..]
                if !over.is_map()
        );
        // The tags stay, because the result of `extends` can still override another file.
        if replaces || over.tag.is_some() || self.tag == Some(Tag::Reset) || self.is_null() {
            *self = over;
            return;
        }
        let is_native = keys.contains(&"x-ring");
        match (&mut self.data, over.data) {
            (_, Data::Null) => {}
            (Data::Map(_), Data::Map(entries)) => entries.into_iter().for_each(|(key, value)| self.entry(&key).merge(value)),
            (Data::List(items), Data::List(more)) if !is_native => items.extend(more),
            (_, data) => *self = Self { data, tag: None, origin: over.origin },
        }
    }

    /// Merges native fields over translated ones. Maps are merged, null removes a field, and other values replace it.
    pub(crate) fn overlay(&mut self, over: &Self) {
        for (key, value) in over.entries() {
            if value.is_null() {
                self.remove(key);
            } else if value.is_map() && self[key].is_map() {
                self.entry(key).overlay(value);
            } else {
                *self.entry(key) = value.clone();
            }
        }
    }

    /// Removes the values with `!reset`, after the last merge.
    pub(crate) fn apply_resets(&mut self) {
        let stays = |item: &mut Self| {
            item.apply_resets();
            item.tag.take() != Some(Tag::Reset)
        };
        match &mut self.data {
            Data::List(items) => items.retain_mut(stays),
            Data::Map(entries) => entries.retain_mut(|(_, item)| stays(item)),
            _ => {}
        }
    }
}
