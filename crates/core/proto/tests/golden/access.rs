//! Examples of the fields that limit the access of users, tokens and instances.

use ring_state::{Account, ApplyConfig, Command, Namespace, NewUser, Role, UserUpdate};
use ring_types::{Networks, Revision, Specification, Timestamp};

use crate::{USER, check_wire, name, network, spec};

#[test]
fn the_limits_of_users_and_namespaces_keep_their_bytes() {
    let (username, password_hash, role, namespaces) = (name("ana"), String::new(), Role::Operator, vec![name("staging")]);
    let user = NewUser { id: USER, username, password_hash, role, namespaces };
    check_wire("limited_user", &Command::CreateUser(user.clone()));
    let NewUser { id, username, password_hash, role, namespaces } = user;
    let update = UserUpdate { namespaces: namespaces.clone(), all_namespaces: true, ..UserUpdate::of(id) };
    check_wire("limited_user_update", &Command::UpdateUser(update));
    let (created_at, updated_at, version) = (Timestamp(1), Timestamp(2), Revision(3));
    check_wire("limited_account", &Account { id, username, password_hash, role, namespaces, created_at, updated_at, version });
    check_wire("raised_namespace", &Namespace { keeps_host_access: true, ..network::namespace("shop") });
}

#[test]
fn the_networks_of_a_deployment_keep_their_bytes() {
    let networks = Networks { open: vec!["front".to_owned()], internal: vec!["back".to_owned()] };
    check_wire("separated_spec", &Specification { networks, ..spec::plain() });
}

#[test]
fn the_places_of_private_values_keep_their_bytes() {
    check_wire("private_spec", &Specification { private: vec!["command[1]".to_owned()], ..spec::plain() });
    check_wire("private_config", &ApplyConfig { private: vec!["key".to_owned()], ..crate::command::config() });
}
