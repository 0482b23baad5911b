//! Decides whether a failed request is repeated, and explains the failure.

use bytes::Bytes;
use hyper::Response;
use ring_api::tls::{self, TlsFailure};

use super::account::Account;
use super::connection::Failure;
use super::xml::Document;
use crate::error::{Error, lower};

pub(super) enum Setback {
    Final(Error),
    /// `cause` is for users who wait, and `error` follows the last attempt.
    Passing {
        cause: String,
        error: Error,
    },
}

impl Setback {
    pub(super) fn passing(cause: &str, step: &str) -> Self {
        Self::Passing { cause: cause.to_owned(), error: Error::new(format!("{cause}: {step}")) }
    }
}

/// The parts of an error reply that users may see. Servers repeat the access key and the signature in the rest.
pub(super) struct Refusal {
    pub(super) status: u16,
    /// In lower case.
    pub(super) code: String,
    region: String,
    endpoint: String,
}

impl Refusal {
    pub(super) fn read(reply: &Response<Bytes>) -> Self {
        let document = Document::parse(reply.body());
        let word = |text: &str| {
            lower(text.chars().take_while(|c| c.is_ascii_alphanumeric() || "-_.".contains(*c)).take(99).collect::<String>())
        };
        let header = reply.headers().get("x-amz-bucket-region").and_then(|value| value.to_str().ok());
        let region = word(header.unwrap_or_else(|| document.first("Region")));
        Self {
            status: reply.status().as_u16(),
            code: word(document.first("Code")),
            region,
            endpoint: word(document.first("Endpoint")),
        }
    }

    fn is_passing(&self) -> bool {
        let damaged = ["baddigest", "incompletebody", "xamzcontentsha256mismatch"];
        let busy = ["requesttimeout", "operationaborted", "slowdown", "internalerror"];
        // 499 and 520 to 530 come from the edge servers of providers.
        let by_status = matches!(self.status, 408 | 429 | 499 | 500 | 502..=504 | 520..=530) && !self.is_full();
        by_status || damaged.contains(&&*self.code) || busy.contains(&&*self.code)
    }

    fn is_full(&self) -> bool {
        self.status == 507
            || (self.status != 429 && ["quota", "storagefull", "capexceeded"].iter().any(|part| self.code.contains(part)))
    }
}

impl Account {
    pub(super) fn refused(&self, refusal: &Refusal) -> Setback {
        let (name, detail) = (self.bucket.name(), format!("{} {}", refusal.status, refusal.code));
        if refusal.code == "nosuchbucket" && !self.repeats_bucket {
            return Setback::Final(Error::new(format!("bucket {name} does not exist: create it, or correct its name")));
        }
        let (verb, step) = self.advice(refusal);
        let error = Error::new(format!("the server {verb} for bucket {name} ({}): {step}", detail.trim_end()));
        let cause = format!("the target answers {}", refusal.status);
        if refusal.is_passing() { Setback::Passing { cause, error } } else { Setback::Final(error) }
    }

    fn advice(&self, refusal: &Refusal) -> (&'static str, String) {
        const REQUEST: &str = "rejects the request";
        const KEYS: &str = "rejects the credentials";
        const VIRTUAL_HOSTS: &str = "it needs the bucket in the host name, so add --virtual-hosts";
        let Refusal { status, code, region, endpoint } = refusal;
        let is_other_region = !region.is_empty() && !region.eq_ignore_ascii_case(self.bucket.region());
        let names_virtual_host = !self.virtual_hosts && endpoint.starts_with(&format!("{}.", self.bucket.name()));
        let is_about_keys = matches!(status, 401 | 403) || matches!(&**code, "invalidaccesskeyid" | "signaturedoesnotmatch");
        let (verb, step) = match (status, code.as_str()) {
            (_, "baddigest") => ("receives damaged data", "check the network and each proxy"),
            _ if refusal.is_passing() => ("fails the request", "check the server, and try again"),
            _ if refusal.is_full() => ("has no space left", "raise the quota, or free space"),
            (_, "invalidobjectstate") => {
                ("has archived an object", "restore the objects from the archive, and remove the lifecycle rule that moves them")
            }
            (_, "expiredtoken" | "tokenrefreshrequired" | "securitytokenexpired") => {
                (KEYS, "the temporary keys have expired, so get new ones")
            }
            (_, "requesttimetooskewed") => (REQUEST, "correct the clock of this host"),
            (
                _,
                "secondleveldomainforbidden" | "pathstyledomainforbidden" | "virtualhostdomainrequired" | "invalidpathaccess",
            ) => (REQUEST, VIRTUAL_HOSTS),
            (300..=399, _) if is_other_region => {
                return ("redirects the request", format!("use --region {region} and the endpoint of that region"));
            }
            (300..=399, _) if names_virtual_host => ("redirects the request", VIRTUAL_HOSTS),
            (300..=399, _) => ("redirects the request", "use the endpoint of the bucket's region"),
            (400, _) if is_other_region && (code.starts_with("authorization") || code == "invalidregion") => {
                return ("expects another region", format!("use --region {region}"));
            }
            _ if self.credentials.token().is_some() && (is_about_keys || code.starts_with("invalidtoken")) => {
                (KEYS, "the temporary keys may have expired, so get new ones, and check their permissions")
            }
            _ if is_about_keys && is_other_region => {
                return (KEYS, format!("check both keys and their permissions, and use --region {region}"));
            }
            _ if is_about_keys => {
                (KEYS, "check both keys, their permissions and the clock; temporary keys need AWS_SESSION_TOKEN")
            }
            (500.., _) => ("fails the request", "check the server, and try again"),
            _ if self.repeats_bucket => (REQUEST, self.endpoint_advice()),
            _ => (REQUEST, "check the endpoint and --region"),
        };
        (verb, step.to_owned())
    }

