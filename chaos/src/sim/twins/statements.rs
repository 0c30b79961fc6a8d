//! The signed statements by which the staff of `us` call the routes of the law.

use bailiwick_core::ids::UnixMillis;
use bailiwick_ledger::{DraftChange, StaffAction, StaffStatement, sha256_hex};
use bailiwick_proto::routes::Operation as Route;
use serde_json::{Value, json};

use crate::sim::staff::{FIRST_US_PERSON, staff_key};

/// A stricter pack for Texas. Its effect counts the decisions that it would change.
const PACK_SOURCE: &str = "schema = 2\npack = 'US-TX'\nversion = 1\ntitle = 'Texas'\ninherits = 'US'\n\
    effective_from = 2028-01-01\n[[rules]]\nat_most = 'popular_k'\ncite = 'a drill'\nstatus = 'firm'\n";

/// Returns the body for a route. `None` if the route takes no statement.
pub(super) fn sign_statement(
    route: Route,
    audience: &str,
    draft: &str,
    at: UnixMillis,
) -> Option<Value> {
    let draft = draft.to_owned();
    let reason = "a drill".to_owned();
    let action = match route {
        Route::CreateDraft => {
            let change = DraftChange::Pack { sha256: sha256_hex(PACK_SOURCE.as_bytes()) };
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
    let source = (route == Route::CreateDraft).then(|| PACK_SOURCE.to_owned());
    Some(json!(StaffStatement::new(audience, at, action).sign(&signer, source)))
}
