//! Tests of the export with a simulated runtime, a real archive and a collector that the test controls.

use ring_runtime::LogSource;
use ring_types::ExitOutcome;
use ring_types::output::OutputKind;
use tokio::sync::{mpsc, oneshot};
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::observation::archive::tests::{Node, id, origin, shop, timed};

const DEADLINE: Duration = Duration::from_secs(30);

type Sent = (OutputBatch, oneshot::Sender<()>);

#[derive(Debug)]
struct Manual(mpsc::UnboundedSender<Sent>);

impl Collector for Manual {
    fn send(&self, batch: OutputBatch) -> BoxFuture<'_, ()> {
        let (confirm, confirmed) = oneshot::channel();
        let _ = self.0.send((batch, confirm));
        Box::pin(async {
            if confirmed.await.is_err() {
                std::future::pending::<()>().await;
            }
        })
    }
}

/// One run of the agent. Dropping it is a crash.
struct Run {
    export: Arc<Export>,
    batches: mpsc::UnboundedReceiver<Sent>,
    _task: AbortOnDropHandle<String>,
}

impl Run {
    /// Saves only when a test asks for it.
    async fn start(node: &Node) -> Self {
        let (sender, batches) = mpsc::unbounded_channel();
        let runtimes = BTreeMap::from([(RuntimeKind::Docker, Arc::new(node.runtime.clone()) as Arc<dyn Runtime>)]);
        let export = Arc::new(Export::open(node.dir.path(), Arc::new(Manual(sender)), Arc::clone(&node.archive), runtimes));
        export.recover().await;
        let running = Arc::clone(&export);
        Self { export, batches, _task: AbortOnDropHandle::new(tokio::spawn(async move { running.run_followers().await })) }
    }

    async fn begin(&self, node: &Node, number: u128, lines: Vec<(i64, String)>) {
        node.create(number, lines).await;
        node.runtime.start(id(number)).await.unwrap();
        self.export.begin(id(number), RuntimeKind::Docker);
    }

    async fn next(&mut self) -> Sent {
        timeout(DEADLINE, self.batches.recv()).await.unwrap().unwrap()
    }

    /// Confirms batches until they have this number of records. A gap is `_`.
    async fn confirm(&mut self, count: usize) -> Vec<String> {
        let mut texts = Vec::new();
        while texts.len() < count {
            let (batch, confirm) = self.next().await;
            for record in batch.records {
                texts.push(if record.kind == OutputKind::Gap {
                    "_".to_owned()
                } else {
                    String::from_utf8(record.bytes).unwrap()
                });
            }
            confirm.send(()).unwrap();
        }
        texts
    }

    async fn remove(&self, node: &Node, number: u128) {
        node.runtime.finish(id(number), ExitOutcome::Code(0));
        let copied = node.archive.add(&node.runtime, id(number)).await;
        self.export.release(id(number), copied).await;
        node.runtime.vanish(id(number));
    }

    async fn finishes(&mut self) {
        let all: Vec<_> = self.export.followers().signals.values().cloned().collect();
        for signals in all {
            timeout(DEADLINE, signals.finished.cancelled()).await.unwrap();
        }
        assert!(self.batches.is_empty());
    }
}

/// More lines than one batch can have. Many have the same time.
fn many_lines() -> (Vec<(i64, String)>, Vec<String>) {
    let lines: Vec<_> = (0..400_i64).map(|number| (1 + number / 100, format!("{number:01000}"))).collect();
    (lines.clone(), lines.into_iter().map(|(_, line)| line).collect())
}

#[tokio::test]
async fn a_restart_repeats_only_the_unconfirmed_lines() {
    let node = Node::new();
    let mut run = Run::start(&node).await;
    run.begin(&node, 1, timed(&[(5, "a"), (5, "b")])).await;
    assert_eq!(run.confirm(2).await, ["a", "b"]);
    node.runtime.print(id(1), LogSource::Stdout, "c");
    let _unconfirmed = run.next().await;
    run.export.save().await;
    drop(run);
    let mut run = Run::start(&node).await;
    assert_eq!(run.confirm(1).await, ["c"]);
    node.runtime.finish(id(1), ExitOutcome::Code(0));
    run.finishes().await;
    run.export.begin(id(1), RuntimeKind::Docker);
    assert!(run.export.followers().signals.is_empty(), "a complete export must not begin again");
}

