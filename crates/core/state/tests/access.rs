//! Tests of tokens, login sessions, passwords and host names.

use crate::common::{World, name};
use ring_state::{
    ApiToken, Bootstrap, Command, EnrolMember, EnrolNode, Entry, IssuerKind, JoinRole, JoinToken, RefusalCode, Reply, State,
    TokenRotation, TokenUse, TrustCommand, TrustRule, TrustedIdentity, TrustedIssuer, UserUpdate,
};
use ring_types::{ClusterId, JoinTokenId, MemberId, NodeId, RequestId, Revision, Span, Timestamp, TokenId, UserId};
use uuid::Uuid;

const TOKEN: TokenId = TokenId(Uuid::from_u128(7));
const SESSION: TokenId = TokenId(Uuid::from_u128(8));
const ADMIN: UserId = UserId(Uuid::from_u128(1));

fn token(id: TokenId, label: &str, hash: u8) -> ApiToken {
    ApiToken {
        id,
        user: ADMIN,
        name: label.to_owned(),
        hash: [hash; 32],
        scopes: vec!["deployments:write".to_owned()],
        namespaces: vec![name("ci")],
        created_at: Timestamp(0),
        expires_at: None,
        last_used_at: None,
        identity: None,
        version: Revision(0),
    }
}

fn world() -> World {
    let mut world = World::new();
    assert_eq!(world.run(Command::CreateToken(token(TOKEN, "ci", 1))), Reply::Done);
    world
}

fn rotate(world: &mut World, id: TokenId, hash: u8) -> Reply {
    world.run(Command::RotateToken(TokenRotation { id, hash: [hash; 32] }))
}

fn refused(reply: Reply) -> RefusalCode {
    let Reply::Refused(refusal) = reply else { panic!("not rejected: {reply:?}") };
    refusal.code
}

#[test]
fn a_rotated_token_is_the_same_one_under_another_secret() {
    let mut world = world();
    let before = ApiToken::clone(world.state.token(TOKEN).unwrap());
    assert_eq!(rotate(&mut world, TOKEN, 2), Reply::Done);
    assert!(world.state.token_by_hash(&[1; 32]).is_none(), "the old secret is still valid");
    let after = world.state.token_by_hash(&[2; 32]).unwrap();
    assert_eq!(**after, ApiToken { hash: [2; 32], version: after.version, ..before });
    let rows: Vec<_> = world.state.rows().collect();
    let loaded = ring_state::State::from_rows(world.state.revision(), rows).unwrap();
    assert!(loaded.token_by_hash(&[1; 32]).is_none() && loaded.token_by_hash(&[2; 32]).is_some());
    world.run(Command::RevokeTokens { ids: vec![TOKEN] });
    assert!(world.state.token_by_hash(&[2; 32]).is_none());
}

#[test]
fn only_valid_api_tokens_are_rotated() {
    let mut world = world();
    world.run(Command::CreateToken(token(SESSION, "", 3)));
    assert_eq!(refused(rotate(&mut world, SESSION, 4)), RefusalCode::NotFound, "a login session");
    assert_eq!(refused(rotate(&mut world, TokenId(Uuid::nil()), 4)), RefusalCode::NotFound);
    let over = TokenId(Uuid::from_u128(9));
    let end = Some(Timestamp(world.now + 2));
    world.run(Command::CreateToken(ApiToken { expires_at: end, ..token(over, "old", 5) }));
    assert_eq!(refused(rotate(&mut world, over, 6)), RefusalCode::Invalid, "an expired token");
    assert!(world.state.token_by_hash(&[4; 32]).is_none() && world.state.token_by_hash(&[6; 32]).is_none());
}

#[test]
fn the_last_use_only_goes_forward() {
    let mut world = world();
    let mut note = |at| {
        let used = |token| TokenUse { token, at: Timestamp(at) };
        world.run(Command::NoteTokenUse { uses: vec![used(TOKEN), used(TokenId(Uuid::nil()))] });
        world.state.token(TOKEN).unwrap().last_used_at
    };
    assert_eq!(note(500), Some(Timestamp(500)));
    assert_eq!(note(400), Some(Timestamp(500)), "a delayed control node");
    assert_eq!(note(900), Some(Timestamp(900)));
    assert_eq!(world.last.unwrap().rows.len(), 2, "only the clock and the known token change");
}

/// A cluster with a login session and an API token of its first user.
fn with_tokens() -> (State, u64) {
    let bootstrap = Bootstrap {
        cluster: ClusterId(Uuid::from_u128(9)),
        ca_certificate: "ca".into(),
        ca_key_sealed: vec![1],
        data_key_sealed: Vec::new(),
        member_name: name("c1"),
        address: "127.0.0.1:3031".into(),
        api_address: "127.0.0.1:3030".into(),
        admin: ADMIN,
        admin_password_hash: "hash".into(),
    };
    let (mut state, mut index) = (State::default(), 0);
    let tokens = [token(TOKEN, "ci", 1), token(SESSION, "", 2)].map(Command::CreateToken);
    for command in [Command::Bootstrap(bootstrap)].into_iter().chain(tokens) {
        assert_eq!(run(&mut state, &mut index, command), Reply::Done);
    }
    (state, index)
}

fn run(state: &mut State, index: &mut u64, command: Command) -> Reply {
    *index += 1;
    let entry = Entry { at: Timestamp(1_000 + i64::try_from(*index).unwrap()), request: RequestId::NONE, command };
    state.apply(Revision(*index), &entry).reply
}

