//! `ring volume import`: creates a volume from a tar archive.

use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use flate2::read::MultiGzDecoder;
use ring_api::client::{Client, ClientError, ExecReceiver, ExecSender, ExecSession};
use ring_api::exec::{Control, Frame, PIECE};
use ring_types::RuntimeKind;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::sleep;

use crate::amounts::format_size;
use crate::commands::volume_name::written_names;
use crate::completion::{NamesOf, names};
use crate::error::{CliError, Exit, io_message};
use crate::output::{ProgressDisplay, Reply, TransferProgress};
use crate::value_parsers::enum_parser;

const REDRAW: Duration = Duration::from_millis(250);
/// After a failed write, the message with its cause gets this time to arrive.
const LAST_MESSAGE: Duration = Duration::from_secs(5);
/// Number of pieces that the thread reads ahead.
const READ_AHEAD: usize = 16;
const CHECK_RESULT: &str = "check the result with: ring volume transfers, and repeat a failed import";

/// `None` is the clean end of the archive. A closed channel is not, because the thread could have panicked.
type Piece = io::Result<Option<Bytes>>;

#[derive(Debug, Args)]
pub(crate) struct Import {
    /// Name of the new volume, or NAMESPACE/NAME
    volume: String,
    /// Tar archive, also with gzip compression; '-' reads standard input
    file: PathBuf,
    /// Namespace of the volume [default: the namespace of the context]
    #[arg(short, long, add = names(NamesOf::Namespaces))]
    namespace: Option<String>,
    /// Node for the data [default: a suitable node]
    #[arg(long, add = names(NamesOf::Nodes))]
    node: Option<String>,
    /// Runtime that will mount the volume [default: that of its deployment, or the first one that a node has]
    #[arg(long, value_parser = enum_parser(RuntimeKind::ALL, RuntimeKind::as_str))]
    runtime: Option<RuntimeKind>,
}

pub(super) async fn run(client: &Client, args: Import) -> Result<Reply, CliError> {
    let (namespace, name) = written_names(client, args.namespace.as_deref(), &args.volume)?;
    let (opened, place) = if args.file.as_os_str() == "-" {
        (io::stdin().as_fd().try_clone_to_owned().map(File::from), "standard input".to_owned())
    } else {
        (File::open(&args.file), args.file.display().to_string())
    };
    let file = opened.map_err(|source| CliError::Read { path: args.file.clone(), source })?;
    if file.is_terminal() {
        return Err(CliError::Usage(format!("{place} is a terminal: name a file, or redirect the input")));
    }
    let total = file.metadata().ok().filter(std::fs::Metadata::is_file).map_or(0, |found| found.len());
    let ExecSession { mut receiver, mut sender } =
        client.import_volume(&namespace, &name, args.node.as_deref(), args.runtime).await?;
    let (name, read, window) = (format!("{namespace}/{name}"), Arc::new(AtomicU64::new(0)), Semaphore::new(0));
    let pieces = read_in_thread(CountingReader { file, read: Arc::clone(&read) });
    // Each part is a future of its own, so the client answers pings while the input blocks.
    let result = tokio::select! {
        result = receive(&mut receiver, &window) => result,
        Err(error) = send(&mut sender, pieces, &window, &place) => Err(error),
        never = show_progress(&name, &read, total) => match never {},
        _ = tokio::signal::ctrl_c() => {
            Err(CliError::wait_ended(Exit::Interrupted, format!("the import of volume {name} was interrupted"), CHECK_RESULT))
        }
    };
    sender.close().await;
    receiver.finish().await;
    Ok(Reply::line(format!("volume {name} imported on {} ({})", result?, format_size(read.load(Ordering::Relaxed)))))
}

/// Returns the name of the node after the commit.
async fn receive(receiver: &mut ExecReceiver, window: &Semaphore) -> Result<String, CliError> {
    let mut node = String::new();
    loop {
        let Frame::Control(control) = receiver.next().await.map_err(disconnected)? else { continue };
        match control {
            Control::Started(started) => {
                window.add_permits(started.input_window as usize);
                node = started.node;
            }
            Control::Taken(messages) => window.add_permits(messages as usize),
            Control::ExitCode(0) => return Ok(node),
            Control::ExitCode(code) => return Err(CliError::failed(format!("the import failed with code {code}"), CHECK_RESULT)),
            Control::Error(problem) => return Err(ClientError::Problem(problem).into()),
            Control::Resize(_) | Control::Close(_) => {}
        }
    }
}

/// Sends `close` only after the clean end of the archive, because the server then commits the volume.
async fn send(
    sender: &mut ExecSender,
    mut pieces: mpsc::Receiver<Piece>,
    window: &Semaphore,
    place: &str,
) -> Result<(), CliError> {
    loop {
        let piece = pieces.recv().await.unwrap_or_else(|| Err(io::ErrorKind::UnexpectedEof.into())).map_err(|error| {
            let hint = "nothing was imported; use a complete tar archive, uncompressed or with gzip";
            CliError::failed(format!("cannot read {place}: {}", io_message(&error)), hint)
        })?;
        let is_end = piece.is_none();
        if !is_end && let Ok(permit) = window.acquire().await {
            permit.forget();
        }
        if let Err(error) = sender.send(piece.map_or(Frame::Control(Control::Close(true)), Frame::Stdin)).await {
            sleep(LAST_MESSAGE).await;
            return Err(disconnected(error));
        }
        if is_end {
            return Ok(());
        }
    }
}

fn disconnected(error: ClientError) -> CliError {
    CliError::wait_ended(Exit::Unreachable, error.to_string(), CHECK_RESULT)
}

async fn show_progress(name: &str, read: &AtomicU64, total: u64) -> std::convert::Infallible {
    let (mut display, mut progress) = (ProgressDisplay::start(), TransferProgress::default());
    loop {
        progress.show(&mut display, &format!("import {name}: copying"), read.load(Ordering::Relaxed), total);
        display.redraw();
        sleep(REDRAW).await;
    }
}

fn read_in_thread(input: CountingReader) -> mpsc::Receiver<Piece> {
    let (sender, receiver) = mpsc::channel(READ_AHEAD);
    // The thread is not joined, because a read from a pipe cannot be interrupted.
    std::thread::spawn(move || drop(sender.blocking_send(read_archive(input, &sender).map(|()| None))));
    receiver
}

fn read_archive(mut input: impl Read, pieces: &mpsc::Sender<Piece>) -> io::Result<()> {
    let start = read_piece(&mut input)?;
    let input = start.as_slice().chain(input);
    let mut archive: Box<dyn Read> = match start.as_slice() {
        [] => return Err(io::Error::other("it is empty")),
        [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(input)),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => return Err(io::Error::other("it is compressed with zstd")),
        [0xfd, b'7', b'z', b'X', b'Z', ..] => return Err(io::Error::other("it is compressed with xz")),
        _ => Box::new(input),
    };
    loop {
        let piece = read_piece(&mut archive)?;
        if piece.is_empty() || pieces.blocking_send(Ok(Some(piece.into()))).is_err() {
            return Ok(());
        }
    }
}

/// Only the last piece is shorter than a message.
fn read_piece(input: impl Read) -> io::Result<Vec<u8>> {
    let mut piece = Vec::with_capacity(PIECE);
    input.take(PIECE as u64).read_to_end(&mut piece)?;
    Ok(piece)
}

/// Counts the bytes before decompression, because only their total is known.
struct CountingReader {
    file: File,
    read: Arc<AtomicU64>,
}

impl Read for CountingReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read(buffer)?;
        self.read.fetch_add(count as u64, Ordering::Relaxed);
        Ok(count)
    }
}
