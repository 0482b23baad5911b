//! `ring secret rotate-key`: the rotation of the data key.

use clap::Args;
use ring_api::model::KeyRotation;

use super::poll::poll;
use crate::context::Context;
use crate::error::CliError;
use crate::output::Reply;
use crate::time::{format_duration, format_time, parse_duration};

#[derive(Debug, Args)]
pub(crate) struct RotateKey {
    /// Do not wait for completion
    #[arg(short, long)]
    detach: bool,
    /// Show the progress of a rotation, without starting one
    #[arg(long, conflicts_with = "detach")]
    status: bool,
    /// Maximum waiting time, such as 10m; the rotation continues (exit code 124)
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    timeout: Option<ring_types::Span>,
}

pub(crate) async fn run(context: &Context, args: RotateKey) -> Result<Reply, CliError> {
    let client = context.client()?;
    if args.status {
        return Ok(status_reply(&client.key_rotation().await?));
    }
    let started = client.rotate_key().await?.object;
    if args.detach {
        return Ok(status_reply(&started).note("show the progress with: ring secret rotate-key --status"));
    }
    let done = poll(
        args.timeout,
        async || client.key_rotation().await,
        |now, display| {
            if now.done {
                return Ok(Some(now));
            }
            if now.left > 0 && now.left == now.unreadable.len() as u64 {
                return Err(unreadable_error(&now));
            }
            display.add_row(format!("data key {}: {} left", now.key, values(now.left)));
            Ok(None)
        },
    );
    if let Some(rotation) = done.await? {
        return Ok(status_reply(&rotation));
    }
    let after = args.timeout.map_or_default(format_duration);
    Err(CliError::TimedOut(format!("some values still have an older key after {after}; the rotation continues")))
}

/// Describes the progress of a rotation in one line.
fn status_reply(rotation: &KeyRotation) -> Reply {
    let key = rotation.key;
    let text = match (key, rotation.done) {
        (0, _) => "this cluster has no data key yet: the secret key encrypts its values".to_owned(),
        (_, true) => format!("data key {key} encrypts all values{}", creation_time(rotation)),
        (_, false) => format!("data key {key}: {} left to encrypt", values(rotation.left)),
    };
    let broken = rotation.unreadable.iter().map(|what| format!("{what} cannot be decrypted: set a new value, or delete it"));
    Reply::line(text).warn(broken)
}

fn creation_time(rotation: &KeyRotation) -> String {
    rotation.created_at.map_or_default(|at| format!(" (created {})", format_time(at)))
}

fn values(count: u64) -> String {
    if count == 1 { "1 value".to_owned() } else { format!("{count} values") }
}

/// The remaining values cannot be decrypted. Only new values help.
fn unreadable_error(rotation: &KeyRotation) -> CliError {
    CliError::Failed {
        message: format!("{} cannot be encrypted with data key {}: the old key remains", values(rotation.left), rotation.key),
        details: rotation.unreadable.clone(),
        hint: Some(
            "set new values with `ring secret create NAME -n NAMESPACE` or `ring apply FILE`, or delete them; the \
             rotation then finishes"
                .into(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::TerminalInfo;

    fn rotation(key: u64, done: bool, left: u64) -> KeyRotation {
        KeyRotation { key, created_at: None, done, left, unreadable: Vec::new() }
    }

    #[test]
    fn a_rotation_is_summarised_in_one_line() {
        let text = |rotation| status_reply(&rotation).text(TerminalInfo::default()).unwrap();
        assert_eq!(text(rotation(0, true, 3)), "this cluster has no data key yet: the secret key encrypts its values");
        assert_eq!(text(rotation(2, true, 0)), "data key 2 encrypts all values");
        assert_eq!(text(rotation(2, false, 1)), "data key 2: 1 value left to encrypt");
    }

    #[test]
    fn rotation_blockers_are_listed() {
        let stuck = unreadable_error(&KeyRotation { unreadable: vec!["secret shop/pass".into()], ..rotation(3, false, 1) });
        assert_eq!(stuck.to_string(), "1 value cannot be encrypted with data key 3: the old key remains");
    }
}
