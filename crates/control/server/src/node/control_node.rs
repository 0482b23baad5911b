//! Builds a control node from its components.

use std::net::SocketAddr;
use std::sync::Arc;

use ring_ca::pki::{CertificateIssuer, HostFiles, HostRecord, IssueError, MemberRecord, PkiError, SecretKey};
use ring_ca::tls::{Dialer, HostTls, Purpose, Runtimes, accept, run_renewal};
use ring_controller::{ControllerOptions, Controllers, Heartbeats};
use ring_dispatcher::{
    AgentApi, AgentClient, ChangeNotifier, ClaimWindow, ControlApi, ExecClient, ForeignReports, HeartbeatForwarder, LogClient,
    PeerAuthorizer, Peers, Removals, SessionContext, SessionRegistry,
};
use ring_image_store::{BlobApi, Blobs, Disk};
use ring_proto::agent::v1::agent_service_server::AgentServiceServer;
use ring_proto::cluster::v1::cluster_service_server::ClusterServiceServer;
use ring_proto::cluster::v1::control_service_server::ControlServiceServer;
use ring_proto::cluster::v1::join_service_server::JoinServiceServer;
use ring_rest::{ApiListener, ApiNotice, App, AppParts, AuditRecorder, HttpServer, LastUsedRecorder};
use ring_state::State;
use ring_store::{PeerConnector, Store, StoreError};
use ring_webhooks::HttpDeliverer;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::service::interceptor::InterceptedService;

use super::address_file::store_addresses;
use super::cluster_port::{self, wait_for_drain};
use super::heartbeat_sink::ControllerHeartbeats;
use super::host::Settings;
use super::init::blob_cipher;
use super::ports::Ports;
use super::raft_connector::RaftConnector;
use super::rekeyer::KeyringRekeyer;
use super::removal_watch::RemovalWatch;
use super::renewal::LocalSigner;
use super::restart::Restart;
use super::rotation::MemberRotation;
use super::running_node::{ControlNode, run_until_stopped};
use super::threads::Threads;
use super::{AgentHost, NodeError, dashboard, peer_discovery, promotion};
use crate::services::{ClusterApi, EnrolError, HostEnroller, JoinApi};

/// The identity, keys and settings from which a control node is built.
pub(super) struct ControlNodeBuilder {
    pub(super) record: HostRecord,
    files: HostFiles,
    secret: SecretKey,
    pub(super) tls: Arc<HostTls>,
    dialer: Dialer,
    pub(super) settings: Settings,
    pub(super) threads: Threads,
}

impl ControlNodeBuilder {
    pub(super) fn new(
        record: HostRecord,
        files: HostFiles,
        secret: SecretKey,
        tls: Arc<HostTls>,
        settings: Settings,
    ) -> Result<Self, NodeError> {
        let threads = Threads::start().map_err(NodeError::Threads)?;
        Ok(Self { record, files, secret, dialer: Dialer::new(tls.clone()), tls, settings, threads })
    }

    /// Opens the store on the thread of Raft.
    pub(super) async fn open_store<F>(&self, open: impl FnOnce(Arc<dyn PeerConnector>) -> F) -> Result<Store, StoreError>
    where
        F: Future<Output = Result<Store, StoreError>> + Send + 'static,
    {
        self.threads.raft.run(open(self.connector())).await
    }

    pub(super) fn connector(&self) -> Arc<dyn PeerConnector> {
        Arc::new(RaftConnector { dialer: self.dialer.clone(), runtime: self.threads.raft.handle.clone() })
    }

    pub(super) fn certificate_issuer(&self) -> CertificateIssuer {
        CertificateIssuer::new(self.secret.clone(), self.settings.certificate_lifetime)
    }

    pub(super) fn host_enroller(&self, store: &Store) -> HostEnroller {
        let name = self.record.member.as_ref().map_or_default(|member| member.name.clone());
        HostEnroller { store: store.clone(), issuer: self.certificate_issuer(), name }
    }