    pub(super) fn endpoint_advice(&self) -> &'static str {
        if self.repeats_bucket { "remove the name of the bucket from the endpoint" } else { "check the endpoint" }
    }

    pub(super) fn unreachable(&self, failure: &Failure) -> Setback {
        let server = self.bucket.base_url().origin().ascii_serialization();
        let error = |text: String| Error::new(format!("cannot reach {server}: {text}"));
        Setback::Final(error(match tls::failure(&**failure) {
            Some(TlsFailure::Unknown(_)) => "its certificate is not trusted: pass it or its authority with --ca-file".into(),
            Some(name @ TlsFailure::Name(_)) if self.virtual_hosts => {
                format!("{name}: check the endpoint, or omit --virtual-hosts")
            }
            Some(name @ TlsFailure::Name(_)) => format!("{name}: use one of these in the endpoint"),
            Some(dates @ (TlsFailure::Expired | TlsFailure::NotYet)) => dates.to_string(),
            Some(TlsFailure::Plain) if is_connect(failure) => "the server does not use TLS: check the scheme and the port".into(),
            // A damaged record of an open connection is a TLS error too.
            _ => {
                let cause = causes(failure).last().map_or_default(lower);
                let cause = cause.split(" (os error").next().unwrap_or_default();
                let error = error(format!("{cause}: check the endpoint and the network"));
                return Setback::Passing { cause: format!("cannot reach the target ({cause})"), error };
            }
        }))
    }
}

fn causes(failure: &Failure) -> impl Iterator<Item = &(dyn std::error::Error + 'static)> {
    ring_types::causes(&**failure)
}

fn is_connect(failure: &Failure) -> bool {
    failure.downcast_ref().is_some_and(hyper_util::client::legacy::Error::is_connect)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bucket::account::tests::account;

    fn judge(account: &Account, status: u16, code: &str, rest: &str) -> Setback {
        let body = format!("<Error><Code>{code}</Code><Message>secret</Message>{rest}</Error>");
        account.refused(&Refusal::read(&Response::builder().status(status).body(body.into()).unwrap()))
    }

    #[test]
    fn temporary_failures_are_repeated() {
        let statuses = [408, 429, 500, 502, 503, 504, 520, 521, 522, 523, 524].map(|status| (status, ""));
        for (status, code) in statuses.into_iter().chain([(400, "BadDigest"), (400, "RequestTimeout"), (200, "InternalError")]) {
            assert!(
                matches!(judge(&account("http://host", false), status, code, ""), Setback::Passing { .. }),
                "{status} {code}"
            );
        }
    }

    #[test]
    fn a_refusal_names_its_next_step() {
        let region = "<Region>garage</Region>";
        for (status, code, rest, step) in [
            (400, "XMinioAdminBucketQuotaExceeded", region, "raise the quota"),
            (403, "QuotaExceeded", "", "raise the quota"),
            (507, "XMinioStorageFull", "", "free space"),
            (403, "InvalidObjectState", "", "from the archive"),
            (400, "ExpiredToken", "", "temporary keys have expired"),
            (403, "SecondLevelDomainForbidden", "", "--virtual-hosts"),
            (301, "PermanentRedirect", "<Endpoint>backups.host</Endpoint>", "--virtual-hosts"),
            (301, "PermanentRedirect", region, "--region garage"),
            (400, "AuthorizationHeaderMalformed", region, "--region garage"),
            (400, "AuthorizationQueryParametersError", region, "--region garage"),
            (403, "AccessDenied", "<Region>us-east-1</Region>", "the clock"),
            (501, "NotImplemented", "", "check the server"),
        ] {
            let Setback::Final(error) = judge(&account("http://host", false), status, code, rest) else { panic!("{code}") };
            assert!(error.to_string().contains(step) && !error.to_string().contains("secret"), "{error}");
        }
        for endpoint in ["http://host/backups/", "http://backups.host"] {
            let Setback::Final(error) = judge(&account(endpoint, false), 404, "NoSuchKey", "") else { panic!("{endpoint}") };
            assert!(error.to_string().contains("remove the name of the bucket"), "{error}");
        }
    }
}
