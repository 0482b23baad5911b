//! Tests of names without sockets, and of the server with mock servers on loopback addresses.

use std::collections::BTreeSet;

use hickory_proto::op::ResponseCode::{self, FormErr, NXDomain, NoError, NotImp, Refused, ServFail};
use hickory_proto::op::{Edns, Message, MessageType, OpCode, Query};
use hickory_proto::rr::{self, RecordType};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use ring_types::network::{AddressPlan, Endpoint, HostSuffix, LocalNetwork, Service, Subnet, subnet_of};
use ring_types::{InstanceId, Name, Networks, RuntimeKind};
use tempfile::NamedTempFile;

use super::*;

const HOST: &str = "10.160.0.1";
const PROD: &str = "10.160.0.34";
const TEST: &str = "10.160.0.66";
const REMOTE: &str = "10.160.8.34";
const VIP: &str = "10.175.0.1";
const REMOTE_ID: &str = "00000000-0000-0000-0000-00000aa00822";

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn add(view: &mut NetworkView, namespace: &str, service: &str, slot: u32, address: &str, ready: bool) {
    let address: Ipv4Addr = address.parse().unwrap();
    let (prefix, instance) = (subnet_of(address), InstanceId(uuid::Uuid::from_u128(address.to_bits().into())));
    view.subnets.insert(
        prefix,
        Subnet { prefix, namespace: name(namespace), runtime: RuntimeKind::Docker, networks: Networks::default() },
    );
    view.endpoints.insert(
        address,
        Endpoint {
            address,
            namespace: name(namespace),
            service: name(service),
            instance,
            slot,
            ready,
            wanted: false,
            member: false,
            routed_ports: Vec::new(),
            host_suffix: None,
        },
    );
}

fn add_service(view: &mut NetworkView, namespace: &str, service: &str, virtual_ip: &str, allowed: &str) {
    let (virtual_ip, allow_from) = (virtual_ip.parse().ok(), vec![allowed.to_owned()]);
    let new = Service { virtual_ip, allow_from, ..Service::new(name(namespace), name(service)) };
    view.services.insert((name(namespace), name(service)), new);
}

fn view() -> NetworkView {
    let plan = AddressPlan { range: "10.160.0.0/12".parse().unwrap(), node_prefix: 21 };
    let mut view = NetworkView { local: Some(LocalNetwork { plan, block: plan.blocks().next().unwrap() }), ..Default::default() };
    add_service(&mut view, "prod", "api", VIP, "other");
    add_service(&mut view, "prod", "idle", "10.175.0.2", "other");
    add_service(&mut view, "Test.EU", "Web.v2", "10.175.0.3", "prod");
    add(&mut view, "prod", "api", 0, PROD, true);
    add(&mut view, "prod", "api", 1, REMOTE, true);
    add(&mut view, "prod", "api", 2, "10.160.0.35", false);
    add(&mut view, "Test.EU", "Web.v2", 0, TEST, true);
    view
}

fn query(name: &str, kind: RecordType) -> Message {
    let mut query = Message::new(7, MessageType::Query, OpCode::Query);
    query.add_query(Query::query(rr::Name::from_labels(name.split('.').map(str::as_bytes)).unwrap(), kind));
    query
}

/// None if the query is forwarded.
fn local_reply(view: &NetworkView, source: &str, query: &Message, transport: Transport) -> Option<Vec<u8>> {
    match answer::decide(&Zone::new(view), source.parse().unwrap(), &query.to_vec().unwrap(), transport).unwrap() {
        Decision::Reply(reply) => Some(reply),
        Decision::Forward { .. } => None,
    }
}

#[track_caller]
fn assert_reply(reply: &[u8], code: ResponseCode, expected: &[&str]) {
    let reply = Message::from_vec(reply).unwrap();
    let mut data: Vec<_> = reply.answers.iter().map(|record| record.data.to_string()).collect();
    data.sort();
    assert_eq!((reply.id, reply.response_code), (7, code), "{reply}");
    assert_eq!(data, expected, "{reply}");
    assert!(reply.answers.iter().all(|record| record.ttl == 0));
}

#[track_caller]
fn check(view: &NetworkView, source: &str, name: &str, code: ResponseCode, expected: &[&str]) {
    let kind = if name.contains("in-addr") { RecordType::PTR } else { RecordType::A };
    assert_reply(&local_reply(view, source, &query(name, kind), Transport::Udp).expect(name), code, expected);
}