    /// Starts all components on an open store.
    pub(super) fn start(self, store: Store, ports: Ports) -> Result<ControlNode, NodeError> {
        let member = self.record.member.clone().ok_or_else(|| NodeError::UnexpectedReply("no member".to_owned()))?;
        self.check_secret(&store.local_state())?;
        let disk = Disk::open(self.files.data_dir(), blob_cipher(&self.secret), self.settings.blobs.clone())?;
        let stop = CancellationToken::new();
        let received_heartbeats = Heartbeats::new();
        let peers = Peers::new(store.clone(), self.dialer.with_purpose(Purpose::Member));
        let heartbeats =
            HeartbeatForwarder::new(store.clone(), peers.clone(), Arc::new(ControllerHeartbeats(received_heartbeats.clone())));
        let sessions = SessionRegistry::default();
        let notifier = ChangeNotifier::start(&store);
        let components = Components {
            blobs: Blobs::new(disk, store.clone(), peers.clone(), stop.clone()),
            removals: Arc::new(Removals::new(store.clone(), sessions.clone(), peers.clone())),
            store: store.clone(),
            notifier,
            member: member.clone(),
            peers,
            heartbeats,
            sessions,
            stop: stop.clone(),
            foreign_reports: Arc::default(),
        };
        let mut tasks = JoinSet::new();
        self.serve_cluster(&components, ports.cluster, &mut tasks)?;
        let api = ports.api.local_addr().map_err(|source| NodeError::Listen { address: member.api_listen, source })?;
        let api_listener = ApiListener::open(&self.settings.api, &member, api, &self.tls).map_err(NodeError::ApiCertificate)?;
        self.serve_api(&components, ports.api, &api_listener, &mut tasks);
        self.spawn_maintenance(&components, &mut tasks)?;
        let removed = self.watch_removal(&components, &mut tasks);
        let rekeyer = Arc::new(KeyringRekeyer(self.secret.clone()));
        let deliverer = Arc::new(HttpDeliverer::new(self.secret.clone(), self.settings.webhooks.clone()));
        let options = ControllerOptions { rollout_deadline: self.settings.rollout_deadline, ..self.settings.controllers.clone() };
        let controllers = Controllers::start(store.clone(), received_heartbeats, rekeyer, deliverer, options);
        self.spawn_leader_work(&components, &mut tasks);
        let api_notice = api_listener.notice(&member);
        tracing::info!(
            member = %member.id, cluster = %self.record.cluster, address = %member.address, %api, scheme = api_notice.scheme,
            "control node started"
        );
        if api_notice.exposed {
            tracing::warn!(%api, "{}", ApiNotice::PLAIN_HTTP_WARNING);
        }
        let agent = self.agent_host();
        let restart = Restart { data_dir: self.files.data_dir().to_owned(), settings: self.settings, tls: self.tls };
        Ok(ControlNode {
            stores: watch::Sender::new(store.clone()),
            store,
            member,
            removed,
            controllers,
            tasks,
            stop,
            agent,
            api,
            api_notice,
            restart,
            _threads: self.threads,
        })
    }

    /// Starts the components that act beside the controllers while this control node leads.
    fn spawn_leader_work(&self, components: &Components, tasks: &mut JoinSet<&'static str>) {
        let Components { store, stop, .. } = components;
        let certificates = crate::acme::run(store.clone(), self.secret.clone());
        tasks.spawn(run_until_stopped(certificates, stop.clone(), "the ACME client"));
        let transfers = ring_volume_coordinator::Cluster::new(
            store,
            &components.sessions,
            &components.peers,
            &self.secret,
            components.blobs.clone(),
        );
        let images = ring_volume_coordinator::fetch_ahead(transfers.clone(), components.notifier.clone());
        tasks.spawn(run_until_stopped(images, stop.clone(), "the early fetches of images"));
        tasks.spawn(run_until_stopped(
            ring_volume_coordinator::run(transfers, self.files.data_dir().into()),
            stop.clone(),
            "the transfers",
        ));
        tasks.spawn(run_until_stopped(components.blobs.clone().maintain(), stop.clone(), "the image store"));
    }

    /// Checks the secret key at the start. The wrong key would otherwise cause an error only when a secret is needed or a host
    /// joins.
    pub(super) fn check_secret(&self, state: &State) -> Result<(), NodeError> {
        if state.meta().is_none() {
            return Ok(());
        }
        match self.certificate_issuer().authority(state) {
            Err(IssueError::Pki(PkiError::Seal(_))) => Err(NodeError::WrongSecretKey(self.files.secret_key_path())),
            other => other.map(drop).map_err(|error| EnrolError::from(error).into()),
        }
    }

    /// The agent of this host prefers this control node, and uses the others when this one has no leader.
    pub(super) fn agent_host(&self) -> Option<AgentHost> {
        let own = &self.record.member.as_ref()?.address;
        let others = self.record.control_addresses.iter().filter(|address| *address != own);
        let addresses = std::iter::once(own).chain(others).cloned().collect();
        AgentHost::from_record(&self.record, &self.files, self.dialer.clone(), addresses, watch::Sender::default())
    }

