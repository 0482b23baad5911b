//! Selects the route for a path.
//!
//! Instances get the path unchanged, and differ in how they read it. They can decode it, merge slashes, treat `\` as `/`
//! and ignore `;parameters`. The proxy rejects a path if these steps, or its dot segments, can lead to another route.

use std::collections::HashSet;
use std::sync::Arc;

use crate::answer::Failure;
use crate::table::{Paths, Target};

pub(crate) fn select<'a>(paths: &'a Paths, path: &str) -> Result<&'a Arc<Target>, Failure> {
    let literal = longest_prefix(paths, path);
    if path.as_bytes().windows(2).any(|pair| matches!(pair, [b'/', b'/' | b'.'] | [_, b'%' | b'\\' | b';'])) {
        let length = |target: &Arc<Target>| target.route.path.len();
        let is_safe = match normalise(path) {
            Some(normal) => longest_prefix(paths, &normal).map(length) <= literal.map(length),
            None => literal.is_some_and(|target| stays_in_route(paths, path, &target.route.path)),
        };
        if path.contains("%00") {
            return Err(Failure::NullInPath);
        }
        if !is_safe {
            return Err(Failure::BadPath);
        }
    }
    literal.ok_or(Failure::NoRoute)
}

/// The path after the prefix of its route. It is empty or starts with a slash.
pub(crate) fn rest<'a>(path: &'a str, prefix: &str) -> &'a str {
    path.strip_prefix(prefix.trim_end_matches('/')).unwrap_or(path)
}

fn longest_prefix<'a>(paths: &'a Paths, mut path: &str) -> Option<&'a Arc<Target>> {
    loop {
        if let Some(target) = paths.get(path) {
            return Some(target);
        }
        match path.rfind('/')? {
            0 => return paths.get("/"),
            end => path = &path[..end],
        }
    }
}

/// The most lenient reading of a path. None if the result depends on the order of the steps.
pub(crate) fn normalise(path: &str) -> Option<String> {
    // The end of such a parameter depends on the order of the steps.
    let mut parameters = path.split('/').filter_map(|segment| segment.split_once(';'));
    if parameters.any(|(_, parameter)| decode(parameter).contains(['/', '\\'])) {
        return None;
    }
    let mut normal = String::from("/");
    for segment in decode(path).split(['/', '\\']) {
        match segment.split(';').next()? {
            "" => {}
            "." | ".." => return None,
            name => normal.extend([name, "/"]),
        }
    }
    Some(normal)
}

/// Whether no reading of a path climbs above the prefix of its route, or contains the next segment of a longer route.
fn stays_in_route(paths: &Paths, path: &str, prefix: &str) -> bool {
    let name = |piece: &str| piece.split(';').next().unwrap_or_default().to_owned();
    let (mut depth, mut names) = (0_usize, HashSet::new());
    for segment in rest(path, prefix).split('/') {
        for (index, piece) in decode(segment).split(['/', '\\']).map(name).enumerate() {
            match piece.as_str() {
                ".." if depth == 0 => return false,
                ".." => depth -= 1,
                "" | "." => {}
                _ => {
                    // Only a literal slash starts a segment in each reading.
                    depth += usize::from(index == 0);
                    names.insert(piece);
                }
            }
        }
    }
    let below = paths.keys().filter_map(|other| other.strip_prefix(prefix.trim_end_matches('/'))?.strip_prefix('/'));
    !below.filter_map(|rest| rest.split('/').next()).any(|next| names.contains(&name(&decode(next))))
}

pub(crate) fn decode(text: &str) -> String {
    let digit = |byte: u8| char::from(byte).to_digit(16);
    let (mut rest, mut decoded) = (text.as_bytes(), Vec::with_capacity(text.len()));
    while let [first, tail @ ..] = rest {
        if let [b'%', high, low, tail @ ..] = rest
            && let (Some(high), Some(low)) = (digit(*high), digit(*low))
        {
            decoded.push((high * 16 + low) as u8);
            rest = tail;
        } else {
            decoded.push(*first);
            rest = tail;
        }
    }
    String::from_utf8_lossy(&decoded).into_owned()
}