#[test]
fn all_forms_of_a_name_give_the_ready_endpoints() {
    let view = view();
    for domain in ["", ".ring.internal", ".PROD.Ring.Internal"] {
        for service in ["api", "API.prod"] {
            check(&view, PROD, &format!("{service}{domain}"), NoError, &[PROD, REMOTE]);
            for (label, address) in [("vip", VIP), ("0", PROD), (REMOTE_ID, REMOTE)] {
                check(&view, PROD, &format!("{label}.{service}{domain}"), NoError, &[address]);
            }
        }
        check(&view, PROD, &format!("prod_api_0aa00822{domain}"), NoError, &[REMOTE]);
        check(&view, PROD, &format!("web.v2.test.eu{domain}"), NoError, &[TEST]);
    }
    check(&view, TEST, "web.v2", NoError, &[TEST]);
    check(&view, HOST, "api.prod", NoError, &[PROD, REMOTE]);
}

#[test]
fn a_known_name_without_an_address_has_an_empty_answer() {
    for name in ["idle", "2.api", "9.api", "prod_api_0aa00023"] {
        check(&view(), PROD, name, NoError, &[]);
    }
    assert_reply(&local_reply(&view(), PROD, &query("api", RecordType::AAAA), Transport::Udp).unwrap(), NoError, &[]);
}

#[test]
fn an_instance_resolves_its_own_name_before_any_is_ready() {
    let mut view = view();
    add(&mut view, "prod", "idle", 0, "10.160.0.40", false);
    check(&view, "10.160.0.40", "idle", NoError, &["10.160.0.40"]);
    check(&view, PROD, "idle", NoError, &[]);
}

#[test]
fn stable_names_and_their_aliases_give_the_virtual_ip() {
    let mut view = view();
    for service in view.services.values_mut().filter(|service| service.namespace == name("prod")) {
        service.stable = true;
        service.aliases = vec![format!("My_{}.example.com", service.name), "both".to_owned(), "api".to_owned()];
        service.allow_from = vec!["*".to_owned()];
    }
    let client = "10.160.0.50";
    for name in ["api", "my_api.example.com", "my_api.example.com.prod.ring.internal"] {
        check(&view, client, name, NoError, &[VIP]);
        check(&view, PROD, name, NoError, &[PROD]);
    }
    check(&view, client, "idle", NoError, &["10.175.0.2"]);
    check(&view, client, "both", NoError, &[VIP, "10.175.0.2"]);
    check(&view, client, "all.api", NoError, &[PROD, REMOTE]);
    for name in ["both.prod", "my_api.example.com"] {
        assert_eq!(local_reply(&view, TEST, &query(name, RecordType::A), Transport::Udp), None, "{name} in another namespace");
    }
}

#[test]
fn a_forbidden_service_looks_like_an_unknown_name() {
    for (source, name) in [(TEST, "api.prod"), (TEST, "vip.api.prod"), (TEST, "prod_api_0aa00822"), (HOST, "api"), (PROD, "x")] {
        check(&view(), source, &format!("{name}.ring.internal"), NXDomain, &[]);
        assert_eq!(local_reply(&view(), source, &query(name, RecordType::A), Transport::Udp), None);
    }
}

#[test]
fn similar_names_do_not_hide_each_other() {
    let mut view = view();
    add_service(&mut view, "api", "vip", "10.175.0.4", "*");
    add_service(&mut view, "PROD", "api", "10.175.0.5", "*");
    add(&mut view, "prod", "API", 0, "10.160.0.40", true);
    add(&mut view, "prod", "api.prod", 0, "10.160.0.41", true);
    check(&view, PROD, "vip.api", NoError, &[VIP]);
    check(&view, PROD, "api.prod.ring.internal", NoError, &[PROD, REMOTE]);
    check(&view, PROD, "API", NoError, &["10.160.0.40"]);
    check(&view, PROD, "api.prod", NoError, &["10.160.0.41"]);
}

