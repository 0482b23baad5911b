//! Recovers a cluster from one control node after a permanent loss of the quorum, or after a halt.

use std::cmp::max_by_key;
use std::path::Path;
use std::time::{Duration, Instant};

use ring_ca::pki::{HostFiles, HostRecord, MemberRecord};
use ring_dispatcher::current_members;
use ring_rest::hash_password;
use ring_state::{Command, Halt, Member, MemberState, NewIncarnation, State, UserUpdate};
use ring_store::{OfflineStore, StoreError, wall_clock};
use ring_types::{ClusterId, ClusterIncarnation, MemberId, Name, Timestamp};
use zeroize::Zeroizing;

use super::NodeError;
use super::copy_check::{node_replacement, record_start};
use super::host::store_dir;
use super::init::generate_password;
use super::restart::{Presence, RecoveryLock};
use super::restore::{audited, first_admin, incarnation};

/// A control node needs up to this time to close its store.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// The recovery of a cluster on a control node that is stopped, or whose cluster has halted.
pub struct Recovery {
    files: HostFiles,
    record: HostRecord,
    member: MemberRecord,
    store: OfflineStore,
    /// Some if the control node runs. It is the last field, so that the store closes first.
    lock: Option<RecoveryLock>,
}

/// The effects of a recovery, for confirmation by the operator.
#[derive(Clone, Debug)]
pub struct RecoveryPlan {
    pub cluster: ClusterId,
    /// The cluster incarnation before the recovery.
    pub generation: ClusterIncarnation,
    /// The id and name of the remaining control node.
    pub member: (MemberId, String),
    /// The index of its last log entry.
    pub index: u64,
    /// The term of its last log entry.
    pub term: u64,
    /// The time of its last log entry, by the clock of the leader of that time.
    pub at: Timestamp,
    /// Why the cluster has halted.
    pub halt: Option<Halt>,
    /// The users, API tokens and trust rules that the state admits, each as its kind and its name.
    pub admitted: Vec<String>,
    /// The control node runs, and continues by itself.
    pub is_running: bool,
    /// The control nodes that the cluster loses: id, name and cluster address.
    pub lost_members: Vec<(MemberId, String, String)>,
}

/// The result of a recovery.
pub struct Recovered {
    pub generation: ClusterIncarnation,
    /// An administrator and the new password, if the recovery has revoked all access.
    pub login: Option<(Name, Zeroizing<String>)>,
}

impl Recovery {
    /// Opens the data directory of a stopped control node.
    ///
    /// # Errors
    /// [`NodeError`] when the control node runs without a halt, its data is damaged, or it is the only control node. Data of an agent is an
    /// error too.
    pub fn open(data_dir: &Path, settings: &super::Settings) -> Result<Self, NodeError> {
        let files = HostFiles::new(data_dir);
        let record = files.record()?.ok_or_else(|| NodeError::NotJoined(data_dir.to_owned()))?;
        let member = record.member.clone().ok_or_else(|| NodeError::NotControl(data_dir.to_owned()))?;
        let cipher = super::init::store_cipher(&super::host::secret_key(&files, settings)?);
        let open = || OfflineStore::open(&store_dir(data_dir), &cipher, record.cluster, member.id);
        let why = "it runs, and the cluster has not halted; see `ring status`, and stop it only if the quorum is lost for good";
        let not_halted = || NodeError::CannotRecover { id: member.id, why };
        let lock = Presence::exists(data_dir).then(|| RecoveryLock::take(data_dir).map_err(|_| not_halted())).transpose()?;
        let (mut opened, deadline) = (open(), Instant::now() + STOP_TIMEOUT);
        // Each attempt waits a moment for the store. The control node withdraws the lock if another command has ended the halt.
        while lock.is_some() && matches!(opened, Err(StoreError::Locked { .. })) && Instant::now() < deadline {
            if !RecoveryLock::is_offered(data_dir) {
                return Err(not_halted());
            }
            opened = open();
        }
        let store = opened?;
        if lock.is_some() && store.state.halt().is_none() {
            return Err(not_halted());
        }
        let known = store.state.member(member.id).map(|known| known.state);
        if known != Some(MemberState::Active) {
            return Err(NodeError::CannotRecover { id: member.id, why: "its data shows that it is not a voter" });
        }
        let recovery = Self { files, record, member, store, lock };
        // A restored cluster can need a higher incarnation, because its agents follow another restore or recovery.
        let is_first = recovery.record.generation == ClusterIncarnation::FIRST;
        if recovery.others().next().is_none() && is_first && recovery.store.state.halt().is_none() {
            return Err(NodeError::CannotRecover {
                id: recovery.member.id,
                why: "it is the only control node; start it normally",
            });
        }
        Ok(recovery)
    }

