//! Published ports and the network of a deployment.

use ring_types::spec_limits::{MAX_ALIASES, MAX_ALLOW_FROM, MAX_NETWORKS};
use ring_types::{NetworkMode, Networks, Port, Protocol};

use crate::manifest::syntax::Node;
use crate::manifest::table::Shape::{Boolean, Words};
use crate::manifest::table::shape::{IP_ADDRESS, PORT_NUMBER, TEXT, list};
use crate::manifest::table::{FieldPath, FromNode, REQUIRED, Reader, switch, table, unless_default};

table! {
    PORT: Port = Port { published, target, host_ip, protocol },
    "Port",
    "A port of the node that is forwarded to the instance. The short form is `PUBLISHED:TARGET`. An address can precede it, \
     and `/udp` can follow it: `127.0.0.1:8080:80/udp`.";
    "published": PORT_NUMBER, REQUIRED, "Port on the node.", published;
    "target": PORT_NUMBER, REQUIRED, "Port in the instance.", target;
    "host_ip": IP_ADDRESS, "`0.0.0.0`", "Address of the node on which the port is published.", host_ip;
    "protocol": Words(Protocol::WORDS), "`tcp`", "", protocol;
}

impl FromNode for Port {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        PORT.parse(
            Self { published: 0, target: 0, host_ip: "0.0.0.0".to_owned(), protocol: Protocol::default() },
            reader,
            node,
            at,
        )
    }
}

#[derive(Default)]
pub(crate) struct NetworkFields {
    pub(super) mode: NetworkMode,
    pub(super) allow_from: Vec<String>,
    pub(super) aliases: Vec<String>,
    pub(super) stable_name: bool,
    pub(super) round_robin: bool,
    pub(super) networks: Networks,
}

switch!(resolve: "ready", "stable");

table! {
    NETWORK: NetworkFields = NetworkFields { mode, allow_from, aliases, stable_name, round_robin, networks: Networks { open, internal } },
    "Network", "";
    "mode": Words(NetworkMode::WORDS), "`bridge`",
        "`host` uses the network of the node. It allows no `ports` and only one replica, or `replicas: all`. `none` gives \
         a container only a loopback interface.", mode;
    "join": list(&[TEXT]).at_most(MAX_NETWORKS), "`[default]`",
        "The [networks](network.md#networks-in-a-namespace) of a container. It reaches only their members in its namespace.",
        open, write unless_default;
    "join_internal": list(&[TEXT]).at_most(MAX_NETWORKS), "none",
        "Networks without a way out of the namespace. With this field, `join` has no default.", internal, write unless_default;
    "allow_from": list(&[TEXT.such_as(&["shop", "*"])]).at_most(MAX_ALLOW_FROM), "none",
        "Other namespaces that may connect through the cluster network. `\"*\"` allows all. Not with mode `host`.",
        allow_from;
    "aliases": list(&[TEXT]).at_most(MAX_ALIASES), "none",
        "More host names of the deployment, inside its namespace. Not with mode `host`.", aliases;
    "resolve": resolve::SHAPE, "`ready`",
        "The names answer with the ready instances, or with a [stable address](network.md#stable-names).",
        stable_name, read resolve::read, write resolve::write;
    "round_robin": Boolean, "`false`", "A stable name answers with the addresses of all instances, ready or not.",
        round_robin, write unless_default;
}

impl FromNode for NetworkFields {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        NETWORK.parse(Self::default(), reader, node, at)
    }
}
