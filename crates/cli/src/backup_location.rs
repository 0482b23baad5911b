//! The options that name a folder or a bucket for backups, and the keys of a bucket.

use std::path::PathBuf;

use clap::Args;
use ring_types::BackupLocation;

use crate::env::env_var;
use crate::error::CliError;
use crate::text::decode;

const ACCESS_KEY: &str = "AWS_ACCESS_KEY_ID";
const SECRET_KEY: &str = "AWS_SECRET_ACCESS_KEY";

#[derive(Clone, Debug, Args)]
pub struct LocationArgs {
    /// Absolute path of an existing folder for backups, such as the mount of a file server
    #[arg(long, value_name = "DIR", conflicts_with_all = ["bucket", "prefix", "region", "credentials_file"])]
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
    /// Region of the bucket [default: us-east-1]
    #[arg(long)]
    pub(crate) region: Option<String>,
    /// Env file with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or an AWS credentials file with one profile [default: these
    /// two environment variables]
    #[arg(long, value_name = "FILE")]
    credentials_file: Option<PathBuf>,
}

/// The credentials of a bucket. The type has no `Debug`, so that no message shows them.
pub struct BucketKeys {
    pub access_key: String,
    pub secret_key: String,
}

impl LocationArgs {
    /// The folder or the bucket. The command line requires one of them, unless it names a snapshot file.
    pub fn location(&self) -> BackupLocation {
        match &self.path {
            Some(path) => BackupLocation::Folder { path: path.clone() },
            None => BackupLocation::Bucket {
                endpoint: self.endpoint.as_deref().unwrap_or_default().trim_end_matches('/').to_owned(),
                bucket: self.bucket.clone().unwrap_or_default(),
                prefix: self.prefix.as_deref().unwrap_or_default().trim_matches('/').to_owned(),
                region: self.region.as_deref().unwrap_or(BackupLocation::DEFAULT_REGION).to_owned(),
            },
        }
    }

    /// Reads the credentials file, or else the environment.
    pub fn keys(&self) -> Result<BucketKeys, CliError> {
        let Some(path) = &self.credentials_file else {
            let missing = |name| format!("{name} is not set: set both keys of the bucket, or use --credentials-file");
            let read = |name| env_var(name).ok_or_else(|| CliError::Usage(missing(name)));
            return Ok(BucketKeys { access_key: read(ACCESS_KEY)?, secret_key: read(SECRET_KEY)? });
        };
        let bytes = std::fs::read(path).map_err(|source| CliError::Read { path: path.clone(), source })?;
        decode(bytes).and_then(|text| parse_keys(&text)).map_err(|message| CliError::Config { path: path.clone(), message })
    }
}

/// The parser of env files does not fit here, because it replaces variables, and its errors quote the line with the secret.
fn parse_keys(text: &str) -> Result<BucketKeys, String> {
    let read = |wanted: &str| {
        let assignments = text.lines().filter_map(|line| line.trim().trim_start_matches("export ").split_once('='));
        let mut values =
            assignments.filter(|(name, _)| name.trim().eq_ignore_ascii_case(wanted)).map(|(_, value)| unquote(value));
        match (values.next(), values.next()) {
            (_, Some(_)) => Err(format!("{wanted} appears more than once: use a file with only one profile")),
            (None | Some(""), _) => Err(format!("{wanted} is missing: add the line {wanted}=VALUE")),
            (Some(value), _) => Ok(value.to_owned()),
        }
    };
    Ok(BucketKeys { access_key: read(ACCESS_KEY)?, secret_key: read(SECRET_KEY)? })
}

/// Removes the quotes of a value, and a comment after it.
fn unquote(value: &str) -> &str {
    let quoted = ['"', '\''].into_iter().find_map(|quote| value.trim().strip_prefix(quote)?.split_once(quote));
    quoted.map_or_else(|| value.split(" #").next().unwrap_or_default().trim(), |(inside, _)| inside)
}
