//! Refusals with a reason.

use std::fmt::Write as _;

use ring_state::{AuditRefusal, Refusal, RefusalReason, Reply};

fn in_use() -> Refusal {
    RefusalReason::SecretInUse { secret: "shop/password".to_owned(), user: "web".to_owned() }.into()
}

pub(crate) fn reply() -> Reply {
    Reply::Refused(in_use())
}

pub(crate) fn audited() -> AuditRefusal {
    AuditRefusal { code: "object.conflict".to_owned(), explanation: in_use().explanation }
}

/// One line for each reason: its number, code and arguments. A line must never change.
pub(crate) fn reasons() -> String {
    let mut lines = String::new();
    for reason in RefusalReason::examples(&|argument| format!("<{argument}>")) {
        let (number, arguments) = reason.to_parts();
        writeln!(lines, "{number} {:?} [{}]", Refusal::from(reason).code, arguments.join(" ")).unwrap();
    }
    lines
}
