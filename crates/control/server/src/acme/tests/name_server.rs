//! Name servers on loopback addresses. The first one is also the resolver.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};

use hickory_proto::op::{Message, OpCode};
use hickory_proto::rr::rdata::{A, CNAME, NS, SOA, TXT};
use hickory_proto::rr::{Name, RData, Record, RecordType};
use tokio::net::UdpSocket;

fn name(text: &str) -> Name {
    Name::from_ascii(format!("{text}.")).unwrap()
}

/// `ns1.test` and `ns2.test`, which both serve the zones `a.test` and `b.test`.
pub(super) struct NameServers {
    pub(super) resolver: SocketAddr,
    records: [Arc<Mutex<Vec<Record>>>; 2],
}

impl NameServers {
    pub(super) async fn start() -> Self {
        let first = UdpSocket::bind("127.0.53.1:0").await.unwrap();
        let resolver = first.local_addr().unwrap();
        let second = UdpSocket::bind(("127.0.53.2", resolver.port())).await.unwrap();
        let servers = Self { resolver, records: Default::default() };
        for (socket, records) in [first, second].into_iter().zip(&servers.records) {
            tokio::spawn(serve(socket, records.clone()));
        }
        for number in 1..=2 {
            let server = format!("ns{number}.test");
            servers.add(&[0], &server, RData::A(A(Ipv4Addr::new(127, 0, 53, number))));
            for zone in ["a.test", "b.test"] {
                servers.add(&[0], zone, RData::NS(NS(name(&server))));
            }
        }
        servers
    }

    fn add(&self, servers: &[usize], owner: &str, data: RData) {
        for server in servers {
            self.records[*server].lock().unwrap().push(Record::from_rdata(name(owner), 1, data.clone()));
        }
    }

    pub(super) fn add_address(&self, owner: &str, address: [u8; 4]) {
        self.add(&[0, 1], owner, RData::A(A(address.into())));
    }

    pub(super) fn add_subzone(&self, apex: &str) {
        self.add(&[0, 1], apex, RData::SOA(SOA::new(name("ns1.test"), name("admin.test"), 1, 1, 1, 1, 1)));
    }

    pub(super) fn add_text(&self, server: usize, owner: &str, value: &str) {
        self.add(&[server], owner, RData::TXT(TXT::try_from(value.to_owned()).unwrap()));
    }

    /// `target` has its labels as bytes, so that they can be unusual.
    pub(super) fn add_alias(&self, owner: &str, target: &str) {
        self.add(&[0, 1], owner, RData::CNAME(CNAME(Name::from_labels(target.split('.').map(str::as_bytes)).unwrap())));
    }
}

async fn serve(socket: UdpSocket, records: Arc<Mutex<Vec<Record>>>) {
    let mut bytes = [0; 512];
    while let Ok((length, peer)) = socket.recv_from(&mut bytes).await {
        let request = Message::from_vec(&bytes[..length]).unwrap();
        let (query, records) = (&request.queries[0], records.lock().unwrap().clone());
        let exists = records.iter().any(|record| record.name == *query.name());
        let owner = if exists { query.name().clone() } else { query.name().clone().into_wildcard() };
        let mut reply = Message::response(request.metadata.id, OpCode::Query);
        reply.metadata.authoritative = true;
        reply.add_query(query.clone());
        for record in records.into_iter().filter(|record| record.name == owner) {
            if [query.query_type(), RecordType::CNAME].contains(&record.data.record_type()) {
                reply.add_answer(Record::from_rdata(query.name().clone(), 1, record.data));
            }
        }
        socket.send_to(&reply.to_vec().unwrap(), peer).await.unwrap();
    }
}
