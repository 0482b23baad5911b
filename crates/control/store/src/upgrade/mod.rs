//! The change of a data directory to the format of this program, before its store opens. See docs/design/upgrades.md.
//!
//! Each control node migrates a copy of its own data. The results can differ, so the control nodes then agree on one of them.

mod decision;
pub(crate) mod files;
pub(crate) mod service;
pub(crate) mod stored;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ring_proto::raft::v1::upgrade_service_server::UpgradeServiceServer;
use ring_state::State;
use ring_types::DataFormat;
use tonic::{Code, Status};

use self::decision::{Candidate, Known, Progress, Step, next_step};
use self::files::Offer;
use self::service::{Shown, Source, UpgradeEndpoint};
use crate::disk::identity::{self, DataDir};
use crate::lock::Mutex;
use crate::raft::types::{Peer, node_id};
use crate::state::view::View;
use crate::transport::peers::{ChannelKind, Peers};
use crate::{Identity, PeerConnector, StoreConfig, StoreError};

/// Pause between two rounds of questions.
const PAUSE: Duration = Duration::from_millis(200);

/// A control node whose data has an older format.
pub struct Upgrade {
    dir: DataDir,
    owner: Identity,
    term: u64,
    offer: Offer,
    shown: Arc<Mutex<Shown>>,
    peers: Arc<Peers>,
    /// The last reason why a control node does not take part, for the log.
    obstacles: BTreeMap<u64, String>,
}

impl Upgrade {
    /// Whether the store in this directory opens only after an upgrade.
    ///
    /// # Errors
    /// If the directory cannot be read.
    pub fn is_needed(data_dir: &Path) -> Result<bool, StoreError> {
        let is_needed = |owner: Identity| owner.is_older() || files::chosen(data_dir, owner.format).exists();
        Ok(identity::identity(data_dir)?.is_some_and(is_needed))
    }

    /// Migrates a copy of the data, which blocks. The previous program can still use the directory afterwards. None if the store can
    /// open at once.
    ///
    /// # Errors
    /// [`StoreError::Migration`], and all errors of opening a store.
    pub fn prepare(config: &StoreConfig, connector: Arc<dyn PeerConnector>) -> Result<Option<Self>, StoreError> {
        if !Self::is_needed(&config.data_dir)? {
            return Ok(None);
        }
        let dir = DataDir::lock(&config.data_dir, &config.cipher)?;
        let owner = dir.claim(config.cluster, config.member)?;
        let (dir, data) = stored::read(dir, owner)?;
        let Some(data) = data else { return dir.set_current_format(owner).map(|()| None) };
        let offer = if owner.is_older() {
            Offer::write(&dir, owner, data.state, data.last, data.membership)?
        } else {
            Offer::read(files::chosen(dir.root(), owner.format), &dir.cipher, owner.cluster)?
        };
        let candidate = offer.candidate.clone();
        let progress = if owner.is_older() { Progress::Offers(candidate) } else { Progress::Chose(candidate) };
        let view = View::new(offer.state.clone(), Some(offer.candidate.last_log));
        Ok(Some(Self {
            dir,
            owner,
            term: data.term,
            shown: Arc::new(Mutex::new(Shown { progress, file: offer.file.clone() })),
            peers: Peers::new(config.member, (config.cluster, offer.state.incarnation()), connector, view),
            offer,
            obstacles: BTreeMap::new(),
        }))
    }

    /// The migrated state of this control node. The cluster can agree on a newer one.
    pub fn state(&self) -> &State {
        &self.offer.state
    }

    /// The service for other control nodes, while [`Self::run`] waits.
    pub fn service(&self) -> UpgradeServiceServer<UpgradeEndpoint> {
        UpgradeEndpoint::server(Arc::clone(&self.peers), Source::Waiting(Arc::clone(&self.shown)))
    }

