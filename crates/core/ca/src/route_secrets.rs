//! Reads the secrets of routes: the logins of `basic_auth`, and the trusted certificates for instances.

use base64::Engine as _;
use ring_state::State;
use ring_types::Name;
use ring_types::ingress::{Logins, RouteDefinition};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;
use sha2::{Digest as _, Sha256};
use zeroize::Zeroizing;

use crate::pki::SecretKey;
use crate::secrets;

/// The starts of the hashes that `htpasswd` and `crypt` write.
const HASHES: [&str; 10] = ["$apr1$", "$2a$", "$2b$", "$2y$", "$1$", "$5$", "$6$", "$y$", "$argon2", "{SHA}"];
/// Each route with this secret carries a copy in the ingress view.
const MAX_AUTHORITY_BYTES: usize = 64 << 10;

/// Returns the salted digests of the logins in a secret.
///
/// # Errors
/// The problem and the next step, if the secret is missing or unusable. The text quotes no part of the secret.
pub fn logins(key: &SecretKey, state: &State, namespace: &Name, name: &str) -> Result<Logins, String> {
    let salt = rand::random::<[u8; 16]>().to_vec();
    let digest = |login: &str| Sha256::new().chain_update(&salt).chain_update(login).finalize().into();
    let digests = read(key, state, namespace, name, |value| Ok(parse_logins(value)?.into_iter().map(digest).collect()))?;
    Ok(Logins { namespace: namespace.clone(), secret: name.to_owned(), salt, digests })
}

/// One invalid line rejects all, because a silently skipped user would look like a wrong password.
fn parse_logins(bytes: &[u8]) -> Result<Vec<&str>, String> {
    let text = str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    let text = text.ok_or("the value is not UTF-8 text: store lines USER:PASSWORD")?;
    let lines = text.trim_start_matches('\u{feff}').lines().flat_map(|line| line.trim_end_matches('\r').split('\r'));
    let mut logins = Vec::new();
    for (number, line) in (1..).zip(lines).filter(|(_, line)| !line.trim().is_empty() && !line.starts_with('#')) {
        let problem = match line.split_once(':') {
            None | Some(("", _) | (_, "")) => "is not USER:PASSWORD: write both, with a colon between them",
            // A Compose file doubles each dollar sign.
            Some((_, password)) if HASHES.iter().any(|start| password.replace("$$", "$").starts_with(start)) => {
                "has a hash, as from htpasswd: write the password itself, which ring stores encrypted"
            }
            Some((user, password)) if user.trim() != user || password.trim() != password => {
                "has a space around the user or the password: remove it"
            }
            Some(_) => {
                logins.push(line);
                continue;
            }
        };
        return Err(format!("line {number} {problem}"));
    }
    match logins.len() {
        0 => Err("the value contains no login: store lines USER:PASSWORD".to_owned()),
        count if count > Logins::MAX => Err(format!("the value has {count} logins: keep at most {}", Logins::MAX)),
        _ => Ok(logins),
    }
}

/// Returns the certificates in a secret as PEM.
///
/// # Errors
/// The problem and the next step, if the secret is missing or unusable.
pub fn authority(key: &SecretKey, state: &State, namespace: &Name, name: &str) -> Result<String, String> {
    read(key, state, namespace, name, |value| Ok(parse_authority(value)?))
}

/// Writes the certificates again, because instances can share a secret that also has their private key.
fn parse_authority(bytes: &[u8]) -> Result<String, &'static str> {
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    let all: Vec<_> = CertificateDer::pem_slice_iter(bytes).collect::<Result<_, _>>().unwrap_or_default();
    if all.is_empty() || all.iter().any(|der| x509_parser::parse_x509_certificate(der).is_err()) {
        return Err("the value contains no valid certificate: store the authority of the instances as PEM");
    }
    let encoded = all.iter().map(|der| base64::engine::general_purpose::STANDARD.encode(der));
    let pem: String =
        encoded.map(|text| ["-----BEGIN CERTIFICATE-----\n", &text, "\n-----END CERTIFICATE-----\n"].concat()).collect();
    if pem.len() > MAX_AUTHORITY_BYTES {
        return Err("the certificates exceed 64 KiB: store only the authority of the instances");
    }
    Ok(pem)
}

/// Checks the value of a secret for a field of [`RouteDefinition::required_secrets`].
///
/// # Errors
/// The problem and the next step.
pub fn check_value(field: &str, value: &[u8]) -> Result<(), String> {
    if field == "basic_auth" { parse_logins(value).map(drop) } else { parse_authority(value).map(drop).map_err(str::to_owned) }
}

/// The first field of a route whose secret exists and is unusable, with the problem and the next step.
pub fn problem(key: &SecretKey, state: &State, namespace: &Name, route: &RouteDefinition) -> Option<(&'static str, String)> {
    route.required_secrets().find_map(|(name, field)| {
        state.secret_named(namespace, &Name::new(name).ok()?)?;
        read(key, state, namespace, name, |value| check_value(field, value)).err().map(|problem| (field, problem))
    })
}

fn read<T>(
    key: &SecretKey,
    state: &State,
    namespace: &Name,
    name: &str,
    parse: impl FnOnce(&[u8]) -> Result<T, String>,
) -> Result<T, String> {
    let clear = Zeroizing::new(secrets::open(key, state, namespace, name)?);
    parse(&clear).map_err(|problem| format!("secret '{name}' in namespace '{namespace}': {problem}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logins_survive_the_line_ends_and_marks_of_editors() {
        for text in ["ana:a:b c\nbo:ü", "\u{feff}ana:a:b c\r\n\r\n# guests\r\nbo:ü\r\n", "ana:a:b c\rbo:ü\r"] {
            assert_eq!(parse_logins(text.as_bytes()).unwrap(), ["ana:a:b c", "bo:ü"], "{text:?}");
        }
    }

    #[test]
    fn an_invalid_line_is_named_by_its_number_only() {
        for (line, expected) in [
            ("hunter2", "is not USER:PASSWORD"),
            ("hunter2:", "is not USER:PASSWORD"),
            (":hunter2", "is not USER:PASSWORD"),
            ("bo: hunter2", "has a space"),
            ("bo:$2y$05$hunter2", "has a hash"),
            ("bo:$apr1$hunter2", "has a hash"),
            ("bo:$$apr1$$hunter2", "has a hash"),
        ] {
            let problem = parse_logins(format!("ana:a\n{line}").as_bytes()).unwrap_err();
            assert!(problem.starts_with(&format!("line 2 {expected}")) && !problem.contains("hunter2"), "{problem}");
        }
        assert!(parse_logins(b"\n# a comment\n").unwrap_err().contains("no login"));
        assert!(parse_logins(b"a\0:\0b\0").unwrap_err().contains("not UTF-8"));
        assert!(parse_logins("a:b\n".repeat(Logins::MAX + 1).as_bytes()).unwrap_err().contains("at most 1000"));
    }

    #[test]
    fn an_authority_has_no_private_key() {
        let made = rcgen::generate_simple_self_signed(["a.test".to_owned()]).unwrap();
        let pem = parse_authority([made.signing_key.serialize_pem(), made.cert.pem()].concat().as_bytes()).unwrap();
        assert!(!pem.contains("PRIVATE"));
        assert_eq!(CertificateDer::from_pem_slice(pem.as_bytes()).unwrap(), *made.cert.der());
        assert!(parse_authority(made.signing_key.serialize_pem().as_bytes()).is_err());
    }
}
