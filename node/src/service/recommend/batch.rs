//! Many requests for recommendations in one call. Each is handled like a single request, with its own decision.

use bailiwick_auth::refuse_without_key;
use bailiwick_proto::edge::NamedUser;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::{v1, validate};
use prost::Message as _;

use super::{RESPONSE_BYTES_MAX, RecommendService};
use crate::service::caller::VerifiedCaller;

fn error_to_answer(error: v1::BatchError) -> v1::RecommendResponse {
    v1::RecommendResponse { error: Some(error), ..v1::RecommendResponse::default() }
}

impl RecommendService {
    pub(super) async fn handle_batch(
        &self,
        backend: &VerifiedCaller,
        batch: v1::RecommendBatchRequest,
    ) -> Result<v1::RecommendBatchResponse, Failure> {
        if backend.api_key.is_none() {
            return Err(refuse_without_key());
        }
        validate::check_batch_size(&batch)?;

        let count = batch.requests.len();
        let mut answers = Vec::new();
        let mut bytes = 0;
        for entry in batch.requests {
            let answer = match self.answer_entry(backend, entry).await {
                Ok(answer) => answer,
                Err(failure) => error_to_answer(failure.into()),
            };

            bytes += answer.encoded_len();
            if bytes > RESPONSE_BYTES_MAX && !answers.is_empty() {
                break;
            }
            answers.push(answer);

            // A ranking never awaits anything. Without yielding, heartbeats and single requests would wait for the whole
            // batch.
            tokio::task::yield_now().await;
        }

        // The entries that did not fit into the message get an error, so that the caller can send them again.
        answers.resize(count, error_to_answer(validate::defer_batch_entry()));
        Ok(v1::RecommendBatchResponse { answers })
    }

    async fn answer_entry(
        &self,
        backend: &VerifiedCaller,
        entry: v1::BatchRequestEntry,
    ) -> Result<v1::RecommendResponse, Failure> {
        let v1::BatchRequestEntry { user, home, age_band, age_assurance, jurisdiction, request } =
            entry;
        let user = NamedUser { sub: user, home, age_band, age_assurance };
        let mut caller = self.context.verify_entry(backend, &user, jurisdiction.as_deref())?;
        caller.is_present = false;

        let mut answer = self.recommend_for(&caller, request.unwrap_or_default()).await?;
        if !caller.is_anonymous()
            && self.users.read_known(&self.users.locate_user(&caller).await?)?.is_moved_or_erased()
        {
            let text = "this user was erased or has moved away, and has permitted nothing since; send nothing";
            answer.notices.push(v1::Notice { key: "erased_user".into(), text: text.into() });
        }
        Ok(answer)
    }
}
