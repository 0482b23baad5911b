//! `ring user reset-password`: a new password without a login.

use std::process::ExitCode;

use ring_cli::output::{print_error_message, print_note, print_or_fail};
use ring_cli::{Exit, NodeSettings, ResetPassword, password_file, read_password};
use ring_server::node::{NodeError, reset_password};
use ring_server::pki::PkiError;
use zeroize::Zeroizing;

/// Resets the password of a user and prints the result.
pub(super) fn run(settings: &NodeSettings, args: &ResetPassword) -> ExitCode {
    let password = match &args.password_file {
        Some(path) if path.as_os_str() == "-" => read_password(&args.username).map(Some),
        Some(path) => password_file(path).map(Some),
        None => Ok(None),
    };
    let password = match password {
        Ok(password) => password.map(Zeroizing::new),
        Err(error) => return print_error_message(&error.to_string(), None, Exit::General),
    };
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return print_error_message(&format!("cannot start the async runtime: {error}"), None, Exit::General),
    };
    match runtime.block_on(reset_password(&settings.paths.data_dir, &args.username, password)) {
        Ok(generated) => print_result(&args.username, generated.as_ref().map(|password| password.as_str())),
        Err(error) => {
            let (hint, exit) = advice(&error);
            print_error_message(&ring_types::with_causes(&error), hint, exit)
        }
    }
}

fn print_result(username: &str, generated: Option<&str>) -> ExitCode {
    print_note(&format!(
        "The password of '{username}' is reset. The login sessions of the user have ended. The API tokens remain valid: revoke them with `ring token revoke ID`."
    ));
    let Some(password) = generated else { return ExitCode::SUCCESS };
    print_note("The new password, which is not shown again:");
    match print_or_fail(password) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            print_error_message(&error.to_string(), Some("run the command again to get another password"), Exit::General)
        }
    }
}

/// The next step and the exit code.
fn advice(error: &NodeError) -> (Option<&'static str>, Exit) {
    match error {
        NodeError::UserNotFound(_) => (Some("list all users with: ring user list"), Exit::NotFound),
        NodeError::Unreachable(_) => (Some("start the control node first: ring server start"), Exit::Unreachable),
        NodeError::Rejected(_) => (None, Exit::Denied),
        NodeError::NotJoined(_) | NodeError::NotControl(_) => {
            (Some("run this command on the host of a control node, with the same --data-dir"), Exit::General)
        }
        NodeError::Pki(PkiError::File { .. }) => (Some("run this command as the owner of the data directory"), Exit::Denied),
        _ => (None, Exit::General),
    }
}