    fn serve_cluster(
        &self,
        components: &Components,
        listener: TcpListener,
        tasks: &mut JoinSet<&'static str>,
    ) -> Result<(), NodeError> {
        let guard = PeerAuthorizer::new(self.record.cluster, components.store.clone());
        let session = Arc::new(SessionContext {
            store: components.store.clone(),
            notifier: components.notifier.clone(),
            claim_window: ClaimWindow::new(components.notifier.clone()),
            secret: self.secret.clone(),
            security: self.settings.security.clone(),
            heartbeats: components.heartbeats.clone(),
            sessions: components.sessions.clone(),
            agents: AgentClient::new(components.sessions.clone(), components.peers.clone()),
            removals: components.removals.clone(),
            registrations: SessionContext::registration_turns(),
            peer_auth: guard.clone(),
            stop: components.stop.clone(),
            foreign_reports: components.foreign_reports.clone(),
        });
        let control = ControlApi::new(
            guard.clone(),
            components.store.clone(),
            components.heartbeats.clone(),
            components.sessions.clone(),
            components.removals.clone(),
        );
        let (blobs, peer_blobs) = BlobApi::services(components.blobs.clone(), guard.clone());
        let raft = Routes::new(InterceptedService::new(components.store.raft_service(), guard.member_interceptor()));
        let raft = raft.add_service(InterceptedService::new(components.store.upgrade_service(), guard.member_interceptor()));
        let all = raft
            .clone()
            .add_service(JoinServiceServer::new(JoinApi::new(self.host_enroller(&components.store), self.record.cluster)))
            .add_service(ClusterServiceServer::new(ClusterApi::new(
                guard.clone(),
                self.certificate_issuer(),
                components.store.clone(),
            )))
            .add_service(ControlServiceServer::new(control))
            .add_service(AgentServiceServer::new(AgentApi::new(session)))
            .add_service(blobs)
            .add_service(peer_blobs);
        let (threads, stop) = (&self.threads, &components.stop);
        let runtimes = Runtimes { raft: threads.raft.handle.clone(), others: Handle::current() };
        let incoming = accept(listener, self.tls.clone(), &threads.handshakes.handle, runtimes).map_err(NodeError::Threads)?;
        cluster_port::serve(incoming, (raft, all), &threads.raft.handle, stop, tasks);
        Ok(())
    }

    fn serve_api(
        &self,
        components: &Components,
        listener: TcpListener,
        api_listener: &ApiListener,
        tasks: &mut JoinSet<&'static str>,
    ) {
        let audit = Arc::<AuditRecorder>::default();
        let uses = Arc::new(LastUsedRecorder::new(self.settings.token_use_interval));
        let app = App::new(AppParts {
            cluster: self.record.cluster,
            member: components.member.id,
            name: components.member.name.clone(),
            node: self.record.node,
            blobs: components.blobs.clone(),
            store: components.store.clone(),
            notifier: components.notifier.clone(),
            secret: self.secret.clone(),
            security: self.settings.security.clone(),
            rollout_deadline: self.settings.rollout_deadline,
            alerts: self.settings.controllers.alerts,
            webhooks: self.settings.webhooks.clone(),
            certificate_issuer: self.certificate_issuer(),
            heartbeats: components.heartbeats.clone(),
            sessions: components.sessions.clone(),
            logs: LogClient::new(components.sessions.clone(), components.peers.clone()),
            agents: AgentClient::new(components.sessions.clone(), components.peers.clone()),
            execs: ExecClient::new(components.sessions.clone(), components.peers.clone()),
            removals: components.removals.clone(),
            audit: audit.clone(),
            last_used: uses.clone(),
            stop: components.stop.clone(),
            limits: self.settings.api.callers,
            foreign_reports: components.foreign_reports.clone(),
        });
        tasks.spawn(run_until_stopped(ring_rest::export_telemetry(app.clone()), components.stop.clone(), "the telemetry"));
        tasks.spawn(run_until_stopped(ring_rest::watch_problems(app.clone()), components.stop.clone(), "the alerts"));
        let served = spawn_recorders(components, audit, uses, tasks);
        let server = HttpServer::new(listener, app.clone(), api_listener, &self.settings.api);
        let separate = dashboard::listen(&self.settings.api, api_listener, &components.member, &self.tls);
        let separate = separate.map(|(socket, listener)| {
            self.spawn_api_renewal(components, &listener, tasks);
            server.for_dashboard(socket, app, &listener, &self.settings.api)
        });
        let servers = [Some(server), separate].into_iter().flatten();
        let serving = futures::future::join_all(servers.map(|server| server.run(components.stop.clone())));
        let stop = components.stop.clone();
        tasks.spawn(async move {
            tokio::select! {
                _ = serving => {}
                () = wait_for_drain(&stop) => {}
            }
            served.cancel();
            "the server of the REST API"
        });
        self.spawn_api_renewal(components, api_listener, tasks);
    }

