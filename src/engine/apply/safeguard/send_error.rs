//! How sending a DDL statement can fail.

use crate::cluster::ClusterError;
use crate::consent::Question;
use crate::engine::shadow_table::sequence::Halt;
use crate::run::{Answer, Fault};

/// Why a statement has not succeeded.
#[derive(Clone)]
pub(crate) enum SendError {
    /// It was not sent, because of a signal or a lapsed fence. Its step must be prepared anew.
    Cancelled,
    /// It was not sent, because a safeguard or the caller's last check objects.
    Refused(Fault),
    /// It was not sent, because a safeguard has failed.
    NotSent(ClusterError),
    /// It was sent.
    Failed(ClusterError),
}

impl From<ClusterError> for SendError {
    fn from(error: ClusterError) -> Self {
        Self::NotSent(error)
    }
}

impl From<Question> for SendError {
    fn from(question: Question) -> Self {
        Self::Refused(Fault::asking(question))
    }
}

impl From<SendError> for Halt {
    fn from(error: SendError) -> Self {
        match error {
            SendError::Cancelled => Self::Answer(Answer::Cancelled),
            other => Self::Error(other.into()),
        }
    }
}

impl From<SendError> for ClusterError {
    fn from(error: SendError) -> Self {
        match error {
            SendError::Cancelled => Self::Unsupported("The statement was cancelled before it was sent.".to_owned()),
            SendError::Refused(Fault { question: Some(question), .. }) => Self::Unanswered(question),
            SendError::Refused(fault) if fault.is_passing => Self::NotNow(fault.text),
            SendError::Refused(fault) => Self::Unsupported(fault.text),
            SendError::NotSent(error) | SendError::Failed(error) => error,
        }
    }
}
