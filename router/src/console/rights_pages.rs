//! The routes of the desk and of the regulator's report. A user's id comes only in the body of a `POST`.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, Query};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use bailiwick_pages::console::{self as pages, PageQuery};
use bailiwick_proto::{v1, validate};
use http::Request;
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use serde_json::json;

use super::api::{TIMEOUT_HEADER, select_query};
use super::staff_pages::LoggedIn;
use super::{Console, ConsoleError, PageResult};

pub(super) fn build_routes() -> Router<Arc<Console>> {
    Router::new()
        .route("/console/requests", get(show_desk))
        .route("/console/requests/{id}", post(answer_case))
        .route("/console/users/{action}", post(act_on_user))
        .route("/console/audit", get(show_audit).post(sign_report))
}

async fn show_desk(caller: LoggedIn) -> PageResult {
    let cases = caller.call(Request::get("/v1/requests"), Body::empty()).await?;
    let view = caller.fetch_view().await?;
    caller.render(move || pages::render_desk(&view, &cases)).await
}

async fn answer_case(
    caller: LoggedIn,
    Path(id): Path<String>,
    Json(answer): Json<String>,
) -> Result<(), ConsoleError> {
    validate::parse_erasure_id(&id)?;
    let builder = Request::post(format!("/v1/requests/{id}/answer"));
    caller.open_call(builder, json!({"answer": answer}).to_string().into()).await.map(drop)
}

async fn act_on_user(
    caller: LoggedIn,
    Path(action): Path<String>,
    Json(request): Json<v1::DeskRequest>,
) -> Result<Response, ConsoleError> {
    let builder = |name| Request::post(format!("/v1/users/{name}"));
    let body = || json!(request).to_string().into();
    let render = match action.as_str() {
        "export" => {
            let export = caller.open_call(builder("export"), body()).await?;
            return Ok(([(CONTENT_TYPE, "application/json")], export).into_response());
        }
        "erase" => caller
            .open_call(builder("erase"), body())
            .await
            .map(|_| pages::render_user as fn(&_, &_) -> _)?,
        "find" => pages::render_user,
        "certificate" => pages::render_certificate,
        _ => return Err(ConsoleError::NotFound("action")),
    };
    let summary: v1::UserSummary = caller.call(builder("find"), body()).await?;
    Ok(caller.render(move || render(&request, &summary)).await?.into_response())
}

/// Shows the report, or with `as` hands it out as an unsigned file.
async fn show_audit(caller: LoggedIn, query: Query<PageQuery>) -> Result<Response, ConsoleError> {
    let path = format!("/v1/audit/report?{}", select_query(&query, &["place", "from", "to"]));
    let report: v1::AuditReport = caller.call(Request::get(path), Body::empty()).await?;
    let name = format!("report-{}-{}-{}", report.domain, report.from, report.to);
    let attach =
        |ending| [(CONTENT_DISPOSITION, format!("attachment; filename=\"{name}.{ending}\""))];
    Ok(match query.get("as").map(String::as_str) {
        Some("json") => (attach("json"), Json(json!({"domains": [report]}))).into_response(),
        Some(_) => {
            let file = caller.render(move || pages::render_audit_file(&report)).await?;
            (attach("html"), file).into_response()
        }
        None => {
            let view = caller.fetch_view().await?;
            caller.render(move || pages::render_audit(&view, &report)).await?.into_response()
        }
    })
}

/// Runs the checks, and returns the signed report. The checks may take 35 seconds.
async fn sign_report(caller: LoggedIn, request: Body) -> Result<Response, ConsoleError> {
    let builder = Request::post("/v1/audit/reports").header(TIMEOUT_HEADER, "44000");
    let signed = caller.open_call(builder, request).await?;
    Ok(([(CONTENT_TYPE, "application/json")], signed).into_response())
}
