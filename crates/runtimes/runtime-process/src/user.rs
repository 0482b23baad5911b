//! Finds the user and the group of an instance in the files of the host.

use std::fs;

use ring_runtime::RuntimeError;
use ring_types::{Obstacle, Specification};
use rustix::process::{getegid, geteuid};

/// The ids of user and group. None keeps the id of the agent.
pub(crate) type Ids = (Option<u32>, Option<u32>);

pub(crate) fn resolve(spec: &Specification) -> Result<Ids, RuntimeError> {
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    let unknown = |message| RuntimeError::other(message).with_obstacle(Obstacle::UnknownUser);
    let (field, (user, group)) = match &spec.process.user {
        Some(text) => ("user", parse(text, &read("/etc/passwd"), &read("/etc/group")).map_err(unknown)?),
        None => ("config.user", (spec.config.user.id, spec.config.user.group)),
    };
    if geteuid().is_root() {
        // A user without a group gets the user's primary group, not the group of the agent.
        return Ok((user, group.or_else(|| primary_group(user?, &read("/etc/passwd")))));
    }
    if user.is_some_and(|id| id != geteuid().as_raw()) || group.is_some_and(|id| id != getegid().as_raw()) {
        return Err(RuntimeError::other(format!("{field} selects another user, which requires an agent that runs as root")));
    }
    Ok((user, group))
}

fn parse(text: &str, passwd: &str, groups: &str) -> Result<Ids, String> {
    let id = |name: &str, entries: &str, path: &str| {
        let listed =
            || entries.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')?.split(':').nth(1)?.parse().ok());
        name.parse()
            .ok()
            .or_else(listed)
            .ok_or_else(|| format!("user: '{name}' is not in {path} of the node; add it, or use a number"))
    };
    let (user, group) = text.split_once(':').map_or((text, None), |(user, group)| (user, Some(group)));
    Ok((Some(id(user, passwd, "/etc/passwd")?), group.map(|group| id(group, groups, "/etc/group")).transpose()?))
}

/// None for users without an entry.
fn primary_group(user: u32, passwd: &str) -> Option<u32> {
    passwd.lines().find_map(|line| {
        let mut fields = line.split(':').skip(2);
        (fields.next()?.parse() == Ok(user)).then(|| fields.next()?.parse().ok()).flatten()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASSWD: &str = "root:x:0:0:root:/root:/bin/sh\nbroken\nann:x:1000:100:Ann:/home/ann:/bin/sh\n";

    #[test]
    fn a_listed_user_has_a_primary_group() {
        assert_eq!([0, 1000, 7].map(|user| primary_group(user, PASSWD)), [Some(0), Some(100), None]);
    }

    #[test]
    fn users_and_groups_are_names_or_numbers() {
        let ids = |text| parse(text, PASSWD, "staff:x:50:ann\n");
        assert_eq!(ids("ann"), Ok((Some(1000), None)));
        assert_eq!(ids("7:staff"), Ok((Some(7), Some(50))));
        assert!(ids("an").unwrap_err().contains("'an' is not in /etc/passwd"));
        assert!(ids("ann:none").unwrap_err().contains("'none' is not in /etc/group"));
    }
}
