//! Keeps other spellings of a protected path away from the other routes of its host.
//!
//! Some programs, such as Express and ASP.NET, read `/ADMIN` as `/admin`. A public route `/` would then give access to it.

use std::collections::HashSet;

use crate::answer::Failure;
use crate::path;
use crate::table::{Paths, Target};

/// `protected` are the routes of the host that restrict their clients, and `selected` is the route that matches exactly.
pub(crate) fn check(protected: &Paths, selected: &Target, path: &str) -> Result<(), Failure> {
    let own = &selected.route.path;
    let mut others = protected.keys().filter(|prefix| prefix.len() >= own.len() && *prefix != own).peekable();
    if others.peek().is_none() {
        return Ok(());
    }
    let is_hidden = if let Some(lenient) = path::normalise(path).map(|path| fold(&path)) {
        others.any(|prefix| lenient.strip_prefix(&prefix.to_ascii_lowercase()).is_some_and(|rest| rest.starts_with('/')))
    } else {
        // The readings of this path keep different segments, but none of them adds one.
        let present = names(path);
        others.any(|prefix| names(prefix).is_subset(&present))
    };
    if is_hidden { Err(Failure::BadPath) } else { Ok(()) }
}

/// Upper case comes first, because it also turns letters such as the long s into ASCII.
fn fold(text: &str) -> String {
    text.to_uppercase().to_lowercase()
}

fn names(path: &str) -> HashSet<String> {
    path::decode(path).split(['/', '\\', ';']).map(fold).collect()
}
