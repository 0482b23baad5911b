//! Finds time zones in the data of this program. The data of hosts can differ between control nodes.

use jiff::tz::{TimeZone, TimeZoneDatabase};

use super::CalendarError;

/// No time zone has a longer name.
const MAX_NAME_LENGTH: usize = 40;

pub(super) fn find(name: &str) -> Result<TimeZone, CalendarError> {
    let zones = TimeZoneDatabase::bundled();
    zones.get(name).ok().filter(|zone| !zone.is_unknown()).ok_or_else(|| {
        let name: String = name.chars().take(MAX_NAME_LENGTH).collect();
        let next = match nearest(&zones, &name) {
            Some(near) => format!("did you mean '{near}'?"),
            None => "write an IANA name, such as Europe/Paris or UTC".to_owned(),
        };
        CalendarError::Timezone(format!("unknown time zone '{}': {next}", name.escape_debug()))
    })
}

/// The zone with the most similar city. `Etc/GMT+2` is no suggestion, because its sign is reversed.
fn nearest(zones: &TimeZoneDatabase, written: &str) -> Option<String> {
    let city = |name: &str| name.rsplit('/').next().unwrap_or_default().to_ascii_lowercase();
    let wanted = city(written);
    let names = zones.available().map(|name| name.as_str().to_owned());
    let places = names.filter(|name| name.contains('/') && !name.starts_with("Etc/"));
    let (edits, name) = places.map(|name| (distance(&wanted, &city(&name)), name)).min()?;
    (edits <= (wanted.len() / 4).min(3)).then_some(name)
}

/// The Levenshtein distance in bytes.
fn distance(left: &str, right: &str) -> usize {
    let mut row: Vec<usize> = (0..=right.len()).collect();
    for letter in left.bytes() {
        let mut diagonal = row[0];
        row[0] += 1;
        for (i, other) in right.bytes().enumerate() {
            let edits = (diagonal + usize::from(letter != other)).min(row[i].min(row[i + 1]) + 1);
            diagonal = std::mem::replace(&mut row[i + 1], edits);
        }
    }
    row[right.len()]
}
