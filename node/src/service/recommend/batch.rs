//! Many lists in one call. Each takes the way of a single request, with its own decision.

use bailiwick_auth::refuse_without_key;
use bailiwick_proto::edge::NamedUser;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::{v1, validate};

use super::RecommendService;
use crate::service::caller::VerifiedCaller;

impl RecommendService {
    pub(super) async fn answer_batch(
        &self,
        backend: &VerifiedCaller,
        batch: v1::RecommendBatchRequest,
    ) -> Result<v1::RecommendBatchResponse, Failure> {
        let key = backend.server_key.as_deref().ok_or_else(refuse_without_key)?;
        validate::check_batch_size(&batch)?;
        let mut answers = Vec::with_capacity(batch.requests.len());
        for entry in batch.requests {
            let answer = self.answer_entry(backend, key, entry).await;
            answers.push(answer.unwrap_or_else(|Failure { kind, message, field, .. }| {
                let error = Some(v1::BatchError { kind: kind.to_string(), message, field });
                v1::RecommendResponse { error, ..v1::RecommendResponse::default() }
            }));
            // A ranking never waits, so heartbeats and single requests would wait for the whole batch.
            tokio::task::yield_now().await;
        }
        Ok(v1::RecommendBatchResponse { answers })
    }

    async fn answer_entry(
        &self,
        backend: &VerifiedCaller,
        key: &str,
        entry: v1::BatchRequestEntry,
    ) -> Result<v1::RecommendResponse, Failure> {
        let v1::BatchRequestEntry { user, home, age_band, age_assurance, jurisdiction, request } =
            entry;
        let mut caller = backend.clone();
        if let Some(place) = jurisdiction {
            let words = "jurisdiction is not a jurisdiction such as EU-DE";
            caller.location =
                place.parse().map_err(|_| Failure::invalid_field("jurisdiction", words))?;
        }
        let user = NamedUser { sub: user, home, age_band, age_assurance };
        let to_field = |claim: &str| if claim == "sub" { "user" } else { claim }.to_owned();
        let verified = self.context.verify_server_key(key, &user, &caller.location, to_field)?;
        (caller.verified, caller.wants_receipt) = (user.sub.map(|_| verified), false);
        let mut answer = self.recommend_for(&caller, request.unwrap_or_default()).await?;
        if caller.verified.is_some() {
            let user = self.users.locate_user(&caller).await?;
            let was_erased =
                crate::users::read::read_erased_at(user.shard.group.reader(), &user.key)?.is_some();
            if was_erased && !self.users.read_known(&user)?.has_rows {
                let text =
                    "this user was erased or has moved away, so the list uses nothing stored"
                        .to_owned();
                answer.notices.push(v1::Notice { key: "erased_user".into(), text });
            }
        }
        Ok(answer)
    }
}
