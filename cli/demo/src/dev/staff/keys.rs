//! The signing keys of the made-up staff.

use bailiwick_base::clock::system_clock;
use bailiwick_cli_client::dev::{StaffMember, StateLayout};
use bailiwick_cli_client::{ApiClient, staff_key};
use bailiwick_ledger::{KeyGrant, PublicKey, SigningKey, StaffAction, StaffRole, StaffStatement};
use bailiwick_proto::v1;

use crate::dev::DevError;

/// Reads the person's key, or makes it.
pub(super) fn open_key(person: StaffMember, layout: &StateLayout) -> Result<SigningKey, DevError> {
    let file = person.key_file(layout);
    let key = if file.exists() { staff_key::read_key(&file) } else { staff_key::create_key(&file) };
    key.map_err(|error| DevError::Config(error.to_string()))
}

pub(super) fn grant_all_roles(person: StaffMember, key: PublicKey) -> KeyGrant {
    KeyGrant { person: person.handle.to_owned(), key, roles: StaffRole::ALL.into() }
}

/// Signs the key of the person's browser with the person's key file.
pub(super) async fn enrol_browser_key(
    person: StaffMember,
    layout: &StateLayout,
    key: PublicKey,
) -> Result<v1::PolicyKey, DevError> {
    let client = ApiClient::new(&person.find_router(layout)?.api_url())?;
    let client = client.with_token(&person.mint_token(layout)?)?;
    let status: v1::LawStatus = client.get("/v1/policies/status").await?;
    let action = StaffAction::AddKey(grant_all_roles(person, key));
    let statement = StaffStatement::new(&status.audience, system_clock(), action);
    let signed = statement.sign(&open_key(person, layout)?, None);
    Ok(client.post(&statement.action.http_path(), &signed).await?)
}
