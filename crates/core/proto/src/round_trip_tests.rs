//! Property tests: encoded values decode to the same value, and no input causes a panic.

use std::convert::Infallible;

use proptest::collection::vec;
use proptest::prelude::*;
use ring_state::{Command, Entry, Event, InstanceReport, Reply, Row, RowKey, RowReader, Table};
use ring_types::{ExitStatus, NodeInfo, Specification};

use crate::Wire;
use crate::rows::{decode_row, encode_key, encode_row};
use crate::testing::{Sample, Source, any_of};

macro_rules! returns_unchanged {
    ($($test:ident: $type:ty;)*) => {$(
        proptest! {
            #[test]
            fn $test(value in any_of::<$type>()) {
                prop_assert_eq!(<$type>::decode(&value.encode()), Ok(value));
            }
        }
    )*};
}

returns_unchanged! {
    a_specification_returns_unchanged: Specification;
    network_update_returns_unchanged: ring_types::network::NetworkUpdate;
    tunnel_status_returns_unchanged: ring_types::network::TunnelStatus;
    ingress_command_returns_unchanged: ring_state::IngressCommand;
    ingress_update_returns_unchanged: ring_types::ingress::IngressUpdate;
    ingress_status_returns_unchanged: ring_types::ingress::IngressStatus;
    traffic_report_returns_unchanged: ring_types::ingress::TrafficReport;
    cluster_traffic_returns_unchanged: ring_types::ingress::ClusterTraffic;
    node_info_returns_unchanged: NodeInfo;
    an_exit_status_returns_unchanged: ExitStatus;
    a_report_returns_unchanged: InstanceReport;
    a_command_returns_unchanged: Command;
    an_entry_returns_unchanged: Entry;
    a_reply_returns_unchanged: Reply;
}

impl<T: Sample> RowReader<T, Infallible> for Source<'_> {
    fn read(&mut self) -> Result<T, Infallible> {
        Ok(T::sample(self))
    }
}

impl Sample for Row {
    fn sample(source: &mut Source<'_>) -> Self {
        let table = *source.one_of(&Table::ALL);
        let Ok(row) = Self::read::<_, Infallible>(table, source);
        row
    }
}

/// Invalid input: random bytes, and messages with removed, changed or added bytes.
fn invalid_bytes() -> impl Strategy<Value = Vec<u8>> {
    let whole = prop_oneof![
        any_of::<Entry>().prop_map(|entry| entry.encode()),
        any_of::<Row>().prop_map(|row| encode_row(&row)),
        any_of::<Reply>().prop_map(|reply| reply.encode()),
    ];
    let bent = (whole, any::<prop::sample::Index>(), any::<u8>(), any::<bool>());
    prop_oneof![
        vec(any::<u8>(), 0..300),
        bent.prop_map(|(mut bytes, at, byte, cut)| {
            let at = at.index(bytes.len() + 1);
            if cut {
                bytes.truncate(at);
            } else {
                bytes.splice(at..(at + 1).min(bytes.len()), [byte]);
            }
            bytes
        }),
    ]
}

/// True if decoding rejects the bytes, or returns a value that can be encoded and decoded again.
fn decodes_safely<T: Wire + PartialEq>(bytes: &[u8]) -> bool {
    match T::decode(bytes) {
        Ok(value) => T::decode(&value.encode()) == Ok(value),
        Err(_) => true,
    }
}

proptest! {
    #[test]
    fn a_row_returns_unchanged(row in any_of::<Row>()) {
        prop_assert_eq!(decode_row(row.key().table(), &encode_row(&row)), Ok(row));
    }

    #[test]
    fn no_bytes_make_a_reader_panic(bytes in invalid_bytes()) {
        prop_assert!(decodes_safely::<Entry>(&bytes));
        prop_assert!(decodes_safely::<Command>(&bytes));
        prop_assert!(decodes_safely::<Reply>(&bytes));
        prop_assert!(decodes_safely::<Specification>(&bytes));
        prop_assert!(decodes_safely::<InstanceReport>(&bytes));
        prop_assert!(decodes_safely::<NodeInfo>(&bytes));
        for table in Table::ALL {
            if let Ok(row) = decode_row(table, &bytes) {
                prop_assert_eq!(decode_row(table, &encode_row(&row)), Ok(row));
            }
        }
    }

    #[test]
    fn keys_sort_like_their_bytes(a in any_of::<Row>(), b in any_of::<Row>()) {
        let (a, b) = (a.key(), b.key());
        if a.table() == b.table() {
            prop_assert_eq!(a.cmp(&b), encode_key(&a).cmp(&encode_key(&b)));
        }
    }

    #[test]
    fn event_keys_sort_by_deployment_then_number(a in any_of::<Event>(), b in any::<u64>()) {
        let (first, second) = (RowKey::Event(a.deployment, a.id), RowKey::Event(a.deployment, b));
        prop_assert_eq!(first.cmp(&second), encode_key(&first).cmp(&encode_key(&second)));
    }
}