    /// Waits until a majority has agreed on a state, and stores it. A control node that does not answer at its stored address is
    /// searched at `addresses`.
    ///
    /// # Errors
    /// If the directory cannot be written.
    pub async fn run(mut self, addresses: Vec<String>) -> Result<(), StoreError> {
        let members = self.offer.membership.nodes();
        let stored: BTreeSet<_> = members.map(|(id, peer)| self.peers.member_address(*id, &peer.address)).collect();
        let unknown: Vec<_> = addresses.into_iter().filter(|address| !stored.contains(address)).collect();
        // The stored addresses get a turn too, because a failed connection forgets the searched one.
        let mut searched = unknown.iter().map(Some).chain([None]).cycle();
        loop {
            match self.ask_members(searched.next().flatten()).await {
                Step::Wait => {}
                Step::Vote { from, candidate } => {
                    if self.choose(from, Some(&candidate)).await? {
                        continue;
                    }
                }
                Step::Finish { from, candidate } => {
                    if self.choose(from, candidate.as_ref()).await? {
                        break;
                    }
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
        let Self { dir, owner, term, offer, .. } = self;
        tracing::info!(index = offer.candidate.last_log.index, "the cluster continues with data format {}", DataFormat::CURRENT);
        let installed = tokio::task::spawn_blocking(move || offer.install(dir, owner, term));
        installed.await.map_err(|e| StoreError::Raft { cause: e.to_string() })?
    }

    /// Ends with the first answer that allows a step, so that a failed host delays nothing.
    async fn ask_members(&mut self, searched: Option<&String>) -> Step {
        let me = node_id(self.owner.member);
        let mut known = Known::from([(me, self.shown.lock().progress.clone())]);
        let peers = &self.peers;
        let others = self.offer.membership.nodes().filter(|(id, _)| **id != me);
        let ask = async |(id, peer): (u64, Peer)| (id, service::ask(peers, id, &peer.address).await, peer);
        let mut answers: FuturesUnordered<_> = others.map(|(id, peer)| ask((*id, peer.clone()))).collect();
        loop {
            let step = next_step(me, &known);
            if step != Step::Wait {
                return step;
            }
            let Some((id, answer, peer)) = answers.next().await else { return Step::Wait };
            match answer {
                Ok(progress) => drop(known.insert(id, progress)),
                Err(status) => {
                    if status.code() != Code::Unimplemented {
                        peers.disconnect(id, ChannelKind::Control);
                        if let Some(address) = searched {
                            peers.set_address(id, address);
                        }
                    }
                    let obstacle = obstacle(&status);
                    if self.obstacles.insert(id, obstacle.clone()).as_ref() != Some(&obstacle) {
                        tracing::warn!("the upgrade waits for a majority: control node {id} ({}) {obstacle}", peer.name);
                    }
                }
            }
        }
    }

    /// Stores the state of `from` as the choice of this control node. False if it is not available, or not the expected one.
    async fn choose(&mut self, from: u64, expected: Option<&Candidate>) -> Result<bool, StoreError> {
        let offer = if from == node_id(self.owner.member) {
            self.offer.clone()
        } else {
            match self.fetch(from).await {
                Ok(offer) if expected.is_none_or(|expected| *expected == offer.candidate) => offer,
                Ok(_) => return Ok(false),
                Err(cause) => {
                    tracing::warn!("cannot fetch the migrated state of control node {from}: {cause}");
                    return Ok(false);
                }
            }
        };
        self.offer = offer.choose(&self.dir, self.owner)?;
        *self.shown.lock() = Shown { progress: Progress::Chose(self.offer.candidate.clone()), file: self.offer.file.clone() };
        Ok(true)
    }

    async fn fetch(&self, from: u64) -> Result<Offer, String> {
        let address = self.offer.membership.get_node(&from).map_or_default(|peer| peer.address.clone());
        let path = files::received(self.dir.root());
        service::fetch(&self.peers, from, &address, &path).await.map_err(|status| status.message().to_owned())?;
        let (cipher, cluster) = (self.dir.cipher.clone(), self.owner.cluster);
        let read = tokio::task::spawn_blocking(move || Offer::read(path, &cipher, cluster)).await;
        read.map_err(|e| e.to_string())?.map_err(|e| e.to_string())
    }
}

fn obstacle(status: &Status) -> String {
    match status.code() {
        Code::Unimplemented => "runs the previous program: restart it with this one, or run `ring host upgrade`".to_owned(),
        Code::Unavailable | Code::DeadlineExceeded | Code::Unknown | Code::Cancelled => "does not answer".to_owned(),
        _ => format!("refuses: {}", status.message()),
    }
}
