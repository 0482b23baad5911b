//! The losses that the requests of a client accept.

use std::pin::Pin;

use ring_types::{Accepted, Consequence, LossName};
use tokio::sync::watch;

use super::{Client, ClientError};
use crate::problem::Problem;

/// Shows losses to a person, and returns whether the person accepts them.
pub type Question = fn(Vec<Consequence>) -> Pin<Box<dyn Future<Output = bool> + Send>>;

/// Clones share the answers, so that a command with several requests asks only once.
#[derive(Clone, Debug, Default)]
pub(super) struct Consent {
    accepted: watch::Sender<Accepted>,
    question: Option<Question>,
}

impl Consent {
    pub(super) fn accepted(&self) -> Accepted {
        self.accepted.borrow().clone()
    }

    /// Returns the error, unless it is a refusal of losses that a person now accepts.
    pub(super) async fn overrule(&self, error: ClientError) -> Result<(), ClientError> {
        let (ClientError::Problem(problem), Some(question)) = (&error, self.question) else { return Err(error) };
        let refused = self.accepted().refused(&problem.consequences);
        if refused.is_empty() {
            return Err(error);
        }
        if !question(refused.clone()).await {
            // The person has just read the list.
            return Err(ClientError::Problem(Box::new(Problem { consequences: Vec::new(), ..Problem::clone(problem) })));
        }
        for loss in &refused {
            self.accepted.send_modify(|all| all.add(loss.name()));
        }
        Ok(())
    }
}

impl Client {
    /// Lets the changes of this client cause these losses too.
    #[must_use]
    pub fn accepting(mut self, losses: impl IntoIterator<Item = LossName>) -> Self {
        let mut accepted = self.consent.accepted();
        for loss in losses {
            accepted.add(loss);
        }
        self.consent.accepted = watch::Sender::new(accepted);
        self
    }

    /// Whether the requests of this client accept a loss without a question.
    pub fn accepts(&self, loss: &Consequence) -> bool {
        self.consent.accepted().refused(std::slice::from_ref(loss)).is_empty()
    }

    /// Asks before a change fails for its losses, and repeats the change if the answer accepts them.
    #[must_use]
    pub const fn asking(mut self, question: Question) -> Self {
        self.consent.question = Some(question);
        self
    }

    /// Fails as a change with the consequences of this plan would, so that a caller can spare a long preparation.
    pub async fn check_consequences(&self, planned: &[Consequence]) -> Result<(), ClientError> {
        let refused = self.consent.accepted().refused(planned);
        if refused.is_empty() {
            return Ok(());
        }
        self.consent.overrule(ClientError::Problem(Box::new(Problem::harmful(refused)))).await
    }
}
