//! The usage of this host, its instances and its routes in the last week, with one record for each minute.

mod files;
pub(crate) mod requests;
mod sampler;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ring_proto::Message as _;
use ring_proto::agent::v1::{UsagePoint, UsageQuery, UsageRecord, UsageSeries};
use ring_types::Timestamp;
use tokio::task::spawn_blocking;

use self::files::DayFiles;
pub(crate) use self::sampler::sample_periodically;

const MINUTE_MS: i64 = 60_000;
/// A message above 4 MiB would end the session.
const MAX_ANSWER_BYTES: usize = 3 << 20;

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
        let mut found = BTreeMap::<SeriesKey, BTreeMap<i64, UsagePoint>>::new();
        let mut add = |key: SeriesKey, point: &UsagePoint| {
            let created = if query.host { key.0.is_empty().then_some(i64::MIN) } else { query.namespaces.get(&key.0).copied() };
            let is_named = query.name.is_empty() || query.name == key.1;
            if is_named && created.is_some_and(|at| at <= point.at_ms) && (query.since_ms..query.until_ms).contains(&point.at_ms)
            {
                let at_ms = point.at_ms - (point.at_ms - query.since_ms) % query.step_ms.max(MINUTE_MS);
                found
                    .entry(key)
                    .or_default()
                    .entry(at_ms)
                    .or_insert_with(|| UsagePoint { at_ms, ..UsagePoint::default() })
                    .extend(point);
            }
        };
        let files = lock(&self.files);
        files.read(query.since_ms..query.until_ms, |bytes| {
            for series in UsageRecord::decode(bytes).unwrap_or_default().series {
                if let Some(point) = series.points.first() {
                    add((series.namespace, series.name), point);
                }
            }
        });
        lock(&self.recent).iter().for_each(|((_, key), point)| add(key.clone(), point));
        drop(files);
        let series = found.into_iter().map(|((namespace, name), points)| UsageSeries {
            namespace,
            name,
            points: points.into_values().collect(),
        });
        UsageRecord { series: series.collect() }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
