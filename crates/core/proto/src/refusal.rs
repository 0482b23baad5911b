//! Conversion of refusals. A message has either a finished text or a reason.

use ring_state::{AuditRefusal, Explanation, Refusal, RefusalReason};

use crate::field::At;
use crate::state::v1 as wire;
use crate::{Wire, WireError};

fn put_explanation(explanation: &Explanation) -> (String, Option<wire::RefusalReason>) {
    match explanation {
        Explanation::Text(text) => (text.clone(), None),
        Explanation::Reason(reason) => {
            let (number, arguments) = reason.to_parts();
            (String::new(), Some(wire::RefusalReason { number, arguments }))
        }
    }
}

fn get_explanation(text: String, reason: Option<wire::RefusalReason>) -> Result<Explanation, WireError> {
    let Some(wire::RefusalReason { number, arguments }) = reason else { return Ok(Explanation::Text(text)) };
    let at = At { message: "RefusalReason", field: "number" };
    let unknown = || at.unknown(format!("{number} with {} arguments", arguments.len()));
    Ok(Explanation::Reason(Box::new(RefusalReason::from_parts(number, &arguments).ok_or_else(unknown)?)))
}

macro_rules! refusals {
    ($($type:ident)*) => {$(
        impl Wire for $type {
            type Message = wire::$type;

            fn to_wire(&self) -> wire::$type {
                let (message, reason) = put_explanation(&self.explanation);
                wire::$type { code: crate::field::Field::put(&self.code), message, reason }
            }

            fn from_wire(refusal: wire::$type) -> Result<Self, WireError> {
                let code = take!(stringify!($type), refusal.code);
                Ok(Self { code, explanation: get_explanation(refusal.message, refusal.reason)? })
            }
        }

        #[cfg(test)]
        impl crate::testing::Sample for $type {
            fn sample(source: &mut crate::testing::Source<'_>) -> Self {
                Self { code: crate::testing::Sample::sample(source), explanation: crate::testing::Sample::sample(source) }
            }
        }
    )*};
}

refusals! { Refusal AuditRefusal }

#[cfg(test)]
mod tests {
    use ring_state::RefusalCode;

    use super::*;
    use crate::testing::{Sample, Source};

    impl Sample for Explanation {
        fn sample(source: &mut Source<'_>) -> Self {
            let text = String::sample(source);
            if bool::sample(source) {
                return Self::Text(text);
            }
            let reasons = RefusalReason::examples(&|argument| format!("{argument}{text}"));
            Self::Reason(Box::new(source.one_of(&reasons).clone()))
        }
    }

    #[test]
    fn an_unknown_reason_or_a_wrong_count_of_arguments_is_an_error() {
        for (number, count) in [(0, 0), (99_999, 0), (1, 1), (1, 3)] {
            let reason = Some(wire::RefusalReason { number, arguments: vec![String::new(); count] });
            let message = wire::Refusal { reason, ..Refusal::new(RefusalCode::NotFound, "").to_wire() };
            let expected = format!("RefusalReason.number has the unknown value {number} with {count} arguments");
            assert_eq!(Refusal::from_wire(message).unwrap_err().to_string(), expected);
        }
    }
}
