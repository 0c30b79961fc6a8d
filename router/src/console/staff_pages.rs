//! The routes behind the login. Each gathers the values of one page.

use std::sync::Arc;

use axum::extract::{Path, Query};
use axum::routing::{MethodRouter, get, post};
use axum::{Extension, Json, Router};
use bailiwick_core::ids::Jurisdiction;
use bailiwick_core::policy::PackFile;
use bailiwick_ledger::{StaffAction, StaffStatement};
use bailiwick_pages::console::{self as pages, PageQuery, StaffView, find_base_version};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1;

use super::api::{StaffCaller, check_draft_id, select_query};
use super::{Console, ConsoleError, PageResult};

/// The positions of the ledger that one page of the log covers.
const LOG_PAGE_POSITIONS: u64 = 200;

pub(super) type LoggedIn = Extension<StaffCaller>;

pub(super) fn build_routes() -> Router<Arc<Console>> {
    Router::new()
        .route("/console", get(super::overview::show_overview))
        .route("/console/places", route_view(pages::render_places))
        .route("/console/try", route_view(pages::render_trial))
        .route("/console/suspensions", route_view(pages::render_suspensions))
        .route("/console/keys", route_view(|view, _| pages::render_keys(view)))
        .route("/console/drafts", route_view(|view, _| pages::render_drafts(view)))
        .route("/console/drafts/new", get(show_editor))
        .route("/console/drafts/{id}", get(show_draft))
        .route("/console/drafts/{id}/effect", get(show_effect))
        .route("/console/packs/{pack}", get(show_pack))
        .route("/console/log", get(show_log))
        .route("/console/cluster", get(show_cluster))
        .route("/console/report", get(show_report))
        .route("/console/check", post(check_source))
        .route("/console/outline", post(show_outline))
        .route("/console/edit", post(edit_source))
        .route("/console/rule", post(write_rule))
        .route("/console/statements", post(forward_statement))
}

/// Routes a page that needs only the common values.
pub(super) fn route_view(
    render: fn(&StaffView, &PageQuery) -> String,
) -> MethodRouter<Arc<Console>> {
    get(move |caller: LoggedIn, query: Query<PageQuery>| async move {
        let view = caller.fetch_view().await?;
        caller.render(move || render(&view, &query)).await
    })
}

pub(super) fn read_number(query: &PageQuery, name: &str) -> Result<Option<u32>, ConsoleError> {
    query.get(name).map(|text| text.parse().map_err(|_| ConsoleError::NotFound("page"))).transpose()
}

/// Gets the named version of a pack. The default is the one in force, or else the highest.
async fn fetch_version(
    caller: &StaffCaller,
    view: &StaffView,
    pack: &str,
    version: Option<u32>,
) -> Result<PackFile, ConsoleError> {
    let pack: Jurisdiction = pack.parse().map_err(|_| ConsoleError::NotFound("pack"))?;
    let stored = view.status.packs.iter().filter(|stored| stored.pack == pack.as_str());
    let usual = stored
        .max_by_key(|stored| (stored.state == "active", stored.version))
        .map(|stored| stored.version);
    caller.fetch_pack(view, &pack, version.or(usual).ok_or(ConsoleError::NotFound("pack"))?).await
}

async fn fetch_base(
    caller: &StaffCaller,
    view: &StaffView,
    file: Option<&PackFile>,
) -> Option<PackFile> {
    caller.fetch_pack(view, file?.pack(), find_base_version(&view.status.packs, file?)?).await.ok()
}

async fn show_pack(
    caller: LoggedIn,
    Path(pack): Path<String>,
    query: Query<PageQuery>,
) -> PageResult {
    let view = caller.fetch_view().await?;
    let file = fetch_version(&caller, &view, &pack, read_number(&query, "version")?).await?;
    let base = match read_number(&query, "against")? {
        Some(version) => Some(caller.fetch_pack(&view, file.pack(), version).await?),
        None => None,
    };
    caller.render(move || pages::render_pack(&view, &file, base.as_ref())).await
}

async fn show_editor(caller: LoggedIn, query: Query<PageQuery>) -> PageResult {
    let view = caller.fetch_view().await?;
    let base = match (query.get("draft"), query.get("pack").filter(|pack| !pack.is_empty())) {
        (Some(id), _) => PackFile::parse(caller.fetch_draft(id).await?.source()).ok(),
        (_, Some(pack)) if view.status.packs.iter().all(|stored| stored.pack != *pack) => {
            let place = pack.parse().map_err(|_| ConsoleError::NotFound("place"))?;
            return caller.render(move || pages::render_first_editor(&view, &place)).await;
        }
        (_, Some(pack)) => {
            Some(fetch_version(&caller, &view, pack, read_number(&query, "version")?).await?)
        }
        _ => None,
    };
    caller.render(move || pages::render_editor(&view, base.as_ref())).await
}

async fn show_draft(caller: LoggedIn, Path(id): Path<String>) -> PageResult {
    let draft = caller.fetch_draft(&id).await?;
    let view = caller.fetch_view().await?;
    let file = match (&draft.source, draft.version) {
        (Some(source), _) => Some(PackFile::parse(source).map_err(|_| ConsoleError::Broken)?),
        (_, Some(_)) => fetch_version(&caller, &view, draft.pack(), draft.version).await.ok(),
        _ => None,
    };
    let base = fetch_base(&caller, &view, file.as_ref()).await;
    caller.render(move || pages::render_draft(&view, &draft, file.as_ref(), base.as_ref())).await
}

