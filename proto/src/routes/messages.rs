//! The request and the answer of any route. Their types are erased, so the code that forwards them is compiled once.

use std::any::Any;

use bytes::Bytes;
use prost::{DecodeError, Message};
use serde::Serialize;

use super::sparse_json::write_without_nulls;
use super::{EncodedList, HttpInput, Operation};
use crate::failure::Failure;
use crate::request_check::CheckedRequest;

/// The request of any route.
pub trait AnyRequest: Any + CheckedRequest {
    /// Encodes the request for a node.
    fn to_protobuf(&self) -> Bytes;
}

impl<T: Any + CheckedRequest> AnyRequest for T {
    fn to_protobuf(&self) -> Bytes {
        self.encode_to_vec().into()
    }
}

impl dyn AnyRequest {
    /// Returns the message itself.
    ///
    /// # Errors
    /// A failure of kind `broken` if `T` is not the type in the route's row.
    pub fn downcast<T: Any>(self: Box<Self>) -> Result<T, Failure> {
        downcast_message(self)
    }
}

/// The answer of any route.
pub trait AnyAnswer: Any + Send + Sync {
    /// Encodes the answer for gRPC.
    fn to_protobuf(&self) -> Bytes;

    /// Writes the answer as JSON, without its absent fields.
    ///
    /// # Errors
    /// A failure of kind `broken` if JSON can't hold it.
    fn to_json(&self) -> Result<Vec<u8>, Failure>;
}

impl<T: Any + Message + Serialize> AnyAnswer for T {
    fn to_protobuf(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    fn to_json(&self) -> Result<Vec<u8>, Failure> {
        write_without_nulls(self)
    }
}

impl dyn AnyAnswer {
    /// Returns the message itself.
    ///
    /// # Errors
    /// A failure of kind `broken` if `T` is not the type in the route's row.
    pub fn downcast<T: Any>(self: Box<Self>) -> Result<T, Failure> {
        downcast_message(self)
    }
}

fn downcast_message<T: Any>(message: Box<dyn Any>) -> Result<T, Failure> {
    let found = message.downcast().map(|message| *message);
    found.map_err(|_| Failure::broken("the message is not of its route's type"))
}

type RequestResult = Result<Box<dyn AnyRequest>, Failure>;

/// The readers of one route's request.
pub(super) struct RequestReaders {
    pub(super) from_protobuf: fn(Bytes) -> RequestResult,
    pub(super) from_http: fn(&HttpInput) -> RequestResult,
}

pub(super) type AnswerDecoder = fn(Bytes) -> Result<Box<dyn AnyAnswer>, DecodeError>;

pub(super) fn decode_request<T: AnyRequest + Default>(message: Bytes) -> RequestResult {
    Ok(Box::new(T::decode(message).map_err(Failure::broken)?))
}

pub(super) fn decode_answer<T: AnyAnswer + Message + Default>(
    message: Bytes,
) -> Result<Box<dyn AnyAnswer>, DecodeError> {
    Ok(Box::new(T::decode(message)?))
}

impl Operation {
    /// Makes the request's message of an HTTP request.
    ///
    /// # Errors
    /// A failure of kind `invalid` that names the field.
    pub fn read_http_request(self, input: &HttpInput) -> RequestResult {
        (self.request_readers()?.from_http)(input)
    }

    /// Decodes the request of a gRPC call.
    ///
    /// # Errors
    /// A failure of kind `broken`, since gRPC prescribes the status `INTERNAL` for a message that can't be decoded.
    pub fn decode_request(self, message: Bytes) -> RequestResult {
        (self.request_readers()?.from_protobuf)(message)
    }

    /// Decodes a node's answer. A list becomes an [`EncodedList`].
    ///
    /// # Errors
    /// [`DecodeError`] if it is not the route's message.
    pub fn decode_answer(self, message: Bytes) -> Result<Box<dyn AnyAnswer>, DecodeError> {
        if self == Self::Recommend {
            return Ok(Box::new(EncodedList::from_protobuf(message)?));
        }
        (self.route().decode_answer)(message)
    }

    fn request_readers(self) -> Result<&'static RequestReaders, Failure> {
        let readers = self.route().request_readers.as_ref();
        readers.ok_or_else(|| Failure::broken("this route takes a stream of messages"))
    }
}
