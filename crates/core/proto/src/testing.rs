//! Random values for property tests. They are generated from bytes, so that proptest can shrink the values by shrinking the
//! bytes.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use ring_types::{
    ClusterIncarnation, Cpu, DataFormat, Epoch, EventFilter, Generation, KeyId, MemberId, Memory, Name, Revision, Span, Timestamp,
};
use uuid::Uuid;

/// The bytes from which a sample is generated. After the last byte, the source returns zeros, which give the smallest values.
pub(crate) struct Source<'a>(&'a [u8]);

impl Source<'_> {
    fn bytes<const N: usize>(&mut self) -> [u8; N] {
        let (head, rest) = self.0.split_at(N.min(self.0.len()));
        self.0 = rest;
        let mut bytes = [0; N];
        bytes[..head.len()].copy_from_slice(head);
        bytes
    }

    fn below(&mut self, limit: usize) -> usize {
        usize::from(self.bytes::<1>()[0]) % limit
    }

    /// A random element of `choices`.
    pub(crate) fn one_of<'c, T>(&mut self, choices: &'c [T]) -> &'c T {
        &choices[self.below(choices.len())]
    }

    /// A number of random length. Small and very large numbers are equally frequent.
    fn number(&mut self) -> u64 {
        let width = self.below(9) as u32 * 8;
        let bits = u64::from_le_bytes(self.bytes());
        if width == 0 { 0 } else { bits >> (64 - width) }
    }
}

/// A type with random values for tests.
pub(crate) trait Sample: Sized + 'static {
    fn sample(source: &mut Source<'_>) -> Self;
}

/// Random values of a type.
pub(crate) fn any_of<T: Sample + std::fmt::Debug>() -> impl Strategy<Value = T> {
    vec(any::<u8>(), 0..2000).prop_map(|bytes| T::sample(&mut Source(&bytes)))
}

macro_rules! sample {
    ($($type:ty: $make:expr;)*) => {$(
        impl Sample for $type {
            fn sample(source: &mut Source<'_>) -> Self {
                let make: fn(&mut Source<'_>) -> Self = $make;
                make(source)
            }
        }
    )*};
}

sample! {
    bool: |s| s.below(2) == 1;
    u16: |s| s.number() as u16;
    u32: |s| s.number() as u32;
    i64: |s| s.number() as i64;
    i32: |s| s.number() as i32;
    u64: |s| s.number();
    u8: |s| s.bytes::<1>()[0];
    [u8; 32]: |s| s.bytes();
    std::net::Ipv4Addr: |s| s.bytes::<4>().into();
    std::net::SocketAddr: |s| s.one_of(&["192.0.2.1:3032", "[2001:db8::1]:1"]).parse().unwrap();
    ring_types::network::Ipv4Net: |s| Self::new_assert(s.bytes::<4>().into(), s.below(33) as u8);
    ring_types::ingress::IpNet: |s| s.one_of(&["192.0.2.0/24", "2001:db8::/32"]).parse().unwrap();
    ring_types::ingress::PortSet: |s| s.one_of(&["none", "25,1024-65535"]).parse().unwrap();
    Timestamp: |s| Self(s.number() as i64);
    Span: |s| Self(s.number());
    ring_types::ErrorRate: |s| Self(s.number() as u32);
    ring_types::network::HostSuffix: |s| Self(s.number() as u32);
    Cpu: |s| Self(s.number());
    Memory: |s| Self(s.number());
    MemberId: |s| Self(s.number());
    ClusterIncarnation: |s| Self(s.number());
    KeyId: |s| Self(s.number());
    DataFormat: |s| Self::of(s.number() as u32);
    Epoch: |s| Self(s.number());
    Generation: |s| Self(s.number());
    Revision: |s| Self(s.number());
    ring_types::Reason: |s| *s.one_of(Self::ALL);
    EventFilter: |s| s.one_of(&EventFilter::known()).parse().unwrap();
    String: |s| (*s.one_of(&["", "a", "web", "ü\u{0}\n", "node", "registry.example/x:1"])).to_owned();
    Box<str>: |s| String::sample(s).into();
    Name: |s| s.one_of(&["0", "web", "A-b_c.9"]).parse().unwrap();
}

macro_rules! uuid_ids {
    ($($(#[$doc:meta])* $id:ident;)*) => {
        sample! { $(ring_types::$id: |s| Self(Uuid::from_bytes(s.bytes()));)* }
    };
}
ring_types::with_uuid_ids!(uuid_ids);

impl<T: Sample> Sample for Option<T> {
    fn sample(source: &mut Source<'_>) -> Self {
        bool::sample(source).then(|| T::sample(source))
    }
}

impl<T: Sample> Sample for Vec<T> {
    fn sample(source: &mut Source<'_>) -> Self {
        (0..source.below(4)).map(|_| T::sample(source)).collect()
    }
}

impl<K: Sample + Ord, T: Sample> Sample for BTreeMap<K, T> {
    fn sample(source: &mut Source<'_>) -> Self {
        (0..source.below(4)).map(|_| (K::sample(source), T::sample(source))).collect()
    }
}

impl<T: Sample> Sample for Arc<T> {
    fn sample(source: &mut Source<'_>) -> Self {
        Self::new(T::sample(source))
    }
}

impl<T: Sample> Sample for Box<T> {
    fn sample(source: &mut Source<'_>) -> Self {
        Self::new(T::sample(source))
    }
}
