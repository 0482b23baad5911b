//! Tests the step from format 3 to 4.

use ring_state::{ApiToken, Command, UserUpdate};
use ring_types::{Revision, Timestamp, TokenId, VolumeKind};
use uuid::Uuid;

use super::old_cluster::{ADMIN, DEPLOYMENT, OldCluster, VOLUME, mounting, name, worker};

const TOKEN: TokenId = TokenId(Uuid::from_u128(1));

/// Whether an API token exists after a new password, or after another change of its user.
fn keeps_token(mut old: OldCluster, password_hash: Option<&str>) -> bool {
    old.run(Command::CreateToken(ApiToken {
        id: TOKEN,
        user: ADMIN,
        name: "ci".to_owned(),
        hash: [0; 32],
        scopes: Vec::new(),
        namespaces: Vec::new(),
        created_at: Timestamp(0),
        expires_at: None,
        last_used_at: None,
        identity: None,
        version: Revision(0),
    }));
    old.run(Command::UpdateUser(UserUpdate {
        id: ADMIN,
        username: Some(name("root")),
        password_hash: password_hash.map(str::to_owned),
        role: None,
        namespaces: Vec::new(),
        all_namespaces: false,
        revoke_tokens: false,
        expected_version: None,
    }));
    old.migrate().state.token(TOKEN).is_some()
}

#[test]
fn a_new_password_revokes_the_tokens() {
    assert!(!keeps_token(OldCluster::new(3), Some("new")));
    assert!(keeps_token(OldCluster::new(3), None));
    assert!(keeps_token(OldCluster::new(4), Some("new")));
}

#[test]
fn the_entries_after_a_rise_have_the_next_format() {
    let mut old = OldCluster::new(3);
    old.raise(4);
    assert!(keeps_token(old, Some("new")));
}

#[test]
fn a_volume_of_the_tail_is_stored_by_name() {
    for (format, stored_by_id) in [(3, false), (4, true)] {
        let mut old = OldCluster::new(format);
        old.apply(DEPLOYMENT, mounting(VolumeKind::Volume, "data"));
        assert_eq!(old.migrate().state.volume(VOLUME).unwrap().stored_by_id, stored_by_id);
    }
}

#[test]
fn a_cluster_that_begins_in_the_tail_has_no_network() {
    for (format, has_network) in [(3, false), (4, true)] {
        let mut old = OldCluster::without_rows(format);
        old.place(worker(1));
        let state = old.migrate().state;
        assert_eq!((state.network_enabled(), state.namespace(&name("ns")).unwrap().network), (has_network, has_network));
    }
}
