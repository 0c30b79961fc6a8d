//! The HTTP side of complaints, the desk and audits.

use std::sync::Arc;

use bailiwick_proto::failure::Failure;
use bailiwick_proto::request_check::CheckedRequest;
use bailiwick_proto::routes::Operation;
use bailiwick_proto::v1;
use prost::Message;
use serde::Serialize;

use super::HttpResult;
use crate::admission::admitted_request::AdmittedRequest;
use crate::http::api::HttpInput;
use crate::http::response::to_json_response;
use crate::state::RouterState;

impl RouterState {
    async fn forward_as_json<R: CheckedRequest, T: Message + Default + Serialize>(
        &self,
        admitted: &AdmittedRequest,
        request: R,
    ) -> HttpResult {
        to_json_response(&self.forward::<R, T>(admitted, &request).await?)
    }

    pub(super) async fn answer_rights(
        self: &Arc<Self>,
        admitted: &AdmittedRequest,
        input: HttpInput,
    ) -> HttpResult {
        macro_rules! forward {
            ($request:ident => $answer:ident, $message:expr) => {
                self.forward_as_json::<v1::$request, v1::$answer>(admitted, $message).await
            };
            ($request:ident => $answer:ident) => {
                forward!($request => $answer, input.parse_body()?)
            };
        }
        let [from, to, place, after_file] =
            ["from", "to", "place", "after_file"].map(|name| input.query.get_text(name));
        match admitted.operation {
            Operation::Complain => forward!(ComplaintRequest => Complaint),
            Operation::Reset => forward!(ResetRequest => ResetResponse),
            Operation::FindUser => forward!(DeskRequest => UserSummary),
            Operation::ExportUser => self.stream_user_export(admitted, input.parse_body()?).await,
            Operation::EraseUser => forward!(DeskRequest => ErasureReceipt),
            Operation::ListCases => {
                forward!(ListCasesRequest => DeskCases, v1::ListCasesRequest {})
            }
            Operation::AnswerCase => {
                let body = input.parse_body()?;
                let request = v1::AnswerCaseRequest { id: input.path_parameter?, ..body };
                forward!(AnswerCaseRequest => DeskCase, request)
            }
            Operation::VerifyLog | Operation::ReplayLog => {
                forward!(LogAuditRequest => LogAudit, v1::LogAuditRequest { from, to, after_file })
            }
            Operation::AuditReport => {
                forward!(AuditReportRequest => AuditReport, v1::AuditReportRequest { place, from, to })
            }
            Operation::CreateProbe => forward!(CreateProbeRequest => ResidencyProbe),
            Operation::AuditResidency => forward!(ResidencyRequest => ResidencyFindings),
            _ => Err(Failure::broken("the route is none of the desk's").into()),
        }
    }
}
