//! Finds the place of a challenge in the DNS, and asks its name servers for the value.
//!
//! Only authoritative servers get queries for the name of a challenge. A resolver would cache that the record is missing, and a
//! private ACME service can use the same resolver.

mod query;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use futures::future::join_all;
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{Name, RData, Record, RecordType};

use crate::acme::failure::{Failure, Kind};
use crate::acme::probe::{is_forbidden, is_public};
use query::ask;

pub(crate) const DNS_PORT: u16 = 53;
const RESOLV_CONF: &str = "/etc/resolv.conf";
const MAX_RESOLVERS: usize = 3;
/// CNAME records and delegations on the way to a challenge.
const MAX_STEPS: usize = 10;
/// Further name servers of a zone get no query.
const MAX_SERVERS: usize = 16;
/// Further addresses of a name server get no query.
const MAX_ADDRESSES: usize = 8;
const CHECK_DNS: &str = "check the NS records of the zone, and that the control nodes reach its name servers on port 53; with \
    split DNS, name a resolver with the view of the ACME service: `ring ingress dns-zone add --resolver ADDRESS --replace`";

/// The name of a TXT record, and the zone that contains it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) name: String,
    pub(crate) zone: String,
}

/// The name servers of a zone, by their answers for one value.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Spread {
    pub(crate) complete: Vec<String>,
    /// At least one address answers without the value.
    pub(crate) behind: Vec<String>,
    /// No address gives an authoritative answer.
    pub(crate) silent: Vec<String>,
}

struct Zone {
    name: Name,
    servers: Vec<(Name, Vec<SocketAddr>)>,
}

pub(crate) struct Dns {
    resolvers: Vec<SocketAddr>,
    /// The port of name servers. Only tests use another one than [`DNS_PORT`].
    port: u16,
}

impl Dns {
    pub(crate) async fn new(resolver: Option<SocketAddr>, port: u16) -> Self {
        let resolvers = match resolver {
            Some(resolver) => vec![resolver],
            None => system_resolvers(&tokio::fs::read_to_string(RESOLV_CONF).await.unwrap_or_default()),
        };
        Self { resolvers, port }
    }

    /// The place at which the ACME service looks for the challenge of a host.
    pub(crate) async fn locate(&self, host: &str) -> Result<Place, Failure> {
        let mut name = parse(&format!("_acme-challenge.{}", host.trim_start_matches("*.")))?;
        let mut zone = self.zone_of(name.base_name()).await?;
        for _ in 0..MAX_STEPS {
            let reply = ask_zone(&zone, &name).await?;
            if !reply.metadata.authoritative {
                zone = self.zone(&reply.authorities).await;
                continue;
            }
            match alias(&reply, &name) {
                Some(target) if !is_from_wildcard(&zone, &name, &target).await? => {
                    zone = self.zone_of(target.base_name()).await?;
                    name = target;
                }
                _ => {
                    return Ok(Place {
                        name: hook_argument(&name)?,
                        zone: hook_argument(apex(&reply, &name).unwrap_or(&zone.name))?,
                    });
                }
            }
        }
        let message = format!("the challenge of {host} has more than {MAX_STEPS} CNAME records and delegations");
        Err(Failure::new(Kind::NameCheck, message, "remove the loop, or point the first CNAME record to the last name"))
    }

    /// Whether a wildcard record with a public address would match the host.
    pub(crate) async fn has_public_wildcard(&self, host: &str) -> Result<bool, Failure> {
        Ok(self.addresses(&random_sibling(&parse(host)?)?).await.iter().any(|address| is_public(address.ip())))
    }

    /// Asks all addresses of all name servers for a value.
    pub(crate) async fn spread(&self, place: &Place, value: &str) -> Result<Spread, Failure> {
        let (name, zone) = (parse(&place.name)?, self.zone_of(parse(&place.zone)?).await?);
        let has_value = |record: &Record| {
            record.name == name && matches!(&record.data, RData::TXT(text) if text.txt_data.concat() == value.as_bytes())
        };
        let replies =
            zone.servers.iter().map(|(_, all)| join_all(all.iter().map(|one| ask(*one, &name, RecordType::TXT, false))));
        let mut spread = Spread::default();
        for ((server, _), replies) in zone.servers.iter().zip(join_all(replies).await) {
            // One answer is enough for a server, because the leader can lack IPv6.
            let replies: Vec<_> = replies.into_iter().flatten().filter(|reply| reply.metadata.authoritative).collect();
            let group = if replies.is_empty() {
                &mut spread.silent
            } else if replies.iter().all(|reply| reply.answers.iter().any(has_value)) {
                &mut spread.complete
            } else {
                &mut spread.behind
            };
            group.push(text(server));
        }
        Ok(spread)
    }

    /// The nearest zone at or above a name.
    async fn zone_of(&self, start: Name) -> Result<Zone, Failure> {
        let mut name = start.clone();
        while !name.is_root() {
            // The answer for an alias contains the name servers of its target.
            let own: Vec<_> = self.resolve(&name, RecordType::NS).await?.into_iter().filter(|one| one.name == name).collect();
            if own.iter().any(|record| matches!(record.data, RData::NS(_))) {
                return Ok(self.zone(&own).await);
            }
            name = name.base_name();
        }
        Err(Failure::new(Kind::NameCheck, format!("the resolver knows no name servers for {}", text(&start)), CHECK_DNS))
    }

