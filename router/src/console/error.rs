//! The reasons why the console shows a problem instead of a page. None holds a token.

use axum::response::{Html, IntoResponse, Response};
use bailiwick_auth::LoginError;
use bailiwick_pages::{SiteKind, render_problem};
use bailiwick_proto::failure::Failure;
use http::StatusCode;

#[derive(Debug, thiserror::Error)]
pub(super) enum ConsoleError {
    #[error("The console answers only its own pages. Open it at {0}/console.")]
    ForeignSite(String),
    #[error("This page belongs to an earlier login. Reload it.")]
    StalePage,
    #[error("There is no such {0}.")]
    NotFound(&'static str),
    #[error("The router reaches no node, so it can't load the policies. Try again in a moment.")]
    NoLease,
    #[error("The request took too long. Reload the page before you repeat a step.")]
    Timeout,
    #[error("The login failed: {0}.")]
    Login(#[from] LoginError),
    #[error("`bailiwick dev` did not add this browser's key. Reload the page.")]
    Enrolment,
    #[error(
        "This invitation does not work here. A link works once, for 24 hours, and only at the console of its domain. Ask your operator for a new one."
    )]
    EndedInvitation,
    #[error(
        "This is the console of another domain, or the key is not one of `bailiwick staff invite`."
    )]
    ForeignInvitation,
    #[error(
        "This browser already has the key of {0}, and one key can't stand for two people. Open the link in your own browser."
    )]
    SharedBrowser(String),
    #[error("The key of this browser was revoked. Ask your operator for a new invitation.")]
    RevokedKey,
    #[error(
        "This file is not the recovery key of {0}. Choose your own newest file, or ask a colleague with the role “keys” to sign this browser's key."
    )]
    ForeignRecoveryKey(String),
    #[error(
        "This browser can't log you in. That ends after 90 days, with a newer invitation, or when you are revoked. Ask your operator for a new invitation."
    )]
    EndedEnrollment,
    #[error("The login was used before, came too late, or is another key's. Try again.")]
    WrongAnswer,
    #[error("The draft can't be used: {0}.")]
    UnusableDraft(String),
    #[error("This is a {0}, which signs no certificate. The real cluster still has the person.")]
    NotTheOriginal(String),
    #[error("The cluster says: {1}.")]
    Api(StatusCode, String),
    #[error(
        "The export broke off, or is too large for the console. Try again, or run `bailiwick user export --letter`."
    )]
    IncompleteExport,
    #[error(
        "The file is larger than {0} MiB. Divide it into several files, or run `bailiwick import`."
    )]
    LargeUpload(u64),
    #[error("Your login belongs to the domain {0}. Upload orders at the console of that domain.")]
    ForeignUpload(String),
    #[error("Another upload is running here. Try again when it has ended.")]
    OtherUpload,
    #[error("The upload broke off.")]
    EndedUpload,
    #[error("The router can't make this page.")]
    Broken,
}

impl From<Failure> for ConsoleError {
    fn from(failure: Failure) -> Self {
        StatusCode::from_u16(failure.kind.http_status())
            .map_or(Self::Broken, |status| Self::Api(status, failure.message))
    }
}

impl IntoResponse for ConsoleError {
    fn into_response(self) -> Response {
        let status = match self {
            Self::ForeignSite(_) | Self::StalePage | Self::ForeignInvitation => {
                StatusCode::FORBIDDEN
            }
            Self::NotFound(_) | Self::EndedInvitation => StatusCode::NOT_FOUND,
            Self::RevokedKey => StatusCode::GONE,
            Self::EndedEnrollment | Self::WrongAnswer => StatusCode::UNAUTHORIZED,
            Self::UnusableDraft(_) => StatusCode::BAD_REQUEST,
            Self::NotTheOriginal(_) | Self::ForeignRecoveryKey(_) => StatusCode::FORBIDDEN,
            Self::LargeUpload(_) | Self::ForeignUpload(_) => StatusCode::BAD_REQUEST,
            Self::OtherUpload | Self::EndedUpload | Self::SharedBrowser(_) => StatusCode::CONFLICT,
            Self::NoLease => StatusCode::SERVICE_UNAVAILABLE,
            Self::Timeout => StatusCode::GATEWAY_TIMEOUT,
            Self::Login(_) | Self::Enrolment | Self::IncompleteExport => StatusCode::BAD_GATEWAY,
            Self::Api(status, _) => status,
            Self::Broken => StatusCode::INTERNAL_SERVER_ERROR,
        };
        let title = status.canonical_reason().unwrap_or("Error");
        (status, Html(render_problem(SiteKind::Entrance, title, &self.to_string()))).into_response()
    }
}
