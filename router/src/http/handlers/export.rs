//! Joins the pages of an export into one JSON document. The next page is fetched when the client has taken the last.
//!
//! If a later page fails, the body breaks off. So a client can't take a part for the whole.

use std::sync::Arc;

use axum::body::Body;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::routes::{AnyAnswer as _, AnyRequest};
use bailiwick_proto::v1;
use bytes::Bytes;
use futures::{StreamExt as _, stream};

use super::HttpResult;
use crate::admission::admitted_request::AdmittedRequest;
use crate::http::response::to_json_response;
use crate::state::RouterState;

const EVENTS_PER_CHUNK: usize = 1000;
/// The start of the list. It can't stand inside a JSON text, where quotes are escaped.
const EVENTS_START: &[u8] = br#""events":["#;

/// Builds the request for a later page.
type PageRequestBuilder = Box<dyn Fn(String) -> Box<dyn AnyRequest> + Send + Sync>;

/// The events that the client has yet to get.
struct UnsentEvents {
    to_request: PageRequestBuilder,
    state: Arc<RouterState>,
    admitted: AdmittedRequest,
    page: std::vec::IntoIter<v1::Event>,
    next_page: Option<String>,
    separator: &'static str,
}

impl UnsentEvents {
    async fn write_chunk(mut self) -> Result<Option<(Bytes, Self)>, Failure> {
        while self.page.as_slice().is_empty() {
            let Some(page) = self.next_page.take() else { return Ok(None) };
            let request = (self.to_request)(page);
            let answer: v1::ExportResponse =
                self.state.forward(&self.admitted, &*request).await?.downcast()?;
            self.page = answer.events.into_iter();
            self.next_page = answer.next_page;
        }
        let mut text = Vec::new();
        for event in self.page.by_ref().take(EVENTS_PER_CHUNK) {
            text.extend(std::mem::replace(&mut self.separator, ",").bytes());
            text.extend(event.to_json()?);
        }
        Ok(Some((text.into(), self)))
    }
}

impl RouterState {
    pub(super) async fn stream_export(
        self: &Arc<Self>,
        admitted: &AdmittedRequest,
        request: v1::ExportRequest,
    ) -> HttpResult {
        let request = v1::ExportRequest { page: Some(String::new()), ..request };
        let first = self.export(admitted, &request).await?;
        let to_request: PageRequestBuilder = Box::new(|page| {
            Box::new(v1::ExportRequest { page: Some(page), decisions_before: None })
        });
        self.join_pages(admitted, first, to_request).await
    }

    pub(super) async fn stream_user_export(
        self: &Arc<Self>,
        admitted: &AdmittedRequest,
        request: v1::DeskRequest,
    ) -> HttpResult {
        let to_request: PageRequestBuilder =
            Box::new(move |page| Box::new(v1::DeskRequest { page: Some(page), ..request.clone() }));
        let first = self.forward(admitted, &*to_request(String::new())).await?.downcast()?;
        self.join_pages(admitted, first, to_request).await
    }

    async fn join_pages(
        self: &Arc<Self>,
        admitted: &AdmittedRequest,
        mut first: v1::ExportResponse,
        to_request: PageRequestBuilder,
    ) -> HttpResult {
        if first.next_page.is_none() && first.events.len() <= EVENTS_PER_CHUNK {
            return to_json_response(&first);
        }
        let events = UnsentEvents {
            to_request,
            state: Arc::clone(self),
            admitted: admitted.clone(),
            page: std::mem::take(&mut first.events).into_iter(),
            next_page: first.next_page.take(),
            separator: "",
        };
        let (parts, body) = to_json_response(&first)?.into_parts();
        let mut before = axum::body::to_bytes(body, usize::MAX).await.unwrap_or_default();
        let start = before.windows(EVENTS_START.len()).position(|bytes| bytes == EVENTS_START);
        let broken = || Failure::new(ErrorKind::Broken, "the export can't be written as JSON");
        let after = before.split_off(start.ok_or_else(broken)? + EVENTS_START.len());
        let chunks = stream::iter([Ok(before)])
            .chain(stream::try_unfold(events, UnsentEvents::write_chunk))
            .chain(stream::iter([Ok(after)]));
        Ok(http::Response::from_parts(parts, Body::from_stream(chunks)))
    }
}
