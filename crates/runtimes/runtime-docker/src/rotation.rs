//! Log rotation of the engine.
//!
//! Docker rotates several files of one size with its drivers `json-file` and `local`. Podman has one file and starts it again
//! when it is full, so its limit is the size of all files together. Other log drivers store the output elsewhere and reject these
//! options.

use std::collections::{HashMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

use bollard::container::LogOutput;
use bollard::models::HostConfigLogConfig;

use crate::config::{DockerConfig, Engine};

/// Number of remembered messages for the detection of duplicates.
const MAX_MESSAGES: usize = 16_384;

/// Log options of a container. None keeps the settings of the engine. `driver` is the engine's default log driver.
pub(crate) fn options(config: &DockerConfig, driver: Option<&str>) -> Option<HostConfigLogConfig> {
    let (size, files) = (config.log_max_size.0, u64::from(config.log_max_files.max(1)));
    if size == 0 {
        return None;
    }
    let (typ, options) = match config.engine {
        Engine::Podman => (None, vec![("max-size", size.saturating_mul(files).to_string())]),
        Engine::Docker => {
            let driver = driver.filter(|driver| matches!(*driver, "json-file" | "local"))?;
            let mut options = vec![("max-size", size.to_string()), ("max-file", files.to_string())];
            // Engines compress only rotated files, and reject this option when there are none.
            options.extend((files == 1).then(|| ("compress", "false".to_owned())));
            (Some(driver.to_owned()), options)
        }
    };
    let options: HashMap<_, _> = options.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
    Some(HostConfigLogConfig { typ, config: Some(options) })
}

/// Detects duplicate messages. Docker 20.10 sends some messages again when the log rotates while a client follows it.
#[derive(Debug, Default)]
pub(crate) struct DuplicateFilter {
    /// Time of the newest message in the engine's format. It has a fixed width, so it sorts as text.
    newest: Vec<u8>,
    /// Hashes of the last messages.
    seen: VecDeque<u64>,
    repeating: bool,
    /// The time of the unfinished line of each output. Docker gives it to all parts of that line.
    open_lines: [Option<Vec<u8>>; 2],
}

impl DuplicateFilter {
    /// Whether this message is a duplicate. A new message can have an older time: from the other output, or after a clock change.
    pub(crate) fn is_duplicate(&mut self, output: &LogOutput) -> bool {
        let bytes: &[u8] = output.as_ref();
        let time = bytes.split(|byte| *byte == b' ').next().unwrap_or_default();
        let hash = hash(output);
        let open_line = &mut self.open_lines[usize::from(matches!(output, LogOutput::StdErr { .. }))];
        let continues_line = open_line.as_deref() == Some(time);
        let old = if self.repeating { time <= self.newest.as_slice() } else { time < self.newest.as_slice() && !continues_line };
        self.repeating = old && self.seen.contains(&hash);
        if self.repeating {
            return true;
        }
        *open_line = (!bytes.ends_with(b"\n")).then(|| time.to_vec());
        if time > self.newest.as_slice() {
            time.clone_into(&mut self.newest);
        }
        if self.seen.len() == MAX_MESSAGES {
            self.seen.pop_front();
        }
        self.seen.push_back(hash);
        false
    }
}

fn hash(output: &LogOutput) -> u64 {
    let mut hasher = DefaultHasher::new();
    matches!(output, LogOutput::StdErr { .. }).hash(&mut hasher);
    output.as_ref().hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use ring_types::Memory;

    use super::*;

    fn of(engine: Engine, size: u64, files: u32, driver: Option<&str>) -> Option<(Option<String>, Vec<String>)> {
        let config = DockerConfig { engine, log_max_size: Memory(size), log_max_files: files, ..DockerConfig::default() };
        let found = options(&config, driver)?;
        let mut options: Vec<_> = found.config?.into_iter().map(|(name, value)| format!("{name}={value}")).collect();
        options.sort_unstable();
        Some((found.typ, options))
    }

    #[test]
    fn each_engine_gets_the_options_it_knows() {
        let docker = |driver| of(Engine::Docker, 1000, 3, Some(driver));
        let default = DockerConfig::default();
        assert_eq!((default.log_max_size, default.log_max_files), (Memory(10 << 20), 3));
        for driver in ["json-file", "local"] {
            let (typ, options) = docker(driver).unwrap();
            assert_eq!((typ.as_deref(), options), (Some(driver), vec!["max-file=3".to_owned(), "max-size=1000".to_owned()]));
        }
        assert_eq!(docker("journald"), None);
        assert_eq!(of(Engine::Docker, 1000, 3, None), None, "the default log driver is unknown");
        assert_eq!(of(Engine::Podman, 1000, 3, None).unwrap(), (None, vec!["max-size=3000".to_owned()]));
        assert!(of(Engine::Docker, 1000, 0, Some("local")).unwrap().1.contains(&"compress=false".to_owned()));
        assert_eq!(of(Engine::Docker, 0, 3, Some("json-file")), None, "size zero keeps the engine's settings");
    }

    #[test]
    fn duplicate_messages_are_filtered() {
        let mut repeats = DuplicateFilter::default();
        let mut new = |text: &'static str| !repeats.is_duplicate(&LogOutput::StdOut { message: text.into() });
        assert!(new("2026-01-01T00:00:01Z one") && new("2026-01-01T00:00:02Z two") && new("2026-01-01T00:00:03Z three"));
        assert!(!new("2026-01-01T00:00:02Z two") && !new("2026-01-01T00:00:03Z three"), "the engine sent them again");
        assert!(new("2026-01-01T00:00:04Z aaa") && new("2026-01-01T00:00:04Z aaa"), "two parts of one line can be equal");
        assert!(new("2026-01-01T00:00:02Z other"), "an older time with new content");
        assert!(new("2026-01-01T00:00:05Z five"));
    }

    #[test]
    fn an_equal_part_of_a_long_line_is_new_after_a_line_of_the_other_output() {
        let mut repeats = DuplicateFilter::default();
        let part = LogOutput::StdOut { message: "2026-01-01T00:00:01Z xxx".into() };
        let between = LogOutput::StdErr { message: "2026-01-01T00:00:09Z note\n".into() };
        assert!([&part, &between, &part].into_iter().all(|message| !repeats.is_duplicate(message)));
    }
}
