//! The connection of the agent to the ingress process.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use ring_daemon::{Connection, Directory, Feed};
use ring_runtime::Ingress;
use ring_types::ingress::{IngressStatus, IngressUpdate, IngressView, TrafficReport};
use ring_types::{Backoff, InstanceId};
use rustix::process::Signal;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::directory::{self, LOG};
use crate::protocol::{Hello, Request, STOP_DRAIN, WATCHDOG};
use crate::settings::IngressConfig;
use crate::{launch, lock};

const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
const USE_PAUSES: Backoff = Backoff::millis(2, 50);
const RESTART: Duration = Duration::from_secs(1);
const UPGRADE_RETRY: Duration = Duration::from_secs(10);

/// Keeps an ingress process running while the node has the role. The process continues when the client is dropped.
pub struct IngressClient {
    shared: Arc<Shared>,
    /// Whether the node has the role. None before the first complete view.
    role: watch::Sender<Option<bool>>,
    supervisor: Mutex<Option<AbortOnDropHandle<()>>>,
}

struct Shared {
    config: IngressConfig,
    feed: Feed<IngressView>,
    /// The reason why no current process runs.
    failure: Mutex<Option<String>>,
}

impl Shared {
    async fn supervise(self: Arc<Self>, mut role: watch::Receiver<Option<bool>>) {
        loop {
            let current = *role.borrow_and_update();
            let work = async {
                match current {
                    Some(true) => self.keep_running().await,
                    Some(false) => launch::stop(&self.config.dir, STOP_DRAIN + RESTART).await,
                    None => {}
                }
                std::future::pending::<()>().await;
            };
            tokio::select! {
                biased;
                changed = role.changed() => if changed.is_err() { return },
                () = work => {}
            }
        }
    }

    async fn keep_running(&self) {
        loop {
            let next = Instant::now() + RESTART;
            if let Err(error) = self.run().await {
                self.report_start(&error);
            }
            sleep_until(next).await;
        }
    }

    /// Starts or adopts a process, and returns when it fails.
    async fn run(&self) -> io::Result<()> {
        let dir = Directory::create(&self.config.dir)?;
        // One round starts a process, and the next one sends the view without a pause.
        for _ in 0..2 {
            if let Some(mut connection) = directory::newest(&dir).await? {
                match self.attend(&dir, &mut connection).await {
                    Ok(Ended::Draining) => {}
                    Ok(Ended::Replaced) => continue,
                    Err(error) => {
                        self.report(self.no_answer(&error));
                        return if error.kind() == io::ErrorKind::TimedOut { connection.signal(Signal::KILL) } else { Ok(()) };
                    }
                }
            }
            launch::start(&self.config, &dir).await?;
        }
        Ok(())
    }

    /// Sends updates to a process. An outdated process receives them until its successor serves.
    async fn attend(&self, dir: &Directory, connection: &mut Connection) -> io::Result<Ended> {
        let hello = WATCHDOG.limit(connection.receive::<Hello>()).await?;
        if hello.draining {
            return Ok(Ended::Draining);
        }
        *lock(&self.failure) = None;
        let is_current = self.config.identity().is_ok_and(|wanted| wanted == hello.identity);
        tokio::select! {
            biased;
            () = self.upgrade(dir), if !is_current => Ok(Ended::Replaced),
            error = self.feed.send(connection, Request::Update, Request::Serving, WATCHDOG) => Err(error),
        }
    }

    async fn upgrade(&self, dir: &Directory) {
        tracing::info!("replacing the ingress process, because the program or its settings changed");
        while let Err(error) = launch::start(&self.config, dir).await {
            self.report_start(&error);
            sleep(UPGRADE_RETRY).await;
        }
    }

    fn report_start(&self, error: &io::Error) {
        self.report(format!("cannot start a new ingress process: {error}"));
    }

    fn report(&self, problem: String) {
        let mut failure = lock(&self.failure);
        if failure.as_ref() != Some(&problem) {
            tracing::warn!("{problem}");
            *failure = Some(problem);
        }
    }

    fn no_answer(&self, error: &io::Error) -> String {
        format!("the ingress process does not answer: {error}; see {}", self.config.dir.join(LOG).display())
    }

    /// Opens another connection to the newest process.
    async fn connect(&self) -> io::Result<(Connection, Hello)> {
        let dir = Directory::open(&self.config.dir)?;
        let mut connection = directory::newest(&dir).await?.ok_or_else(|| io::Error::other("no process is running"))?;
        let hello = connection.receive().await?;
        Ok((connection, hello))
    }

    async fn status(&self) -> io::Result<IngressStatus> {
        let (mut connection, _) = self.connect().await?;
        connection.send(&Request::Status).await?;
        connection.receive().await
    }

