//! Tests of the order and the labels of printed lines.

use super::*;

/// Creates a line. `a` and `b` are instances, and capital letters mean standard error. A `+` at the end marks an incomplete line.
fn line(text: &str) -> LogLine {
    let first = text.as_bytes()[0];
    let stream = if first.is_ascii_uppercase() { LogStream::Stderr } else { LogStream::Stdout };
    let instance = InstanceId(uuid::Uuid::from_u128(first.to_ascii_lowercase().into()));
    let (partial, line) = (text.ends_with('+'), text.trim_end_matches('+').to_owned());
    LogLine { instance, node: "n".to_owned(), timestamp: None, stream, line, bytes: None, partial, gap: false, index: None }
}

fn bytes(content: &[u8], partial: bool) -> LogLine {
    let text = String::from_utf8_lossy(content).into_owned();
    LogLine { line: text, bytes: Some(STANDARD.encode(content)), partial, ..line("a") }
}

/// A printer that discards its output.
fn quiet() -> Printer {
    Printer { out: BufferedStdout::discarding(), ..Printer::new(None, false) }
}

/// The printed output of these lines.
fn all(mut printer: Printer, lines: impl IntoIterator<Item = LogLine>) -> Vec<u8> {
    lines.into_iter().for_each(|line| printer.line(line).unwrap());
    printer.show_all_held().unwrap();
    printer.out.buffered().to_vec()
}

#[test]
fn parts_are_one_line_and_nothing_comes_between_them() {
    let lines = ["a1+", "b1", "A1+", "a2+", "a3", "A2", "b2"].map(line);
    assert_eq!(all(Printer::new(None, false), lines), b"a1a2a3\nb1\nA1A2\nb2\n");
}

#[test]
fn the_instance_prefix_is_printed_once_per_line() {
    let printer = Printer::new(Some(LinePrefix::new("web", true, false)), false);
    assert_eq!(all(printer, ["a1+", "a2"].map(line)), b"web/00000061 n | a1a2\n");
}

#[test]
fn the_time_is_printed_once_per_line_after_the_prefix() {
    let printer = Printer::new(Some(LinePrefix::new("web", true, false)), false).with_timestamps(true);
    let lines = ["a1+", "a2"].map(|text| LogLine { timestamp: Some(ring_types::Timestamp(1500)), ..line(text) });
    assert_eq!(all(printer, lines), b"web/00000061 n | 1970-01-01T00:00:01.500Z a1a2\n");
}

#[test]
fn bytes_are_exact_in_a_file_and_text_on_a_terminal() {
    let lines = || [bytes(&[b'x', 0xff, 0xe4], false)];
    assert_eq!(all(Printer::new(None, false), lines()), [b'x', 0xff, 0xe4, b'\n']);
    assert_eq!(all(Printer::new(None, true), lines()), "x\u{fffd}\u{fffd}\n".as_bytes());
}

#[test]
fn a_character_that_is_cut_between_two_parts_is_whole_on_a_terminal() {
    let text = "a\u{f1}\u{20ac}\u{1f600}".as_bytes();
    for cut in 0..=text.len() {
        let lines = [bytes(&text[..cut], true), bytes(&text[cut..], false)];
        assert_eq!(all(Printer::new(None, true), lines), [text, b"\n"].concat(), "cut at {cut}");
    }
}

#[test]
fn a_line_without_an_end_blocks_others_only_to_a_limit() {
    let mut printer = quiet();
    printer.line(line("a1+")).unwrap();
    printer.line(line("b1")).unwrap();
    assert_eq!(printer.out.buffered(), b"a1");
    while !printer.held.is_empty() {
        printer.line(LogLine { line: "x".repeat(1000), ..line("b") }).unwrap();
        assert!(printer.held_bytes <= MAX_HELD_BYTES);
    }
    assert_eq!((printer.open_line, printer.held_bytes), (None, 0));
}

#[tokio::test]
async fn others_are_shown_when_the_rest_of_a_line_does_not_come() {
    let mut printer = quiet();
    printer.line(line("a1+")).unwrap();
    printer.line(line("b1")).unwrap();
    printer.flush_while_waiting(tokio::time::sleep(HOLD_TIMEOUT * 2)).await.unwrap();
    assert!(printer.held.is_empty() && printer.open_line.is_none());
}