    /// The zone of some NS records, with the addresses of its servers.
    async fn zone(&self, records: &[Record]) -> Zone {
        let server = |record: &Record| if let RData::NS(server) = &record.data { Some(server.0.clone()) } else { None };
        let name = records.iter().find(|record| server(record).is_some()).map_or_else(Name::root, |record| record.name.clone());
        let names: BTreeSet<Name> = records.iter().filter_map(server).collect();
        let servers = names.into_iter().take(MAX_SERVERS).map(|name| async move {
            let addresses = self.addresses(&name).await;
            (name, addresses)
        });
        Zone { name, servers: join_all(servers).await }
    }

    async fn addresses(&self, name: &Name) -> Vec<SocketAddr> {
        let found = join_all([RecordType::A, RecordType::AAAA].map(|kind| self.resolve(name, kind))).await;
        let addresses = found.into_iter().flatten().flatten().filter_map(|record| record.data.ip_addr());
        addresses.filter(|ip| !is_forbidden(*ip)).take(MAX_ADDRESSES).map(|ip| SocketAddr::new(ip, self.port)).collect()
    }

    /// The records from the first resolver that has a result. An error code counts as no records.
    async fn resolve(&self, name: &Name, kind: RecordType) -> Result<Vec<Record>, Failure> {
        let mut has_reply = false;
        for resolver in &self.resolvers {
            match ask(*resolver, name, kind, true).await {
                Some(reply) if has_result(&reply) => return Ok(reply.answers),
                reply => has_reply |= reply.is_some(),
            }
        }
        if has_reply {
            return Ok(Vec::new());
        }
        let tried: Vec<_> = self.resolvers.iter().map(ToString::to_string).collect();
        let next_step =
            "check /etc/resolv.conf of the control nodes, or run `ring ingress dns-zone add --resolver ADDRESS --replace`";
        Err(Failure::new(Kind::NameCheck, format!("no resolver answers the leader (tried: {})", tried.join(", ")), next_step))
    }
}

/// The first reply that is authoritative, or delegates the name to a subzone. Unlike one for TXT, a reply for SOA names
/// its zone also while the name has a value.
async fn ask_zone(zone: &Zone, name: &Name) -> Result<Message, Failure> {
    let delegates = |record: &Record| {
        matches!(record.data, RData::NS(_)) && record.name.zone_of(name) && record.name.num_labels() > zone.name.num_labels()
    };
    let queries: Vec<_> = zone
        .servers
        .iter()
        .flat_map(|(_, addresses)| addresses)
        .map(|address| {
            Box::pin(async move {
                let reply = ask(*address, name, RecordType::SOA, false).await;
                reply.filter(|reply| reply.metadata.authoritative || reply.authorities.iter().any(delegates)).ok_or(())
            })
        })
        .collect();
    if !queries.is_empty()
        && let Ok((reply, _)) = futures::future::select_ok(queries).await
    {
        return Ok(reply);
    }
    let servers: Vec<_> = zone.servers.iter().map(|(server, _)| text(server)).collect();
    let message = format!("no name server of {} answers for {} (tried: {})", text(&zone.name), text(name), servers.join(", "));
    Err(Failure::new(Kind::NameCheck, message, CHECK_DNS))
}

/// A record such as `*.example.com CNAME cdn.example.net` also matches the name of a challenge, until the hook creates that name.
async fn is_from_wildcard(zone: &Zone, name: &Name, target: &Name) -> Result<bool, Failure> {
    let sibling = random_sibling(name)?;
    Ok(*name != zone.name && alias(&ask_zone(zone, &sibling).await?, &sibling).as_ref() == Some(target))
}

/// A server that also has the subzone answers from it without a delegation.
fn apex<'a>(reply: &'a Message, name: &Name) -> Option<&'a Name> {
    // The authority of an alias is that of its target.
    let mut records = reply.answers.iter().chain(&reply.authorities).filter(|_| alias(reply, name).is_none());
    records.find(|record| matches!(record.data, RData::SOA(_)) && record.name.zone_of(name)).map(|record| &record.name)
}

fn random_sibling(name: &Name) -> Result<Name, Failure> {
    parse(&format!("_ring-{:08x}.{}", rand::random::<u32>(), text(&name.base_name())))
}

fn alias(reply: &Message, name: &Name) -> Option<Name> {
    reply.answers.iter().find_map(|record| match &record.data {
        RData::CNAME(target) if record.name == *name => Some(target.0.clone()),
        _ => None,
    })
}

fn has_result(reply: &Message) -> bool {
    matches!(reply.metadata.response_code, ResponseCode::NoError | ResponseCode::NXDomain)
}

fn parse(name: &str) -> Result<Name, Failure> {
    let invalid = |error| Failure::new(Kind::NameCheck, format!("{name} is no DNS name: {error}"), "use a shorter host");
    Name::from_ascii(format!("{name}.")).map_err(invalid)
}

fn text(name: &Name) -> String {
    name.to_ascii().trim_end_matches('.').to_ascii_lowercase()
}

/// Hooks put the name into commands and URLs, and a CNAME record can contain any byte.
fn hook_argument(name: &Name) -> Result<String, Failure> {
    let text = text(name);
    if text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)) && !text.starts_with('-') {
        return Ok(text);
    }
    let next_step = "point the CNAME record of the challenge to a name with only letters, digits, '-' and '_'";
    Err(Failure::new(Kind::NameCheck, format!("the challenge leads to the unusable name {text}"), next_step))
}

fn system_resolvers(resolv_conf: &str) -> Vec<SocketAddr> {
    let addresses = resolv_conf.lines().filter_map(|line| line.strip_prefix("nameserver")?.split_whitespace().next());
    addresses.filter_map(|text| text.parse::<IpAddr>().ok()).take(MAX_RESOLVERS).map(|ip| SocketAddr::new(ip, DNS_PORT)).collect()
}
