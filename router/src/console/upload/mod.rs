//! The page Upload, which runs the code of `bailiwick import` on a file that stays in the browser.
//!
//! The import runs on a thread of its own. The browser asks for its next task, such as a block to read, and sends the
//! result with the next request. So the router writes nothing to disk, and no request is large or long.

mod browser;
mod importer;

pub use importer::{FileImporter, UploadHost, UploadOption, UploadProgress, UploadRequest};

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::Path;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{delete, get, post};
use axum::{Json, Router};
use bailiwick_pages::console::upload::{UploadKind, render_upload, render_upload_report};
use bailiwick_proto::v1;
use http::{Request, StatusCode};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use self::browser::BrowserLink;
use super::api::StaffCaller;
use super::staff_pages::LoggedIn;
use super::{Console, ConsoleError, PageResult};

pub(super) const UPLOAD_PATH: &str = "/console/upload";
/// The wait for an earlier upload. One that was stopped first finishes its call to the nodes.
const TURN_TIMEOUT: Duration = Duration::from_secs(20);

/// The one upload that a router runs at a time, which bounds its memory.
pub(super) struct UploadSlot {
    importer: Option<FileImporter>,
    turn: Arc<Semaphore>,
    link: Mutex<std::sync::Weak<BrowserLink>>,
}

impl UploadSlot {
    pub(super) fn new(importer: Option<FileImporter>) -> Self {
        Self { importer, turn: Arc::new(Semaphore::new(1)), link: Mutex::default() }
    }
}

#[derive(serde::Deserialize)]
struct StepPath {
    id: String,
    /// The number of the request, from 0.
    step: u64,
}

pub(super) fn build_routes() -> Router<Arc<Console>> {
    Router::new()
        .route(UPLOAD_PATH, get(show_page))
        .route("/console/uploads", post(start_upload))
        .route("/console/uploads/{id}", delete(stop_upload))
        .route("/console/uploads/{id}/{step}", post(continue_upload))
}

async fn show_page(caller: LoggedIn) -> PageResult {
    let view = caller.fetch_view().await?;
    let domain = caller.console.router.local_domain.to_string();
    caller.render(move || render_upload(&view, &domain)).await
}

/// Starts an import, and returns its id. A refusal comes before the first byte of the file.
async fn start_upload(
    caller: LoggedIn,
    Json(request): Json<UploadRequest>,
) -> Result<Json<String>, ConsoleError> {
    let import_file = caller.console.upload.importer.ok_or(ConsoleError::Broken)?;
    let kind =
        UploadKind::from_name(&request.kind).ok_or(ConsoleError::NotFound("kind of file"))?;
    if request.size_bytes > kind.size_bytes_max()
        || request.skus_bytes > UploadKind::Products.size_bytes_max()
    {
        return Err(ConsoleError::LargeUpload(kind.size_bytes_max() >> 20));
    }
    check_rights(&caller, kind).await?;
    let slot = &caller.console.upload;
    let turn = tokio::time::timeout(TURN_TIMEOUT, Arc::clone(&slot.turn).acquire_owned()).await;
    let turn = turn.map_err(|_| ConsoleError::OtherUpload)?;
    let link = Arc::new(BrowserLink::new(caller.0.clone()));
    *slot.link.lock() = Arc::downgrade(&link);
    let id = link.id.clone();
    let consoles = list_consoles(&caller.console);
    // A supervised task would end the process if the reader of a strange file panics.
    tokio::task::spawn_blocking(move || {
        let _turn = turn;
        let report = import_file(kind, &request, link.clone());
        link.show_report(render_upload_report(&report, &consoles));
    });
    Ok(Json(id))
}

/// Checks the scope by a call without rows. Only the router of the login's own domain may read orders.
async fn check_rights(caller: &StaffCaller, kind: UploadKind) -> Result<(), ConsoleError> {
    if kind == UploadKind::Products {
        return caller.open_call(Request::patch("/v1/items"), Body::empty()).await.map(drop);
    }
    let own: v1::ResolveHomesResponse =
        caller.call(Request::post("/v1/import/homes"), r#"{"homes":[]}"#.into()).await?;
    if own.domain != caller.console.router.local_domain.as_str() {
        return Err(ConsoleError::ForeignUpload(own.domain));
    }
    Ok(())
}

fn list_consoles(console: &Console) -> BTreeMap<String, Option<String>> {
    let view = console.router.cluster_view.current();
    let domains = view.nodes.iter().map(|node| node.domain()).chain(view.edge_urls.keys());
    let mut consoles: BTreeMap<_, _> = domains.map(|domain| (domain.to_string(), None)).collect();
    for (domain, origin) in &console.config.other_consoles {
        consoles.insert(domain.clone(), Some(origin.clone()));
    }
    consoles
}

fn find_link(caller: &StaffCaller, id: &str) -> Option<Arc<BrowserLink>> {
    let link = caller.console.upload.link.lock().upgrade();
    link.filter(|link| link.id == id && link.is_owned_by(caller))
}

async fn continue_upload(
    caller: LoggedIn,
    Path(path): Path<StepPath>,
    result: Bytes,
) -> Result<Response, ConsoleError> {
    let link = find_link(&caller, &path.id).ok_or(ConsoleError::EndedUpload)?;
    link.accept_result(caller.0, path.step, result)?;
    let (task, body) = link.take_next_task().await;
    let step = serde_json::json!({ "task": task, "progress": link.read_progress() });
    Ok(([("x-upload-step", step.to_string())], body).into_response())
}

async fn stop_upload(caller: LoggedIn, Path(id): Path<String>) -> StatusCode {
    if let Some(link) = find_link(&caller, &id) {
        link.stop_import();
    }
    StatusCode::NO_CONTENT
}
