//! The caller of a request, as gRPC metadata from a router to a node.

use prost::Message as _;
use tonic::metadata::{Ascii, MetadataMap, MetadataValue};

use crate::edge::Caller;
use crate::failure::Failure;

/// The metadata key of everything but the token.
const CALLER: &str = "bailiwick-caller-bin";
/// The metadata key of the user's token.
const AUTHORIZATION: &str = "authorization";
const BEARER: &str = "Bearer ";

/// Adds the caller to the metadata of a call.
pub fn write_caller(metadata: &mut MetadataMap, mut caller: Caller) {
    // A token that is no header text came in no header, so there is none to drop here.
    if let Some(token) = caller.token.take()
        && let Ok(mut value) = format!("{BEARER}{token}").parse::<MetadataValue<Ascii>>()
    {
        // Libraries that log headers leave out the value of this one.
        value.set_sensitive(true);
        metadata.insert(AUTHORIZATION, value);
    }
    metadata.insert_bin(CALLER, MetadataValue::from_bytes(&caller.encode_to_vec()));
}

/// Reads the caller from the metadata of a call.
///
/// # Errors
/// A failure of kind `invalid` if the caller is missing or can't be decoded.
pub fn read_caller(metadata: &MetadataMap) -> Result<Caller, Failure> {
    let invalid = || Failure::invalid_field("caller", "the caller is missing or damaged");
    let value = metadata.get_bin(CALLER).and_then(|value| value.to_bytes().ok());
    let caller = Caller::decode(value.ok_or_else(invalid)?).map_err(|_| invalid())?;
    let authorization = metadata.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let token = authorization.and_then(|text| text.strip_prefix(BEARER)).map(str::to_owned);
    Ok(Caller { token, ..caller })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_survives_the_trip_through_metadata() {
        let named = Caller {
            token: Some("a.b.c".into()),
            location: "EU-DE".into(),
            gpc: true,
            home_unreachable: true,
            request_id: "7f".into(),
            asked_ms: -5,
            user: None,
            timeout_ms: Some(1000),
            other_locations: vec!["IN".into()],
        };
        for caller in [Caller { token: None, ..named.clone() }, named] {
            let mut metadata = MetadataMap::new();
            write_caller(&mut metadata, caller.clone());
            assert_eq!(read_caller(&metadata).unwrap(), caller);
        }
    }

    #[test]
    fn a_token_in_metadata_is_not_printed() {
        let mut metadata = MetadataMap::new();
        write_caller(&mut metadata, Caller { token: Some("a.b.c".into()), ..Caller::default() });
        let shown = format!("{metadata:?}");
        assert!(shown.contains(AUTHORIZATION) && !shown.contains("a.b.c"), "{shown}");
    }

    #[test]
    fn a_missing_or_damaged_caller_is_refused() {
        assert_eq!(read_caller(&MetadataMap::new()).unwrap_err().field.as_deref(), Some("caller"));
        let mut metadata = MetadataMap::new();
        metadata.insert_bin(CALLER, MetadataValue::from_bytes(&[0xff]));
        assert!(read_caller(&metadata).is_err());
    }
}
