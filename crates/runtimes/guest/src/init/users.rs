//! Resolves users and groups with the files of the image.

use std::str::FromStr;
use std::{fmt, fs};

/// User and groups of a process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Ids {
    pub(super) uid: u32,
    pub(super) gid: u32,
    /// Supplementary groups.
    pub(super) groups: Vec<u32>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct User {
    pub(super) ids: Ids,
    pub(super) home: String,
}

/// Resolves `name`, `uid` or `user:group`. An empty string is root.
pub(super) fn resolve(requested: &str) -> Result<User, String> {
    // If an image has no such files, only numbers can be resolved.
    let read = |path| fs::read(path).map_or_default(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    find(requested, &read("/etc/passwd"), &read("/etc/group"))
}

struct Entry<'a> {
    name: &'a str,
    uid: u32,
    gid: u32,
    home: &'a str,
}

struct Group<'a> {
    name: &'a str,
    gid: u32,
    members: &'a str,
}

fn users(passwd: &str) -> impl Iterator<Item = Entry<'_>> {
    passwd.lines().filter_map(|line| {
        let fields: Vec<&str> = line.split(':').collect();
        let [name, _, uid, gid, _, home, ..] = fields[..] else { return None };
        Some(Entry { name, uid: uid.parse().ok()?, gid: gid.parse().ok()?, home })
    })
}

fn groups(group: &str) -> impl Iterator<Item = Group<'_>> {
    group.lines().filter_map(|line| {
        let fields: Vec<&str> = line.split(':').collect();
        let [name, _, gid, members, ..] = fields[..] else { return None };
        Some(Group { name, gid: gid.parse().ok()?, members })
    })
}

fn find(requested: &str, passwd: &str, group: &str) -> Result<User, String> {
    let (user, group_name) = requested.split_once(':').map_or((requested, None), |(user, of)| (user, Some(of)));
    let user = if user.is_empty() { "0" } else { user };
    let number = user.parse::<u32>().ok();
    let by_name = users(passwd).find(|entry| entry.name == user);
    let entry = by_name.or_else(|| users(passwd).find(|entry| number == Some(entry.uid)));
    let (uid, gid, home) = match (&entry, number) {
        (Some(entry), _) => (entry.uid, entry.gid, entry.home),
        (None, Some(uid)) => (uid, 0, ""),
        (None, None) => return Err(format!("user '{user}' is not in the image's /etc/passwd")),
    };
    let home = if home.is_empty() { default_home(uid) } else { home };
    let mut ids = match group_name.filter(|of| !of.is_empty()) {
        Some(of) => Ids { uid, gid: group_id(of, group)?, groups: Vec::new() },
        None => Ids { uid, gid, groups: entry.map_or_default(|entry| memberships(entry.name, group)) },
    };
    // Otherwise a program with the bit setgid could drop this group, and so escape a mode that denies it access.
    ids.groups.retain(|group| *group != ids.gid);
    ids.groups.insert(0, ids.gid);
    Ok(User { ids, home: home.to_owned() })
}

fn default_home(uid: u32) -> &'static str {
    if uid == 0 { "/root" } else { "/" }
}

fn group_id(requested: &str, group: &str) -> Result<u32, String> {
    let found = groups(group).find(|group| group.name == requested).map(|group| group.gid);
    found.or_else(|| requested.parse().ok()).ok_or_else(|| format!("group '{requested}' is not in the image's /etc/group"))
}

fn memberships(user: &str, group: &str) -> Vec<u32> {
    let has = |group: &Group<'_>| group.members.split(',').any(|member| member.trim() == user);
    groups(group).filter(has).map(|group| group.gid).collect()
}

/// Formats the ids as one argument for [`super::exec_stub`].
impl fmt::Display for Ids {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.uid, self.gid)?;
        self.groups.iter().try_for_each(|group| write!(f, ":{group}"))
    }
}

impl FromStr for Ids {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut numbers = text.split(':').map(str::parse);
        let mut next = || numbers.next().unwrap_or(Ok(0));
        Ok(Self { uid: next()?, gid: next()?, groups: numbers.collect::<Result<_, _>>()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASSWD: &str =
        "root:x:0:0:root:/root:/bin/sh\nann:x:1000:100:Ann:/home/ann:/bin/sh\n# no\n77:x:5:6::/five:\nbob:x:x:1::/:\n";
    const GROUP: &str = "root:x:0:\nusers:x:100:\nwheel:x:10:bob,ann\naudio:x:29: ann\nann:x:1000:\n";

    fn found(wanted: &str) -> Result<(u32, u32, Vec<u32>, String), String> {
        find(wanted, PASSWD, GROUP).map(|user| (user.ids.uid, user.ids.gid, user.ids.groups, user.home))
    }

    #[test]
    fn users_are_found_by_name_and_number() {
        let own = |uid, gid, groups: &[u32], home: &str| Ok((uid, gid, [&[gid], groups].concat(), home.to_owned()));
        assert_eq!(found(""), own(0, 0, &[], "/root"));
        assert_eq!(found("ann"), own(1000, 100, &[10, 29], "/home/ann"));
        assert_eq!(found("1000"), own(1000, 100, &[10, 29], "/home/ann"));
        assert_eq!(found("65534"), own(65534, 0, &[], "/"));
        assert_eq!(found("77"), own(5, 6, &[], "/five"), "a numeric name has priority over a user id");
        assert_eq!(found("ann:wheel"), own(1000, 10, &[], "/home/ann"));
        assert_eq!(found("ann:7"), own(1000, 7, &[], "/home/ann"));
        assert_eq!(found("5000:6000"), own(5000, 6000, &[], "/"));
        assert_eq!(found(":wheel"), own(0, 10, &[], "/root"));
    }

    #[test]
    fn an_unknown_user_is_reported() {
        assert_eq!(found("eve"), Err("user 'eve' is not in the image's /etc/passwd".to_owned()));
        assert_eq!(found("bob"), Err("user 'bob' is not in the image's /etc/passwd".to_owned()));
        assert_eq!(found("ann:none"), Err("group 'none' is not in the image's /etc/group".to_owned()));
        assert_eq!(find("eve", "", "").map(|user| user.home), Err("user 'eve' is not in the image's /etc/passwd".to_owned()));
    }

    #[test]
    fn ids_round_trip_as_one_argument() {
        let ids = Ids { uid: 1, gid: 2, groups: vec![3, 4] };
        assert_eq!(ids.to_string(), "1:2:3:4");
        assert_eq!("1:2:3:4".parse(), Ok(ids));
        assert!("1:x".parse::<Ids>().is_err());
    }
}