#[test]
fn assigned_addresses_have_local_names() {
    check(&view(), PROD, "34.8.160.10.in-addr.arpa", NoError, &["api-0aa00822.prod.ring.internal."]);
    check(&view(), TEST, "34.8.160.10.in-addr.arpa", NXDomain, &[]);
    for unused in ["9.9.160.10.in-addr.arpa", "9.9.175.10.in-addr.arpa"] {
        check(&view(), PROD, unused, NXDomain, &[]);
    }
    for foreign in ["5.0.164.10.in-addr.arpa", "1.2.0.192.in-addr.arpa"] {
        assert_eq!(local_reply(&view(), PROD, &query(foreign, RecordType::PTR), Transport::Udp), None);
    }
}

#[test]
fn the_names_that_a_container_announces_resolve_only_in_its_namespace() {
    let (unready, docker) = ("10.160.0.35", "prod_api_0aa00023.ring-prod-10.160.0.32");
    for name in ["api-0aa00023", "API-0aa00023.prod.ring.internal", docker, &format!("{docker}.prod.ring.internal")] {
        check(&view(), PROD, name, NoError, &[unready]);
    }
    check(&view(), TEST, "web-v2-0aa00042", NoError, &[TEST]);
    check(&view(), TEST, "api-0aa00023.prod.ring.internal", NXDomain, &[]);
    for name in ["api-0aa00023", docker] {
        assert_eq!(local_reply(&view(), TEST, &query(name, RecordType::A), Transport::Udp), None);
    }
}

#[test]
fn the_host_name_of_a_slot_leads_to_the_instance_that_runs() {
    let mut view = view();
    for address in [PROD, "10.160.0.35"] {
        view.endpoints.get_mut(&address.parse().unwrap()).unwrap().host_suffix = Some(HostSuffix(7));
    }
    for name in ["api-00000007", "api-0aa00022"] {
        check(&view, PROD, name, NoError, &[PROD]);
    }
    check(&view, PROD, "34.0.160.10.in-addr.arpa", NoError, &["api-00000007.prod.ring.internal."]);
}

#[test]
fn other_hosts_and_other_operations_are_rejected() {
    check(&view(), REMOTE, "api", Refused, &[]);
    check(&view(), "192.0.2.1", "a.example", Refused, &[]);
    let mut update = query("a.example", RecordType::SOA);
    update.metadata.op_code = OpCode::Update;
    let empty = Message::new(7, MessageType::Query, OpCode::Query);
    for (query, code) in [(update, NotImp), (empty, FormErr), (query("a.example", RecordType::AXFR), Refused)] {
        assert_reply(&local_reply(&view(), PROD, &query, Transport::Tcp).unwrap(), code, &[]);
    }
}

#[test]
fn a_large_answer_is_shuffled_and_fits_the_transport() {
    let mut view = view();
    for slot in 0..200 {
        add(&mut view, "prod", "big", slot, &format!("10.160.9.{slot}"), true);
    }
    let plain = query("big", RecordType::A);
    let mut extended = plain.clone();
    extended.edns.insert(Edns::new()).set_max_payload(4096);
    for (query, transport, count) in
        [(&plain, Transport::Udp, 30), (&extended, Transport::Udp, 75), (&plain, Transport::Tcp, 100)]
    {
        let bytes = local_reply(&view, PROD, query, transport).unwrap();
        let reply = Message::from_vec(&bytes).unwrap();
        assert_eq!((reply.answers.len(), reply.truncation), (count, transport == Transport::Udp));
        assert_eq!((reply.edns.is_some(), reply.to_vec().unwrap().len()), (query.edns.is_some(), bytes.len()));
        assert_ne!(local_reply(&view, PROD, query, transport).unwrap(), bytes);
    }
}

#[test]
fn garbage_gets_a_valid_reply_or_none() {
    let (zone, mut random, mut codes) = (Zone::new(&view()), StdRng::seed_from_u64(1), BTreeSet::new());
    let mut valid = query("0.api.prod.ring.internal", RecordType::A);
    valid.set_edns(Edns::new());
    for _ in 0..10_000 {
        let mut bytes = valid.to_vec().unwrap();
        let changes = if random.random_bool(0.2) { 100 } else { 2 };
        for _ in 0..changes {
            let index = random.random_range(0..bytes.len());
            bytes[index] = random.random();
        }
        bytes.truncate(random.random_range(0..200));
        let Some(decision) = answer::decide(&zone, PROD.parse().unwrap(), &bytes, Transport::Udp) else { continue };
        let (Decision::Reply(reply) | Decision::Forward { failure: reply }) = decision;
        assert!(bytes[2] < 0x80 && reply[2] >= 0x80 && reply[..2] == bytes[..2] && reply.len() <= 512, "{bytes:?}");
        codes.insert(u16::from(Message::from_vec(&reply).unwrap().response_code));
    }
    assert!(codes.len() >= 6, "{codes:?}");
}

