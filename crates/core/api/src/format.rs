//! The comparison of data formats between ring's own client and a control node.
//!
//! Both send their format in the header [`FORMAT_HEADER`](crate::FORMAT_HEADER), and work together only if the numbers are
//! equal. Other callers, such as `curl` and the dashboard, send no number and are not checked.

use ring_types::DataFormat;

use crate::errors::ErrorCode;
use crate::problem::Problem;

/// The start of the `User-Agent` of ring's own client.
pub const USER_AGENT_PREFIX: &str = "ring/";

/// Reads the value of the header. `None` if it is not a number.
pub fn parse(value: &[u8]) -> Option<DataFormat> {
    std::str::from_utf8(value).ok()?.parse().ok().map(DataFormat)
}

/// The error for two different formats, with the remedy. `None` stands for a program that sends no number.
pub fn mismatch(client: Option<DataFormat>, control_node: Option<DataFormat>) -> Problem {
    let detail =
        format!("this client has data format {}, but the control node has data format {}", named(client), named(control_node));
    let hint = if client > control_node {
        "upgrade the cluster with: ring host upgrade; or install the release of the cluster on this machine"
    } else {
        "install the release of the cluster on this machine"
    };
    Problem::new(ErrorCode::FormatMismatch, detail).with_hint(hint)
}

fn named(format: Option<DataFormat>) -> String {
    // The header exists since format 7.
    format.map_or_else(|| "6 or older".to_owned(), |format| format.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_names_both_formats_and_the_side_to_upgrade() {
        let old_client = mismatch(None, Some(DataFormat(7)));
        assert_eq!(old_client.detail, "this client has data format 6 or older, but the control node has data format 7");
        assert_eq!(old_client.hint.unwrap(), "install the release of the cluster on this machine");
        for control_node in [None, Some(DataFormat(7))] {
            assert!(mismatch(Some(DataFormat(8)), control_node).hint.unwrap().contains("ring host upgrade"));
        }
    }

    #[test]
    fn only_a_number_is_a_format() {
        assert_eq!(parse(b"7"), Some(DataFormat(7)));
        for value in [&b""[..], b"seven", b"-1", b"7, 8", b"\xff"] {
            assert_eq!(parse(value), None);
        }
    }
}
