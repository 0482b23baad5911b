//! Encrypts stored values again after a rotation of the data key.

use ring_state::{SealedValue, State};

use crate::pki::{SealError, SecretKey};
use crate::{certificates, registry_credentials, secrets, webhook_secrets};

/// Returns a stored value, encrypted with the current data key.
///
/// # Errors
/// [`SealError`] when the value cannot be decrypted.
pub fn rekey(secret: &SecretKey, state: &State, value: &SealedValue) -> Result<Vec<u8>, SealError> {
    match value {
        SealedValue::Secret { id, .. } => secrets::rekey(secret, state, *id),
        SealedValue::OtherSecretValue { id, number } => secrets::rekey_other(secret, state, *id, *number),
        SealedValue::Password { deployment, digest } => registry_credentials::rekey(secret, state, *deployment, digest),
        SealedValue::ReleasePassword { release, member, .. } => {
            registry_credentials::rekey_of_release(secret, state, release, member)
        }
        SealedValue::Webhook { id, .. } => webhook_secrets::rekey(secret, state, *id),
        SealedValue::Certificate { host, .. } => certificates::rekey(secret, state, host),
        SealedValue::AcmeAccount => certificates::rekey_account(secret, state),
    }
}

/// Returns the name of a value if it cannot be decrypted.
pub fn unreadable(secret: &SecretKey, state: &State, value: &SealedValue) -> Option<String> {
    rekey(secret, state, value).err()?;
    Some(match value {
        SealedValue::Secret { id, .. } | SealedValue::OtherSecretValue { id, .. } => {
            let found = state.secret(*id)?;
            format!("secret {}/{}", found.namespace, found.name)
        }
        SealedValue::Password { deployment, .. } => {
            let spec = &state.deployment(*deployment)?.spec;
            format!("registry password of deployment {}/{}", spec.namespace, spec.name)
        }
        SealedValue::ReleasePassword { release, member, .. } => {
            format!(
                "registry password of deployment {}/{member} in release {} of {}",
                release.namespace, release.number, release.name
            )
        }
        SealedValue::Webhook { id, .. } => format!("secret of webhook {id}"),
        SealedValue::Certificate { host, .. } => format!("private key of certificate {host}"),
        SealedValue::AcmeAccount => "key of the ACME account".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use ring_state::{
        AcmeAccount, Bootstrap, Certificate, Command, Entry, HookCommand, IngressCommand, NewDataKey, NewWebhook, Rekey,
        RekeyedValue, Reply, Webhook,
    };
    use ring_types::{ClusterId, EventFilter, KeyId, Name, RequestId, Revision, SecretId, Timestamp, UserId, WebhookId};
    use uuid::Uuid;

    use super::*;
    use crate::keyring::new_data_key;

    const CLUSTER: ClusterId = ClusterId(Uuid::from_u128(1));
    const SECRET: SecretId = SecretId(Uuid::from_u128(2));

    fn apply(state: &mut State, command: Command) -> Reply {
        let index = Revision(state.revision().0 + 1);
        state.apply(index, &Entry { at: Timestamp(1), request: RequestId::NONE, command }).reply
    }

    fn cluster(data_key_sealed: Vec<u8>) -> State {
        let mut state = State::default();
        let bootstrap = Bootstrap {
            cluster: CLUSTER,
            ca_certificate: String::new(),
            ca_key_sealed: Vec::new(),
            data_key_sealed,
            member_name: Name::new("c1").unwrap(),
            address: String::new(),
            api_address: String::new(),
            admin: UserId(Uuid::from_u128(3)),
            admin_password_hash: String::new(),
        };
        assert_eq!(apply(&mut state, Command::Bootstrap(bootstrap)), Reply::Done);
        state
    }

    fn put(state: &mut State, secret: &SecretKey, value: &str) {
        let (key, sealed) = secrets::seal(secret, state, SECRET, value.as_bytes()).unwrap();
        let (namespace, name) = (Name::new("shop").unwrap(), Name::new("pass").unwrap());
        let put = Command::PutSecret { id: SECRET, namespace, name, sealed, key, create: false };
        assert_eq!(apply(state, put), Reply::Done);
    }

    fn value(state: &State, secret: &SecretKey) -> Result<String, String> {
        secrets::open(secret, state, &Name::new("shop").unwrap(), "pass").map(|value| String::from_utf8(value).unwrap())
    }

    fn rotate(state: &mut State, secret: &SecretKey) {
        let id = state.current_key_id().next();
        let sealed = new_data_key(secret, CLUSTER, id).unwrap();
        assert_eq!(apply(state, Command::RotateDataKey(NewDataKey { id, sealed })), Reply::Done);
    }

    fn rekey_all(state: &mut State, secret: &SecretKey) {
        let rekeyed = |value: SealedValue| RekeyedValue { sealed: rekey(secret, state, &value).unwrap(), value };
        let values = state.values_with_old_keys().map(rekeyed).collect();
        let reseal = Command::Reseal(Rekey { key: state.current_key_id(), values });
        assert_eq!(apply(state, reseal), Reply::Planned { skipped: 0 });
        let settle = Command::SettleDataKey { key: state.current_key_id() };
        assert_eq!(apply(state, settle), Reply::Planned { skipped: 0 });
    }

    #[test]
    fn a_value_opens_with_its_data_key_through_a_rotation() {
        let secret = SecretKey::generate();
        let mut state = cluster(new_data_key(&secret, CLUSTER, KeyId(1)).unwrap());
        put(&mut state, &secret, "hush");
        assert_eq!(state.secret(SECRET).unwrap().key, KeyId(1));
        let before = state.secret(SECRET).unwrap().sealed.clone();
        // Neither the secret key itself nor another secret key decrypts the value.
        assert!(secret.open(&format!("ring/secret/{SECRET}"), &before).is_err());
        assert!(value(&state, &SecretKey::generate()).is_err());
        rotate(&mut state, &secret);
        assert_eq!(value(&state, &secret).unwrap(), "hush");
        rekey_all(&mut state, &secret);
        let after = state.secret(SECRET).unwrap();
        assert_eq!((after.key, state.data_key(KeyId(1))), (KeyId(2), None));
        assert_ne!(after.sealed, before);
        assert_eq!(value(&state, &secret).unwrap(), "hush");
    }

    #[test]
    fn values_sealed_with_the_secret_key_are_decrypted_and_rekeyed() {
        let secret = SecretKey::generate();
        let mut state = cluster(Vec::new());
        put(&mut state, &secret, "old");
        assert_eq!(state.secret(SECRET).unwrap().key, KeyId(0));
        assert!(secret.open(&format!("ring/secret/{SECRET}"), &state.secret(SECRET).unwrap().sealed).is_ok());
        rotate(&mut state, &secret);
        assert_eq!(value(&state, &secret).unwrap(), "old");
        rekey_all(&mut state, &secret);
        assert_eq!(state.secret(SECRET).unwrap().key, KeyId(1));
        assert_eq!(value(&state, &secret).unwrap(), "old");
        assert!(!state.accepts_key(KeyId(0)));
    }

    /// One webhook has a secret from a release without data keys, the other one from this release.
    #[test]
    fn both_forms_of_webhook_secrets_are_decrypted_and_rekeyed() {
        let secret = SecretKey::generate();
        let (old, new) = (WebhookId(Uuid::from_u128(7)), WebhookId(Uuid::from_u128(8)));
        let mut state = cluster(Vec::new());
        let sealed = secret.seal(&format!("ring/webhook/{old}"), b"old").unwrap();
        hook(&mut state, old, (KeyId(0), sealed));
        assert_eq!(signing_secret(&state, &secret, old), Ok("old".to_owned()));
        rotate(&mut state, &secret);
        let sealed = webhook_secrets::seal(&secret, &state, new, "new").unwrap();
        assert_eq!(sealed.0, KeyId(1));
        assert!(secret.open(&format!("ring/webhook/{new}"), &sealed.1).is_err(), "the secret key itself does not decrypt it");
        hook(&mut state, new, sealed);
        assert_eq!(signing_secret(&state, &secret, new), Ok("new".to_owned()));
        for key in [1, 2] {
            rekey_all(&mut state, &secret);
            assert_eq!(
                (signing_secret(&state, &secret, old), signing_secret(&state, &secret, new)),
                (Ok("old".to_owned()), Ok("new".to_owned()))
            );
            assert!(state.webhooks().all(|webhook| webhook.key == KeyId(key)));
            rotate(&mut state, &secret);
        }
        // The encrypted secret is bound to its webhook and cannot be used for another one.
        let taken = Webhook { id: new, ..Webhook::clone(state.webhook(old).unwrap()) };
        assert_eq!(webhook_secrets::open(&secret, &state, &taken), Err(SealError::Open));
    }

    #[test]
    fn certificate_keys_and_the_account_key_are_rekeyed() {
        let secret = SecretKey::generate();
        let mut state = cluster(new_data_key(&secret, CLUSTER, KeyId(1)).unwrap());
        let (key, sealed) = certificates::seal_account(&secret, &state, b"account").unwrap();
        let account = IngressCommand::CreateAccount(AcmeAccount { thumbprint: "print".to_owned(), key, sealed });
        assert_eq!(apply(&mut state, Command::Ingress(account)), Reply::Done);
        let keys = certificates::CertificateKeys { issued: Some("old".to_owned()), order: Some("new".to_owned()) };
        let (key, sealed) = certificates::seal_keys(&secret, &state, "a.test", &keys).unwrap();
        let (host, due, version) = ("a.test".to_owned(), Timestamp(1), Revision(0));
        let row = Certificate {
            host,
            issued: None,
            order: None,
            failure: None,
            due,
            key,
            sealed,
            challenge: None,
            owner: None,
            version,
        };
        assert_eq!(apply(&mut state, Command::Ingress(IngressCommand::PutCertificate(row))), Reply::Done);
        rotate(&mut state, &secret);
        rekey_all(&mut state, &secret);
        assert_eq!(certificates::open_account(&secret, &state).unwrap().as_slice(), b"account");
        let row = state.certificate("a.test").unwrap();
        let keys = certificates::open_keys(&secret, &state, row).unwrap();
        assert_eq!((row.key, keys.issued.as_deref(), keys.order.as_deref()), (KeyId(2), Some("old"), Some("new")));
        let other = Certificate { host: "b.test".to_owned(), ..Certificate::clone(row) };
        assert!(certificates::open_keys(&secret, &state, &other).is_err());
    }

    fn hook(state: &mut State, id: WebhookId, (key, sealed): (KeyId, Vec<u8>)) {
        let (url, events, created_by) = (String::new(), vec![EventFilter::All], String::new());
        let create =
            HookCommand::Create(NewWebhook { id, url, events, sealed, key, created_by, channel: ring_state::Channel::default() });
        assert_eq!(apply(state, Command::Hook(create)), Reply::Done);
    }

    fn signing_secret(state: &State, secret: &SecretKey, id: WebhookId) -> Result<String, SealError> {
        let clear = webhook_secrets::open(secret, state, state.webhook(id).unwrap())?;
        Ok(String::from_utf8(clear.to_vec()).unwrap())
    }

    #[test]
    fn a_value_that_does_not_open_is_named() {
        let (secret, other) = (SecretKey::generate(), SecretKey::generate());
        let mut state = cluster(Vec::new());
        put(&mut state, &other, "lost");
        let id = WebhookId(Uuid::from_u128(9));
        let sealed = webhook_secrets::seal(&other, &state, id, "lost").unwrap();
        hook(&mut state, id, sealed);
        rotate(&mut state, &secret);
        let left: Vec<_> = state.values_with_old_keys().filter_map(|value| unreadable(&secret, &state, &value)).collect();
        assert_eq!(left, ["secret shop/pass".to_owned(), format!("secret of webhook {id}")]);
    }
}
