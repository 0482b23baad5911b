//! The options that name a folder or a bucket for backups, and the keys of a bucket.

use std::path::{Path, PathBuf};

use clap::Args;
use ring_types::{BackupLocation, BucketOptions};

use crate::env::env_var;
use crate::error::CliError;
use crate::text::decode;

const ACCESS_KEY: &str = "AWS_ACCESS_KEY_ID";
const SECRET_KEY: &str = "AWS_SECRET_ACCESS_KEY";
const SESSION_TOKEN: &str = "AWS_SESSION_TOKEN";
const REGIONS: [&str; 2] = ["AWS_REGION", "AWS_DEFAULT_REGION"];

#[derive(Clone, Debug, Args)]
pub struct LocationArgs {
    /// Absolute path of an existing folder for backups, such as the mount of a file server
    #[arg(long, value_name = "DIR", conflicts_with_all = ["bucket", "prefix", "region", "credentials_file", "ca_file", "virtual_hosts"])]
    pub(crate) path: Option<String>,
    /// URL of an S3-compatible service
    #[arg(long, value_name = "URL", requires = "bucket")]
    pub(crate) endpoint: Option<String>,
    /// Name of an existing bucket
    #[arg(long)]
    pub(crate) bucket: Option<String>,
    /// Folder in the bucket
    #[arg(long)]
    pub(crate) prefix: Option<String>,
    /// Region of the bucket [default: AWS_REGION or AWS_DEFAULT_REGION from the source of the keys, or us-east-1]
    #[arg(long)]
    region: Option<String>,
    /// PEM file with the certificate of the service or of its authority, if the hosts do not trust it
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Put the bucket into the host name instead of the path, as some services require
    #[arg(long)]
    virtual_hosts: bool,
    /// Env file with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or an AWS credentials file with one profile [default: these
    /// two environment variables]
    #[arg(long, value_name = "FILE")]
    credentials_file: Option<PathBuf>,
}

/// The credentials of a bucket. The type has no `Debug`, so that no message shows them.
pub struct BucketKeys {
    pub access_key: String,
    pub secret_key: String,
    /// Temporary keys are valid only with it.
    pub session_token: Option<String>,
    pub(crate) region: Option<String>,
}

impl BucketKeys {
    /// The form that `--credentials-file` reads.
    pub(crate) fn as_env_file(&self) -> String {
        let token = self.session_token.as_deref().unwrap_or_default();
        format!("{ACCESS_KEY}='{}'\n{SECRET_KEY}='{}'\n{SESSION_TOKEN}='{token}'", self.access_key, self.secret_key)
    }
}

impl LocationArgs {
    /// The folder or the bucket. The command line requires one of them, unless it names a snapshot file.
    pub fn location(&self) -> Result<BackupLocation, CliError> {
        Ok(match &self.path {
            Some(path) => BackupLocation::Folder { path: path.clone() },
            None => BackupLocation::Bucket {
                endpoint: self.endpoint.as_deref().unwrap_or_default().trim_end_matches('/').to_owned(),
                bucket: self.bucket.clone().unwrap_or_default(),
                prefix: self.prefix.as_deref().unwrap_or_default().trim_matches('/').to_owned(),
                region: self.keys()?.region.unwrap_or_else(|| BackupLocation::DEFAULT_REGION.to_owned()),
            },
        })
    }

    pub fn options(&self) -> Result<BucketOptions, CliError> {
        Ok(BucketOptions { authority: self.ca_file.as_deref().map(read_text).transpose()?, virtual_hosts: self.virtual_hosts })
    }

    /// Reads the credentials file, or else the environment.
    pub fn keys(&self) -> Result<BucketKeys, CliError> {
        let keys = if let Some(path) = &self.credentials_file {
            parse_keys(&read_text(path)?).map_err(|message| CliError::Config { path: path.clone(), message })?
        } else {
            let missing = |name| format!("{name} is not set: set both keys of the bucket, or use --credentials-file");
            let read = |name| env_var(name).ok_or_else(|| CliError::Usage(missing(name)));
            let (session_token, region) = (env_var(SESSION_TOKEN), REGIONS.into_iter().find_map(env_var));
            BucketKeys { access_key: read(ACCESS_KEY)?, secret_key: read(SECRET_KEY)?, session_token, region }
        };
        Ok(BucketKeys { region: self.region.clone().or(keys.region), ..keys })
    }
}

fn read_text(path: &Path) -> Result<String, CliError> {
    let bytes = ring_support::input::read(path).map_err(|source| CliError::Read { path: path.to_owned(), source })?;
    decode(bytes).map_err(|message| CliError::Config { path: path.to_owned(), message })
}

/// The parser of env files does not fit here, because it replaces variables, and its errors quote the line with the secret.
fn parse_keys(text: &str) -> Result<BucketKeys, String> {
    let read = |wanted: &str| {
        let assignments = text.split(['\r', '\n']).filter_map(|line| line.trim().trim_start_matches("export ").split_once('='));
        let mut values =
            assignments.filter(|(name, _)| name.trim().eq_ignore_ascii_case(wanted)).map(|(_, value)| unquote(value));
        match (values.next(), values.next()) {
            (_, Some(_)) => Err(format!("{wanted} appears more than once: use a file with only one profile")),
            (value, None) => Ok(value.filter(|value| !value.is_empty()).map(str::to_owned)),
        }
    };
    let require = |name: &str| read(name)?.ok_or_else(|| format!("{name} is missing: add the line {name}=VALUE"));
    let (access_key, secret_key) = (require(ACCESS_KEY)?, require(SECRET_KEY)?);
    // An AWS credentials file calls it `region`.
    let region = REGIONS.into_iter().chain(["region"]).find_map(|name| read(name).transpose()).transpose()?;
    Ok(BucketKeys { access_key, secret_key, session_token: read(SESSION_TOKEN)?, region })
}

/// Removes the quotes of a value, and a comment after it.
fn unquote(value: &str) -> &str {
    let quoted = ['"', '\''].into_iter().find_map(|quote| value.trim().strip_prefix(quote)?.split_once(quote));
    quoted.map_or_else(|| value.split(" #").next().unwrap_or_default().trim(), |(inside, _)| inside)
}
