//! The part of a control node that runs before its store, while the cluster changes its data format.

use ring_ca::tls::{Peer, Runtimes, accept};
use ring_store::{StoreConfig, Upgrade};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Status};

use super::control_node::ControlNodeBuilder;
use super::{NodeError, cluster_port};

impl ControlNodeBuilder {
    /// Migrates a copy of the store if it has an older format. After an error, the previous program can start again.
    pub(super) async fn prepare_upgrade(&self, config: &StoreConfig) -> Result<Option<Upgrade>, NodeError> {
        if self.settings.holds_format && Upgrade::is_needed(&config.data_dir)? {
            return Err(NodeError::FormatHeld);
        }
        let (config, connector) = (config.clone(), self.connector());
        let prepared = tokio::task::spawn_blocking(move || Upgrade::prepare(&config, connector)).await;
        let upgrade = prepared.map_err(|_| NodeError::TaskStopped("the migration"))??;
        upgrade.iter().try_for_each(|upgrade| self.check_secret(upgrade.state()))?;
        Ok(upgrade)
    }

    /// Answers other control nodes on the cluster port, until they have agreed on a state. Returns the port, which stays open.
    pub(super) async fn run_upgrade(&self, upgrade: Upgrade, port: TcpListener) -> Result<TcpListener, NodeError> {
        let port = port.into_std().map_err(NodeError::Threads)?;
        let listener = port.try_clone().and_then(TcpListener::from_std).map_err(NodeError::Threads)?;
        let (cluster, state) = (self.record.cluster, upgrade.state().clone());
        // The snapshot has the whole state, so only control nodes may fetch it.
        let only_members = move |request: Request<()>| {
            let identity = request.extensions().get::<Peer>().and_then(|peer| peer.identity);
            let member = identity.filter(|identity| identity.cluster == cluster).and_then(|identity| identity.member);
            match member {
                Some(id) if !state.is_removed_member(id) => Ok(request),
                _ => Err(Status::permission_denied("the caller is not a control node of this cluster")),
            }
        };
        let routes = Routes::new(InterceptedService::new(upgrade.service(), only_members));
        let raft = &self.threads.raft.handle;
        let runtimes = Runtimes { raft: raft.clone(), others: Handle::current() };
        let incoming =
            accept(listener, self.tls.clone(), &self.threads.handshakes.handle, runtimes).map_err(NodeError::Threads)?;
        let (stop, mut servers) = (CancellationToken::new(), JoinSet::new());
        cluster_port::serve(incoming, (routes, Routes::default()), raft, &stop, &mut servers);
        let result = upgrade.run(self.record.control_addresses.clone()).await;
        // The connections end with their servers, so that the other control nodes reach the store with new ones.
        stop.cancel();
        servers.shutdown().await;
        result?;
        TcpListener::from_std(port).map_err(NodeError::Threads)
    }
}
