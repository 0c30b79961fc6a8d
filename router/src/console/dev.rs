//! The route for `bailiwick dev`. It exists only with the setting `dev_site`, and that only on localhost.

use axum::{Extension, Json};
use bailiwick_proto::v1;

use super::ConsoleError;
use super::api::StaffCaller;

/// Passes a browser's public key on to `dev`, which signs it with the person's key file.
pub(super) async fn enrol_key(
    Extension(caller): Extension<StaffCaller>,
    Json(key): Json<String>,
) -> Result<Json<v1::PolicyKey>, ConsoleError> {
    let site = caller.login.dev_site.as_ref().ok_or(ConsoleError::Enrolment)?;
    let enrolment = async {
        let client = bailiwick_auth::direct_client_builder().build()?;
        let request = client.post(format!("{site}/staff/keys")).json(&(&caller.login.name, key));
        request.send().await?.error_for_status()?.json().await
    };
    enrolment.await.map(Json).map_err(|_| ConsoleError::Enrolment)
}
