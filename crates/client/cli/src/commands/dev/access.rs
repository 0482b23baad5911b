//! The login of this user at the background node.

use std::path::Path;

use rand::TryRng;
use ring_api::client::Client;
use ring_api::model::{CreateToken, LoginRequest};
use ring_config::write_private;

use crate::config::Credential;
use crate::context::{Context, Target};
use crate::env::env_var;
use crate::error::CliError;
use crate::password::password_file;

/// Name of the context.
pub(super) const CONTEXT: &str = "ring-dev";

/// User that the first start creates.
const USER: &str = "admin";

/// Writes the password for the first start, unless an earlier start has written it.
pub(super) fn prepare_password(path: &Path) -> Result<(), CliError> {
    if path.exists() {
        return Ok(());
    }
    let password = match (env_var("RING_ADMIN_PASSWORD_FILE"), env_var("RING_ADMIN_PASSWORD")) {
        (Some(file), _) => password_file(Path::new(&file))?,
        (None, Some(password)) => password,
        (None, None) => random_password()?,
    };
    write_private(path, &format!("{password}\n")).map_err(|source| CliError::Write { path: path.to_owned(), source })
}

fn random_password() -> Result<String, CliError> {
    let mut bytes = [0; 12];
    let random = rand::rngs::SysRng.try_fill_bytes(&mut bytes);
    random.map_err(|error| CliError::Usage(format!("the system returned no random bytes: {error}")))?;
    Ok(hex::encode(bytes))
}

/// Returns a client with the stored token. If there is no valid one, it creates a token that does not expire. A login session would
/// expire after a day.
pub(super) async fn log_in(context: &Context, target: &Target, password: &Path) -> Result<Client, CliError> {
    if let Some(known) = context.credential(target)? {
        let client = target.client(Some(known.token))?;
        match client.me().await {
            Ok(_) => return Ok(client),
            Err(error) if error.status() == Some(401) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let login = LoginRequest { username: USER.to_owned(), password: password_file(password)? };
    let session = match target.client(None)?.login(&login).await {
        Ok(reply) => target.client(Some(reply.token))?,
        Err(error) if error.status() == Some(401) => return Err(changed_password()),
        Err(error) => return Err(error.into()),
    };
    let token = create_token(&session).await?;
    let credential = Credential { token: token.clone(), username: USER.to_owned(), control_nodes: None };
    context.change_credential(target, |_| Some(credential))?;
    session.logout().await?;
    target.client(Some(token))
}

/// Creates the API token of this command, and revokes the previous one.
async fn create_token(client: &Client) -> Result<String, CliError> {
    for previous in client.tokens().await?.iter().filter(|token| token.name == CONTEXT) {
        client.revoke_token(previous.id).await?;
    }
    let request =
        CreateToken { name: CONTEXT.to_owned(), scopes: vec!["admin".to_owned()], namespaces: Vec::new(), expires_in: None };
    let token = client.create_token(&request).await?.object.token;
    token.ok_or_else(|| CliError::Usage("the node returned no token".to_owned()))
}

fn changed_password() -> CliError {
    CliError::Failed {
        message: format!("the node is running, but the password of '{USER}' has changed since its first start"),
        details: Vec::new(),
        hint: Some(format!("log in with: ring -c {CONTEXT} login -u {USER}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_password_of_the_first_start_stays() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("admin-password");
        prepare_password(&path).unwrap();
        let first = password_file(&path).unwrap();
        assert_eq!(first.len(), 24);
        prepare_password(&path).unwrap();
        assert_eq!(password_file(&path).unwrap(), first);
    }
}
