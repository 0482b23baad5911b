//! The address of a bucket, and the keys for it.

use rusty_s3::{Credentials, UrlStyle};
use url::Url;

use crate::error::{Error, Result};

pub(crate) struct Account {
    pub(super) bucket: rusty_s3::Bucket,
    pub(super) credentials: Credentials,
    pub(super) virtual_hosts: bool,
    /// The endpoint contains the name of the bucket. This can be right, so it only explains failures.
    pub(super) repeats_bucket: bool,
}

impl Account {
    pub(crate) fn new(endpoint: &str, name: &str, region: &str, style: UrlStyle, credentials: Credentials) -> Result<Self> {
        let virtual_hosts = matches!(style, UrlStyle::VirtualHost);
        let invalid = || {
            let further = if virtual_hosts { ", and no address with --virtual-hosts" } else { "" };
            Error::new(format!("the endpoint or the bucket name is invalid: use an endpoint like https://host{further}"))
        };
        let url: Url = format!("{}/", endpoint.trim_end_matches('/')).parse().map_err(|_| invalid())?;
        let repeats_bucket =
            url.path().ends_with(&format!("/{name}/")) || url.domain().is_some_and(|host| host.starts_with(&format!("{name}.")));
        let bucket = rusty_s3::Bucket::new(url, style, name.to_owned(), region.to_owned()).map_err(|_| invalid())?;
        Ok(Self { bucket, credentials, virtual_hosts, repeats_bucket })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn account(endpoint: &str, virtual_hosts: bool) -> Account {
        let style = if virtual_hosts { UrlStyle::VirtualHost } else { UrlStyle::Path };
        Account::new(endpoint, "backups", "us-east-1", style, Credentials::new("access", "hidden")).unwrap()
    }

    #[test]
    fn the_bucket_is_in_the_path_or_in_the_host_name() {
        assert_eq!(account("https://host:9000", false).bucket.base_url().as_str(), "https://host:9000/backups/");
        assert_eq!(account("https://host:9000", true).bucket.base_url().as_str(), "https://backups.host:9000/");
    }
}
