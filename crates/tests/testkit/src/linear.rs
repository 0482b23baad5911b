//! Checks whether one order explains the operations of several clients on a register (linearizability).
//!
//! The check uses the algorithm of Wing and Gong with the cache of Lowe, from `todc-utils`.
//!
//! A write with an unknown result can happen at any time after its request, or never. The check treats it as the last operation
//! to end. If no client read its value, the check ignores the write. It cannot matter, because each value is written only once.

use std::collections::BTreeSet;

use todc_utils::linearizability::history::Action::{Call, Response};
use todc_utils::linearizability::{WGLChecker, history::History};
use todc_utils::specifications::Specification;

/// An operation on the register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegisterOperation {
    /// A write. Each value is written only once.
    Write(u64),
    /// A read with the returned value.
    Read(u64),
}

/// An operation of a client. All clients use the same clock.
#[derive(Clone, Copy, Debug)]
pub struct Operation {
    /// The time of the request.
    pub call: u64,
    /// The time of the response. None for a write with an unknown result.
    pub answer: Option<u64>,
    pub deed: RegisterOperation,
}

struct Register;

impl Specification for Register {
    type State = Option<u64>;
    type Operation = RegisterOperation;

    fn init() -> Self::State {
        None
    }

    fn apply(deed: &RegisterOperation, state: &Self::State) -> (bool, Self::State) {
        match deed {
            RegisterOperation::Write(value) => (true, Some(*value)),
            RegisterOperation::Read(value) => (*state == Some(*value), *state),
        }
    }
}

/// Returns true if one order explains all operations on one register. The first operation creates the register.
pub fn is_linearizable(operations: &[Operation]) -> bool {
    let seen: BTreeSet<u64> =
        operations.iter().filter_map(|one| if let RegisterOperation::Read(v) = one.deed { Some(v) } else { None }).collect();
    let counts = |one: &&Operation| match one.deed {
        RegisterOperation::Write(value) => one.answer.is_some() || seen.contains(&value),
        RegisterOperation::Read(_) => one.answer.is_some(),
    };
    let mut steps = Vec::new();
    for (client, one) in operations.iter().filter(counts).enumerate() {
        // At the same time, a request comes before a response. This allows more orders.
        steps.push(((one.call, 0), client, Call(one.deed)));
        steps.push(((one.answer.unwrap_or(u64::MAX), 1), client, Response(one.deed)));
    }
    steps.sort_by_key(|(at, ..)| *at);
    let actions: Vec<_> = steps.into_iter().map(|(_, client, action)| (client, action)).collect();
    actions.is_empty() || WGLChecker::<Register>::is_linearizable(History::from_actions(actions))
}

#[cfg(test)]
mod tests {
    use super::RegisterOperation::{Read, Write};
    use super::*;

    fn history(all: &[(u64, u64, RegisterOperation)]) -> Vec<Operation> {
        let one = |&(call, answer, deed)| Operation { call, answer: (answer > 0).then_some(answer), deed };
        all.iter().map(one).collect()
    }

    /// Each operation has the times of its request and its response. A response at 0 means an unknown result.
    #[test]
    fn linearizable_histories_are_accepted() {
        let good: [&[(u64, u64, RegisterOperation)]; 6] = [
            &[(0, 1, Write(1)), (2, 3, Read(1))],
            // The writes overlap, so both orders are possible, and each read matches one of them.
            &[(0, 1, Write(1)), (2, 9, Write(2)), (3, 4, Read(1)), (5, 6, Read(2))],
            &[(0, 1, Write(1)), (2, 9, Write(2)), (2, 9, Write(3)), (3, 4, Read(3)), (5, 6, Read(2)), (10, 11, Read(2))],
            // The second write has an unknown result. It was applied late.
            &[(0, 1, Write(1)), (2, 0, Write(2)), (3, 4, Read(1)), (50, 51, Read(2))],
            // The second write was not applied, or no client read it.
            &[(0, 1, Write(1)), (2, 0, Write(2)), (3, 4, Read(1)), (50, 51, Read(1))],
            &[],
        ];
        for operations in good {
            assert!(is_linearizable(&history(operations)), "{operations:?}");
        }
    }

    #[test]
    fn non_linearizable_histories_are_rejected() {
        type Said = (&'static str, &'static [(u64, u64, RegisterOperation)]);
        let bad: [Said; 6] = [
            ("a stale read", &[(0, 1, Write(1)), (2, 3, Write(2)), (4, 5, Read(1))]),
            ("a lost write", &[(0, 1, Write(1)), (2, 3, Write(2)), (4, 5, Read(2)), (6, 7, Read(1))]),
            ("new, then old again", &[(0, 1, Write(1)), (2, 9, Write(2)), (3, 4, Read(2)), (5, 6, Read(1))]),
            ("a value before its write", &[(0, 1, Write(1)), (2, 3, Read(2)), (4, 5, Write(2))]),
            ("a write that is undone", &[(0, 1, Write(1)), (2, 0, Write(2)), (3, 4, Read(2)), (5, 6, Read(1))]),
            (
                "two reads with contradicting orders",
                &[(0, 1, Write(1)), (2, 20, Write(2)), (2, 20, Write(3)), (3, 4, Read(2)), (5, 6, Read(3)), (7, 8, Read(2))],
            ),
        ];
        for (what, operations) in bad {
            assert!(!is_linearizable(&history(operations)), "{what}");
        }
    }

    #[test]
    fn a_long_history_is_checked() {
        let mut long: Vec<_> = (0..200_u64).map(|n| (n * 10, n * 10 + 25, Write(n))).collect();
        long.extend((2..200_u64).map(|n| (n * 10 + 6, n * 10 + 9, Read(n))));
        assert!(is_linearizable(&history(&long)));
        long.push((3000, 3001, Read(5)));
        assert!(!is_linearizable(&history(&long)));
    }
}
