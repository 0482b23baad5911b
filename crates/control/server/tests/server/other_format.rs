//! Tests the session of an agent with another data format.

use ring_proto::agent::v1::agent_message::Message as Said;
use ring_proto::agent::v1::control_message::Message as Heard;
use ring_proto::agent::v1::{Heartbeat, ReportRequest};
use ring_types::DataFormat;

use crate::compromised_agent::CompromisedAgent;
use crate::support::TestControlNode;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_with_another_format_gets_no_assignments_and_keeps_its_reports() {
    let control = TestControlNode::first().await;
    let agent = CompromisedAgent::join(&control).await;
    for format in [DataFormat::CURRENT.0 - 1, DataFormat::CURRENT.0 + 1] {
        let mut session = agent.session().await;
        session.send(CompromisedAgent::hello_with(agent.node, DataFormat(format))).await;
        let Heard::Welcome(welcome) = session.receive(Some).await else { panic!("the first message is the welcome") };
        assert_eq!(welcome.format, DataFormat::CURRENT.0);
        session.send(Said::Heartbeat(Heartbeat { sequence: 1, ..Heartbeat::default() })).await;
        let next = session.receive(Some).await;
        assert!(matches!(&next, Heard::Heartbeat(reply) if reply.sequence == 1), "{next:?}");
        session.send(Said::Report(ReportRequest { sequence: 2, reports: Vec::new() })).await;
        let next = session.receive(Some).await;
        assert!(matches!(&next, Heard::Report(reply) if reply.error.contains("ring host upgrade")), "{next:?}");
    }
}
