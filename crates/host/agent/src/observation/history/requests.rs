//! Searches the access log. Only matching lines leave the node.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use memchr::memmem::Finder;
use regex::Regex;
use ring_proto::agent::v1::{FoundRequests, RequestSearch};
use ring_types::Timestamp;
use rustix::fs::{Mode, OFlags};
use serde::Deserialize;
use serde::de::IgnoredAny;

/// A message above 4 MiB would end the session.
const MAX_BYTES: usize = 3 << 20;
const MAX_LINE: u64 = 64 << 10;
/// Shorter than the wait of the control node.
const DEADLINE: Duration = Duration::from_secs(8);

#[derive(Deserialize)]
struct Line<'a> {
    time: Timestamp,
    namespace: Option<&'a str>,
    deployment: Option<&'a str>,
    status: Option<u32>,
    duration_ms: f64,
    error: Option<IgnoredAny>,
}

/// The fields that a pattern searches. They need copies, so they are read only for a line that passes the other filters.
#[derive(Deserialize)]
struct Target {
    method: Option<String>,
    host: Option<String>,
    path: Option<String>,
    client: Option<String>,
}

fn has_match(line: &[u8], pattern: &Regex) -> bool {
    serde_json::from_slice(line).is_ok_and(|Target { method, host, path, client }| {
        let [method, host, path, client] = [method, host, path, client].map(Option::unwrap_or_default);
        pattern.is_match(&format!("{method} {host}{path} {client}"))
    })
}

impl Line<'_> {
    fn matches(&self, search: &RequestSearch) -> bool {
        self.namespace == Some(search.namespace.as_str())
            && (search.deployments.is_empty() || search.deployments.iter().any(|name| Some(name.as_str()) == self.deployment))
            && (search.since_ms..search.until_ms.unwrap_or(i64::MAX)).contains(&self.time.0)
            && self.duration_ms >= search.slower_ms as f64
            && (self.has_status(search) || (search.or_broken && self.error.is_some() && self.status < Some(400)))
    }

    fn has_status(&self, search: &RequestSearch) -> bool {
        self.status >= search.lowest_status && (search.highest_status.is_none() || self.status <= search.highest_status)
    }
}

/// `paths` has the newest file first.
pub(crate) fn search(paths: &[PathBuf], search: &RequestSearch) -> Result<FoundRequests, String> {
    if paths.is_empty() {
        return Err("its access log is switched off: set `access_log = true` for the ingress in its configuration".to_owned());
    }
    let pattern = search.pattern.as_deref().map(Regex::new).transpose().map_err(|error| error.to_string())?;
    // After a rotation between the two, the newest file is open twice.
    let mut files = paths.iter().filter_map(|path| open(path).transpose()).collect::<io::Result<Vec<_>>>().map_err(describe)?;
    let is_rotated = files.len() == paths.len();
    files.dedup_by_key(|(_, inode)| *inode);
    let (started, finder) = (Instant::now(), Finder::new(&format!("\"namespace\":\"{}\"", search.namespace)).into_owned());
    let (mut found, mut kept, mut bytes) = (FoundRequests::default(), VecDeque::new(), 0);
    for (file, _) in files.into_iter().rev() {
        let (mut reader, mut text) = (BufReader::with_capacity(1 << 18, file), Vec::new());
        while reader.by_ref().take(MAX_LINE).read_until(b'\n', &mut text).map_err(describe)? > 0 {
            let needs_start = is_rotated && found.kept_since_ms.is_none();
            let line =
                (needs_start || finder.find(&text).is_some()).then(|| serde_json::from_slice::<Line<'_>>(&text).ok()).flatten();
            if let Some(line) = line {
                found.kept_since_ms = found.kept_since_ms.or(is_rotated.then_some(line.time.0));
                if line.matches(search) && pattern.as_ref().is_none_or(|pattern| has_match(&text, pattern)) {
                    let matched = String::from_utf8_lossy(&text).into_owned();
                    (found.matches, bytes) = (found.matches + 1, bytes + matched.len());
                    kept.push_back(matched);
                }
                while kept.len() > search.limit as usize || bytes > MAX_BYTES {
                    bytes -= kept.pop_front().map_or(0, |oldest| oldest.len());
                }
                if started.elapsed() > DEADLINE {
                    return Err(format!("the search took more than {} seconds: try again at a quieter time", DEADLINE.as_secs()));
                }
            }
            text.clear();
        }
    }
    Ok(FoundRequests { lines: kept.into(), ..found })
}

/// The ingress process has no privileges and owns the folder. A link or a pipe there must not mislead the agent.
fn open(path: &Path) -> io::Result<Option<(File, u64)>> {
    let file = match rustix::fs::open(path, OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty())
    {
        Err(rustix::io::Errno::NOENT) => return Ok(None),
        other => File::from(other?),
    };
    let metadata = file.metadata()?;
    if metadata.is_file() { Ok(Some((file, metadata.ino()))) } else { Err(io::Error::other("it is no file")) }
}

#[allow(clippy::needless_pass_by_value)] // For `map_err`.
fn describe(error: io::Error) -> String {
    format!("cannot read its access log: {error}")
}