    async fn wait_unused(&self, instances: &[InstanceId]) -> io::Result<()> {
        let ((mut connection, _), mut pauses) = (self.connect().await?, USE_PAUSES);
        loop {
            connection.send(&Request::Uses(instances.to_vec())).await?;
            if !connection.receive::<bool>().await? {
                return Ok(());
            }
            sleep(pauses.next_delay()).await;
        }
    }

    /// A draining process accepts no connections, so its report would hide that the node does not serve.
    async fn traffic(&self) -> io::Result<Option<TrafficReport>> {
        let (mut connection, hello) = self.connect().await?;
        if hello.draining {
            return Ok(None);
        }
        connection.send(&Request::Traffic).await?;
        connection.receive().await.map(Some)
    }
}

/// The reason why a working process receives no more updates from the agent.
enum Ended {
    Draining,
    Replaced,
}

impl IngressClient {
    /// Creates a client that does nothing before the first complete view. The caller must be in a Tokio runtime.
    pub fn start(config: IngressConfig) -> Self {
        let shared = Arc::new(Shared { config, feed: Feed::default(), failure: Mutex::default() });
        let (role, changes) = watch::channel(None);
        let supervisor = AbortOnDropHandle::new(tokio::spawn(shared.clone().supervise(changes)));
        Self { shared, role, supervisor: Mutex::new(Some(supervisor)) }
    }

    /// Stops updates and restarts of the process.
    pub async fn disconnect(&self) {
        let supervisor = lock(&self.supervisor).take();
        if let Some(supervisor) = supervisor {
            supervisor.abort();
            let _ = supervisor.await;
        }
    }
}

#[async_trait]
impl Ingress for IngressClient {
    fn update(&self, update: IngressUpdate) {
        self.role.send_if_modified(|role| {
            if role.is_none() && !update.complete {
                return false;
            }
            let enabled = update.options.is_some();
            if enabled {
                self.shared.feed.push(update);
            } else {
                // The process drains with its last view.
                self.shared.feed.clear();
            }
            role.replace(enabled) != Some(enabled)
        });
    }

    async fn status(&self) -> Result<IngressStatus, String> {
        let reply = timeout(STATUS_TIMEOUT, self.shared.status()).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
        let failure = lock(&self.shared.failure).clone();
        match reply {
            Ok(mut status) => {
                status.problems.extend(failure);
                Ok(status)
            }
            Err(error) => Err(failure.unwrap_or_else(|| self.shared.no_answer(&error))),
        }
    }

    async fn wait_unused(&self, instances: &[InstanceId]) -> Result<(), String> {
        if *self.role.borrow() == Some(false) {
            return Ok(());
        }
        self.shared.wait_unused(instances).await.map_err(|error| self.shared.no_answer(&error))
    }

    fn access_logs(&self) -> Vec<std::path::PathBuf> {
        let config = &self.shared.config;
        let files =
            [directory::ACCESS_LOG, directory::PREVIOUS_ACCESS_LOG].map(|name| config.dir.join(directory::LOGS).join(name));
        if config.settings.as_ref().is_ok_and(|settings| settings.access_log) { files.into() } else { Vec::new() }
    }

    async fn traffic(&self) -> Option<TrafficReport> {
        if *self.role.borrow() != Some(true) {
            return None;
        }
        timeout(STATUS_TIMEOUT, self.shared.traffic()).await.ok()?.ok()?
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;

    #[tokio::test]
    async fn the_old_process_receives_updates_after_a_failed_upgrade() {
        let root = tempfile::tempdir().unwrap();
        let old = directory::listen(&Directory::open(root.path()).unwrap()).unwrap();
        let client = IngressClient::start(IngressConfig {
            dir: root.path().to_owned(),
            network_dir: root.path().join("network"),
            program: "/bin/false".into(),
            subcommand: String::new(),
            settings: Ok(Settings { address: None, http_port: 1, https_port: 2, access_log: false, threads: None }),
        });
        let change = IngressUpdate { options: Some(Default::default()), ..IngressUpdate::default() };
        client.update(change.clone());
        assert_eq!(*client.role.borrow(), None, "the view is incomplete");
        client.update(IngressUpdate { complete: true, ..change.clone() });
        let process = async {
            let mut connection = Connection::new(old.accept().await.unwrap().0);
            connection.send(&Hello { identity: "old".to_owned(), draining: false }).await.unwrap();
            loop {
                match connection.receive::<Request>().await.unwrap() {
                    Request::Update(update) if update == change => break,
                    Request::Update(update) => assert!(update.complete),
                    _ => connection.send(&()).await.unwrap(),
                }
                if lock(&client.shared.failure).as_ref().is_some_and(|text| text.contains("exit status")) {
                    client.update(change.clone());
                }
            }
        };
        timeout(Duration::from_mins(1), process).await.unwrap();
    }
}
