//! Tests of the stored form of refusals, and of their texts.

use ring_state::{
    AuditContext, AuditedCommand, CaPhase, CaStep, Command, EnrolMember, Explanation, JoinRole, JoinToken, Refusal, RefusalCode,
    RefusalReason, Reply,
};
use ring_types::network::AddressPlan;
use ring_types::{DataFormat, Feature, MemberId, RequestId, Revision, SecretId, UserId};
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

/// Sends commands that the cluster rejects, and returns each refusal with its text in the release with version 4.
fn rejections(version: DataFormat) -> Vec<(Refusal, String)> {
    let mut world = World::at_version(version);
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
    let unknown = deployment_id(9);
    [
        (outdated_step(), "the rotation of the authority has gone on meanwhile; see `ring cluster status`"),
        (put, "secret 'ns/key' exists already"),
        (Command::DeleteNamespace { name: name("ns") }, "namespace 'ns' still has 1 deployment, 1 secret; delete those first"),
        (Command::DeleteDeployments { ids: vec![unknown] }, &format!("deployment '{unknown}' not found")),
        (Command::RemoveMember { id: MemberId(8) }, "control node 8 not found"),
        (
            Command::DeleteUser { id: UserId(Uuid::from_u128(1)) },
            "'admin' is the last admin and cannot be deleted; make another admin first",
        ),
        (
            Command::EnrolMember(enrol),
            "the join token admits agents only, not control nodes; make one with `ring cluster token create`",
        ),
        (
            Command::ScaleDeployment { id, replicas: 2 },
            "deployment 'ns/batch' is a job, which has no replicas: set completions and parallelism in its manifest",
        ),
        (
            Command::ConfigureNetwork { enabled: true, plan: Some(plan) },
            "cluster network: node_prefix: 30 does not fit the range 10.0.0.0/12; use 16 to 24",
        ),
    ]
    .into_iter()
    .map(|(command, released)| (refusal(world.run(command)), released.to_owned()))
    .collect()
}

#[test]
fn an_older_cluster_stores_the_texts_of_its_release() {
    for (refusal, released) in rejections(DataFormat(4)) {
        assert_eq!(refusal.explanation, Explanation::Text(released));
    }
}

#[test]
fn a_current_cluster_stores_reasons_with_the_same_codes() {
    for ((new, _), (old, _)) in rejections(Feature::RefusalReasons.version()).into_iter().zip(rejections(DataFormat(4))) {
        assert!(matches!(new.explanation, Explanation::Reason(_)), "{new:?}");
        assert_eq!(new.code, old.code, "{new}");
    }
}

#[test]
fn the_reply_and_the_audit_log_keep_their_form_after_an_upgrade() {
    let mut world = World::at_version(DataFormat(4));
    let note = AuditContext::for_system("authority.step", "test", "c1");
    let audited = Command::Audited(Box::new(AuditedCommand { note, command: Box::new(outdated_step()) }));
    let before = refusal(world.run_as(REQUEST, audited.clone()));
    world.run(Command::RaiseLevel { level: Feature::RefusalReasons.version() });
    assert_eq!(refusal(world.run_as(REQUEST, audited.clone())), before, "a repeated request receives its first reply");

    let after = refusal(world.run(audited));
    let reason = Explanation::Reason(Box::new(RefusalReason::CaRotationAdvanced {}));
    assert_eq!(after, Refusal { code: RefusalCode::Conflict, explanation: reason });
    assert!(before.to_string().starts_with("the rotation of the authority"), "{before}");
    assert!(after.to_string().starts_with("the rotation of the certificate authority has already left this phase"), "{after}");
    let lines: Vec<_> = world.state.audit().map(|line| line.record.refused.clone().unwrap().explanation).collect();
    assert_eq!(lines, [before.explanation, after.explanation]);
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
