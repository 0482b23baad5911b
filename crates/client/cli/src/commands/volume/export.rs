//! `ring volume export`: saves a volume as a tar archive.

use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use flate2::Compression;
use flate2::write::GzEncoder;
use ring_api::client::{Client, ClientError, ExecSession};
use ring_api::exec::{Control, Frame, WINDOW};
use ring_support::files::NewFile;
use ring_types::VolumeNote;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use crate::amounts::{counted, format_size};
use crate::commands::resource::Purpose;
use crate::commands::volume_name::VolumeArg;
use crate::error::{CliError, Exit};
use crate::output::{ProgressDisplay, Reply, TransferProgress};
use crate::resolve::Named;
use crate::signals::Signals;

/// Number of written messages after which the client sends an acknowledgement.
const ACK_INTERVAL: u32 = WINDOW / 4;
const REDRAW: Duration = Duration::from_millis(250);
const AGAIN: &str = "run the command again";

#[derive(Debug, Args)]
pub(crate) struct Export {
    #[command(flatten)]
    volume: VolumeArg,
    /// Target file, compressed if its name ends with .gz or .tgz; '-' writes to standard output
    file: PathBuf,
}

pub(super) async fn run(client: &Client, args: Export) -> Result<Reply, CliError> {
    let volume = args.volume.find(client, Purpose::Use).await?;
    let name = volume.full_name();
    let place = if args.file.as_os_str() == "-" { Path::new("standard output") } else { &args.file };
    let failed = |source| CliError::Write { path: place.to_owned(), source };
    let (out, partial) = open(&args.file).map_err(failed)?;
    if out.is_terminal() {
        return Err(CliError::Usage(format!("{} is a terminal: name a file, or redirect the output", place.display())));
    }
    // The default reaction to a signal would leave the partial file behind.
    let mut signals = Signals::listen().map_err(CliError::Runtime)?;
    let compression = args.file.extension().filter(|end| *end == "gz" || *end == "tgz").map(|_| Compression::fast());
    let download =
        async { receive(client.export_volume(volume.id).await?, Writer::start(out, compression), &name, failed).await };
    let Summary { bytes, changed, .. } = tokio::select! {
        result = download => result?,
        () = signals.stop() => {
            return Err(CliError::wait_ended(Exit::Interrupted, format!("the export of volume {name} was interrupted"), AGAIN));
        }
    };
    if let Some(file) = partial {
        file.commit().map_err(failed)?;
    }
    if changed > 0 {
        let files = counted(changed, "file");
        return Err(CliError::Failed {
            message: format!("{files} changed during the export of volume {name}, so {} can be inconsistent", place.display()),
            details: Vec::new(),
            hint: Some("stop the writers first with `ring stop`, or use a backup with mode pause".to_owned()),
        });
    }
    Ok(Reply::default().note(format!("volume {name} exported to {} ({})", place.display(), format_size(bytes))))
}

/// Returns the output, and for a regular file also its partial file.
fn open(path: &Path) -> io::Result<(File, Option<NewFile>)> {
    if path.as_os_str() == "-" {
        return Ok((io::stdout().as_fd().try_clone_to_owned()?.into(), None));
    }
    // A rename would replace a device, a pipe or a link itself.
    if path.metadata().is_ok_and(|found| !found.is_file()) {
        return Ok((File::options().write(true).open(path)?, None));
    }
    let target = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let partial = NewFile::unique(&target)?;
    Ok((partial.file().try_clone()?, Some(partial)))
}

#[derive(Default)]
struct Summary {
    bytes: u64,
    total: u64,
    changed: u64,
}

async fn receive(
    session: ExecSession,
    mut writer: Writer,
    name: &str,
    failed: impl Fn(io::Error) -> CliError,
) -> Result<Summary, CliError> {
    let ExecSession { mut receiver, mut sender } = session;
    let (mut display, mut progress) = (ProgressDisplay::start(), TransferProgress::default());
    let (mut summary, mut unacknowledged, mut redraw) = (Summary::default(), 0, tokio::time::interval(REDRAW));
    let incomplete =
        |exit, cause| CliError::wait_ended(exit, format!("the export of volume {name} is incomplete: {cause}"), AGAIN);
    loop {
        // The read is pinned, so that a redraw does not restart its timeout.
        let mut next = std::pin::pin!(receiver.next());
        let frame = loop {
            tokio::select! {
                frame = &mut next => break frame.map_err(|error| incomplete(Exit::Unreachable, error.to_string()))?,
                Some(result) = writer.results.recv() => {
                    result.map_err(&failed)?;
                    unacknowledged += 1;
                }
                _ = redraw.tick() => {
                    progress.show(&mut display, &format!("export {name}: copying"), summary.bytes, summary.total);
                    display.redraw();
                }
            }
            if unacknowledged >= ACK_INTERVAL {
                // The server can have closed the connection after its last message, so only the read decides about a failure.
                let _ = sender.send(Frame::Control(Control::Taken(std::mem::take(&mut unacknowledged)))).await;
            }
        };
        match frame {
            Frame::Stdout(piece) => {
                summary.bytes += piece.len() as u64;
                // The thread stops after the first error, which it has reported.
                let _ = writer.pieces.send(piece);
            }
            Frame::Stderr(note) => {
                unacknowledged += 1;
                match serde_json::from_slice(&note) {
                    Ok(VolumeNote::Size { bytes, disk, .. }) => summary.total = bytes.min(disk),
                    Ok(VolumeNote::Exported { changed }) => summary.changed = changed,
                    _ => {}
                }
            }
            Frame::Control(Control::ExitCode(0)) => break,
            Frame::Control(Control::ExitCode(code)) => return Err(incomplete(Exit::General, format!("exit code {code}"))),
            Frame::Control(Control::Error(problem)) => return Err(ClientError::Problem(problem).into()),
            Frame::Control(_) | Frame::Stdin(_) => {}
        }
    }
    sender.close().await;
    receiver.finish().await;
    writer.finish().await.map(|()| summary).map_err(failed)
}

/// Writes in a thread, so that the client answers pings while the output blocks. The window limits the queue.
struct Writer {
    pieces: Sender<Bytes>,
    /// One result for each piece, and one for the end.
    results: UnboundedReceiver<io::Result<()>>,
}

impl Writer {
    fn start(mut out: File, compression: Option<Compression>) -> Self {
        let ((pieces, queue), (done, results)) = (channel::<Bytes>(), unbounded_channel());
        std::thread::spawn(move || {
            let copy =
                |out: &mut dyn Write| queue.iter().try_for_each(|piece| out.write_all(&piece).map(|()| drop(done.send(Ok(())))));
            let result = match compression {
                Some(level) => {
                    let mut encoder = GzEncoder::new(out, level);
                    copy(&mut encoder).and_then(|()| encoder.try_finish())
                }
                None => copy(&mut out),
            };
            drop(done.send(result));
        });
        Self { pieces, results }
    }

    async fn finish(mut self) -> io::Result<()> {
        drop(self.pieces);
        while let Some(result) = self.results.recv().await {
            result?;
        }
        Ok(())
    }
}