async fn show_effect(caller: LoggedIn, Path(id): Path<String>) -> PageResult {
    let effect = caller.fetch(&format!("drafts/{}/effect", check_draft_id(&id)?)).await?;
    caller.render(move || pages::render_effect(&effect)).await
}

async fn show_log(caller: LoggedIn, query: Query<PageQuery>) -> PageResult {
    let view = caller.fetch_view().await?;
    let until = read_number(&query, "until")?.map_or(view.status.position, u64::from);
    let after = until.saturating_sub(LOG_PAGE_POSITIONS);
    let mut log: v1::LawLog = caller.fetch(&format!("log?after={after}")).await?;
    log.entries.retain(|entry| entry.position <= until);
    caller
        .render(move || pages::render_log(&view, &log.entries, (after > 0).then_some(after)))
        .await
}

async fn show_cluster(caller: LoggedIn) -> PageResult {
    let (status, learning) = tokio::join!(caller.fetch_cluster(), caller.fetch_learning());
    let status = status?;
    // The state of the machines must show even if that of learning can't be read.
    let flows = learning.map(|learning| learning.flows).unwrap_or_default();
    let view = caller.fetch_view().await?;
    caller.render(move || pages::render_cluster(&view, &status, &flows)).await
}

async fn show_report(caller: LoggedIn, query: Query<PageQuery>) -> PageResult {
    let asked = select_query(&query, &["days", "row", "made_up"]);
    let mut report = caller.fetch_report(&asked).await?;
    let view = caller.fetch_view().await?;
    // A development cluster has no traffic yet, so its page opens with the simulated shop.
    let is_empty = report.days.is_empty() && report.experiments.is_empty();
    if is_empty && asked.is_empty() && view.login.dev_site.is_some() {
        report = caller.fetch_report("made_up=true").await?;
    }
    caller.render(move || pages::render_report(&view, &report, &query)).await
}

async fn check_source(caller: LoggedIn, Json(source): Json<String>) -> PageResult {
    let law = caller.console.read_law()?;
    caller.render(move || pages::render_check(&law, &source)).await
}

async fn show_outline(caller: LoggedIn, Json(source): Json<String>) -> PageResult {
    caller.render(move || pages::render_outline(&source)).await
}

#[derive(serde::Deserialize)]
struct SourceEdit {
    source: String,
    change: PageQuery,
}

async fn edit_source(Json(edit): Json<SourceEdit>) -> Result<String, ConsoleError> {
    let editing = tokio::task::spawn_blocking(move || pages::edit_pack(&edit.source, &edit.change));
    let edited = editing.await.map_err(|_| ConsoleError::Broken)?;
    edited.map_err(|problem| ConsoleError::UnusableDraft(problem.to_owned()))
}

async fn write_rule(caller: LoggedIn, Json(fields): Json<PageQuery>) -> PageResult {
    caller.render(move || pages::render_new_rule(&fields)).await
}

/// Checks that a recovery key belongs to the person who is logged in. For a login without a handle, the script checks it.
async fn check_recovery_owner(
    caller: &StaffCaller,
    recovery_key: &str,
) -> Result<(), ConsoleError> {
    let Some(person) = &caller.login.person else { return Ok(()) };
    let status: v1::LawStatus = caller.fetch("status").await?;
    let mut own_keys = status.keys.iter().filter(|key| key.person == *person);
    if own_keys.any(|key| key.recovery_key.as_deref() == Some(recovery_key)) {
        return Ok(());
    }
    Err(ConsoleError::ForeignRecoveryKey(person.clone()))
}

/// Hands a signed statement to the API, and answers with the page that shows its result.
async fn forward_statement(
    caller: LoggedIn,
    Json(signed): Json<v1::SignedRequest>,
) -> Result<String, ConsoleError> {
    let action = StaffStatement::parse(&signed.statement).map_err(Failure::from)?.action;
    action.draft_id().map(check_draft_id).transpose()?;
    if matches!(action, StaffAction::RecoverKey { .. }) {
        check_recovery_owner(&caller, &signed.key).await?;
    }
    if let Some(file) = signed.source.as_deref().and_then(|source| PackFile::parse(source).ok())
        && let Some(problem) = pages::find_entry_problem(&caller.console.read_law()?, &file)
    {
        return Err(ConsoleError::UnusableDraft(problem));
    }
    let answer = caller.send_statement(&action.http_path(), &signed).await?;
    Ok(match action {
        StaffAction::Suspend { .. } => "/console/suspensions".to_owned(),
        StaffAction::AddKey(_)
        | StaffAction::RevokeKey { .. }
        | StaffAction::SetRecoveryKey { .. }
        | StaffAction::RecoverKey { .. } => "/console/keys".to_owned(),
        _ => format!(
            "/console/drafts/{}",
            answer.get("id").and_then(|id| id.as_str()).unwrap_or_default()
        ),
    })
}
