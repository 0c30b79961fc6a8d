//! The route of the console's first page. It asks for each part, and the API decides which the reader may see.

use axum::body::Body;
use bailiwick_pages::console::{OverviewPart, OverviewParts, render_overview};
use bailiwick_proto::v1;
use http::{Request, StatusCode};
use serde::de::DeserializeOwned;

use super::api::TIMEOUT_HEADER;
use super::staff_pages::LoggedIn;
use super::{ConsoleError, PageResult};

/// A cluster in trouble must not delay the page that tells of it.
const PART_TIMEOUT_MS: &str = "5000";

async fn fetch_part<A: DeserializeOwned>(caller: &LoggedIn, path: &str) -> OverviewPart<A> {
    let request = Request::get(path).header(TIMEOUT_HEADER, PART_TIMEOUT_MS);
    match caller.call(request, Body::empty()).await {
        Ok(answer) => OverviewPart::Shown(answer),
        Err(ConsoleError::Api(StatusCode::FORBIDDEN, _)) => OverviewPart::Barred,
        Err(error) => OverviewPart::Failed(error.to_string()),
    }
}

pub(super) async fn show_overview(caller: LoggedIn) -> PageResult {
    let (view, cluster, mut report, cases) = tokio::join!(
        caller.fetch_view(),
        fetch_part(&caller, "/v1/cluster"),
        fetch_part(&caller, "/v1/report?days=15"),
        fetch_part(&caller, "/v1/requests"),
    );
    let view = view?;
    // A development cluster has no past, so its page shows the simulated shop.
    if view.login.dev_site.is_some()
        && matches!(&report, OverviewPart::Shown(v1::Report { days, .. }) if days.len() < 2)
    {
        report = fetch_part(&caller, "/v1/report?made_up=true").await;
    }
    let traffic = caller.console.router.metrics.list_times.summarize_traffic();
    let parts = OverviewParts { cluster, report, cases, traffic };
    caller.render(move || render_overview(&view, &parts)).await
}
