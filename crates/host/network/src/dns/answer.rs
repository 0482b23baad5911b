//! Decodes a query and encodes its local answer.

use std::net::IpAddr;

use hickory_proto::op::{Edns, Header, Message, MessageType, OpCode, ResponseCode};
use hickory_proto::rr::rdata::{A, PTR};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use hickory_proto::serialize::binary::{BinDecodable, BinEncodable, BinEncoder};
use rand::seq::SliceRandom;

use super::Transport;
use super::zone::{Client, Lookup, Zone};

const MAX_UDP_REPLY: u16 = 1232;
/// Larger services answer with a random selection.
const MAX_ADDRESSES: usize = 100;

pub(super) enum Decision {
    Reply(Vec<u8>),
    /// The servers of the host answer. If they fail, the client receives `failure`.
    Forward {
        failure: Vec<u8>,
    },
}

/// None if the message gets no reply.
pub(super) fn decide(zone: &Zone, source: IpAddr, bytes: &[u8], transport: Transport) -> Option<Decision> {
    let header = Header::from_bytes(bytes).ok().filter(|header| header.message_type == MessageType::Query)?;
    let mut reply = Message::error_msg(header.id, header.op_code, ResponseCode::FormErr);
    reply.metadata.recursion_desired = header.recursion_desired;
    reply.metadata.recursion_available = true;
    // The decoder allocates memory for the announced records, so the counts are checked first.
    let counts = &header.counts;
    let plausible = counts.queries == 1 && counts.answers.max(counts.authorities).max(counts.additionals) <= 2;
    let Some(Ok(request)) = plausible.then(|| Message::from_vec(bytes)) else {
        return reply.to_vec().ok().map(Decision::Reply);
    };
    let query = request.queries.first()?;
    reply.add_query(query.clone());
    if request.edns.is_some() {
        let mut edns = Edns::new();
        edns.set_max_payload(MAX_UDP_REPLY);
        reply.set_edns(edns);
    }
    let name = query.name.iter().map(String::from_utf8_lossy).collect::<Vec<_>>().join(".");
    let client = zone.client(source);
    reply.metadata.response_code = match client.map(|client| zone.lookup(client, &name)) {
        None => ResponseCode::Refused,
        // The servers of the host may trust its address, so they receive no updates and no requests for a zone transfer.
        _ if header.op_code != OpCode::Query => ResponseCode::NotImp,
        _ if matches!(query.query_type, RecordType::AXFR | RecordType::IXFR) => ResponseCode::Refused,
        // Podman's own server has these names. A container asks it only after an error of this server.
        Some(Lookup::External) if name.ends_with(".dns.podman") => ResponseCode::Refused,
        Some(Lookup::External) if !client.is_some_and(Client::may_leave) => ResponseCode::NXDomain,
        Some(Lookup::External) => {
            reply.metadata.response_code = ResponseCode::ServFail;
            return Some(Decision::Forward { failure: reply.to_vec().ok()? });
        }
        _ if request.version() > 0 => ResponseCode::BADVERS,
        _ if query.query_class != DNSClass::IN => ResponseCode::Refused,
        Some(lookup) => {
            // Negative answers have no SOA record, so resolvers do not cache them (RFC 2308).
            let code = if matches!(lookup, Lookup::Missing) { ResponseCode::NXDomain } else { ResponseCode::NoError };
            reply.metadata.authoritative = true;
            let data = records(lookup, query.query_type);
            reply.answers = data.into_iter().map(|data| Record::from_rdata(query.name.clone(), 0, data)).collect();
            code
        }
    };
    let limit = if transport == Transport::Udp { request.max_payload().min(MAX_UDP_REPLY) } else { u16::MAX };
    encode(&reply, limit).map(Decision::Reply)
}

fn records(lookup: Lookup, kind: RecordType) -> Vec<RData> {
    match (lookup, kind) {
        (Lookup::Addresses(mut addresses), RecordType::A | RecordType::ANY) => {
            addresses.shuffle(&mut rand::rng());
            addresses.into_iter().take(MAX_ADDRESSES).map(|address| RData::A(A(address))).collect()
        }
        (Lookup::Pointer(name), RecordType::PTR | RecordType::ANY) => {
            Name::from_labels(name.split('.').map(str::as_bytes)).into_iter().map(|name| RData::PTR(PTR(name))).collect()
        }
        _ => Vec::new(),
    }
}

/// A truncated reply keeps the records that fit, because some resolvers cannot use TCP.
fn encode(reply: &Message, limit: u16) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut encoder = BinEncoder::new(&mut bytes);
    encoder.set_max_size(limit);
    reply.emit(&mut encoder).ok()?;
    Some(bytes)
}
