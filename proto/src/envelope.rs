//! The envelope of release 0.1: one message per method that holds the caller and the request.
//!
//! Today the caller travels as gRPC metadata, and a node serves the public methods themselves. During an upgrade the
//! functions here translate for peers that know only the envelope. New methods are not listed here.

use bytes::Bytes;
use prost::Message;

use crate::edge::Caller;

/// The form in which an envelope holds its request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RequestShape {
    /// Field 2 is the request.
    Message,
    /// Field 2 is the only field of the request, where it has number 1.
    SingleField,
    /// Each field 2 is a message of the request's stream.
    Stream,
    /// There is no envelope: the method has no caller, and takes the request itself.
    Bare,
}

/// The envelope's method, the public method, and the shape.
const METHODS: [(&str, &str, RequestShape); 17] = [
    ("Recommend", "Recommendations/Recommend", RequestShape::Message),
    ("RecordEvents", "Events/Record", RequestShape::Message),
    ("GetConsent", "Person/GetConsent", RequestShape::Message),
    ("PutConsent", "Person/PutConsent", RequestShape::Message),
    ("GetInterests", "Person/GetInterests", RequestShape::Message),
    ("PutInterests", "Person/PutInterests", RequestShape::Message),
    ("Export", "Person/Export", RequestShape::Message),
    ("Erase", "Person/Erase", RequestShape::Message),
    ("GetErasure", "Person/GetErasure", RequestShape::Message),
    ("PutItems", "Items/Put", RequestShape::Stream),
    ("GetItem", "Items/Get", RequestShape::SingleField),
    ("DeleteItem", "Items/Delete", RequestShape::SingleField),
    ("ClusterStatus", "Cluster/Status", RequestShape::Message),
    ("StartLearning", "Learning/Start", RequestShape::Message),
    ("LearningStatus", "Learning/Status", RequestShape::Message),
    ("RollBackModel", "Learning/RollBack", RequestShape::Message),
    ("Echo", "Probe/Echo", RequestShape::Bare),
];
const ENVELOPE_SERVICE: &str = "/bailiwick.edge.v1.Node/";
const PUBLIC_PACKAGE: &str = "/bailiwick.v1.";

/// All envelopes have these two fields.
#[derive(Clone, PartialEq, Message)]
struct Envelope {
    #[prost(message, optional, tag = "1")]
    caller: Option<Caller>,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    request: Vec<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
struct SingleField {
    #[prost(bytes = "bytes", tag = "1")]
    value: Bytes,
}

/// A call as it is made today.
#[derive(Debug, Clone, PartialEq)]
pub struct PublicCall {
    /// The gRPC path, for example `/bailiwick.v1.Events/Record`.
    pub path: String,
    /// The caller.
    pub caller: Caller,
    /// The encoded request; for a streaming method the messages of the stream.
    pub messages: Vec<Bytes>,
}

impl PublicCall {
    /// Returns the path and the envelope for a peer of release 0.1; `None` if such a peer lacks the method.
    #[must_use]
    pub fn to_envelope(&self) -> Option<(String, Bytes)> {
        let public = self.path.strip_prefix(PUBLIC_PACKAGE)?;
        let (method, _, shape) = METHODS.iter().find(|(_, path, _)| *path == public)?;
        let path = format!("{ENVELOPE_SERVICE}{method}");
        let request = match shape {
            RequestShape::Bare => return Some((path, self.messages.concat().into())),
            RequestShape::Message | RequestShape::Stream => self.messages.clone(),
            RequestShape::SingleField => {
                let fields =
                    self.messages.iter().map(|message| SingleField::decode(message.clone()));
                fields
                    .map(|field| Ok(field?.value))
                    .collect::<Result<_, prost::DecodeError>>()
                    .ok()?
            }
        };
        let envelope = Envelope { caller: Some(self.caller.clone()), request };
        Some((path, envelope.encode_to_vec().into()))
    }

