//! Both sides of a user's call that goes on to a holder of the user's group. A call is forwarded at most once.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_net::{MeshConfig, rpc};
use bailiwick_node_cluster::replication::RaftGroups;
use bailiwick_proto::edge::Caller;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{ForwardedAnswer, ForwardedCall};
use bailiwick_proto::routes::PublicRequest;
use prost::Message;

use super::holder_calls::{CATCH_UP_TIMEOUT, HolderClient, find_served_group};

/// The end of an attempt to forward a call.
pub(crate) enum ForwardOutcome<A> {
    Answered(A),
    /// No holder has acted on the call. This node answers it, and finds any fault in it by itself.
    Declined,
    /// The holder may have acted on the call, or may still do so.
    Uncertain,
}

impl HolderClient {
    /// Has a holder answer the call, unless this node serves the group or doubts all holders.
    pub(crate) async fn forward_call<T: PublicRequest + Message, A: Message + Default>(
        &self,
        caller: Caller,
        request: &T,
        within: Duration,
    ) -> ForwardOutcome<A> {
        if self.groups.get_served(&self.group).is_some() {
            return ForwardOutcome::Declined;
        }
        let group = self.group.to_string();
        let Some(holder) = self.list_holders(&group).into_iter().find(|it| it.is_healthy) else {
            return ForwardOutcome::Declined;
        };
        let call = ForwardedCall {
            cluster_id: self.control.view().cluster_id,
            group,
            seen_index: self.seen_index.load(Ordering::Relaxed),
            caller: caller.encode_to_vec(),
            method: T::METHOD.to_owned(),
            request: request.encode_to_vec(),
        };
        let error = match self.mesh.call::<rpc::ForwardedCall>(&holder.node, &call, within).await {
            Ok(answer) => {
                self.note_index(answer.applied);
                return A::decode(&*answer.response)
                    .map_or(ForwardOutcome::Uncertain, ForwardOutcome::Answered);
            }
            Err(error) => error,
        };
        let is_uncertain = matches!(error.kind(), ErrorKind::Uncertain | ErrorKind::Broken);
        if is_uncertain || error.kind() == ErrorKind::Unavailable {
            self.note_failure(holder.node);
        }
        if is_uncertain { ForwardOutcome::Uncertain } else { ForwardOutcome::Declined }
    }
}

/// Replies to a forwarded call with what `answer` returns. A replica that is behind declines at once: the peer can
/// still get newer records from another holder.
pub(crate) async fn answer_forwarded(
    groups: &RaftGroups,
    cluster_id: u64,
    call: &ForwardedCall,
    age_max: Duration,
    answer: impl Future<Output = Result<Vec<u8>, Failure>>,
) -> Result<ForwardedAnswer, Failure> {
    let group = find_served_group(groups, &call.group)?;
    if call.cluster_id != cluster_id
        || group.wait_applied(call.seen_index, CATCH_UP_TIMEOUT).await.is_err()
        || group.ensure_fresh(age_max, CATCH_UP_TIMEOUT).await.is_err()
    {
        return Err(Failure::unavailable("this replica may be out of date"));
    }
    let response = answer.await?;
    let applied = *group.reader().watch_applied_index().borrow();
    require_one_frame(ForwardedAnswer { response, applied })
}

/// Declines a list that is too long for the link. The link's own failure would cast doubt on this node.
fn require_one_frame(answer: ForwardedAnswer) -> Result<ForwardedAnswer, Failure> {
    if answer.encoded_len() > MeshConfig::default().frame_bytes_max {
        return Err(Failure::invalid("the answer is too long to be forwarded"));
    }
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_that_is_longer_than_a_frame_is_no_fault_of_its_holder() {
        let reply =
            |bytes| require_one_frame(ForwardedAnswer { response: vec![0; bytes], applied: 1 });
        assert!(reply(7 << 20).is_ok());
        assert_eq!(reply(8 << 20).err().map(|failure| failure.kind), Some(ErrorKind::Invalid));
    }
}
