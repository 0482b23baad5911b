//! The archive of output, and searches over the session.

use ring_proto::agent::v1::control_message::Message;
use ring_proto::agent::v1::question::About;
use ring_proto::agent::v1::{LogPage, LogSearch, LogSelection, Namespaces, answer};
use ring_runtime::{FakeCall, LogSource};
use ring_types::{ExitOutcome, Goal, InstanceId, InstanceState};
use uuid::Uuid;

use crate::host::Host;
use crate::plane::NAMESPACE_KEY;

const NO_INSTANCE: InstanceId = InstanceId(Uuid::nil());

pub(crate) fn selection() -> LogSelection {
    LogSelection { namespace: "ns".to_owned(), namespace_key: NAMESPACE_KEY, deployments: Vec::new() }
}

fn all() -> About {
    About::SearchLogs(LogSearch { selection: Some(selection()), archived: true, ..LogSearch::default() })
}

pub(crate) async fn ask(host: &Host, about: About) -> Result<answer::About, String> {
    let stream = host.plane.state().answers.len() as u64;
    let answer = host.plane.ask(stream, NO_INSTANCE, about).await;
    answer.about.ok_or(answer.error)
}

async fn page(host: &Host, about: About) -> LogPage {
    match ask(host, about).await {
        Ok(answer::About::LogPage(page)) => page,
        other => panic!("{other:?}"),
    }
}

pub(crate) async fn search(host: &Host) -> Vec<String> {
    let (mut request, mut lines) = (all(), Vec::new());
    loop {
        let page = page(host, request).await;
        assert!(page.problems.is_empty(), "{:?}", page.problems);
        lines.extend(page.outputs.into_iter().flat_map(|output| output.lines).map(|line| String::from_utf8(line.line).unwrap()));
        if page.done {
            return lines;
        }
        request = About::NextLogPage(page.search);
    }
}

pub(crate) async fn running(host: &Host, number: u128, line: &str) -> InstanceId {
    let instance = host.plane.assign(number);
    host.plane.reaches(instance, InstanceState::Running).await;
    host.runtime.print(instance, LogSource::Stdout, line);
    instance
}

async fn remove(host: &Host, instance: InstanceId) {
    host.runtime.finish(instance, ExitOutcome::Code(3));
    host.plane.reaches(instance, InstanceState::Exited).await;
    assert!(!host.runtime.calls().contains(&FakeCall::Logs(instance)), "the exit status must not wait for a copy");
    host.plane.set_goal(instance, Goal::Remove);
    host.plane.reaches(instance, InstanceState::Removed).await;
    host.plane.forget(instance);
    host.forgets(instance).await;
}

pub(crate) fn files(host: &Host) -> usize {
    std::fs::read_dir(host.dir.path().join("log-archive")).map_or(0, Iterator::count)
}

#[tokio::test]
async fn output_outlives_its_instance_until_a_user_deletes_it() {
    let host = Host::connected().await;
    let old = running(&host, 1, "old").await;
    remove(&host, old).await;
    running(&host, 2, "new").await;
    assert_eq!(search(&host).await, ["old", "new"]);
    let deleted = ask(&host, About::DeleteLogs(selection())).await;
    assert!(matches!(&deleted, Ok(answer::About::LogsDeleted(deleted)) if deleted.instances == 1), "{deleted:?}");
    assert_eq!((search(&host).await, files(&host)), (vec!["new".to_owned()], 0));
}

#[tokio::test]
async fn a_returning_node_archives_the_instances_that_the_cluster_has_forgotten() {
    let mut host = Host::connected().await;
    let instance = running(&host, 1, "before the outage").await;
    // A list of namespaces makes the agent save the origins at once.
    host.plane.push(Message::Namespaces(Namespaces { revision: 1, keys: vec![NAMESPACE_KEY] }));
    let saved = || std::fs::read_to_string(host.dir.path().join("log-origins.json")).unwrap_or_default();
    host.poll("the saved origin", || saved().contains(&instance.to_string())).await;
    host.kill().await;
    host.plane.forget(instance);
    host.start();
    host.forgets(instance).await;
    assert_eq!(search(&host).await, ["before the outage"]);
}

#[tokio::test]
async fn the_archive_of_a_deleted_namespace_is_deleted() {
    let host = Host::connected().await;
    let instance = running(&host, 1, "secret").await;
    remove(&host, instance).await;
    assert_eq!(files(&host), 1);
    host.plane.push(Message::Namespaces(Namespaces { revision: 100, keys: vec![NAMESPACE_KEY + 1] }));
    host.poll("an empty archive", || files(&host) == 0).await;
}

#[tokio::test]
async fn a_search_has_several_pages_and_frees_its_place() {
    let host = Host::connected().await;
    let instance = running(&host, 1, "first").await;
    for number in 0..200 {
        host.runtime.print(instance, LogSource::Stdout, &format!("{number:01000}"));
    }
    assert_eq!(search(&host).await.len(), 201);
    let mut open = Vec::new();
    for _ in 0..16 {
        open.push(page(&host, all()).await.search);
    }
    assert!(ask(&host, all()).await.unwrap_err().contains("limit reached"));
    assert!(page(&host, About::EndLogSearch(open[0])).await.done);
    assert!(ask(&host, About::NextLogPage(open[0])).await.unwrap_err().contains("has ended"));
    assert_eq!(search(&host).await.len(), 201);
}
