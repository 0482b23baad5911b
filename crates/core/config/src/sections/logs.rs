//! The archive for the output of removed instances on this host.

use ring_types::{Memory, Span};

use crate::key::key;
use crate::section::section;
use crate::values::{size, span};

section! {
    /// `[server.logs]`
    #[derive(Copy)]
    #[serde(deny_unknown_fields)]
    pub struct LogsSection {
        #[serde(deserialize_with = "span")]
        keep: Option<Span> =>
            key("time for which the node [keeps the output](logs.md#archive) of a removed instance", r#""2d""#)
                .default("7d");
        #[serde(deserialize_with = "size")]
        max_size: Option<Memory> =>
            key("compressed size of this output on the node; `0` switches the archive off and deletes it", r#""5Gi""#)
                .default("1Gi");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ConfigFile;

    #[test]
    fn the_size_of_the_archive_is_a_number_or_a_text() {
        let logs = |line: &str| ConfigFile::parse(&format!("[server.logs]\n{line}\n")).map(|file| file.server.logs);
        assert_eq!(logs("max_size = 0").unwrap().max_size, Some(Memory(0)));
        assert_eq!(logs("max_size = '2Gi'").unwrap().max_size, Some(Memory(2 << 30)));
        assert_eq!(logs("keep = '1h'").unwrap().keep, Some(Span::seconds(3600)));
        assert!(logs("max_size = -1").is_err() && logs("maxsize = 0").is_err());
    }
}