    fn others(&self) -> impl Iterator<Item = &Member> {
        current_members(&self.store.state).filter(|member| member.id != self.member.id)
    }

    /// A quorum has committed a halt, so the other control nodes exist. But only the user knows that none was removed since the copy.
    fn keeps_members(&self, keeps_access: bool) -> bool {
        keeps_access && self.store.state.halt().is_some()
    }

    /// Returns the effects of the recovery.
    pub fn plan(&self, keeps_access: bool) -> RecoveryPlan {
        let (term, index) = self.store.last();
        let lost = self.others().filter(|_| !self.keeps_members(keeps_access));
        let state = &self.store.state;
        let users = state.users().map(|user| format!("user {}", user.username));
        let tokens = state.tokens().filter(|token| !token.name.is_empty()).map(|token| format!("token {}", token.name));
        let rules = state.trust_rules().map(|rule| format!("trust rule {}", rule.name));
        RecoveryPlan {
            admitted: users.chain(tokens).chain(rules).collect(),
            cluster: self.record.cluster,
            generation: self.store.state.incarnation(),
            member: (self.member.id, self.member.name.clone()),
            index,
            term,
            at: self.store.state.clock(),
            halt: self.store.state.halt().cloned(),
            is_running: self.lock.is_some(),
            lost_members: lost.map(|m| (m.id, m.name.to_string(), m.address.clone())).collect(),
        }
    }

    /// Runs the recovery. It revokes all access, unless the user has asked to keep it.
    ///
    /// # Errors
    /// [`NodeError`] when the data directory cannot be written.
    pub fn run(self, keeps_access: bool) -> Result<Recovered, NodeError> {
        let keeps_members = self.keeps_members(keeps_access);
        let Self { lock: _lock, files, record, member, store } = self;
        let name = Name::new(&member.name).map_err(|reason| NodeError::Name { name: member.name.clone(), why: reason })?;
        let seen = store.state.halt().map_or_default(|halt| halt.generation);
        let generation = max_by_key(store.state.incarnation(), seen, |one| one.number()).after(rand::random());
        let revokes_access = !keeps_access;
        let (login, new_password) = revokes_access.then(|| new_login(&store.state)).transpose()?.unzip();
        let begin = NewIncarnation { keeps_members, revokes_access, ..incarnation(generation, &name, &member) };
        let entry = audited("ring cluster recover", "cluster.recover", begin);
        // A recovery from a copy of the directory makes this host the original, also for its node.
        let machine = files.fingerprint()?.machine;
        let has_moved = files.last_start()?.is_some_and(|last| last.machine != machine);
        let replacement = node_replacement(&store.state, &files, &record)?.filter(|_| has_moved);
        let entries = std::iter::once(entry).chain(new_password).chain(replacement).collect();
        store.reinitialize(&member.name, &member.address, entries, wall_clock())?;
        record_start(&files);
        let control_addresses = if keeps_members { record.control_addresses.clone() } else { vec![member.address.clone()] };
        files.write_record(&HostRecord { generation, control_addresses, ..record })?;
        Ok(Recovered { generation, login })
    }
}

/// A random password for the oldest administrator, and the command that sets it.
fn new_login(state: &State) -> Result<((Name, Zeroizing<String>), Command), NodeError> {
    let admin = first_admin(state).ok_or_else(|| NodeError::UserNotFound("admin".to_owned()))?;
    let password = generate_password();
    let password_hash = Some(hash_password(&password).map_err(NodeError::Password)?);
    Ok(((admin.username.clone(), password), Command::UpdateUser(UserUpdate { password_hash, ..UserUpdate::of(admin.id) })))
}