#[test]
fn a_new_password_revokes_only_sessions_by_default() {
    let update = UserUpdate {
        id: ADMIN,
        username: None,
        password_hash: None,
        role: None,
        namespaces: Vec::new(),
        all_namespaces: false,
        revoke_tokens: false,
        expected_version: None,
    };
    let password = UserUpdate { password_hash: Some("new".into()), ..update.clone() };
    let all = UserUpdate { revoke_tokens: true, ..password.clone() };
    let renamed = UserUpdate { username: Some(name("root")), ..update };
    for (update, token_stays, session_stays) in [(&password, true, false), (&all, false, false), (&renamed, true, true)] {
        let (mut state, mut index) = with_tokens();
        assert_eq!(run(&mut state, &mut index, Command::UpdateUser(update.clone())), Reply::Done);
        let stay = (state.token(TOKEN).is_some(), state.token(SESSION).is_some());
        assert_eq!(stay, (token_stays, session_stays), "{update:?}");
    }
}

#[test]
fn a_change_with_a_replaced_password_is_rejected() {
    let change = |state: &State, hash: &str| {
        let (password_hash, expected_version) = (Some(hash.to_owned()), Some(state.user(ADMIN).unwrap().version));
        let update = UserUpdate {
            id: ADMIN,
            username: None,
            password_hash,
            role: None,
            namespaces: Vec::new(),
            all_namespaces: false,
            revoke_tokens: false,
            expected_version,
        };
        Command::UpdateUser(update)
    };
    let (mut state, mut index) = with_tokens();
    let (first, second) = (change(&state, "first"), change(&state, "second"));
    assert_eq!(run(&mut state, &mut index, first), Reply::Done);
    assert!(matches!(run(&mut state, &mut index, second), Reply::Refused(_)));
    assert_eq!(state.user(ADMIN).unwrap().password_hash, "first");
}

const JOIN: JoinTokenId = JoinTokenId(Uuid::from_u128(5));

fn join_token(role: JoinRole) -> Command {
    let (id, hash) = (JOIN, [0; 32]);
    let (expires_at, created_at) = (Timestamp(50_000), Timestamp(0));
    let version = Revision(0);
    Command::CreateJoinToken(JoinToken {
        id,
        hash,
        role,
        replaces: None,
        uses_left: 9,
        expires_at,
        revoked: false,
        created_at,
        version,
    })
}

/// An agent on a host with the name "app", alone or with a control node.
fn agent(node: u128, member: Option<MemberId>) -> Command {
    let token = member.is_none().then_some(JOIN);
    let node = NodeId(Uuid::from_u128(node));
    Command::EnrolNode(EnrolNode { token, node, name: name("app"), member, labels: Default::default() })
}

fn control_node() -> Command {
    Command::EnrolMember(EnrolMember { token: JOIN, name: name("app"), address: "a".into(), api_address: "b".into() })
}

#[test]
fn hosts_with_the_same_host_name_get_names_of_their_own() {
    let (mut state, mut index) = with_tokens();
    run(&mut state, &mut index, join_token(JoinRole::Agent));
    let mut names = vec![run(&mut state, &mut index, agent(1, None))];
    run(&mut state, &mut index, join_token(JoinRole::Control));
    names.push(run(&mut state, &mut index, control_node()));
    names.push(run(&mut state, &mut index, agent(2, Some(MemberId(2)))));
    names.push(run(&mut state, &mut index, control_node()));
    run(&mut state, &mut index, join_token(JoinRole::Agent));
    names.push(run(&mut state, &mut index, agent(3, None)));
    let names: Vec<_> = names.iter().map(assigned_name).collect();
    assert_eq!(names, ["app", "app-2", "app-2", "app-3", "app-4"]);
}

fn assigned_name(reply: &Reply) -> String {
    match reply {
        Reply::Node(_, name) | Reply::Member(_, name) => name.to_string(),
        other => panic!("{other:?}"),
    }
}

fn put_rule(world: &mut World, ttl: Span) -> Reply {
    let rule = TrustRule {
        name: name("ci"),
        id: UserId(Uuid::from_u128(2)),
        issuer: TrustedIssuer { kind: IssuerKind::Oidc, url: String::new(), jwks: None, ca: None },
        audience: String::new(),
        claims: Vec::new(),
        scopes: vec!["admin".to_owned()],
        namespaces: Vec::new(),
        ttl,
        browser: None,
        updated_at: Timestamp(0),
        version: Revision(0),
    };
    world.run(TrustCommand::Put { rule, replace: true }.into())
}

fn issue(world: &mut World, number: u8, checked: Revision) -> Reply {
    let identity = TrustedIdentity { rule: name("ci"), subject: String::new(), actor: String::new(), origin: String::new() };
    world.run(TrustCommand::Issue { id: TokenId(Uuid::from_u128(number.into())), hash: [number; 32], identity, checked }.into())
}

#[test]
fn a_login_that_was_checked_with_an_earlier_rule_gets_no_token() {
    let (mut world, hour) = (World::new(), Span::seconds(3600));
    put_rule(&mut world, hour);
    let first = world.state.revision();
    assert_eq!(
        (issue(&mut world, 1, first), issue(&mut world, 1, first), world.state.tokens().count()),
        (Reply::Done, Reply::Done, 1)
    );
    put_rule(&mut world, hour);
    assert_eq!((refused(issue(&mut world, 2, first)), world.state.tokens().count()), (RefusalCode::Stale, 0));
}

#[test]
fn the_expired_tokens_of_a_rule_do_not_accumulate() {
    let mut world = World::new();
    put_rule(&mut world, Span(0));
    let version = world.state.revision();
    for number in 1..4 {
        assert_eq!((issue(&mut world, number, version), world.state.tokens().count()), (Reply::Done, 1));
    }
}
