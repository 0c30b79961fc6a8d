//! The service `Law` over HTTP.

use axum::body::Body;
use bailiwick_proto::v1;
use http::Response;

use super::LawOperation;
use crate::admitted_request::AdmittedRequest;
use crate::http_api::HttpInput;
use crate::http_response::{HttpFailure, to_json_response};
use crate::state::RouterState;

impl RouterState {
    pub(crate) async fn answer_law(
        &self,
        operation: LawOperation,
        admitted: &AdmittedRequest,
        input: HttpInput,
    ) -> Result<Response<Body>, HttpFailure> {
        use LawOperation as Op;
        macro_rules! forward {
            ($request:expr => $answer:ident) => {
                to_json_response(&self.forward::<_, v1::$answer>(admitted, &$request).await?)
            };
        }
        let signed: v1::SignedRequest = input.parse_body()?;
        let HttpInput { path_parameter: id, query, .. } = input;
        match operation {
            Op::Status => forward!(v1::LawStatusRequest {} => LawStatus),
            Op::Log => forward!(v1::LawLogRequest { after: query.get_number("after")? } => LawLog),
            Op::GetDraft => forward!(v1::GetDraftRequest { id: id? } => PolicyDraft),
            Op::GetEffect => {
                let days = query.get_number("days")?;
                forward!(v1::DraftEffectRequest { id: id?, days } => DraftEffect)
            }
            Op::CreateDraft => forward!(signed => PolicyDraft),
            Op::Submit | Op::Approve | Op::Activate | Op::Discard => {
                forward!(v1::SignedRequest { id: Some(id?), ..signed } => PolicyDraft)
            }
            Op::Suspend => forward!(signed => PolicySuspension),
            Op::ChangeKey => forward!(signed => PolicyKey),
        }
    }
}
