//! The progress and the errors of builds and pushes.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use crate::amounts::{counted, format_size};
use crate::error::{CliError, Exit};
use crate::output::{ProgressDisplay, TransferProgress, print_note};
use crate::push::{Error, Progress, Pushed, Reporter};

/// Lines of a builder that a terminal shows. A log gets all lines.
const VISIBLE_LINES: usize = 6;
/// A smaller transfer shows only its result.
const MIN_BYTES: u64 = 4 << 20;

struct Step {
    subject: String,
    display: ProgressDisplay,
    transfer: TransferProgress,
    lines: VecDeque<String>,
    is_sending: bool,
}

impl Step {
    fn show(&mut self, progress: Progress) {
        let Self { subject, display, transfer, lines, is_sending } = self;
        match progress {
            Progress::BuildOutput(line) if display.is_visible() => {
                lines.push_back(line.chars().filter(|c| !c.is_control()).collect());
                lines.drain(..lines.len().saturating_sub(VISIBLE_LINES));
                for line in lines {
                    display.add_row(format!("{subject} | {line}"));
                }
            }
            Progress::BuildOutput(line) => print_note(&format!("{subject} | {line}")),
            Progress::Reading { bytes } | Progress::Sending { total: bytes, .. } if bytes < MIN_BYTES => return,
            // Both can alternate, and a log would get a line for each change.
            Progress::Reading { .. } if *is_sending => return,
            Progress::Reading { bytes } => transfer.show(display, &format!("{subject}: reading"), bytes, 0),
            Progress::Sending { done, total } => {
                *is_sending = true;
                transfer.show(display, &format!("{subject}: sending"), done, total);
            }
        }
        display.redraw();
    }
}

/// Runs a build, a scan or a push, and shows its progress under the name `subject`.
pub(super) async fn with_progress<T>(subject: &str, work: impl AsyncFnOnce(&Reporter) -> T) -> T {
    let (mut display, transfer) = (ProgressDisplay::start(), TransferProgress::default());
    display.add_row(subject.to_owned());
    display.redraw();
    let step =
        Arc::new(Mutex::new(Step { subject: subject.to_owned(), display, transfer, lines: VecDeque::new(), is_sending: false }));
    // A thread can keep the reporter after an interruption, but the rows have to disappear before the error.
    let shared = Arc::downgrade(&step);
    let reporter: Reporter = Arc::new(move |progress| {
        if let Some(step) = shared.upgrade()
            && let Ok(mut step) = step.lock()
        {
            step.show(progress);
        }
    });
    work(&reporter).await
}

/// Ends the work and its child processes at Ctrl-C. `effect` describes the cluster in this case.
pub(super) async fn until_interrupt<T>(effect: &str, work: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    tokio::select! {
        // Ctrl-C also ends the builder, and its failure is not the cause.
        biased;
        _ = tokio::signal::ctrl_c() => Err(CliError::wait_ended(Exit::Interrupted, format!("interrupted; {effect}"), "repeat the command to continue")),
        result = work => result,
    }
}

pub(super) fn sent_summary(pushed: &Pushed) -> String {
    let (layers, sent) = (counted(pushed.layers, "layer"), format_size(pushed.sent_bytes));
    format!("sent {} of {layers}, {sent} for {}", pushed.sent_layers, format_size(pushed.size))
}

pub(super) fn image_error(subject: &str, error: Error) -> CliError {
    match error {
        Error::Client(error) => error.into(),
        Error::Build { output } => CliError::Failed {
            message: format!("{subject}: the build failed, so nothing was applied"),
            details: output.lines().map(str::to_owned).collect(),
            hint: Some("correct the Dockerfile or its context, then repeat the command".to_owned()),
        },
        other => CliError::failed(format!("{subject}: {other}"), other.hint().unwrap_or("correct this, then repeat the command")),
    }
}
