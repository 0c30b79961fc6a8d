//! The routes of the public page. They show what the router holds, so no visitor causes a call to a node.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, Query};
use axum::routing::get;
use bailiwick_pages::console::{
    PageQuery, render_public_draft, render_public_law, render_public_pack,
};

use super::staff_pages::read_number;
use super::{Console, ConsoleError, PageResult, SharedConsole};

pub(super) fn build_routes() -> Router<Arc<Console>> {
    Router::new()
        .route("/law", get(show_law))
        .route("/law/{pack}", get(show_pack))
        .route("/law/drafts/{id}", get(show_draft))
}

async fn show_law(console: SharedConsole, query: Query<PageQuery>) -> PageResult {
    let law = console.read_law()?;
    let view = console.router.cluster_view.current();
    console
        .public_renderer
        .render(move || render_public_law(&law, &view.public_drafts, &query))
        .await
}

async fn show_pack(
    console: SharedConsole,
    Path(pack): Path<String>,
    query: Query<PageQuery>,
) -> PageResult {
    let law = console.read_law()?;
    let version = read_number(&query, "version")?;
    let current = law.find_current(&pack.to_ascii_uppercase());
    let file =
        current.and_then(|file| law.packs.find_pack(file.pack(), version.or(Some(file.version()))));
    let file = file.cloned().ok_or(ConsoleError::NotFound("pack"))?;
    console.public_renderer.render(move || render_public_pack(&law, &file)).await
}

async fn show_draft(console: SharedConsole, Path(id): Path<String>) -> PageResult {
    let law = console.read_law()?;
    let view = console.router.cluster_view.current();
    let draft = view.public_drafts.iter().find(|draft| draft.id == id).cloned();
    let draft = draft.ok_or(ConsoleError::NotFound("draft open for comment"))?;
    let comment_url = console.config.comment_url.clone();
    console
        .public_renderer
        .render(move || render_public_draft(&law, &draft, comment_url.as_deref()))
        .await
}
