//! The encodings of the values in log and snapshots: positions, votes, members and entries.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::vote::RaftLeaderId;
use prost::Message;

use super::codec::{CodecError, ProtoForm, require_part};
use crate::types::{
    EncodedCommand, Entry, GroupMember, LogId, LogVersion, Membership, SnapshotMeta,
    StoredMembership, Vote,
};

#[derive(Clone, PartialEq, Message)]
pub(crate) struct LogIdForm {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(uint64, tag = "2")]
    index: u64,
}

impl ProtoForm for LogId {
    type Message = LogIdForm;
    const TYPE_NAME: &'static str = "log id";

    fn to_form(&self) -> LogIdForm {
        LogIdForm { term: self.leader_id.term, index: self.index }
    }

    fn from_form(form: LogIdForm) -> Result<Self, CodecError> {
        Ok(Self::new_term_index(form.term, form.index))
    }
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct VoteForm {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(uint64, tag = "2")]
    node: u64,
    #[prost(bool, tag = "3")]
    committed: bool,
}

impl ProtoForm for Vote {
    type Message = VoteForm;
    const TYPE_NAME: &'static str = "vote";

    fn to_form(&self) -> VoteForm {
        VoteForm {
            term: self.leader_id.term(),
            node: *self.leader_id.node_id(),
            committed: self.committed,
        }
    }

    fn from_form(form: VoteForm) -> Result<Self, CodecError> {
        Ok(if form.committed {
            Self::new_committed(form.term, form.node)
        } else {
            Self::new(form.term, form.node)
        })
    }
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct MemberForm {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(string, tag = "3")]
    domain: String,
    #[prost(string, tag = "4")]
    region: String,
    /// Absent for the first version, so that such a membership has the same bytes in all releases.
    #[prost(uint32, optional, tag = "5")]
    log_version: Option<u32>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct VoterSetForm {
    #[prost(uint64, repeated, tag = "1")]
    voters: Vec<u64>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct MembershipForm {
    #[prost(message, repeated, tag = "1")]
    configs: Vec<VoterSetForm>,
    #[prost(message, repeated, tag = "2")]
    members: Vec<MemberForm>,
}

impl ProtoForm for Membership {
    type Message = MembershipForm;
    const TYPE_NAME: &'static str = "membership";

    fn to_form(&self) -> MembershipForm {
        let configs = self.get_joint_config().iter();
        let members = self.nodes().map(|(id, member)| MemberForm {
            id: *id,
            name: member.name.to_string(),
            domain: member.domain.to_string(),
            region: member.region.to_string(),
            log_version: (member.log_version != LogVersion::FIRST)
                .then(|| member.log_version.number()),
        });
        MembershipForm {
            configs: configs
                .map(|c| VoterSetForm { voters: c.iter().copied().collect() })
                .collect(),
            members: members.collect(),
        }
    }

    fn from_form(form: MembershipForm) -> Result<Self, CodecError> {
        if form.configs.is_empty() && form.members.is_empty() {
            return Ok(Self::default());
        }
        let mut nodes = BTreeMap::new();
        for m in form.members {
            let member = GroupMember {
                name: m.name.parse()?,
                domain: m.domain.parse()?,
                region: m.region.parse()?,
                log_version: LogVersion::from_number(m.log_version.unwrap_or_default()),
            };
            nodes.insert(m.id, member);
        }
        let configs: Vec<BTreeSet<u64>> =
            form.configs.into_iter().map(|c| c.voters.into_iter().collect()).collect();
        Self::new(configs, nodes)
            .map_err(|e| CodecError::Malformed { what: Self::TYPE_NAME, why: e.to_string() })
    }
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct StoredMembershipForm {
    #[prost(message, optional, tag = "1")]
    log_id: Option<LogIdForm>,
    #[prost(message, optional, tag = "2")]
    membership: Option<MembershipForm>,
}

impl ProtoForm for StoredMembership {
    type Message = StoredMembershipForm;
    const TYPE_NAME: &'static str = "stored membership";

    fn to_form(&self) -> StoredMembershipForm {
        StoredMembershipForm {
            log_id: self.log_id().as_ref().map(ProtoForm::to_form),
            membership: Some(self.membership().to_form()),
        }
    }

    fn from_form(form: StoredMembershipForm) -> Result<Self, CodecError> {
        let membership = require_part(form.membership, Self::TYPE_NAME, "membership")?;
        Ok(Self::new(
            form.log_id.map(LogId::from_form).transpose()?,
            Membership::from_form(membership)?,
        ))
    }
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SnapshotMetaForm {
    #[prost(message, optional, tag = "1")]
    last_log_id: Option<LogIdForm>,
    #[prost(message, optional, tag = "2")]
    last_membership: Option<StoredMembershipForm>,
}

impl ProtoForm for SnapshotMeta {
    type Message = SnapshotMetaForm;
    const TYPE_NAME: &'static str = "snapshot meta";

    fn to_form(&self) -> SnapshotMetaForm {
        SnapshotMetaForm {
            last_log_id: self.last_log_id.as_ref().map(ProtoForm::to_form),
            last_membership: Some(self.last_membership.to_form()),
        }
    }

    fn from_form(form: SnapshotMetaForm) -> Result<Self, CodecError> {
        let membership = require_part(form.last_membership, Self::TYPE_NAME, "membership")?;
        Ok(Self {
            last_log_id: form.last_log_id.map(LogId::from_form).transpose()?,
            last_membership: StoredMembership::from_form(membership)?,
        })
    }
}

/// The payload of an entry. A blank entry has none.
#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum PayloadForm {
    #[prost(bytes = "bytes", tag = "2")]
    Command(Bytes),
    #[prost(message, tag = "3")]
    Membership(MembershipForm),
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct EntryForm {
    #[prost(message, optional, tag = "1")]
    log_id: Option<LogIdForm>,
    #[prost(oneof = "PayloadForm", tags = "2, 3")]
    payload: Option<PayloadForm>,
}

impl ProtoForm for Entry {
    type Message = EntryForm;
    const TYPE_NAME: &'static str = "entry";

    fn to_form(&self) -> EntryForm {
        let payload = match &self.payload {
            EntryPayload::Blank => None,
            EntryPayload::Normal(command) => Some(PayloadForm::Command(command.as_bytes().clone())),
            EntryPayload::Membership(m) => Some(PayloadForm::Membership(m.to_form())),
        };
        EntryForm { log_id: Some(self.log_id.to_form()), payload }
    }

    fn from_form(form: EntryForm) -> Result<Self, CodecError> {
        let log_id = LogId::from_form(require_part(form.log_id, Self::TYPE_NAME, "log id")?)?;
        let payload = match form.payload {
            None => EntryPayload::Blank,
            Some(PayloadForm::Command(bytes)) => EntryPayload::Normal(EncodedCommand::new(bytes)),
            Some(PayloadForm::Membership(m)) => EntryPayload::Membership(Membership::from_form(m)?),
        };
        Ok(Self { log_id, payload })
    }
}
