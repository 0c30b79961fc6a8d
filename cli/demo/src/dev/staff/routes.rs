//! The staff's entrance beside the shop: choose a person, and get into the console as that person.

use axum::extract::{Path, State};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use bailiwick_cli_client::ApiClient;
use bailiwick_cli_client::dev::{DevTokenMinter, STAFF_SCOPES, StaffMember, StateLayout};
use bailiwick_ledger::PublicKey;
use bailiwick_pages::console::render_staff_choice;
use bailiwick_pages::{SiteKind, render_problem};
use bailiwick_proto::v1;
use http::StatusCode;

use super::keys::enrol_browser_key;
use crate::dev::DevError;

/// Builds routes that need no login. The caller keeps other sites away from them.
pub(in crate::dev) fn build_routes(layout: &StateLayout) -> Router {
    let choice =
        render_staff_choice(&StaffMember::ALL.map(|person| (person.domain, person.handle)));
    Router::new()
        .route("/staff", get(Html(choice)))
        .route("/staff/{person}", get(open_console))
        .route("/staff/keys", post(enrol_key))
        .with_state(layout.clone())
}

/// Asks the person's router for a link that opens the console once.
pub(in crate::dev) async fn fetch_console_link(
    person: StaffMember,
    layout: &StateLayout,
) -> Result<String, DevError> {
    let router = person.find_router(layout)?;
    let minter = DevTokenMinter::open(layout)?;
    let token = minter.mint_staff_token(person.handle, &router.location, STAFF_SCOPES)?;
    let admin = ApiClient::new(&router.admin_url())?;
    Ok(admin.post("/console/dev/links", &token).await?)
}

async fn open_console(
    State(layout): State<StateLayout>,
    Path(person): Path<String>,
) -> Result<Redirect, DevError> {
    Ok(Redirect::to(&fetch_console_link(person.parse().map_err(DevError::Config)?, &layout).await?))
}

async fn enrol_key(
    State(layout): State<StateLayout>,
    Json((person, key)): Json<(String, PublicKey)>,
) -> Result<Json<v1::PolicyKey>, DevError> {
    enrol_browser_key(person.parse().map_err(DevError::Config)?, &layout, key).await.map(Json)
}

impl IntoResponse for DevError {
    fn into_response(self) -> Response {
        let status = if matches!(self, Self::Config(_)) {
            StatusCode::NOT_FOUND
        } else {
            StatusCode::BAD_GATEWAY
        };
        (status, Html(render_problem(SiteKind::Development, "No console", &self.to_string())))
            .into_response()
    }
}
