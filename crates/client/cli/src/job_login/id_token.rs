//! Gets the ID token of a job from its CI service.

use std::time::Duration;

use reqwest::StatusCode;
use ring_api::client::{ClientError, Route, http_client};
use ring_api::errors::ErrorCode;
use ring_api::problem::Problem;
use ring_types::root_cause;
use serde::Deserialize;
use url::Url;

use crate::env::env_var;
use crate::error::{CliError, io_message};
use crate::text::decode;

const RUNNER_TIMEOUT: Duration = Duration::from_secs(10);
/// The pauses before the repetitions of a request to the runner.
const RUNNER_PAUSES: [Duration; 3] = [Duration::from_millis(250), Duration::from_secs(1), Duration::from_secs(4)];
const PERMISSION: &str = "give the job `permissions: {id-token: write}`; pull requests from forks cannot have it";

pub(super) enum IdTokenSource {
    Variable(String),
    /// Each exchange reads the file again, because its writer renews it.
    File(String),
    /// The endpoint of GitHub Actions, with the audience in its query.
    Runner {
        url: Url,
        token: String,
    },
}

fn problem(code: ErrorCode, detail: impl Into<String>, hint: &str) -> ClientError {
    ClientError::Problem(Box::new(Problem::new(code, detail).with_hint(hint)))
}

impl IdTokenSource {
    pub(super) fn from_env() -> Result<Self, CliError> {
        match (env_var("RING_ID_TOKEN"), env_var("RING_ID_TOKEN_FILE")) {
            (Some(_), Some(_)) => Err(CliError::Usage("set either RING_ID_TOKEN or RING_ID_TOKEN_FILE, not both".to_owned())),
            (Some(token), None) => Ok(Self::Variable(token)),
            (None, Some(path)) => Ok(Self::File(path)),
            (None, None) => Self::runner(),
        }
    }

    fn runner() -> Result<Self, CliError> {
        let url = env_var("ACTIONS_ID_TOKEN_REQUEST_URL").and_then(|text| Url::parse(&text).ok());
        let Some((mut url, token)) = url.zip(env_var("ACTIONS_ID_TOKEN_REQUEST_TOKEN")) else {
            let hint = match (env_var("GITHUB_ACTIONS"), env_var("GITLAB_CI")) {
                (Some(_), _) => PERMISSION,
                (_, Some(_)) => "declare RING_ID_TOKEN in the `id_tokens` of the job; `ring trust lines RULE` prints the lines",
                _ => "set RING_ID_TOKEN or RING_ID_TOKEN_FILE; as a person, unset RING_TRUST and run: ring login --trust RULE",
            };
            return Err(problem(ErrorCode::WrongLogin, "RING_TRUST is set, but this job has no ID token", hint).into());
        };
        // With another audience, the cluster would get a token that opens a cloud account.
        let audience = env_var("RING_AUDIENCE").filter(|audience| audience.starts_with("ring:")).ok_or_else(|| {
            CliError::failed("RING_AUDIENCE must be set, and start with `ring:`", "copy it from: ring trust lines RULE")
        })?;
        url.query_pairs_mut().append_pair("audience", &audience);
        Ok(Self::Runner { url, token })
    }

    /// A text that only this job knows.
    pub(super) fn job_secret(&self) -> Result<String, ClientError> {
        match self {
            Self::Variable(token) => Ok(token.clone()),
            Self::File(path) => {
                ring_support::input::read(path.as_ref()).map_err(|error| io_message(&error)).and_then(decode).map_err(|cause| {
                    // The message omits the path, because it can be a token in the wrong variable.
                    problem(
                        ErrorCode::WrongLogin,
                        format!("cannot read RING_ID_TOKEN_FILE: {cause}"),
                        "check the path in this variable",
                    )
                })
            }
            Self::Runner { url, token } => Ok(format!("{url} {token}")),
        }
    }

    pub(super) async fn fetch(&self) -> Result<String, ClientError> {
        let Self::Runner { url, token } = self else { return self.job_secret() };
        let mut pauses = RUNNER_PAUSES.into_iter();
        loop {
            let error = match ask_runner(url, token).await {
                Ok(id_token) => return Ok(id_token),
                Err(error) => error.without_url(),
            };
            let detail = format!("the runner gives no ID token: {}", root_cause(&error));
            if error.status().is_some_and(|status| status.is_client_error() && status != StatusCode::TOO_MANY_REQUESTS) {
                return Err(problem(ErrorCode::WrongLogin, detail, PERMISSION));
            }
            let outage = || problem(ErrorCode::EnrolUnavailable, detail, "check the status of the CI service, and try again");
            tokio::time::sleep(pauses.next().ok_or_else(outage)?).await;
        }
    }
}

async fn ask_runner(url: &Url, token: &str) -> reqwest::Result<String> {
    #[derive(Deserialize)]
    struct Reply {
        value: String,
    }
    // A proxy would read both tokens of a request without TLS.
    let route = if url.scheme() == "http" { Route::Direct } else { Route::Environment };
    let client = http_client(route).timeout(RUNNER_TIMEOUT).build()?;
    Ok(client.get(url.clone()).bearer_auth(token).send().await?.error_for_status()?.json::<Reply>().await?.value)
}
