//! Stores the output of a command as a backup.

mod archives;
mod completeness;
mod strict_shell;

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use ring_restic::{Draft, Repository};
use ring_runtime::{ExecEvent, ExecInput as _, ExecRequest, ExecSession, Runtime, RuntimeErrorKind, StoredVolume};
use ring_support::threads;
use ring_types::{BackupPolicy, Span, Specification};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use self::completeness::{Completeness, inspect};
use self::strict_shell::CONFIRMATION;
pub(super) use self::strict_shell::can_hide_failure;
use super::Result;
use super::job::{Job, POLL_INTERVAL};
use super::pipe::{self, Feed};

/// An error of one of these programs fails even a confirmed dump, because `set -e` ignores many failures.
const CLIENTS: [&str; 8] = ["pg_dump", "pg_dumpall", "pg_basebackup", "psql", "mysqldump", "mariadb-dump", "mysql", "tar"];
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The last bytes of standard error that stay in memory.
const KEPT_BYTES: usize = 4096;
/// The cluster replicates the error and sends it to webhooks, so it contains little output.
const SHOWN_CHARS: usize = 200;

/// What speaks against a dump that its command has not confirmed.
pub(super) struct Doubt {
    /// The suspicious message of the command, or an empty text.
    pub(super) complaint: String,
    pub(super) has_unknown_end: bool,
}

/// A running command. The specification names the values that errors must not quote.
pub(super) struct Dump {
    session: ExecSession,
    spec: Arc<Specification>,
}

pub(super) async fn start(
    job: &Job,
    volume: &StoredVolume,
    runtime: &dyn Runtime,
    deployment: &str,
    command: Vec<String>,
) -> Result<Dump> {
    let request = ExecRequest { command: strict_shell::wrap(command), ..ExecRequest::default() };
    for (instance, spec) in job.instances.users_of(volume, runtime.kind(), deployment) {
        let start = async {
            // The backup of another volume can hold the instance, and engines then reject a command.
            while job.instances.freeze_state(instance).is_frozen() {
                sleep(POLL_INTERVAL).await;
            }
            runtime.exec(instance, request.clone()).await
        };
        match timeout(START_TIMEOUT, start).await.map_err(|_| "the dump command did not start in time: check the instance")? {
            Ok(session) => return Ok(Dump { session, spec }),
            Err(error) if error.kind == RuntimeErrorKind::NotFound => {}
            Err(error) => {
                let cause = spec.hide_in_output(&error.to_string());
                return Err(format!("cannot start the dump command: {cause}: check the instance").into());
            }
        }
    }
    Err(format!("no running instance of '{deployment}' mounts the volume: start it, or choose another mode").into())
}

pub(super) fn store(job: &Job, dump: Dump, limit: Span, repository: &mut Repository) -> Result<(Draft, Option<Doubt>)> {
    let ((mut feed, input), (ended, mut end)) = (pipe::open(), oneshot::channel());
    let _command = AbortOnDropHandle::new(job.tokio.spawn(async move {
        let result = forward(dump, limit, &mut feed).await;
        let is_success = result.is_ok();
        // The feed ends after this message, so the result is known when the upload ends.
        let _ = ended.send(result);
        if is_success {
            let _ = feed.close().await;
        }
    }));
    match (repository.store_stream(BackupPolicy::DUMP_FILE, input), end.try_recv().unwrap_or(Ok(None))) {
        (Ok(draft), Ok(doubt)) => Ok((draft, doubt)),
        (_, Err(cause)) => Err(cause.into()),
        (Err(error), Ok(_)) => Err(error.to_string().into()),
    }
}