    /// Returns the public method and the shape of an envelope that is sent to `path`.
    fn find_method(path: &str) -> Option<(&'static str, RequestShape)> {
        let method = path.strip_prefix(ENVELOPE_SERVICE)?;
        let (_, public, shape) = METHODS.into_iter().find(|(name, _, _)| *name == method)?;
        (shape != RequestShape::Bare).then_some((public, shape))
    }

    /// True if calls to `path` come in an envelope.
    #[must_use]
    pub fn is_envelope(path: &str) -> bool {
        Self::find_method(path).is_some()
    }

    /// Reads an envelope that was sent to `path`; `None` if the path belongs to no envelope.
    ///
    /// # Errors
    /// [`prost::DecodeError`] if the envelope is damaged.
    pub fn from_envelope(path: &str, envelope: Bytes) -> Option<Result<Self, prost::DecodeError>> {
        let (public, shape) = Self::find_method(path)?;
        Some(Envelope::decode(envelope).map(|Envelope { caller, request }| Self {
            path: format!("{PUBLIC_PACKAGE}{public}"),
            caller: caller.unwrap_or_default(),
            messages: match shape {
                // A message that comes in parts is the same as its parts in one piece.
                RequestShape::Message => vec![request.concat().into()],
                RequestShape::SingleField => {
                    let value = request.into_iter().next_back().unwrap_or_default();
                    vec![SingleField { value }.encode_to_vec().into()]
                }
                RequestShape::Stream | RequestShape::Bare => request,
            },
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1;

    fn check(path: &str, messages: Vec<Vec<u8>>, old_path: &str) {
        let call = PublicCall {
            path: path.into(),
            caller: Caller { location: "EU-DE".into(), ..Caller::default() },
            messages: messages.into_iter().map(Bytes::from).collect(),
        };
        let (wrapped_path, envelope) = call.to_envelope().unwrap();
        assert_eq!(wrapped_path, old_path);
        assert_eq!(PublicCall::from_envelope(&wrapped_path, envelope).unwrap().unwrap(), call);
    }

    #[test]
    fn calls_survive_the_envelope() {
        let events = v1::RecordEventsRequest { receipt: Some("r".into()), ..Default::default() };
        let message = events.encode_to_vec();
        check("/bailiwick.v1.Events/Record", vec![message], "/bailiwick.edge.v1.Node/RecordEvents");
        let item = v1::GetItemRequest { item: "318".into() }.encode_to_vec();
        check("/bailiwick.v1.Items/Get", vec![item], "/bailiwick.edge.v1.Node/GetItem");
        let items = ["a", "b"].map(|item| v1::Item { item: item.into(), ..Default::default() });
        let items = items.iter().map(Message::encode_to_vec).collect();
        check("/bailiwick.v1.Items/Put", items, "/bailiwick.edge.v1.Node/PutItems");
        check("/bailiwick.v1.Person/Export", vec![vec![]], "/bailiwick.edge.v1.Node/Export");
    }

    /// The bytes that a router of release 0.1 sent for `GetItemCall { caller: { location: "IN" }, item: "318" }`.
    #[test]
    fn an_envelope_of_the_release_is_read() {
        let sent = Bytes::from_static(b"\x0a\x04\x12\x02IN\x12\x03318");
        let call = PublicCall::from_envelope("/bailiwick.edge.v1.Node/GetItem", sent).unwrap();
        let call = call.unwrap();
        assert_eq!(
            (call.path.as_str(), call.caller.location.as_str()),
            ("/bailiwick.v1.Items/Get", "IN")
        );
        assert_eq!(v1::GetItemRequest::decode(call.messages[0].clone()).unwrap().item, "318");
    }

    #[test]
    fn other_paths_have_no_envelope() {
        for method in ["GetTopology", "Echo"] {
            let path = format!("/bailiwick.edge.v1.Node/{method}");
            assert!(PublicCall::from_envelope(&path, Bytes::new()).is_none());
        }
        assert!(PublicCall::from_envelope("/bailiwick.v1.Events/Record", Bytes::new()).is_none());
        let damaged = PublicCall::from_envelope(
            "/bailiwick.edge.v1.Node/Erase",
            Bytes::from_static(b"\x0a\xff"),
        );
        assert!(damaged.unwrap().is_err());
    }
}
