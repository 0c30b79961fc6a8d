//! The signed statements by which the staff of `us` call the routes of the law.

use bailiwick_core::ids::UnixMillis;
use bailiwick_ledger::{DraftChange, StaffAction, StaffStatement, sha256_hex};
use bailiwick_proto::routes::Operation as Route;
use serde_json::{Value, json};

use super::world::TwinWorld;
use crate::sim::SimError;
use crate::sim::shop::TEXAS;
use crate::sim::shop::calls::text_at;
use crate::sim::staff::{FIRST_US_PERSON, staff_key};

/// A stricter pack for Texas. Its effect counts the decisions that it would change.
pub(super) const PACK_SOURCE: &str = "schema = 2\npack = 'US-TX'\nversion = 2\ntitle = 'Texas'\ninherits = 'US'\n\
    effective_from = 2028-01-01\n[[rules]]\nat_most = 'popular_k'\ncite = 'a drill'\nstatus = 'firm'\n";

/// A pack by which no data of Texans leave `us`.
const NARROW_SOURCE: &str = "schema = 2\npack = 'US-TX'\nversion = 1\ntitle = 'Texas'\ninherits = 'US'\n\
    effective_from = 2026-01-01\n[[transfers]]\nto = []\ncite = 'a drill'\nstatus = 'firm'\n";

/// Puts the narrow pack in force.
pub(super) async fn narrow_texan_pack(world: &TwinWorld) -> Result<(), SimError> {
    let staff = world.staff(TEXAS)?;
    let status = world.demand(&staff, Route::LawStatus, Value::Null).await?;
    let audience = text_at(&status, "/audience");
    let mut draft = String::new();
    for route in [Route::CreateDraft, Route::SubmitDraft, Route::ApproveDraft, Route::ActivateDraft]
    {
        let body = sign_statement(route, audience, (&draft, NARROW_SOURCE), world.morning);
        let answer = world.call(&staff, route, &draft, &body.unwrap_or_default()).await;
        let refusal = || SimError::Component(format!("{}: {}", route.name(), answer.summarize()));
        let answer: Value = answer.parse_body().ok_or_else(refusal)?;
        if route == Route::CreateDraft {
            draft = text_at(&answer, "/id").to_owned();
        }
    }

    // The approver also names a recovery key, which later questions see in the list of keys.
    let action = StaffAction::SetRecoveryKey { key: staff_key(FIRST_US_PERSON + 3).public_key() };
    let signed = StaffStatement::new(audience, world.morning, action)
        .sign(&staff_key(FIRST_US_PERSON + 1), None);
    world.demand(&staff, Route::ChangeKey, json!(signed)).await?;

    world.wait_until_ready().await
}

/// Returns the body for a route. `None` if the route takes no statement.
pub(super) fn sign_statement(
    route: Route,
    audience: &str,
    (draft, source): (&str, &str),
    at: UnixMillis,
) -> Option<Value> {
    let draft = draft.to_owned();
    let reason = "a drill".to_owned();
    let action = match route {
        Route::CreateDraft => {
            let change = DraftChange::Pack { sha256: sha256_hex(source.as_bytes()) };
            StaffAction::Draft { change, reason: Some(reason), citation: Some("none".into()) }
        }
        Route::SubmitDraft => StaffAction::Submit { draft, public: false },
        Route::ApproveDraft => StaffAction::Approve { draft },
        Route::ActivateDraft => StaffAction::Activate { draft },
        Route::DiscardDraft => StaffAction::Discard { draft },
        Route::Suspend => StaffAction::Suspend { place: None, target: "profiling".into(), reason },
        Route::ChangeKey => {
            StaffAction::RevokeKey { key: staff_key(FIRST_US_PERSON + 2).public_key() }
        }
        _ => return None,
    };
    let signer = staff_key(FIRST_US_PERSON + u8::from(route == Route::ApproveDraft));
    let source = (route == Route::CreateDraft).then(|| source.to_owned());
    Some(json!(StaffStatement::new(audience, at, action).sign(&signer, source)))
}