/// If the upload ends first, it has an error of its own.
async fn forward(Dump { mut session, spec }: Dump, limit: Span, feed: &mut Feed) -> Result<Option<Doubt>, String> {
    let (mut has_output, mut errors, (mut inspector, copy)) = (false, Vec::new(), pipe::open());
    let mut client_error = None;
    let inspection = threads::start("dump", move || inspect(copy))
        .map_err(|error| format!("cannot start a thread: {}: try again", error.kind()))?;
    let silent =
        |_| format!("the dump command has printed nothing for {limit}: check whether it waits for a lock, or raise max_pause");
    // Only the dump itself counts, because a command can repeat a message while it waits.
    let mut deadline = Instant::now() + limit.duration();
    while let Some(event) = timeout_at(deadline, session.events.next()).await.map_err(silent)? {
        match event.map_err(|error| format!("the dump broke off: {error}: start the backup again"))? {
            ExecEvent::Stdout(bytes) => {
                has_output |= !bytes.is_empty();
                // The inspection ends early if it cannot decompress the dump.
                let _ = inspector.write(bytes.clone()).await;
                if feed.write(bytes).await.is_err() {
                    return Ok(None);
                }
                deadline = Instant::now() + limit.duration();
            }
            ExecEvent::Stderr(bytes) => {
                errors.extend_from_slice(&bytes);
                client_error = client_error.or_else(|| error_of_client(&errors, &spec));
                errors.drain(..errors.len().saturating_sub(KEPT_BYTES));
            }
            ExecEvent::Exited(0) if has_output => {
                let (complaint, is_confirmed) =
                    (main_message(&errors, &spec), errors.trim_ascii_end().ends_with(CONFIRMATION.as_bytes()));
                let _ = inspector.close().await;
                return match inspection.await.unwrap_or(Ok(Completeness::Unknown)) {
                    Ok(_) if client_error.is_some() => Err(format!(
                        "the dump command has printed an error{}: check backup.command",
                        client_error.unwrap_or_default()
                    )),
                    Ok(_) if !is_confirmed && String::from_utf8_lossy(&errors).lines().any(reports_error) => Err(format!(
                        "the dump command has printed an error{complaint}: check backup.command; if the dump is complete, {}",
                        how_to_confirm()
                    )),
                    Ok(_) if is_confirmed => Ok(None),
                    // The last line proves only its own dump, and a script can write several.
                    Ok(Completeness::Proven) => Ok(Some(Doubt { complaint: String::new(), has_unknown_end: false })),
                    Ok(Completeness::Unknown) => Ok(Some(Doubt { complaint, has_unknown_end: true })),
                    Err(lack) => Err(format!("the dump is incomplete, because {lack}{complaint}: check backup.command")),
                };
            }
            // 128 plus the number of SIGKILL or SIGTERM.
            ExecEvent::Exited(code @ (137 | 143)) => {
                return Err(format!(
                    "the dump command was killed (code {code}): check whether its instance has stopped or lacks memory"
                ));
            }
            ExecEvent::Exited(code) => {
                let empty = if code == 0 { " and no output" } else { "" };
                return Err(format!(
                    "the dump command exited with code {code}{empty}{}: check backup.command",
                    main_message(&errors, &spec)
                ));
            }
        }
    }
    Err("the dump broke off without an exit code: start the backup again".into())
}

/// Before `&&`, a loop would continue after a failure. Without the brackets, a list with `&&` would.
pub(super) fn how_to_confirm() -> String {
    format!("write it as [sh, -c, '(COMMAND); echo {CONFIRMATION} >&2']")
}

fn error_of_client(errors: &[u8], spec: &Specification) -> Option<String> {
    let is_client = |line: &&str| line.split_once(": ").is_some_and(|(program, _)| CLIENTS.contains(&program));
    let text = String::from_utf8_lossy(errors);
    // The rest of a line can show that it is harmless.
    let line = text
        .rsplit_once('\n')?
        .0
        .lines()
        .filter(is_client)
        .find(|line| reports_error(line) || line.ends_with("previous errors"))?;
    Some(main_message(line.as_bytes(), spec))
}

/// Warnings and progress messages of database clients lack these words.
fn reports_error(line: &str) -> bool {
    let line = line.to_ascii_lowercase();
    // `mysqldump` reports an error and continues if its user may not read these settings of the server.
    let is_optional = ["tablespaces", "masking policies"].iter().any(|part| line.contains(&format!("trying to dump {part}")));
    !is_optional && ["error:", "fatal:", "failed:"].iter().any(|word| line.contains(word))
}

/// The first error, or else the last line.
fn main_message(errors: &[u8], spec: &Specification) -> String {
    let text = String::from_utf8_lossy(errors);
    let Some(line) = text.lines().find(|line| reports_error(line)).or(text.trim().lines().next_back()) else {
        return String::new();
    };
    format!(
        " ({})",
        spec.hide_in_output(line.trim()).replace(char::is_control, " ").chars().take(SHOWN_CHARS).collect::<String>()
    )
}

#[cfg(test)]
mod tests {
    use ring_api::manifest::Manifest;

    use super::*;

    fn spec(fields: &str) -> Specification {
        let text = format!(r#"{{"name": "db", "image": "db", {fields}}}"#);
        Manifest::from_json(text.as_bytes()).unwrap().deployments.remove(0).spec
    }

    #[test]
    fn an_error_has_no_private_value() {
        let spec = spec(
            r#""private": ["backup", "environment"], "environment": {"A": "first-value"},
            "volumes": [{"type": "volume", "source": "d", "destination": "/d",
                "backup": {"target": "t", "mode": "dump", "command": ["cat second-value"]}}]"#,
        );
        let shown = main_message(br#"exec: "cat second-value": no first-value"#, &spec);
        assert_eq!(shown, r#" (exec: "cat (not shown)": no (not shown))"#);
    }

    #[test]
    fn missing_rights_for_the_server_do_not_fail_the_dump_of_a_database() {
        let denied = |part| reports_error(&format!("mysqldump: Error: 'denied' when trying to dump {part}"));
        assert_eq!(["tablespaces", "masking policies", "table"].map(denied), [false, false, true]);
    }

    #[test]
    fn an_error_shows_one_short_line() {
        let main_message = |errors: &[u8]| main_message(errors, &spec(r#""replicas": 1"#));
        assert_eq!(main_message(b" \n"), "");
        assert_eq!(main_message(b"reading\nerror: too many arguments\nhint: try --help\n"), " (error: too many arguments)");
        assert_eq!(main_message(b"first\nno\x1bdatabase\r\n\n"), " (no database)");
        assert_eq!(main_message("ä".repeat(300).as_bytes()), format!(" ({})", "ä".repeat(200)));
    }
}
