//! FROZEN: finds causes in the texts of agents and log entries below cluster version 6. Later agents report them beside the text.

use ring_types::{ExitOutcome, Obstacle, StartFailure};

use crate::{Instance, TransferProgress};

impl Instance {
    /// Why the instance could not start. None unless its start has failed.
    pub fn start_obstacle(&self) -> Option<Obstacle> {
        let ExitOutcome::NotStarted { cause, message } = &self.exit.as_deref()?.outcome else { return None };
        Some(match self.obstacle {
            Some(reported) => reported,
            None if *cause == StartFailure::FileSystem && message.contains("--empty") => Obstacle::DataMissing,
            None if message.contains("`upload.changes`") => Obstacle::UploadConflict,
            None if message.contains("unable to find user") || message.contains("unable to find group") => Obstacle::UnknownUser,
            None => Obstacle::Other,
        })
    }
}

impl TransferProgress {
    /// Whether the transfer has found a damaged repository. Another attempt does not remove that.
    pub(crate) fn has_found_damage(&self) -> bool {
        self.is_damage.unwrap_or_else(|| self.message.contains("the repository is damaged"))
    }
}

#[cfg(test)]
mod tests {
    use crate::TransferProgress;

    #[test]
    fn the_text_of_a_transfer_decides_only_without_the_flag() {
        let found = |message: &str, is_damage| {
            TransferProgress { message: message.to_owned(), is_damage, ..TransferProgress::default() }.has_found_damage()
        };
        assert!(found("another wording", Some(true)) && found("the repository is damaged: pack 1", None));
        assert!(!found("cannot read '/data/the repository is damaged'", Some(false)));
    }
}