#[test]
fn invalid_lines_of_the_host_are_skipped() {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, "nonsense\nnameserver x\nnameserver 192.0.2.1\nsearch a.example. .\n").unwrap();
    let expected = HostResolver { servers: vec!["192.0.2.1:53".parse().unwrap()], search: vec!["a.example".to_owned()] };
    assert_eq!(host::read(file.path(), PORT), expected);
}

// The last byte of the loopback address of each server. All of them use the same port.
const OWN: u8 = 1;
const WORKING: u8 = 2;
const REFUSING: u8 = 3;
const SILENT: u8 = 4;

type Sockets = (UdpSocket, TcpListener);

struct Lab {
    server: DnsServer,
    address: SocketAddr,
    resolv_conf: NamedTempFile,
    silent: Sockets,
}

fn bind_all() -> io::Result<[Sockets; 4]> {
    let mut port = 0;
    let mut bind = |host: u8| -> io::Result<Sockets> {
        let tcp = bind_tcp(SocketAddr::from(([127, 0, 19, host], port)))?;
        port = tcp.local_addr()?.port();
        Ok((bind_udp(tcp.local_addr()?)?, tcp))
    };
    Ok([bind(OWN)?, bind(WORKING)?, bind(REFUSING)?, bind(SILENT)?])
}

/// The final bytes would not survive decoding and encoding.
fn mock_reply(query: &[u8], code: ResponseCode) -> Vec<u8> {
    let mut reply = [query, b"mock".as_slice()].concat();
    reply[2] |= 0x80;
    reply[3] = code.low();
    reply
}

fn mock((udp, tcp): Sockets, code: ResponseCode) {
    tokio::spawn(async move {
        let mut buffer = [0; 512];
        while let Ok((length, source)) = udp.recv_from(&mut buffer).await {
            udp.send_to(b"a datagram with another id", source).await.unwrap();
            udp.send_to(&mock_reply(&buffer[..length], code), source).await.unwrap();
        }
    });
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = tcp.accept().await {
            let query = frame::read(&mut stream).await.unwrap();
            frame::write(&mut stream, &mock_reply(&query, code)).await.unwrap();
        }
    });
}

impl Lab {
    fn new(servers: &[u8]) -> Self {
        let [(udp, tcp), working, refusing, silent] = (0..20).find_map(|_| bind_all().ok()).unwrap();
        mock(working, NoError);
        mock(refusing, Refused);
        let (address, resolv_conf) = (udp.local_addr().unwrap(), NamedTempFile::new().unwrap());
        let server = DnsServer::start(udp, tcp, resolv_conf.path().to_owned(), address.port()).unwrap();
        let lab = Self { server, address, resolv_conf, silent };
        lab.use_servers(servers);
        lab.server.update(&view());
        lab
    }

    fn use_servers(&self, servers: &[u8]) {
        let lines: Vec<_> = servers.iter().map(|host| format!("nameserver 127.0.19.{host}")).collect();
        std::fs::write(&self.resolv_conf, lines.join("\n")).unwrap();
    }

    async fn ask(&self, name: &str, transport: Transport) -> Vec<u8> {
        let query = query(name, RecordType::A).to_vec().unwrap();
        timeout(Duration::from_secs(20), forward::exchange(self.address, &query, transport)).await.unwrap().unwrap()
    }
}

#[tokio::test]
async fn the_next_answer_uses_the_new_view() {
    for transport in [Transport::Udp, Transport::Tcp] {
        let (lab, mut view) = (Lab::new(&[SILENT]), view());
        assert_reply(&lab.ask("api.prod", transport).await, NoError, &[PROD, REMOTE]);
        add(&mut view, "prod", "api", 1, REMOTE, false);
        lab.server.update(&view);
        assert_reply(&lab.ask("api.prod", transport).await, NoError, &[PROD]);
    }
}

