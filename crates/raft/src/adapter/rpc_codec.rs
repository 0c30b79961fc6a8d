//! The encodings of the messages between the members of a group.

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use prost::Message;

use crate::types::codec::{CodecError, ProtoForm, require_part};
use crate::types::log_codec::{EntryForm, LogIdForm, VoteForm};
use crate::types::{Entry, LogId, TypeConfig, Vote};

fn require_vote(form: Option<VoteForm>, what: &'static str) -> Result<Vote, CodecError> {
    Vote::from_form(require_part(form, what, "vote")?)
}

fn form_to_log_id(form: Option<LogIdForm>) -> Result<Option<LogId>, CodecError> {
    form.map(LogId::from_form).transpose()
}

fn log_id_to_form(log_id: Option<&LogId>) -> Option<LogIdForm> {
    log_id.map(ProtoForm::to_form)
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct AppendRequestForm {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteForm>,
    #[prost(message, optional, tag = "2")]
    prev_log_id: Option<LogIdForm>,
    #[prost(message, repeated, tag = "3")]
    entries: Vec<EntryForm>,
    #[prost(message, optional, tag = "4")]
    leader_commit: Option<LogIdForm>,
}

impl ProtoForm for AppendEntriesRequest<TypeConfig> {
    type Message = AppendRequestForm;
    const TYPE_NAME: &'static str = "append request";

    fn to_form(&self) -> AppendRequestForm {
        AppendRequestForm {
            vote: Some(self.vote.to_form()),
            prev_log_id: log_id_to_form(self.prev_log_id.as_ref()),
            entries: self.entries.iter().map(ProtoForm::to_form).collect(),
            leader_commit: log_id_to_form(self.leader_commit.as_ref()),
        }
    }

    fn from_form(form: AppendRequestForm) -> Result<Self, CodecError> {
        Ok(Self {
            vote: require_vote(form.vote, Self::TYPE_NAME)?,
            prev_log_id: form_to_log_id(form.prev_log_id)?,
            entries: form.entries.into_iter().map(Entry::from_form).collect::<Result<_, _>>()?,
            leader_commit: form_to_log_id(form.leader_commit)?,
        })
    }
}

/// A log id that may be absent. A oneof has no optional members, so this message wraps the id.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct OptionalLogIdForm {
    #[prost(message, optional, tag = "1")]
    log_id: Option<LogIdForm>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct EmptyForm {}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum AppendedForm {
    #[prost(message, tag = "1")]
    Matched(OptionalLogIdForm),
    #[prost(message, tag = "2")]
    Conflict(LogIdForm),
    #[prost(message, tag = "3")]
    HigherVote(VoteForm),
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct AppendResultForm {
    #[prost(oneof = "AppendedForm", tags = "1, 2, 3")]
    appended: Option<AppendedForm>,
}

impl ProtoForm for AppendResult<TypeConfig> {
    type Message = AppendResultForm;
    const TYPE_NAME: &'static str = "append result";

    fn to_form(&self) -> AppendResultForm {
        let appended = match self {
            Ok(log_id) => {
                AppendedForm::Matched(OptionalLogIdForm { log_id: log_id_to_form(log_id.as_ref()) })
            }
            // Without the hint, a leader finds the follower's last good entry by a binary search.
            Err(AppendError::Conflict { log_id, hint: _ }) => {
                AppendedForm::Conflict(log_id.to_form())
            }
            Err(AppendError::HigherVote(vote)) => AppendedForm::HigherVote(vote.to_form()),
        };
        AppendResultForm { appended: Some(appended) }
    }

    fn from_form(form: AppendResultForm) -> Result<Self, CodecError> {
        Ok(match require_part(form.appended, Self::TYPE_NAME, "outcome")? {
            AppendedForm::Matched(m) => Ok(form_to_log_id(m.log_id)?),
            AppendedForm::Conflict(log_id) => {
                Err(AppendError::Conflict { log_id: LogId::from_form(log_id)?, hint: None })
            }
            AppendedForm::HigherVote(vote) => Err(AppendError::HigherVote(Vote::from_form(vote)?)),
        })
    }
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct VoteMessageForm {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteForm>,
    #[prost(message, optional, tag = "2")]
    last_log_id: Option<LogIdForm>,
    /// In a request: whether it is part of a transfer of leadership. In a response: whether the vote is granted.
    #[prost(bool, tag = "3")]
    flag: bool,
}

/// A request for a vote, as all releases send it. It does not name the leader that has handed the group over.
#[derive(Debug, Clone, PartialEq)]
pub struct VoteCall {
    pub vote: Vote,
    last_log_id: Option<LogId>,
    /// The leader of the term before has asked the candidate to stand.
    pub is_transfer: bool,
}

impl VoteCall {
    /// Returns the request for a voter that has `own_vote`. A term has one leader, so the term tells who has handed over.
    pub fn into_request(self, own_vote: Option<Vote>) -> VoteRequest<TypeConfig> {
        let term_before = self.vote.leader_id.term.checked_sub(1);
        let leadership_transfer_from =
            own_vote.filter(|own| self.is_transfer && Some(own.leader_id.term) == term_before);
        VoteRequest { vote: self.vote, last_log_id: self.last_log_id, leadership_transfer_from }
    }
}

impl From<VoteRequest<TypeConfig>> for VoteCall {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote,
            last_log_id: request.last_log_id,
            is_transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl ProtoForm for VoteCall {
    type Message = VoteMessageForm;
    const TYPE_NAME: &'static str = "vote request";

    fn to_form(&self) -> VoteMessageForm {
        VoteMessageForm {
            vote: Some(self.vote.to_form()),
            last_log_id: log_id_to_form(self.last_log_id.as_ref()),
            flag: self.is_transfer,
        }
    }

    fn from_form(form: VoteMessageForm) -> Result<Self, CodecError> {
        Ok(Self {
            vote: require_vote(form.vote, Self::TYPE_NAME)?,
            last_log_id: form_to_log_id(form.last_log_id)?,
            is_transfer: form.flag,
        })
    }
}

impl ProtoForm for VoteResponse<TypeConfig> {
    type Message = VoteMessageForm;
    const TYPE_NAME: &'static str = "vote response";

    fn to_form(&self) -> VoteMessageForm {
        VoteMessageForm {
            vote: Some(self.vote.to_form()),
            last_log_id: log_id_to_form(self.last_log_id.as_ref()),
            flag: self.vote_granted,
        }
    }

    fn from_form(form: VoteMessageForm) -> Result<Self, CodecError> {
        let vote = require_vote(form.vote, Self::TYPE_NAME)?;
        Ok(Self::new(vote, form_to_log_id(form.last_log_id)?, form.flag))
    }
}

impl ProtoForm for SnapshotResponse<TypeConfig> {
    type Message = VoteMessageForm;
    const TYPE_NAME: &'static str = "snapshot response";

    fn to_form(&self) -> VoteMessageForm {
        VoteMessageForm { vote: Some(self.vote.to_form()), last_log_id: None, flag: false }
    }

    fn from_form(form: VoteMessageForm) -> Result<Self, CodecError> {
        require_vote(form.vote, Self::TYPE_NAME).map(Self::new)
    }
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct TransferRequestForm {
    #[prost(message, optional, tag = "1")]
    from: Option<VoteForm>,
    #[prost(uint64, tag = "2")]
    to: u64,
    #[prost(message, optional, tag = "3")]
    last_log_id: Option<LogIdForm>,
}

impl ProtoForm for TransferLeaderRequest<TypeConfig> {
    type Message = TransferRequestForm;
    const TYPE_NAME: &'static str = "transfer request";

    fn to_form(&self) -> TransferRequestForm {
        TransferRequestForm {
            from: Some(self.from_leader().to_form()),
            to: *self.to_node_id(),
            last_log_id: log_id_to_form(self.last_log_id()),
        }
    }

    fn from_form(form: TransferRequestForm) -> Result<Self, CodecError> {
        let from = require_vote(form.from, Self::TYPE_NAME)?;
        Ok(Self::new(from, form.to, form_to_log_id(form.last_log_id)?))
    }
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct VoteMismatchForm {
    #[prost(message, optional, tag = "1")]
    expected: Option<VoteForm>,
    #[prost(message, optional, tag = "2")]
    actual: Option<VoteForm>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct LogIdMismatchForm {
    #[prost(message, optional, tag = "1")]
    expected: Option<LogIdForm>,
    #[prost(message, optional, tag = "2")]
    actual: Option<LogIdForm>,
}

/// The answer to a transfer of leadership: accepted, or the reason for a refusal.
#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum TurnedDownForm {
    #[prost(message, tag = "2")]
    VoteChanged(VoteMismatchForm),
    #[prost(message, tag = "3")]
    NotFlushed(LogIdMismatchForm),
    #[prost(message, tag = "1")]
    Accepted(EmptyForm),
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct TransferResponseForm {
    #[prost(oneof = "TurnedDownForm", tags = "1, 2, 3")]
    answer: Option<TurnedDownForm>,
}

impl ProtoForm for TransferLeaderResponse<TypeConfig> {
    type Message = TransferResponseForm;
    const TYPE_NAME: &'static str = "transfer response";

    fn to_form(&self) -> TransferResponseForm {
        let answer = match self {
            Ok(()) => TurnedDownForm::Accepted(EmptyForm {}),
            Err(TransferLeaderError::VoteChanged { expected, actual }) => {
                TurnedDownForm::VoteChanged(VoteMismatchForm {
                    expected: Some(expected.to_form()),
                    actual: Some(actual.to_form()),
                })
            }
            Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
                TurnedDownForm::NotFlushed(LogIdMismatchForm {
                    expected: log_id_to_form(expected.as_ref()),
                    actual: log_id_to_form(actual.as_ref()),
                })
            }
        };
        TransferResponseForm { answer: Some(answer) }
    }

    fn from_form(form: TransferResponseForm) -> Result<Self, CodecError> {
        Ok(match require_part(form.answer, Self::TYPE_NAME, "answer")? {
            TurnedDownForm::Accepted(_) => Ok(()),
            TurnedDownForm::VoteChanged(votes) => Err(TransferLeaderError::VoteChanged {
                expected: require_vote(votes.expected, Self::TYPE_NAME)?,
                actual: require_vote(votes.actual, Self::TYPE_NAME)?,
            }),
            TurnedDownForm::NotFlushed(ids) => Err(TransferLeaderError::LogNotFlushed {
                expected: form_to_log_id(ids.expected)?,
                actual: form_to_log_id(ids.actual)?,
            }),
        })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::types::codec::Encode as _;

    /// Node 1 leads in term 4 and hands over to node 2. Releases 0.1 to 0.5 send these bytes.
    #[test]
    fn a_handover_ends_only_the_lease_of_the_leader_before() {
        let leader = Vote::new_committed(4, 1);
        let mut request = VoteRequest::new(Vote::new(5, 2), None);
        let plain = VoteCall::from(request.clone());
        request.leadership_transfer_from = Some(leader);
        let bytes = VoteCall::from(request.clone()).encode();
        assert_eq!(bytes, Bytes::from_static(&[1, 0x0a, 4, 0x08, 5, 0x10, 2, 0x18, 1]));

        let call = VoteCall::decode(bytes).unwrap();
        assert_eq!(call.clone().into_request(Some(leader)), request);
        let later_leader = Vote::new_committed(5, 3);
        assert_eq!(call.into_request(Some(later_leader)).leadership_transfer_from, None);
        assert_eq!(plain.into_request(Some(leader)).leadership_transfer_from, None);
    }
}
