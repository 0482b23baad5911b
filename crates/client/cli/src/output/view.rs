//! Formats lists and objects as tables, JSON or YAML.

use std::collections::BTreeSet;

use comfy_table::presets::NOTHING;
use comfy_table::{Color, ContentArrangement, Table};
use ring_api::manifest::{Node, Value};
use ring_types::RestartPolicy;
use serde::Serialize;

use super::cell::{Cell, CellStyle};
use super::printable::printable;
use super::table_width::TableCells;
use crate::amounts::{exact_memory, is_memory_field};
use crate::error::CliError;
use crate::format::Format;
use crate::time::{format_time, now};

/// Data that supports all output formats.
pub(crate) trait View {
    fn render(&self, format: Format, screen: TerminalInfo) -> Result<String, CliError>;
}

/// The properties of an output stream. The default describes a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TerminalInfo {
    /// Whether colours are allowed.
    pub(crate) colour: bool,
    /// Number of columns of a terminal.
    pub(crate) width: Option<usize>,
}

/// An object that has a table row.
pub(crate) trait Row: Serialize {
    /// Titles of the columns. With `true`, only `-o wide` shows the column.
    const COLUMNS: &'static [(&'static str, bool)];

    /// Optional columns. In a narrow terminal, they disappear in this order.
    const OPTIONAL: &'static [&'static str] = &[];

    /// Columns that a table omits if they are empty.
    const OMIT_EMPTY: &'static [&'static str] = &[];

    /// One cell for each column.
    fn cells(&self) -> Vec<Cell>;

    /// The name of the object as other commands accept it: NAMESPACE/NAME, the name, or the id.
    fn name(&self) -> String {
        let cells = self.cells();
        let cell = |title: &str| {
            Self::COLUMNS.iter().zip(&cells).find(|((name, _), _)| *name == title).map(|(_, cell)| cell.text.as_str())
        };
        let name = ["Name", "Username", "Url", "Id"].into_iter().find_map(cell).unwrap_or_default();
        cell("Namespace").map_or_else(|| name.to_owned(), |namespace| format!("{namespace}/{name}"))
    }
}

/// A list of objects.
pub(crate) struct ListView<T>(pub(crate) Vec<T>);

impl<T: Row> View for ListView<T> {
    fn render(&self, format: Format, terminal: TerminalInfo) -> Result<String, CliError> {
        match format {
            Format::Json => json(&self.0),
            Format::Yaml => yaml(&self.0),
            Format::Table | Format::Wide => Ok(self.table(format == Format::Wide, terminal)),
            Format::Name => Ok(self.names()),
        }
    }
}

impl<T: Row> ListView<T> {
    /// The names in the order of the list. Several versions of a deployment have the same name, which appears once.
    fn names(&self) -> String {
        let mut seen = BTreeSet::new();
        let names: Vec<_> = self.0.iter().map(Row::name).filter(|name| seen.insert(name.clone())).collect();
        names.join("\n")
    }

    fn table(&self, wide: bool, terminal: TerminalInfo) -> String {
        let visible: Vec<bool> = T::COLUMNS.iter().map(|(_, only_wide)| wide || !only_wide).collect();
        let keep = |i: usize| visible.get(i).copied().unwrap_or(false);
        let headers = T::COLUMNS.iter().enumerate().filter(|(i, _)| keep(*i)).map(|(_, (name, _))| *name).collect();
        let cells = |item: &T| item.cells().into_iter().enumerate().filter(|(i, _)| keep(*i)).map(|(_, cell)| cell).collect();
        let mut grid = TableCells { headers, rows: self.0.iter().map(cells).collect() };
        if !wide {
            grid.drop_empty_columns(T::OMIT_EMPTY);
        }
        match terminal.width {
            Some(width) if wide => grid.fit_all_columns(width, now()),
            Some(width) => grid.fit_width(width, now(), T::OPTIONAL),
            None => {}
        }
        draw(grid, terminal.colour)
    }
}