    fn spawn_api_renewal(&self, components: &Components, api_listener: &ApiListener, tasks: &mut JoinSet<&'static str>) {
        let renewal = api_listener.renewal_task(
            self.tls.clone(),
            (components.store.clone(), self.certificate_issuer()),
            (&components.member.name, &self.settings.api),
            components.stop.clone(),
        );
        if let Some(renewal_task) = renewal {
            tasks.spawn(run_until_stopped(renewal_task, components.stop.clone(), "the certificate of the REST API"));
        }
    }

    /// Starts the tasks for leader contact, certificates, and membership.
    fn spawn_maintenance(&self, components: &Components, tasks: &mut JoinSet<&'static str>) -> Result<(), NodeError> {
        let (heartbeats, stop) = (components.heartbeats.clone(), components.stop.clone());
        tasks.spawn(async move {
            heartbeats.run(stop).await;
            "the heartbeats to the leader"
        });
        let questions = components.heartbeats.clone().ask_voters();
        tasks.spawn_on(
            run_until_stopped(questions, components.stop.clone(), "the questions to the voters"),
            &self.threads.raft.handle,
        );
        let address: SocketAddr =
            components.member.address.parse().map_err(|_| NodeError::Advertise(components.member.address.clone()))?;
        let source = Arc::new(LocalSigner {
            store: components.store.clone(),
            certificate_issuer: self.certificate_issuer(),
            identity: self.tls.identity()?,
            address: address.ip(),
        });
        let (store, files) = (components.store.clone(), self.files.clone());
        let address_recorder = async move { store_addresses(&store, &files).await };
        tasks.spawn(run_until_stopped(address_recorder, components.stop.clone(), "the storage of control node addresses"));
        let (store, source_too, member) = (components.store.clone(), source.clone(), components.member.id);
        let rotation = MemberRotation { store, tls: self.tls.clone(), files: self.files.clone(), source: source_too, member };
        tasks.spawn(run_until_stopped(
            async move { rotation.follow().await },
            components.stop.clone(),
            "the certificate authority rotation",
        ));
        let (tls, files, stop) = (self.tls.clone(), self.files.clone(), components.stop.clone());
        tasks.spawn(async move {
            run_renewal(tls, files, source, stop).await;
            "the certificate renewal"
        });
        let (store, dialer, record) = (components.store.clone(), self.dialer.clone(), self.record.clone());
        let finding = peer_discovery::rediscover_peers(store.clone(), dialer.clone(), record.control_addresses.clone());
        tasks.spawn(run_until_stopped(finding, components.stop.clone(), "the search for control nodes"));
        // The promotion task completes while the control node continues to run.
        tasks.spawn(run_until_stopped(
            promotion::request_promotion(store, dialer, record),
            components.stop.clone(),
            "the promotion to a voter",
        ));
        Ok(())
    }

    /// Starts a task that detects the removal of this control node. The receiver gets the source of this information.
    fn watch_removal(&self, components: &Components, tasks: &mut JoinSet<&'static str>) -> oneshot::Receiver<String> {
        let removal_watch = RemovalWatch {
            member: components.member.clone(),
            store: components.store.clone(),
            heartbeats: components.heartbeats.clone(),
            dialer: self.dialer.clone(),
            addresses: self.record.control_addresses.clone(),
        };
        let (sender, removed) = oneshot::channel();
        let watching = async move {
            // A control node that stops has already dropped the receiver.
            let _ = sender.send(removal_watch.wait_removed().await);
        };
        tasks.spawn(run_until_stopped(watching, components.stop.clone(), "the removal watch"));
        removed
    }
}

/// Starts the tasks that record token uses and audit log entries of the API. They run until the returned token is cancelled
/// after the last request.
fn spawn_recorders(
    components: &Components,
    audit: Arc<AuditRecorder>,
    uses: Arc<LastUsedRecorder>,
    tasks: &mut JoinSet<&'static str>,
) -> CancellationToken {
    let (store, name, served) = (components.store.clone(), components.member.name.clone(), CancellationToken::new());
    let (shared, until) = (store.clone(), served.clone());
    tasks.spawn(async move {
        uses.run(&shared, until).await;
        "the recorder of token uses"
    });
    let until = served.clone();
    tasks.spawn(async move {
        audit.run_until_stopped(&store, &name, until).await;
        "the audit log"
    });
    served
}

/// The components that several tasks share.
struct Components {
    blobs: Blobs,
    store: Store,
    notifier: ChangeNotifier,
    member: MemberRecord,
    peers: Peers,
    heartbeats: HeartbeatForwarder,
    sessions: SessionRegistry,
    removals: Arc<Removals>,
    stop: CancellationToken,
    foreign_reports: Arc<ForeignReports>,
}
