//! All output of the program. Data goes to standard output, messages go to standard error.

mod cell;
mod download_progress;
mod live_output;
mod page;
mod passthrough;
mod print;
mod printable;
mod progress_display;
mod reply;
mod selection;
mod table_width;
#[cfg(test)]
mod tests;
mod transfer_progress;
mod view;

pub(crate) use cell::Cell;
pub(crate) use download_progress::DownloadProgress;
pub(crate) use live_output::LiveOutput;
pub(crate) use page::{Page, print_page};
pub(crate) use passthrough::{BufferedStdout, Passthrough, WriteResults, is_stdout_terminal};
pub use print::{print_data, print_error, print_error_message, print_note, print_or_fail, stderr_has_colour};
pub(crate) use print::{print_remote_output, print_stderr, print_usage, print_warning, stdout_info};
pub(crate) use printable::printable;
pub(crate) use progress_display::ProgressDisplay;
pub(crate) use reply::{Reply, print_reply};
pub(crate) use selection::{repeat_options, with_options};
pub(crate) use transfer_progress::TransferProgress;
pub(crate) use view::{ListView, ObjectView, Row, TerminalInfo, View};
