//! The routes of the desk and of the regulator's report. A user's id comes only in the body of a `POST`.

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::extract::{Path, Query};
use axum::response::{Html, IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use bailiwick_languages::Language;
use bailiwick_pages::console::{self as pages, PageQuery};
use bailiwick_pages::letters::{
    AccessLetter, LetterHead, find_stored_home, parse_language, render_certificate,
};
use bailiwick_proto::{v1, validate};
use http::Request;
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use serde_json::json;

use super::api::{TIMEOUT_HEADER, select_query};
use super::staff_pages::LoggedIn;
use super::{Console, ConsoleError, PageResult};

/// A router holds a letter in memory. This many bytes of an export are about 200,000 events.
const EXPORT_BYTES_MAX: usize = 64 << 20;

pub(super) fn build_routes() -> Router<Arc<Console>> {
    Router::new()
        .route("/console/requests", get(show_desk).post(open_case))
        .route("/console/open-requests", get(count_open_cases))
        .route("/console/requests/{id}", post(answer_case))
        .route("/console/users/{action}", post(act_on_user))
        .route("/console/user-changes", post(change_user))
        .route("/console/audit", get(show_audit).post(sign_report))
}

async fn show_desk(caller: LoggedIn) -> PageResult {
    let cases = caller.call(Request::get("/v1/requests"), Body::empty()).await?;
    let view = caller.fetch_view().await?;
    let shop = caller.fetch_shop().await.ok();
    caller.render(move || pages::render_desk(&view, &cases, shop.as_ref())).await
}

async fn count_open_cases(caller: LoggedIn) -> Result<String, ConsoleError> {
    let cases: v1::DeskCases = caller.call(Request::get("/v1/requests"), Body::empty()).await?;
    Ok(cases.open_count.to_string())
}

async fn open_case(
    caller: LoggedIn,
    Json(request): Json<v1::OpenCaseRequest>,
) -> Result<(), ConsoleError> {
    caller
        .open_call(Request::post("/v1/requests"), json!(request).to_string().into())
        .await
        .map(drop)
}

async fn change_user(
    caller: LoggedIn,
    Json(request): Json<v1::DeskChangeRequest>,
) -> Result<(), ConsoleError> {
    let body = json!(request).to_string().into();
    caller.open_call(Request::post("/v1/users/change"), body).await.map(drop)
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

async fn fetch_letter_head(
    caller: &LoggedIn,
    request: &v1::DeskRequest,
    language: Option<Language>,
    stored_home: Option<&str>,
) -> Result<LetterHead, ConsoleError> {
    let today = caller.console.read_law()?.today;
    Ok(LetterHead::new(caller.fetch_shop().await?, request.clone(), language, stored_home, today))
}

async fn write_letter(
    caller: &LoggedIn,
    request: &v1::DeskRequest,
    language: Option<Language>,
    export: Body,
) -> PageResult {
    let json =
        to_bytes(export, EXPORT_BYTES_MAX).await.map_err(|_| ConsoleError::IncompleteExport)?;
    let parsed = tokio::task::spawn_blocking(move || AccessLetter::from_json(&json)).await;
    let Ok(Ok(letter)) = parsed else { return Err(ConsoleError::Broken) };
    let head = fetch_letter_head(caller, request, language, letter.stored_home()).await?;
    let body = json!(letter.build_facts_request(&request.home)).to_string();
    let facts: v1::LetterFacts =
        caller.call(Request::post("/v1/requests/facts"), body.into()).await?;
    caller.render(move || letter.render_file(&head, &facts)).await
}

async fn act_on_user(
    caller: LoggedIn,
    Path(action): Path<String>,
    query: Query<PageQuery>,
    Json(request): Json<v1::DeskRequest>,
) -> Result<Response, ConsoleError> {
    let builder = |name| Request::post(format!("/v1/users/{name}"));
    let body = || json!(request).to_string().into();
    let language = parse_language(query.get("language").map_or("", String::as_str))?;
    let page = match action.as_str() {
        "export" => {
            let export = caller.open_call(builder("export"), body()).await?;
            return Ok(([(CONTENT_TYPE, "application/json")], export).into_response());
        }
        "letter" => {
            let export = caller.open_call(builder("export"), body()).await?;
            write_letter(&caller, &request, language, export).await?
        }
        "certificate" => {
            let summary: v1::UserSummary = caller.call(builder("find"), body()).await?;
            if let Some(kind) = summary.copy {
                return Err(ConsoleError::NotTheOriginal(kind));
            }
            let head =
                fetch_letter_head(&caller, &request, language, find_stored_home(&summary)).await?;
            Html(render_certificate(&head, &summary).ok_or(ConsoleError::NotFound("erasure"))?)
        }
        "erase" | "find" => {
            if action == "erase" {
                caller.open_call(builder("erase"), body()).await.map(drop)?;
            }
            let summary: v1::UserSummary = caller.call(builder("find"), body()).await?;
            Html(pages::render_user(&request, &summary))
        }
        _ => return Err(ConsoleError::NotFound("action")),
    };
    Ok(page.into_response())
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
