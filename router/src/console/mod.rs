//! The console for staff, on the admin port.
//!
//! It has no rights of its own. It calls the public API with the token of the person who is logged in, and passes on
//! what that person's browser has signed. No policy key reaches the router.

mod api;
mod dev;
mod enrollment;
mod error;
mod guard;
pub(crate) mod invitations;
mod links;
mod login;
mod overview;
mod product_pages;
mod public_pages;
mod rights_pages;
mod sessions;
mod staff_pages;
#[cfg(test)]
mod tests;
pub(crate) mod upload;

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use axum::Router;
use axum::extract::{DefaultBodyLimit, State};
use axum::middleware::from_fn_with_state;
use axum::response::{Html, Redirect};
use axum::routing::{get, post};
use bailiwick_core::limits::BODY_BYTES_MAX;
use bailiwick_core::policy::{Suspension, SuspensionScope};
use bailiwick_pages::console::LawView;
use bailiwick_proto::v1;
use tokio::sync::Semaphore;

use self::error::ConsoleError;
use self::sessions::SessionStore;
use crate::config::console::{CALLBACK_PATH, ConsoleConfig};
use crate::state::RouterState;

/// The state that all requests of the console share.
struct Console {
    config: ConsoleConfig,
    router: Arc<RouterState>,
    /// The URL of this router's public port, for a domain that states none.
    own_url: String,
    /// The routes of the public API.
    api: Router,
    sessions: SessionStore,
    /// The sessions that wait behind a one-time link.
    links: SessionStore,
    invitations: invitations::InvitationStore,
    browsers: enrollment::EnrolledBrowsers,
    staff_renderer: PageRenderer,
    /// The public has its own, so that it can't keep staff waiting.
    public_renderer: PageRenderer,
    upload: upload::UploadSlot,
}

type SharedConsole = State<Arc<Console>>;
type PageResult = Result<Html<String>, ConsoleError>;

/// Returns the URL at which a browser on this machine reaches a port.
pub(crate) fn address_to_url(mut bound: SocketAddr, has_tls: bool) -> String {
    if bound.ip().is_unspecified() {
        bound.set_ip(if bound.is_ipv4() {
            Ipv4Addr::LOCALHOST.into()
        } else {
            Ipv6Addr::LOCALHOST.into()
        });
    }
    format!("{}://{bound}", if has_tls { "https" } else { "http" })
}

pub(crate) fn build_routes(
    config: ConsoleConfig,
    router: &Arc<RouterState>,
    own_url: String,
    importer: Option<upload::FileImporter>,
) -> Router {
    enrollment::check_address(&config);
    let console = Arc::new(Console {
        browsers: enrollment::EnrolledBrowsers::open(&config),
        config,
        router: Arc::clone(router),
        own_url,
        api: crate::http::api::build_routes(router),
        sessions: SessionStore::new(sessions::SESSION_LIFETIME),
        links: SessionStore::new(links::LINK_LIFETIME),
        invitations: invitations::InvitationStore::default(),
        staff_renderer: PageRenderer(Arc::new(Semaphore::new(2))),
        public_renderer: PageRenderer(Arc::new(Semaphore::new(1))),
        upload: upload::UploadSlot::new(importer),
    });
    let mut private = staff_pages::build_routes()
        .merge(upload::build_routes())
        .merge(rights_pages::build_routes())
        .merge(product_pages::build_routes())
        .route(login::LOGOUT_PATH, post(login::log_out));
    let mut entrance = Router::new()
        .route("/", get(Redirect::to("/console")))
        .route("/console/login", get(login::begin_login))
        .route(CALLBACK_PATH, get(login::finish_login));
    if console.config.dev_site.is_some() {
        private = private.route("/console/dev/keys", post(dev::enrol_key));
        entrance = entrance.route("/console/dev/links", post(links::create_link));
    }
    if console.config.has_links {
        entrance = entrance
            .route("/console/links", post(links::create_link))
            .route("/console/links/{code}", get(links::follow_link))
            .route("/console/invitations", post(invitations::offer_invitation))
            .route(
                "/console/invitations/{code}",
                get(invitations::show_invitation).post(invitations::accept_invitation),
            );
    }
    if console.config.enrolls_browsers() {
        entrance = entrance
            .route("/console/challenges", post(enrollment::issue_challenge))
            .route("/console/sessions", post(enrollment::log_in));
    }
    let mut routes = private
        .route_layer(from_fn_with_state(Arc::clone(&console), guard::require_login))
        .merge(entrance)
        .route_layer(from_fn_with_state(Arc::clone(&console), guard::require_own_site))
        .route_layer(DefaultBodyLimit::max(BODY_BYTES_MAX));
    if console.config.has_public_page {
        routes = routes.merge(public_pages::build_routes());
    }
    crate::http::pages::build_site(routes.with_state(console))
}

impl Console {
    /// Returns the law by which the nodes decide. Without a lease that law may be outdated, so none is shown.
    fn read_law(&self) -> Result<LawView, ConsoleError> {
        let view = self.router.cluster_view.current();
        view.lease_left(tokio::time::Instant::now()).ok_or(ConsoleError::NoLease)?;
        let rules: Vec<_> = view.suspensions.iter().filter_map(read_suspension).collect();
        Ok(LawView {
            packs: view.packs.with_suspensions(&rules),
            suspensions: view.suspensions.to_vec(),
            today: (self.router.clock)().utc_date().unwrap_or_default(),
            location: self.router.config.location.clone(),
        })
    }
}

fn read_suspension(suspension: &v1::PolicySuspension) -> Option<Suspension> {
    let scope = match &suspension.place {
        Some(place) => SuspensionScope::Place(place.parse().ok()?),
        None => SuspensionScope::Domain(suspension.domain.parse().ok()?),
    };
    Some(Suspension { scope, target: suspension.target.parse().ok()? })
}

/// Renders a few pages at a time, away from the threads that serve users. Comparing large packs takes a while.
struct PageRenderer(Arc<Semaphore>);

impl PageRenderer {
    async fn render(&self, page: impl FnOnce() -> String + Send + 'static) -> PageResult {
        let permit = Arc::clone(&self.0).acquire_owned().await;
        let rendering = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            Html(page())
        });
        rendering.await.map_err(|_| ConsoleError::Broken)
    }
}
