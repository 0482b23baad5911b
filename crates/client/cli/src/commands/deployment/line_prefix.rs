//! The label before each line of output, such as `web/1a2b3c4d host-1 |`.

use owo_colors::{AnsiColors, OwoColorize};
use ring_api::model::LogLine;
use ring_types::InstanceId;

use crate::resolve::short_id;

/// Colours of the instances, in the order of their first lines.
const COLOURS: [AnsiColors; 6] =
    [AnsiColors::Cyan, AnsiColors::Yellow, AnsiColors::Green, AnsiColors::Magenta, AnsiColors::Blue, AnsiColors::Red];

/// Creates the labels. With a single instance, lines have no label.
pub(super) struct LinePrefix {
    name: String,
    /// Whether there are several instances, or may be later.
    several: bool,
    colour: bool,
    seen: Vec<(InstanceId, String)>,
    width: usize,
}

impl LinePrefix {
    pub(super) fn new(name: &str, several: bool, colour: bool) -> Self {
        Self { name: name.to_owned(), several, colour, seen: Vec::new(), width: 0 }
    }

    /// The label of this line. It is empty with a single instance.
    pub(super) fn for_line(&mut self, line: &LogLine) -> String {
        if let Some(index) = line.index {
            return self.paint(&format!("index {index} |"), index as usize);
        }
        let number = self.instance_index(line);
        self.several |= self.seen.len() > 1;
        if !self.several {
            return String::new();
        }
        let width = self.width;
        let label = format!("{:<width$} |", self.seen[number].1);
        self.paint(&label, number)
    }

    fn paint(&self, label: &str, number: usize) -> String {
        if self.colour { format!("{} ", label.color(COLOURS[number % COLOURS.len()])) } else { format!("{label} ") }
    }

    fn instance_index(&mut self, line: &LogLine) -> usize {
        if let Some(known) = self.seen.iter().position(|(id, _)| *id == line.instance) {
            return known;
        }
        let label = format!("{}/{} {}", self.name, short_id(line.instance), line.node).trim_end().to_owned();
        self.width = self.width.max(label.chars().count());
        self.seen.push((line.instance, label));
        self.seen.len() - 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ring_types::Timestamp;

    fn line(instance: u128, node: &str) -> LogLine {
        LogLine {
            instance: InstanceId(uuid::Uuid::from_u128(instance)),
            node: node.to_owned(),
            timestamp: Some(Timestamp(0)),
            stream: ring_api::model::LogStream::Stdout,
            line: String::new(),
            bytes: None,
            partial: false,
            gap: false,
            index: None,
        }
    }

    #[test]
    fn lines_have_no_prefix_until_a_second_instance_appears() {
        let mut margin = LinePrefix::new("web", false, false);
        assert_eq!(margin.for_line(&line(0x1a2b, "host-1")), "");
        assert_eq!(margin.for_line(&line(0x3c4d, "host-10")), "web/00003c4d host-10 | ");
        assert_eq!(margin.for_line(&line(0x1a2b, "host-1")), "web/00001a2b host-1  | ");
    }

    #[test]
    fn colour_is_only_before_the_line() {
        let mut margin = LinePrefix::new("web", true, true);
        assert_eq!(margin.for_line(&line(0x1a2b, "h")), "\u{1b}[36mweb/00001a2b h |\u{1b}[39m ");
    }
}