fn draw(grid: TableCells, colour: bool) -> String {
    let mut table = Table::new();
    table.load_style(NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(grid.headers);
    for row in grid.rows {
        table.add_row(row.into_iter().map(|cell| draw_cell(cell, colour)));
    }
    if colour {
        table.enforce_styling();
    } else {
        table.force_no_tty();
    }
    trim(&table.to_string())
}

fn draw_cell(cell: Cell, colour: bool) -> comfy_table::Cell {
    let table_cell = comfy_table::Cell::new(if cell.text.is_empty() { "-".to_owned() } else { cell.text });
    match cell.style {
        CellStyle::Good if colour => table_cell.fg(Color::Green),
        CellStyle::Pending if colour => table_cell.fg(Color::Yellow),
        CellStyle::Bad if colour => table_cell.fg(Color::Red),
        _ => table_cell,
    }
}

/// The escape sequence that ends a colour.
const END_COLOUR: &str = "\u{1b}[39m";

/// Removes the padding at both ends of each line. Otherwise, lines as wide as the terminal would wrap.
fn trim(table: &str) -> String {
    let end = |line: &str| match line.strip_suffix(END_COLOUR) {
        Some(coloured) => format!("{}{END_COLOUR}", coloured.trim_end()),
        None => line.to_owned(),
    };
    let lines: Vec<_> = table.lines().map(|line| end(line.strip_prefix(' ').unwrap_or(line).trim_end())).collect();
    lines.join("\n")
}

/// A single object.
pub(crate) struct ObjectView<T>(pub(crate) T);

impl<T: Serialize> View for ObjectView<T> {
    fn render(&self, format: Format, _screen: TerminalInfo) -> Result<String, CliError> {
        match format {
            Format::Json => json(&self.0),
            Format::Yaml => yaml(&self.0),
            Format::Table | Format::Wide | Format::Name => properties(&self.0),
        }
    }
}

fn json(value: &impl Serialize) -> Result<String, CliError> {
    serde_json::to_string_pretty(value).map_err(|error| CliError::Format("JSON", error.to_string()))
}

fn yaml(value: &impl Serialize) -> Result<String, CliError> {
    let text = serde_yaml::to_string(value).map_err(|error| CliError::Format("YAML", error.to_string()))?;
    Ok(text.trim_end().to_owned())
}

/// Formats each non-empty field as a line. Nested fields are indented.
fn properties(value: &impl Serialize) -> Result<String, CliError> {
    let json = serde_json::to_vec(value).map_err(|error| CliError::Format("a table", error.to_string()))?;
    // The tree keeps the order of the fields, which a `serde_json::Value` would sort.
    let mut tree = Node::from_json(&json).map_err(|error| CliError::Format("a table", error.to_string()))?;
    localize_times(&mut tree);
    shorten_memory(&mut tree, "");
    let mut lines = Vec::new();
    write(&tree, 0, &mut lines);
    Ok(lines.join("\n"))
}

/// Fields whose keys and values come from users. They must appear exactly as they are stored.
const USER_FIELDS: [&str; 3] = ["data", "environment", "labels"];

/// Writes the values of fields such as `created_at` as tables do.
fn localize_times(node: &mut Node) {
    match &mut node.value {
        Value::List(items) => items.iter_mut().for_each(localize_times),
        Value::Map(entries) => {
            for entry in entries.iter_mut().filter(|entry| !USER_FIELDS.contains(&entry.key.as_str())) {
                if let Value::Text(text) = &mut entry.value.value
                    && entry.key.ends_with("_at")
                    && let Ok(time) = text.parse()
                {
                    *text = format_time(time);
                }
                localize_times(&mut entry.value);
            }
        }
        _ => {}
    }
}

fn shorten_memory(node: &mut Node, path: &str) {
    match &mut node.value {
        Value::Text(text) if is_memory_field(path) => *text = exact_memory(text),
        Value::Map(entries) => {
            for entry in entries {
                shorten_memory(&mut entry.value, format!("{path}.{}", entry.key).trim_start_matches('.'));
            }
        }
        _ => {}
    }
}

fn write(node: &Node, depth: usize, lines: &mut Vec<String>) {
    let entries: Vec<_> = node.entries().unwrap_or_default().iter().filter(|e| !is_empty(&e.value)).collect();
    let width = entries.iter().filter(|e| scalar(&e.value).is_some()).map(|e| e.key.chars().count()).max().unwrap_or(0);
    let indent = "  ".repeat(depth);
    for entry in entries {
        if let Some(text) = scalar(&entry.value) {
            lines.push(after_label(&format!("{indent}{:<width$}  ", printable(&entry.key)), &text));
            continue;
        }
        lines.push(format!("{indent}{}", printable(&entry.key)));
        match &entry.value.value {
            Value::List(items) => items.iter().for_each(|item| write_item(item, depth + 1, lines)),
            _ => write(&entry.value, depth + 1, lines),
        }
    }
}

/// Further lines of a value get a margin, so that they cannot look like fields.
fn after_label(label: &str, text: &str) -> String {
    let margin = format!("\n{}| ", " ".repeat(label.chars().count().saturating_sub(2)));
    format!("{label}{}", text.lines().collect::<Vec<_>>().join(&margin))
}

fn write_item(item: &Node, depth: usize, lines: &mut Vec<String>) {
    let indent = "  ".repeat(depth);
    if let Some(text) = scalar(item) {
        lines.push(after_label(&format!("{indent}- "), &text));
        return;
    }
    let start = lines.len();
    write(item, depth + 1, lines);
    if let Some(first) = lines.get_mut(start) {
        // The dash takes the place of the last indentation, so the fields of an item stay aligned.
        first.replace_range(indent.len()..indent.len() + 2, "- ");
    }
}

/// Returns whether a value is empty or contains only empty values.
fn is_empty(node: &Node) -> bool {
    match &node.value {
        Value::Null => true,
        Value::Text(text) => text.is_empty(),
        Value::List(items) => items.iter().all(is_empty),
        Value::Map(entries) => entries.iter().all(|entry| is_empty(&entry.value)),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

fn scalar(node: &Node) -> Option<String> {
    match &node.value {
        Value::Bool(value) => Some(value.to_string()),
        // The API has no word for unlimited restarts, and sends the highest number.
        Value::Number(text) if *text == RestartPolicy::UNLIMITED.to_string() => Some("no limit".to_owned()),
        Value::Number(text) | Value::Text(text) => Some(text.clone()),
        Value::Null => Some("-".to_owned()),
        Value::List(_) | Value::Map(_) => None,
    }
}
