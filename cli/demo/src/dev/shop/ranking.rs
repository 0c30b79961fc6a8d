//! Asks the cluster for the rows of a page. If an edge has no answer, the shop asks the next one, as the SDKs do.

use bailiwick_cli_client::ClientError;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::policy::{ClosedEnum as _, ReasonCode};
use bailiwick_proto::v1;

use super::ShopEdge;
use super::aisle::set_field;
use super::visit::ShopVisit;

/// The answers for a page, and the edges that were asked for them.
pub(super) struct PageRanking<'a> {
    /// The edges that had no answer, in the order in which they were asked.
    pub(super) failed_edges: Vec<&'a ShopEdge>,
    /// `None` if no edge had an answer.
    pub(super) answer: Option<EdgeAnswer<'a>>,
}

/// The rows that one edge has returned.
pub(super) struct EdgeAnswer<'a> {
    pub(super) edge: &'a ShopEdge,
    pub(super) rows: Vec<RankedRow>,
    /// The decision of the first row. The others were asked with the same facts.
    pub(super) decision: v1::Decision,
    /// The node that ranked the first row.
    pub(super) node: v1::ServedBy,
}

pub(super) struct RankedRow {
    pub(super) heading: &'static str,
    pub(super) response: v1::RecommendResponse,
}

/// The values from earlier answers that each request carries.
#[derive(Clone, Copy)]
pub(super) struct CarriedState<'a> {
    pub(super) receipt: Option<&'a str>,
    pub(super) revision: Option<&'a str>,
}

pub(super) async fn rank_page<'a>(
    visit: &ShopVisit<'a>,
    carried: CarriedState<'_>,
) -> Result<PageRanking<'a>, ClientError> {
    let mut edges: Vec<&ShopEdge> = visit.shop.edges.iter().collect();
    edges.sort_by_key(|edge| (edge.domain != visit.edge.domain, visit.shop.is_cut(edge)));

    let mut failed_edges = Vec::new();
    for edge in edges {
        match ask_edge(visit, edge, carried).await {
            Ok(answer) => return Ok(PageRanking { failed_edges, answer: Some(answer) }),
            Err(error) if is_outage(&error) => failed_edges.push(edge),
            Err(error) => return Err(error),
        }
    }
    Ok(PageRanking { failed_edges, answer: None })
}

fn is_outage(error: &ClientError) -> bool {
    matches!(error.kind(), ErrorKind::Unavailable | ErrorKind::Uncertain)
}

async fn ask_edge<'a>(
    visit: &ShopVisit<'_>,
    edge: &'a ShopEdge,
    carried: CarriedState<'_>,
) -> Result<EdgeAnswer<'a>, ClientError> {
    let client = visit.connect_edge(edge)?;
    let mut rows = Vec::new();
    for (heading, mut request) in visit.aisle.list_requests() {
        set_field(&mut request, "receipt", carried.receipt);
        set_field(&mut request, "revision", carried.revision);
        let response = client.post("/v1/recommendations", &request).await?;
        rows.push(RankedRow { heading, response });
    }
    let first = rows.first().map(|row| &row.response);
    let decision = first.and_then(|first| first.decision.clone()).unwrap_or_default();
    let node = first.and_then(|first| first.served_by.clone()).unwrap_or_default();
    Ok(EdgeAnswer { edge, rows, decision, node })
}

/// Returns whether a decision has a reason code.
pub(super) fn has_reason(decision: &v1::Decision, code: ReasonCode) -> bool {
    decision.reason_codes.iter().any(|own| own == code.as_str())
}

/// Returns whether the ranking read only what a traveler did in this region, and not the history at home.
pub(super) fn is_visit_only(decision: &v1::Decision) -> bool {
    decision.profile_source == "visitor_slice"
}
