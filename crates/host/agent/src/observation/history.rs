//! The usage of this host, its instances and its routes in the last week, with one record for each minute.

mod files;
pub(crate) mod requests;
pub(crate) mod sampler;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};

use ring_proto::Message as _;
use ring_proto::agent::v1::{UsageGap, UsagePoint, UsageQuery, UsageRecord, UsageSeries};
use ring_support::lock;
use ring_types::Timestamp;
use tokio::task::spawn_blocking;

use self::files::DayFiles;

const MINUTE_MS: i64 = 60_000;
/// A message above 4 MiB would end the session.
const MAX_ANSWER_BYTES: usize = 3 << 20;

/// Each element of [`UsageRecord::series`] begins with it.
const SERIES_TAG: &[u8] = &[0x0a];

/// Points by namespace, name and time.
type Sums = BTreeMap<String, BTreeMap<String, BTreeMap<i64, UsagePoint>>>;

/// Namespace and name. Both are empty for the host.
pub(crate) type SeriesKey = (String, String);

pub(crate) struct UsageHistory {
    files: Mutex<DayFiles>,
    /// The points that are not in a file yet, by their minute.
    recent: Mutex<BTreeMap<(i64, SeriesKey), UsagePoint>>,
}

impl UsageHistory {
    pub(crate) fn new(data_dir: &Path) -> Arc<Self> {
        Arc::new(Self { files: Mutex::new(DayFiles::new(data_dir.join("usage"))), recent: Mutex::default() })
    }

    pub(crate) fn add(&self, key: SeriesKey, point: &UsagePoint) {
        let first = || UsagePoint { at_ms: point.at_ms, ..UsagePoint::default() };
        lock(&self.recent).entry((point.at_ms.div_euclid(MINUTE_MS), key)).or_insert_with(first).extend(point);
    }

    /// Writes all minutes except that of `keep`. A failed write loses only its minute.
    pub(crate) fn save(&self, keep: Option<Timestamp>) {
        // A query takes this lock too, so it finds each point in exactly one place.
        let mut files = lock(&self.files);
        let kept = keep.map(|now| now.0.div_euclid(MINUTE_MS));
        let mut minutes = BTreeMap::<i64, UsageRecord>::new();
        for ((minute, (namespace, name)), point) in lock(&self.recent).extract_if(.., |(minute, _), _| Some(*minute) != kept) {
            minutes.entry(minute).or_default().series.push(UsageSeries { namespace, name, points: vec![point] });
        }
        // A crash loses the start of this minute, and the later points would hide that.
        if let (true, Some(Timestamp(until_ms))) = (files.set_open(keep.is_some()), keep) {
            let minute = until_ms.div_euclid(MINUTE_MS);
            minutes.entry(minute).or_default().gap = Some(UsageGap { since_ms: minute * MINUTE_MS, until_ms });
        }
        for (minute, record) in minutes {
            if let Err(error) = files.append(minute * MINUTE_MS, &record.encode_to_vec()) {
                tracing::debug!(%error, "cannot store the usage of a minute");
            }
        }
    }

    pub(crate) async fn answer(self: &Arc<Self>, query: UsageQuery) -> Result<UsageRecord, String> {
        let history = Arc::clone(self);
        let record = spawn_blocking(move || history.query(&query)).await.map_err(|error| error.to_string())?;
        if record.encoded_len() > MAX_ANSWER_BYTES {
            return Err("the answer is too large: select a namespace or a name".to_owned());
        }
        Ok(record)
    }

    fn query(&self, query: &UsageQuery) -> UsageRecord {
        let mut found = Sums::new();
        let (files, mut series) = (lock(&self.files), UsageSeries::default());
        let (mut previous, mut gap, mut lost) = (None, None::<UsageGap>, None);
        let mut note_time = |at_ms: i64| {
            let until_ms = at_ms - at_ms.rem_euclid(MINUTE_MS);
            let since_ms = previous.replace(until_ms + MINUTE_MS).unwrap_or(until_ms);
            let longest = gap.map_or(0, |gap| gap.until_ms - gap.since_ms);
            if until_ms - since_ms > longest && since_ms < query.until_ms && until_ms > query.since_ms {
                gap = Some(UsageGap { since_ms, until_ms });
            }
        };
        // A week has a million series, so they share one buffer.
        files.read(query.since_ms..query.until_ms, |mut record| {
            while let Some(rest) = record.strip_prefix(SERIES_TAG) {
                record = rest;
                series.clear();
                if series.merge_length_delimited(&mut record).is_err() {
                    return;
                }
                for point in &series.points {
                    note_time(point.at_ms);
                    add_selected(&mut found, query, (&series.namespace, &series.name), point);
                }
            }
            let noted = UsageRecord::decode(record).ok().and_then(|rest| rest.gap);
            lost = noted.filter(|gap| gap.since_ms < query.until_ms && gap.until_ms > query.since_ms).or(lost);
        });
        for ((_, key), point) in &*lock(&self.recent) {
            note_time(point.at_ms);
            add_selected(&mut found, query, (&key.0, &key.1), point);
        }
        drop(files);
        let series = found.into_iter().flat_map(|(namespace, names)| {
            names.into_iter().map(move |(name, points)| UsageSeries {
                namespace: namespace.clone(),
                name,
                points: points.into_values().collect(),
            })
        });
        UsageRecord { series: series.collect(), gap: gap.or(lost) }
    }
}

fn add_selected(found: &mut Sums, query: &UsageQuery, (namespace, name): (&str, &str), point: &UsagePoint) {
    if (!query.name.is_empty() && query.name != name) || !(query.since_ms..query.until_ms).contains(&point.at_ms) {
        return;
    }
    let created = if query.host { namespace.is_empty().then_some(i64::MIN) } else { query.namespaces.get(namespace).copied() };
    if created.is_some_and(|at| at <= point.at_ms) {
        let at_ms = point.at_ms - (point.at_ms - query.since_ms) % query.step_ms.max(MINUTE_MS);
        let add = |points: &mut BTreeMap<i64, UsagePoint>| {
            points.entry(at_ms).or_insert_with(|| UsagePoint { at_ms, ..UsagePoint::default() }).extend(point);
        };
        match found.get_mut(namespace).and_then(|names| names.get_mut(name)) {
            Some(points) => add(points),
            None => add(found.entry(namespace.to_owned()).or_default().entry(name.to_owned()).or_default()),
        }
    }
}

#[cfg(test)]
mod tests;
