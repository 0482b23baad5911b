//! Programs for an earlier release compile with this one: the old names are aliases.
#![allow(deprecated)]

use std::time::Duration;

use ring_api::client::Patience;
use ring_api::manifest::{NotReplaced, TooLong};
use ring_api::model::{Changed, Done};
use ring_api::query::word_of;
use ring_api::tls::{Judge, Shown, of_nobody_known};

#[derive(Debug)]
struct TrustAll;

impl Judge for TrustAll {
    fn judge(&self, _: &Shown<'_>) -> Result<(), rustls::Error> {
        Ok(())
    }
}

#[test]
fn former_names_are_aliases() {
    let second = Duration::from_secs(1);
    let patience = Patience { connect: second, attempt: second, unreachable: second, unavailable: second, idle: second };
    assert_eq!(patience.attempt, second);
    assert!(matches!(NotReplaced::from(TooLong), NotReplaced::TooLong(_)));
    let changed = Changed { object: 7, revision: Done { revision: 3 }.revision };
    assert_eq!((changed.object, changed.revision), (7, 3));
    assert_eq!(word_of::<u32>("limit=5", "limit").unwrap(), Some(5));
    assert!(!of_nobody_known(&rustls::Error::DecryptError));
    assert_eq!(format!("{:?}", &TrustAll as &dyn Judge), "TrustAll");
}
