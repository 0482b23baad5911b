//! Tests of the stored form of refusals, and of their texts.

use ring_state::{
    AuditContext, AuditedCommand, CaPhase, CaStep, Command, EnrolMember, Explanation, JoinRole, JoinToken, Refusal, RefusalCode,
    RefusalReason, Reply,
};
use ring_types::network::AddressPlan;
use ring_types::{MemberId, RequestId, Revision, SecretId, UserId};
use uuid::Uuid;

use crate::common::{World, deployment_id, job, join_token, name};

const REQUEST: RequestId = RequestId(Uuid::from_u128(77));

fn refusal(reply: Reply) -> Refusal {
    let Reply::Refused(refusal) = reply else { panic!("not rejected: {reply:?}") };
    refusal
}

fn outdated_step() -> Command {
    Command::StepCa(CaStep { rotation: Revision(9), phase: CaPhase::Trust, force: false })
}

#[test]
fn a_rejected_command_has_a_reason_with_its_code() {
    let mut world = World::new();
    let (id, _) = world.apply(1, job("batch"));
    let secret = SecretId(Uuid::from_u128(2));
    let put = Command::PutSecret {
        id: secret,
        namespace: name("ns"),
        name: name("key"),
        sealed: vec![1],
        key: ring_types::KeyId(0),
        create: true,
    };
    assert_eq!(world.run(put.clone()), Reply::Done);
    world.run(Command::CreateJoinToken(JoinToken { role: JoinRole::Agent, ..join_token() }));
    let enrol = EnrolMember { token: join_token().id, name: name("c2"), address: String::new(), api_address: String::new() };
    let plan = AddressPlan { range: "10.0.0.0/12".parse().unwrap(), node_prefix: 30 };
    let cases = [
        (outdated_step(), RefusalCode::Conflict),
        (put, RefusalCode::Conflict),
        (Command::DeleteNamespace { name: name("ns") }, RefusalCode::Conflict),
        (Command::DeleteDeployments { ids: vec![deployment_id(9)] }, RefusalCode::NotFound),
        (Command::RemoveMember { id: MemberId(8) }, RefusalCode::NotFound),
        (Command::DeleteUser { id: UserId(Uuid::from_u128(1)) }, RefusalCode::Conflict),
        (Command::EnrolMember(enrol), RefusalCode::Forbidden),
        (Command::ScaleDeployment { id, replicas: 2 }, RefusalCode::Invalid),
        (Command::ConfigureNetwork { enabled: true, plan: Some(plan) }, RefusalCode::Invalid),
    ];
    for (command, code) in cases {
        let refused = refusal(world.run(command));
        assert!(matches!(refused.explanation, Explanation::Reason(_)), "{refused:?}");
        assert_eq!(refused.code, code, "{refused}");
    }
}

#[test]
fn the_stored_reply_and_the_audit_log_have_the_reason() {
    let mut world = World::new();
    let note = AuditContext::for_system("authority.step", "test", "c1");
    let audited =
        Command::Audited(Box::new(AuditedCommand { author: None, accepted: None, note, command: Box::new(outdated_step()) }));
    let first = refusal(world.run_as(REQUEST, audited.clone()));
    let reason = Explanation::Reason(Box::new(RefusalReason::CaRotationAdvanced {}));
    assert_eq!(first, Refusal { code: RefusalCode::Conflict, explanation: reason });
    assert!(first.to_string().starts_with("the rotation of the certificate authority has already left this phase"), "{first}");
    assert_eq!(refusal(world.run_as(REQUEST, audited)), first, "a repeated request receives its first reply");
    let lines: Vec<_> = world.state.audit().map(|line| line.record.refused.clone().unwrap().explanation).collect();
    assert_eq!(lines, [first.explanation]);
}

#[test]
fn each_reason_returns_from_its_parts_and_shows_its_arguments_and_a_next_step() {
    for reason in RefusalReason::examples(&|argument| format!("<{argument}>")) {
        let ((number, arguments), text) = (reason.to_parts(), reason.to_string());
        assert_eq!(RefusalReason::from_parts(number, &arguments), Some(reason));
        assert!(arguments.iter().all(|argument| text.contains(argument)), "{text}");
        // The next step follows the problem after a semicolon or a colon.
        assert!(text.contains("; ") || text.contains(": "), "{text}");
    }
}
