//! The HTTP routes of the shop.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, RawQuery, Request, State};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use bailiwick_base::TaskSupervisor;
use bailiwick_pages::reference::DEMO_TOKEN_PATH;
use bailiwick_pages::shop::{CONTENT_POLICY, render_shop};
use bailiwick_pages::{SiteKind, render_problem};
use bytes::Bytes;
use http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFRESH};
use http::{Method, StatusCode};

use super::form::FormFields;
use super::people::Shopper;
use super::visit::ShopVisit;
use super::{Shop, ShopError, actions, covers, guard, window};

impl Shop {
    pub(in crate::dev) fn build_routes(self: &Arc<Self>) -> Router {
        Router::new()
            .route("/", get(show_window).post(show_window))
            .route("/shop/covers/{cover}", get(show_cover))
            .route(DEMO_TOKEN_PATH, post(mint_demo_token))
            .with_state(Arc::clone(self))
            .merge(crate::dev::staff::build_routes(&self.layout))
            .route_layer(axum::middleware::map_request(guard::refuse_foreign_sites))
    }

    /// Serves the shop on its own port. With `--processes` the routers are those of production, which have no shop.
    pub(in crate::dev) async fn serve_alone(
        self: &Arc<Self>,
        address: SocketAddr,
        tasks: &TaskSupervisor,
    ) -> std::io::Result<()> {
        let listener = tokio::net::TcpListener::bind(address).await?;
        let mut routes = self.build_routes();
        if let Some(edge) = self.edges.first() {
            let reference = format!("{}/docs", edge.client.address());
            routes = routes.route("/docs", get(Redirect::temporary(&reference)));
        }
        let site = bailiwick_router::pages::build_site(routes);
        tasks.spawn_cancellable("shop", axum::serve(listener, site).into_future());
        Ok(())
    }
}

async fn show_window(
    State(shop): State<Arc<Shop>>,
    method: Method,
    RawQuery(query): RawQuery,
    body: Bytes,
) -> Result<impl IntoResponse, ShopError> {
    let query = FormFields::parse(query.unwrap_or_default().as_bytes());
    let form =
        if method == Method::POST { FormFields::parse(&body) } else { FormFields::default() };
    let visit = ShopVisit::new(&shop, &query, &form)?;
    let outcome = actions::apply_click(&visit, &form).await?;
    let page = render_shop(&window::build_view(&visit, &form, outcome).await?);
    Ok(([(CONTENT_SECURITY_POLICY, CONTENT_POLICY)], Html(page)))
}

async fn show_cover(Path(cover): Path<String>) -> Result<impl IntoResponse, ShopError> {
    let svg = covers::find_svg(&cover).ok_or(ShopError::UnknownChoice("picture"))?;
    Ok(([(CONTENT_TYPE, "image/svg+xml"), (CACHE_CONTROL, "max-age=3600")], svg))
}

/// Prefers a person who lives at the asked edge, so that the edge redirects none of the person's requests.
async fn mint_demo_token(
    State(shop): State<Arc<Shop>>,
    request: Request,
) -> Result<String, ShopError> {
    let people = &shop.content.get().ok_or(ShopError::Starting)?.people;
    let port = guard::find_authority(&request).and_then(|host| host.port_u16()).unwrap_or(80);
    let edge = shop.edges.iter().find(|edge| edge.client.address().ends_with(&format!(":{port}")));
    let resident = edge.and_then(|edge| people.iter().find(|person| person.home == edge.location));
    let Shopper { subject, home, age_band, .. } =
        resident.or(people.first()).ok_or(ShopError::UnknownChoice("person"))?;
    Ok(shop.tokens.mint_user_token(subject, home, *age_band)?)
}

impl IntoResponse for ShopError {
    fn into_response(self) -> Response {
        let (status, title) = match self {
            Self::Starting => (StatusCode::SERVICE_UNAVAILABLE, "Opening soon"),
            Self::UnknownChoice(_) => (StatusCode::NOT_FOUND, "Not found"),
            Self::BadPrices | Self::BadCustomer(_) => (StatusCode::BAD_REQUEST, "No list"),
            Self::ForeignSite => (StatusCode::FORBIDDEN, "Refused"),
            Self::Client(_) | Self::Token(_) => (StatusCode::BAD_GATEWAY, "No list"),
        };
        let refresh = matches!(self, Self::Starting).then_some([(REFRESH, "2")]);
        let page = render_problem(SiteKind::Development, title, &self.to_string());
        (status, refresh, Html(page)).into_response()
    }
}