#[tokio::test]
async fn the_first_working_server_of_the_current_file_answers() {
    let expected = mock_reply(&query("A.example", RecordType::A).to_vec().unwrap(), NoError);
    for transport in [Transport::Udp, Transport::Tcp] {
        let lab = Lab::new(&[REFUSING]);
        assert_reply(&lab.ask("A.example", transport).await, ServFail, &[]);
        lab.use_servers(&[OWN, SILENT, REFUSING, WORKING]);
        assert_eq!(lab.ask("A.example", transport).await, expected);
    }
}

#[tokio::test]
async fn a_silent_server_delays_no_local_name() {
    let lab = Lab::new(&[SILENT]);
    let mut external = std::pin::pin!(lab.ask("a.example", Transport::Udp));
    let local = async {
        lab.silent.0.recv_from(&mut [0; 512]).await.unwrap();
        lab.ask("vip.api.prod", Transport::Udp).await
    };
    tokio::select! {
        reply = local => assert_reply(&reply, NoError, &[VIP]),
        _ = &mut external => panic!("the local name waited for the silent server"),
    }
    assert_reply(&external.await, ServFail, &[]);
}

#[tokio::test]
async fn a_dropped_server_closes_its_connections() {
    let lab = Lab::new(&[SILENT]);
    let mut stream = TcpStream::connect(lab.address).await.unwrap();
    lab.ask("api.prod", Transport::Tcp).await;
    drop(lab);
    assert!(timeout(IDLE_TIMEOUT / 2, frame::read(&mut stream)).await.unwrap().is_err());
}

#[test]
fn peers_are_found_before_they_are_ready() {
    let (starting, prepared) = ("10.160.0.35", "10.160.0.36");
    let mut view = view();
    add(&mut view, "prod", "api", 2, prepared, false);
    view.endpoints.get_mut(&starting.parse().unwrap()).unwrap().wanted = true;
    let reply = |view: &NetworkView, name: &str| local_reply(view, PROD, &query(name, RecordType::A), Transport::Udp);
    assert_reply(&reply(&view, "all.api").unwrap(), ResponseCode::NoError, &[PROD, starting, REMOTE]);
    assert_reply(&reply(&view, "2.api").unwrap(), ResponseCode::NoError, &[]);
    assert!(reply(&view, "api-2").is_none(), "only members have this name");

    view.endpoints.values_mut().for_each(|endpoint| endpoint.member = true);
    for name in ["2.api", "api-2", "api-2.prod"] {
        assert_reply(&reply(&view, name).unwrap(), ResponseCode::NoError, &[starting]);
    }
    assert_reply(&reply(&view, "api").unwrap(), ResponseCode::NoError, &[PROD, REMOTE]);
    view.endpoints.remove(&starting.parse().unwrap());
    assert_reply(&reply(&view, "2.api").unwrap(), ResponseCode::NoError, &[prepared]);
}

#[test]
fn replicas_of_a_compose_service_have_numbers() {
    let mut view = view();
    let service = view.services.get_mut(&(name("prod"), name("api"))).unwrap();
    (service.stable, service.aliases) = (true, vec!["shop-api-1".to_owned()]);
    add(&mut view, "prod", "client", 0, "10.160.0.40", true);
    for (name, address) in [("api", VIP), ("shop-api-1", PROD), ("Shop-api-2", REMOTE)] {
        check(&view, "10.160.0.40", name, NoError, &[address]);
    }
    view.services.get_mut(&(name("prod"), name("api"))).unwrap().round_robin = true;
    check(&view, "10.160.0.40", "api", NoError, &[PROD, REMOTE]);
}

#[test]
fn an_internal_network_has_only_the_names_of_its_members() {
    let (mut view, job) = (view(), "10.160.0.98");
    add(&mut view, "prod", "job", 0, job, true);
    view.subnets.get_mut(&subnet_of(job.parse().unwrap())).unwrap().networks.internal = vec!["back".to_owned()];
    check(&view, job, "job", NoError, &[job]);
    for name in ["api", "api.prod", "Web.v2.Test.EU", "www.example.test"] {
        check(&view, job, name, NXDomain, &[]);
    }
    check(&view, PROD, "job.prod.ring.internal", NXDomain, &[]);
}
