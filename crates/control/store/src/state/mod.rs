//! The applied state: the state machine of this member, its views and its watches.

pub(crate) mod applied;
pub(crate) mod row_writer;
pub(crate) mod state_machine;
pub(crate) mod time;
pub(crate) mod view;
pub(crate) mod watch;