#[tokio::test]
async fn a_removal_does_not_wait_for_the_collector_and_the_archive_has_the_rest() {
    let (node, (lines, texts)) = (Node::new(), many_lines());
    let mut run = Run::start(&node).await;
    run.begin(&node, 1, lines).await;
    let (first, confirm) = run.next().await;
    run.remove(&node, 1).await;
    confirm.send(()).unwrap();
    let rest = &texts[first.records.len()..];
    assert!(!rest.is_empty());
    assert_eq!(run.confirm(rest.len()).await, rest);
    run.finishes().await;
}

#[tokio::test]
async fn an_instance_without_a_saved_cursor_is_found_in_the_archive_once() {
    let node = Node::new();
    let run = Run::start(&node).await;
    run.export.cursors.lock().exported_until = Some(Timestamp(1));
    run.export.save().await;
    run.begin(&node, 1, timed(&[(5, "a")])).await;
    run.remove(&node, 1).await;
    drop(run);
    let mut run = Run::start(&node).await;
    assert_eq!(run.confirm(1).await, ["a"]);
    run.finishes().await;
    run.export.forget_removed(|_| false, MAX_WAITING);
    run.export.save().await;
    assert!(Run::start(&node).await.export.cursors.lock().instances.is_empty());
}

#[tokio::test]
async fn deleted_output_is_a_gap_but_a_silent_instance_has_none() {
    let (node, (lines, _)) = (Node::new(), many_lines());
    let mut run = Run::start(&node).await;
    run.begin(&node, 1, lines).await;
    run.begin(&node, 2, Vec::new()).await;
    let (_, confirm) = run.next().await;
    run.remove(&node, 1).await;
    run.remove(&node, 2).await;
    node.archive.delete(shop()).await.unwrap();
    confirm.send(()).unwrap();
    assert_eq!(run.confirm(1).await, ["_"]);
    run.finishes().await;
    assert_eq!(run.export.gaps.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn each_opt_out_leaves_the_other_destination() {
    let node = Node::new();
    let mut run = Run::start(&node).await;
    let (private, transient) = (Origin { no_export: true, ..origin("web") }, Origin { no_archive: true, ..origin("web") });
    node.archive.add_origins(vec![(id(1), private), (id(2), transient)]);
    run.begin(&node, 1, timed(&[(5, "private")])).await;
    run.begin(&node, 2, timed(&[(5, "transient")])).await;
    assert_eq!(run.confirm(1).await, ["transient"]);
    run.remove(&node, 1).await;
    run.remove(&node, 2).await;
    run.finishes().await;
    let archived: Vec<_> = node.archive.entries(shop()).await.iter().map(|entry| entry.header.instance).collect();
    assert_eq!(archived, [id(1)]);
    run.export.cursors.lock().exported_until = Some(Timestamp(1));
    run.export.recover().await;
    assert!(!run.export.cursors.lock().instances.contains_key(&id(1)));
}

#[tokio::test]
async fn a_silent_collector_limits_the_memory_and_the_waiting_instances() {
    let (node, (lines, _)) = (Node::new(), many_lines());
    let mut run = Run::start(&node).await;
    for number in 1..=40 {
        run.begin(&node, number, lines.clone()).await;
    }
    let mut waiting = Vec::new();
    while let Ok(Some(sent)) = timeout(Duration::from_secs(1), run.batches.recv()).await {
        waiting.push(sent);
    }
    assert!(waiting.iter().map(|(batch, _)| batch.size()).sum::<usize>() <= MAX_BYTES);
    run.export.forget_removed(|instance| instance == id(1), 2);
    assert_eq!(run.export.cursors.lock().instances.keys().copied().collect::<Vec<_>>(), [id(1), id(39), id(40)]);
    assert_eq!(run.export.gaps.load(Ordering::Relaxed), 37);
}
