//! Refusals with a reason, and the texts that clusters below version 5 store instead.

use std::fmt::Write as _;

use ring_state::{AuditRefusal, Explanation, Refusal, RefusalReason, Reply};
use ring_types::DataFormat;

fn in_use() -> Refusal {
    Refusal::stored(RefusalReason::SecretInUse { secret: "shop/password".to_owned(), user: "web".to_owned() }, DataFormat(5))
}

pub(crate) fn reply() -> Reply {
    Reply::Refused(in_use())
}

pub(crate) fn audited() -> AuditRefusal {
    AuditRefusal { code: "object.conflict".to_owned(), explanation: in_use().explanation }
}

/// One line for each reason: its number, code and arguments, and its text at version 4. A line must never change.
pub(crate) fn reasons() -> String {
    let plan = |range: &str, node_prefix: &str| RefusalReason::InvalidAddressPlan {
        range: range.to_owned(),
        node_prefix: node_prefix.to_owned(),
        example: "10.160.0.0/12".to_owned(),
    };
    // These texts are computed from their arguments, so a placeholder does not cover them.
    let computed = [
        plan("10.1.2.3/16", "21"),
        plan("8.0.0.0/8", "21"),
        plan("10.0.0.0/12", "30"),
        RefusalReason::NotFound { kind: "join_token".to_owned(), name: "1".to_owned() },
        RefusalReason::NamespaceNotEmpty { namespace: "shop".to_owned(), counts: "deployment=1,secret=2".to_owned() },
    ];
    let plain = RefusalReason::examples(&|argument| format!("<{argument}>"));
    let plain = plain.into_iter().filter(|reason| !matches!(reason, RefusalReason::InvalidAddressPlan { .. }));
    let mut lines = String::new();
    for reason in plain.chain(computed) {
        let (number, arguments) = reason.to_parts();
        let Refusal { code, explanation } = Refusal::stored(reason, DataFormat(4));
        let text = if let Explanation::Text(text) = &explanation { text } else { "(needs version 5)" };
        writeln!(lines, "{number} {code:?} [{}] {text}", arguments.join(" ")).unwrap();
    }
    lines
}
