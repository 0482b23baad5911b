//! The replicated store. It commits commands through Raft, writes them to disk, applies them and provides views of the state.
//!
//! Only this crate uses openraft and RocksDB. An acknowledged command is on the disks of a quorum. After a storage error the
//! store stops, and the process has to exit: see [`Store::failed`].
//!
//! | part | content |
//! |---|---|
//! | `request` | proposals and linearizable reads |
//! | `raft` | the Raft member, its membership and elections |
//! | `transport` | connections between members |
//! | `log` | the Raft log and the vote |
//! | `state` | the state machine, its views and watches |
//! | `snapshot` | snapshots, backups and the recovery of a cluster |
//! | `history` | differences after the restore of a disk |
//! | `upgrade` | the change to a new data format |
//! | `disk` | the database, the data directory, and durable writes |

mod config;
mod disk;
mod error;
mod history;
mod lock;
mod log;
mod raft;
mod request;
mod snapshot;
mod state;
mod status;
mod store;
mod transport;
mod upgrade;

pub use config::{Compaction, ConnectError, PeerConnector, StoreConfig, Timing};
pub use disk::cipher::{Cipher, Undecryptable, is_sealed};
pub use disk::failpoint::FAILPOINTS;
pub use error::{MemberError, MissingMember, ProposeError, ReadError, StoreError};
pub use history::marks::MarkCheck;
/// The clock of the host, for times that are not part of the log. It can be behind the log, and it can jump.
pub use ring_support::now as wall_clock;
pub use snapshot::backup::{BACKUP_CHECKSUM_LEN, Backup, BackupError, BackupSummary, inspect_backup, read_backup};
pub use snapshot::recovery::{OfflineStore, restore_backup};
pub use state::watch::{CHANGES_KEPT, Change, Changes, Update, Watch};
pub use status::{Difference, Identity, Leadership, MemberVersion, PeerStatus, StoreStatus};
pub use store::{Committed, Store};
pub use transport::service::{PeerMember, RaftEndpoint};
pub use upgrade::Upgrade;
pub use upgrade::service::UpgradeEndpoint;
