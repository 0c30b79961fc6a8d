//! Asks the cluster for the rows of a page.

use bailiwick_cli_client::ClientError;
use bailiwick_core::policy::{ClosedEnum as _, ReasonCode};
use bailiwick_proto::v1;

use super::ShopEdge;
use super::aisle::set_field;
use super::visit::{EdgeReply, ShopVisit};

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
    /// The edge that the first row names for the person's events.
    pub(super) event_edge: Option<&'a ShopEdge>,
}

pub(super) struct RankedRow {
    pub(super) heading: &'static str,
    pub(super) response: v1::RecommendResponse,
}

/// The values from earlier answers that each request carries.
#[derive(Clone, Copy, Default)]
pub(super) struct CarriedState<'a> {
    pub(super) receipt: Option<&'a str>,
    pub(super) revision: Option<&'a str>,
}

pub(super) async fn rank_page<'a>(
    visit: &ShopVisit<'a>,
    carried: CarriedState<'_>,
) -> Result<PageRanking<'a>, ClientError> {
    let mut ranking = PageRanking { failed_edges: Vec::new(), answer: None };
    for (heading, mut request) in visit.aisle.list_requests() {
        set_field(&mut request, "receipt", carried.receipt);
        set_field(&mut request, "revision", carried.revision);
        let EdgeReply { failed_edges, answer } =
            visit.post("/v1/recommendations", &request).await?;
        let Some((edge, response)) = answer else {
            return Ok(PageRanking { failed_edges, answer: None });
        };

        let row = RankedRow { heading, response };
        if let Some(answer) = &mut ranking.answer {
            answer.rows.push(row);
        } else {
            ranking = PageRanking { failed_edges, answer: Some(EdgeAnswer::new(visit, edge, row)) };
        }
    }
    Ok(ranking)
}

impl<'a> EdgeAnswer<'a> {
    fn new(visit: &ShopVisit<'a>, edge: &'a ShopEdge, first_row: RankedRow) -> Self {
        let v1::RecommendResponse { decision, served_by, event_edge, .. } = &first_row.response;
        let mut edges = visit.shop.edges.iter();
        Self {
            edge,
            decision: decision.clone().unwrap_or_default(),
            node: served_by.clone().unwrap_or_default(),
            event_edge: edges.find(|edge| Some(edge.client.address()) == event_edge.as_deref()),
            rows: vec![first_row],
        }
    }
}

/// Returns whether a decision has a reason code.
pub(super) fn has_reason(decision: &v1::Decision, code: ReasonCode) -> bool {
    decision.reason_codes.iter().any(|own| own == code.as_str())
}

/// Returns whether the ranking read only what a traveler did in this region, and not the history at home.
pub(super) fn is_visit_only(decision: &v1::Decision) -> bool {
    decision.profile_source == "visitor_slice"
}
