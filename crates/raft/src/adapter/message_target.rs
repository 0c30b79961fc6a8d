//! The target of Raft messages. Each Raft message names the member it is meant for.
//!
//! Peers are found by name, and a wiped node returns under its old name as another member. It must not answer for its
//! old self. Its vote or its answer to an append could count for entries that the old member had and this one lost.

use bytes::Bytes;
use prost::Message;

use crate::types::RaftId;

/// The field that names the member. Every message between members has it.
const TARGET_TAG: u32 = 15;

#[derive(Clone, PartialEq, Message)]
struct MessageTargetForm {
    #[prost(uint64, tag = "15")]
    to: RaftId,
}

/// Appends to an encoded message the member that it is meant for. Protobuf skips unknown fields, so the message need
/// not be encoded again.
pub fn add_target(member: RaftId, message: &Bytes) -> Bytes {
    let mut addressed = Vec::with_capacity(message.len() + 11);
    addressed.extend_from_slice(message);
    prost::encoding::uint64::encode(TARGET_TAG, &member, &mut addressed);
    addressed.into()
}

/// Whether a message is meant for `member`. A message that names no member is meant for none.
pub fn has_target(member: RaftId, message: &Bytes) -> bool {
    let form = message.get(1..).map(MessageTargetForm::decode);
    form.and_then(Result::ok).is_some_and(|form| form.to == member)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Vote;
    use crate::types::codec::Encode as _;

    #[test]
    fn a_message_reaches_the_member_that_it_names_and_reads_as_before() {
        let vote = Vote::new(3, 7);
        let plain = vote.encode();
        let addressed = add_target(42, &plain);
        assert!(has_target(42, &addressed) && !has_target(41, &addressed));
        assert!(!has_target(7, &plain), "it names nobody");
        assert_eq!(Vote::decode(addressed).unwrap(), vote);
    }
}
