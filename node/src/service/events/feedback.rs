//! Counts the answers to the question "Were these useful?". Only the report reads them.

use bailiwick_core::report::{Tally, TallyKind};
use bailiwick_node_users::{ReportChanges, counts_to_change};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::request_check::CheckedRequest as _;
use bailiwick_proto::store::TallyChange;
use bailiwick_proto::v1;

use super::EventService;
use crate::service::caller::VerifiedCaller;
use crate::service::recommend::label::hash_domain;

impl EventService {
    pub(super) async fn count_feedback(
        &self,
        caller: &VerifiedCaller,
        request: &v1::FeedbackRequest,
    ) -> Result<v1::FeedbackResponse, Failure> {
        request.check()?;
        let refuse = |problem: &str| Failure::invalid_field("log_id", format!("log_id {problem}"));
        let (id, label) =
            self.open_list(&request.log_id).map_err(|(_, problem)| refuse(problem))?;
        match label.asking_domain {
            None => return Err(refuse("is of a result without `ask`, which takes no answer")),
            Some(domain) if domain != hash_domain(self.context.domain()) => {
                return Err(refuse(
                    "is of another domain's result; send the answer to its `home_edge`",
                ));
            }
            Some(_) => {}
        }

        let mut answer = Tally::default();
        answer.add_counts(0, &TallyKind::Answer.to_counts(1));
        answer.add_counts(0, &TallyKind::Useful.to_counts(request.useful().into()));
        let group = self.choose_group(&id, &label);
        let tallies = &[TallyChange {
            label: Some(label),
            counts: answer.buckets.iter().flat_map(counts_to_change).collect(),
            reacting_person: Some(self.number_reacting_person(caller, &id) as u32),
            answer_mark: Some(
                self.users.shards.secret.hash_sale(&[&b"answer"[..], &id].concat()).into(),
            ),
            ..TallyChange::default()
        }];
        let changes = ReportChanges { tallies, ..ReportChanges::default() };
        let outcome = self.propose_tallies(group, changes).await?;
        Ok(v1::FeedbackResponse { counted: outcome.accepted > 0 })
    }
}
