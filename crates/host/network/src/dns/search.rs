//! Tries the search domains of the host for a name without a dot.
//!
//! Docker sets `ndots:0` in its containers, and musl then ignores all search domains. So the name server applies them.

use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::rdata::CNAME;
use hickory_proto::rr::{Name, RData, Record, RecordType};

/// The query for one search domain.
pub(super) struct Candidate {
    original: Query,
    name: Name,
    pub(super) query: Vec<u8>,
}

/// The candidates in the order of the domains. None unless the query asks for the address of a name without a dot.
pub(super) fn candidates(query: &[u8], domains: &[String]) -> Vec<Candidate> {
    let Ok(request) = Message::from_vec(query) else { return Vec::new() };
    let is_short = |one: &&Query| one.name.iter().count() == 1 && matches!(one.query_type, RecordType::A | RecordType::AAAA);
    let Some(original) = request.queries.first().filter(is_short) else { return Vec::new() };
    let with_domain = |domain: &String| {
        let name = original.name.clone().append_domain(&Name::from_ascii(domain).ok()?).ok()?;
        let mut request = request.clone();
        request.queries = vec![Query::query(name.clone(), original.query_type)];
        Some(Candidate { original: original.clone(), name, query: request.to_vec().ok()? })
    };
    domains.iter().filter_map(with_domain).collect()
}

impl Candidate {
    /// The reply for the client, in which the short name is an alias. None if the name does not exist in this domain.
    pub(super) fn answer(&self, reply: &[u8]) -> Option<Vec<u8>> {
        let mut reply = Message::from_vec(reply).ok().filter(|reply| reply.response_code == ResponseCode::NoError)?;
        reply.queries = vec![self.original.clone()];
        reply.answers.insert(0, Record::from_rdata(self.original.name.clone(), 0, RData::CNAME(CNAME(self.name.clone()))));
        // The alias is no signed record, and needs space in the datagram.
        reply.metadata.authentic_data = false;
        reply.authorities.clear();
        reply.additionals.clear();
        reply.to_vec().ok()
    }
}

#[cfg(test)]
mod tests {
    use hickory_proto::op::{MessageType, OpCode};
    use hickory_proto::rr::rdata::A;

    use super::*;

    fn candidates_of(name: &str, kind: RecordType) -> Vec<Candidate> {
        let mut query = Message::new(7, MessageType::Query, OpCode::Query);
        query.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
        candidates(&query.to_vec().unwrap(), &["a.test".to_owned(), "b.test".to_owned()])
    }

    #[test]
    fn a_short_name_becomes_an_alias_of_its_first_existing_form() {
        assert!(candidates_of("db.other.", RecordType::A).is_empty() && candidates_of("com.", RecordType::NS).is_empty());
        let all = candidates_of("db.", RecordType::A);
        assert_eq!(all.iter().map(|one| one.name.to_string()).collect::<Vec<_>>(), ["db.a.test.", "db.b.test."]);
        let mut reply = Message::from_vec(&all[0].query).unwrap();
        reply.metadata.message_type = MessageType::Response;
        reply.answers.push(Record::from_rdata(all[0].name.clone(), 5, RData::A(A::new(192, 0, 2, 1))));
        let answer = Message::from_vec(&all[0].answer(&reply.to_vec().unwrap()).unwrap()).unwrap();
        let data: Vec<_> = answer.answers.iter().map(|record| record.data.to_string()).collect();
        assert_eq!(
            (answer.id, answer.queries[0].name.to_string(), data.join(" ")),
            (7, "db.".into(), "db.a.test. 192.0.2.1".into())
        );
        reply.metadata.response_code = ResponseCode::NXDomain;
        assert_eq!(all[0].answer(&reply.to_vec().unwrap()), None);
    }
}
