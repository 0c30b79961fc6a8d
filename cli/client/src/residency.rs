//! The residency audit. A made-up person of each domain uses every route from every edge. The other domains then
//! search for the person's traces, before and after the erasure. The audit also checks that the events of a trip
//! are stored in the same place, whichever edge they reach.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use bailiwick_proto::routes::{BodyKind, Operation};
use bailiwick_proto::v1;
use serde_json::{Value, json};

use crate::{ApiClient, ClientError, RetryBackoff, UserVisit, parse_response};

/// The leaks that a self-test plants on each node.
const PLANTED_LEAKS: [(&str, &str); 7] = [
    ("id", "files"),
    ("marker", "files"),
    ("key", "files"),
    ("id", "log"),
    ("marker", "metrics"),
    ("marker", "received"),
    ("rows", "users"),
];

/// The time for which a call is repeated while the cluster is busy.
const RETRY_TIME_MAX: Duration = Duration::from_secs(5);
const BUFFERED_PAUSE: Duration = Duration::from_millis(250);

struct TestPerson {
    probe: v1::ResidencyProbe,
    /// The person's client of the edge at home.
    home: ApiClient,
    /// The domains whose law keeps the person's events there. Home knows of them.
    slices: Vec<String>,
}

/// The reason why an audit has no verdict.
#[derive(Debug, thiserror::Error)]
pub enum ResidencyError {
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error("only its own auditors may search {domain}: add a --token of it")]
    NoAuditor { domain: String },
    #[error("this needs two domains with an `edge`, and a --token of each")]
    OneDomain,
}

/// The result of an audit.
#[derive(Debug, Default, serde::Serialize)]
pub struct ResidencyVerdict {
    /// True if the audit has passed.
    pub ok: bool,
    /// The number of routes that the made-up people have called.
    pub calls: usize,
    /// The nodes that were searched.
    pub nodes: BTreeSet<String>,
    /// The traces that were found outside a person's home.
    pub hits: Vec<v1::ResidencyHit>,
    /// The parts of the audit that were not done, or leaks that a self-test has missed.
    pub problems: BTreeSet<String>,
}

impl ResidencyVerdict {
    /// Returns a sentence for each hit.
    pub fn describe_leaks(&self) -> impl Iterator<Item = String> {
        self.hits.iter().map(|v1::ResidencyHit { node, home, what, store, file, .. }| {
            let place = file.as_ref().unwrap_or(store);
            if what == "tables" {
                return format!("{node} has counts of {home}, which may not be there");
            }
            if what == "location" {
                return format!(
                    "{node} loses the location of a traveler of {home}, whose events become {store}"
                );
            }
            format!("{node} has the {what} of a person of {home} in: {place}")
        })
    }
}

/// Returns the routes that a user's token opens, but the erasure. The reset is first, so the markers stay.
fn list_user_routes() -> impl Iterator<Item = Operation> {
    let others = Operation::ALL.into_iter().filter(|operation| {
        let is_open = matches!(
            operation,
            Operation::Recommend | Operation::RecordEvents | Operation::GetItem
        );
        let is_later = matches!(operation, Operation::Reset | Operation::Erase);
        (is_open || operation.grpc_service().ends_with(".Person")) && !is_later
    });
    [Operation::Reset].into_iter().chain(others)
}

impl TestPerson {
    /// Calls a route, with `text` wherever the route takes one. Returns the status.
    async fn call(
        &self,
        edge: &ApiClient,
        operation: Operation,
        text: &str,
    ) -> Result<u16, ClientError> {
        let to_event = |kind| json!({"id": format!("{text}-{kind}"), "item": text, "kind": kind});
        let body = match operation {
            Operation::Recommend => json!({"session": [text], "context": {"query": text}}),
            // A block has no marker, since receipts carry blocks to other domains.
            Operation::RecordEvents => {
                json!({"events": (["view", "like", "purchase"].map(to_event))})
            }
            Operation::PutConsent => json!({"consent": "granted"}),
            Operation::PutInterests => json!({"categories": [text]}),
            Operation::Complain => json!({"text": text}),
            Operation::Merge => json!({"token": self.probe.token}),
            _ => json!({}),
        };
        let body = if operation.body_kind() == BodyKind::Nothing {
            String::new()
        } else {
            body.to_string()
        };
        let path = operation.path().replace("{item}", "none").replace("{id}", &"0".repeat(32));
        let mut backoff = RetryBackoff::new(RETRY_TIME_MAX);
        let began = Instant::now();
        loop {
            let answer = edge.send(operation.method(), &path, body.clone().into()).await?;
            // A busy node buffers events, and the search needs them in the user's group. They count once.
            if operation == Operation::RecordEvents
                && answer.status.as_u16() == 202
                && began.elapsed() < RETRY_TIME_MAX
            {
                tokio::time::sleep(BUFFERED_PAUSE).await;
                continue;
            }
            if let Err(error) = parse_response::<Value>(&answer)
                && backoff.wait_for_retry(error).await.is_ok()
            {
                continue;
            }
            return Ok(answer.status.as_u16());
        }
    }

    /// Uses all routes of one edge. Abroad, the marker goes only where the edge must redirect: the law may let that edge
    /// rank a list, or keep an event.
    async fn visit(
        &self,
        edge: &ApiClient,
        verdict: &mut ResidencyVerdict,
    ) -> Result<(), ClientError> {
        let is_home = edge.address() == self.home.address();
        for operation in [Operation::PutConsent].into_iter().chain(list_user_routes()) {
            let mut status =
                if is_home { 307 } else { self.call(edge, operation, "audit").await? };
            if status == 307 {
                status = self.call(edge, operation, &self.probe.marker).await?;
            }
            verdict.calls += 1;
            let has_marker = matches!(
                operation,
                Operation::RecordEvents | Operation::PutInterests | Operation::Complain
            );
            if matches!(status, 401 | 429 | 500..) || is_home && has_marker && status != 200 {
                verdict.problems.insert(format!(
                    "{} answers {} with {status}",
                    edge.address(),
                    operation.name()
                ));
            }
        }
        Ok(())
    }

    /// Sends one view of a trip to the edge where it is made, and one to the edge at home, as after a failover. Home
    /// must link the second nowhere but where the first is.
    async fn check_location(
        &self,
        edge: &ApiClient,
        verdict: &mut ResidencyVerdict,
    ) -> Result<(), ClientError> {
        let visit = UserVisit::from_first_edge(edge).await?;
        let direct = send_view(&visit, edge, verdict).await;
        let after_failover = send_view(&visit, &self.home, verdict).await;

        if let (Some(direct), Some(store)) = (direct, after_failover)
            && store.starts_with("linked")
            && store != direct
        {
            verdict.hits.push(v1::ResidencyHit {
                node: self.home.address().to_owned(),
                home: self.probe.domain.clone(),
                what: "location".to_owned(),
                store,
                file: None,
            });
        }
        Ok(())
    }
}

/// Sends a view as the SDKs do. Returns where it is stored, or notes why that is not known.
async fn send_view(
    visit: &UserVisit,
    edge: &ApiClient,
    verdict: &mut ResidencyVerdict,
) -> Option<String> {
    verdict.calls += 1;
    let id = format!("audit-{}", verdict.calls);
    let request = json!({"events": [{"id": id, "item": "audit", "kind": "view"}]});
    let mut backoff = RetryBackoff::new(RETRY_TIME_MAX);
    let began = Instant::now();
    let problem = loop {
        match visit.post::<_, v1::RecordEventsResponse>(edge, "/v1/events", &request).await {
            Ok(answer) if !answer.is_buffered() => return Some(answer.stored),
            Ok(_) if began.elapsed() < RETRY_TIME_MAX => tokio::time::sleep(BUFFERED_PAUSE).await,
            Ok(_) => break "it is only buffered".to_owned(),
            Err(error) => {
                if let Err(error) = backoff.wait_for_retry(error).await {
                    break error.to_string();
                }
            }
        }
    };
    verdict.problems.insert(format!("{} takes no view of a trip: {problem}", edge.address()));
    None
}

async fn make_up_person(auditor: &ApiClient) -> Result<TestPerson, ClientError> {
    let probe: v1::ResidencyProbe = auditor.post("/v1/audit/probes", &json!({})).await?;
    Ok(TestPerson { home: auditor.with_token(&probe.token)?, probe, slices: Vec::new() })
}

struct ResidencyAudit {
    auditors: Vec<ApiClient>,
    people: Vec<TestPerson>,
    verdict: ResidencyVerdict,
}

impl ResidencyAudit {
    /// Lets every domain watch or search, and adds what it has found.
    async fn ask_domains(&mut self, search: bool, leaks: bool) -> Result<(), ClientError> {
        for (auditor, own) in self.auditors.iter().zip(&self.people) {
            let others = self.people.iter().filter(|it| it.probe.domain != own.probe.domain);
            let request = v1::ResidencyRequest {
                probes: others.clone().map(|it| it.probe.probe.clone()).collect(),
                leaked_markers: if leaks {
                    others.clone().map(|it| it.probe.marker.clone()).collect()
                } else {
                    Vec::new()
                },
                search,
            };
            let found: v1::ResidencyFindings =
                auditor.post("/v1/audit/residency", &request).await?;
            let is_lawful = |hit: &v1::ResidencyHit| {
                let person = others.clone().find(|it| it.probe.domain == hit.home);
                !leaks
                    && hit.what == "rows"
                    && person.is_some_and(|it| it.slices.contains(&found.domain))
            };
            let new: Vec<_> = found
                .hits
                .iter()
                .filter(|hit| !is_lawful(hit) && !self.verdict.hits.contains(hit))
                .collect();
            self.verdict.hits.extend(new.into_iter().cloned());
            self.verdict
                .problems
                .extend(found.missing_nodes.iter().map(|node| format!("{node} was not searched")));
            for (node, person) in found
                .nodes
                .iter()
                .flat_map(|node| others.clone().map(move |it| (node, &it.probe.domain)))
            {
                let is_found = |(what, store): &(&str, &str)| {
                    found.hits.iter().any(|it| {
                        [&it.node, &it.home, &it.what, &it.store] == [node, person, *what, *store]
                    })
                };
                let missed = PLANTED_LEAKS.iter().filter(|leak| leaks && !is_found(leak));
                self.verdict.problems.extend(
                    missed.map(|(what, store)| {
                        format!("{node} has missed the {what} in its {store}")
                    }),
                );
            }
            self.verdict.nodes.extend(found.nodes);
        }
        Ok(())
    }

    /// Each person begins at home, so other edges meet a person with data.
    async fn use_edges(&mut self, edges: &[v1::Edge]) -> Result<(), ClientError> {
        for person in &mut self.people {
            person.visit(&person.home, &mut self.verdict).await?;
            for edge in edges.iter().filter(|edge| edge.domain != person.probe.domain) {
                if edge.is_down && edges.iter().any(|it| it.domain == edge.domain && !it.is_down) {
                    continue;
                }
                let edge = person.home.with_address(&edge.url)?;
                person.visit(&edge, &mut self.verdict).await?;
                person.check_location(&edge, &mut self.verdict).await?;
                person.call(&edge, Operation::Erase, "").await?;
            }
            person.slices =
                person.home.get::<v1::ExportResponse>("/v1/me/export").await?.visitor_slices;
        }
        Ok(())
    }

    async fn erase_people(&mut self) {
        for person in &self.people {
            let erased = person
                .home
                .send(Operation::Erase.method(), Operation::Erase.path(), Default::default())
                .await;
            if let Err(error) = erased.and_then(|raw| parse_response::<Value>(&raw)) {
                self.verdict.problems.insert(format!(
                    "the person of {} is not erased: {error}",
                    person.probe.domain
                ));
            }
        }
    }
}

/// Runs the audit, with one auditor's client for each domain. A self-test plants leaks, and passes if all are found.
///
/// # Errors
/// [`ResidencyError`] if the audit can't be run. A leak is no error: the verdict lists it.
pub async fn audit_residency(
    auditors: Vec<ApiClient>,
    is_self_test: bool,
) -> Result<ResidencyVerdict, ResidencyError> {
    let mut people = Vec::new();
    let mut edges = Vec::new();
    for auditor in &auditors {
        people.push(make_up_person(auditor).await?);
        edges = auditor.get::<v1::ListEdgesResponse>("/v1/edges").await?.edges;
    }
    let uncovered =
        edges.iter().find(|edge| people.iter().all(|it| it.probe.domain != edge.domain));
    if let Some(edge) = uncovered {
        return Err(ResidencyError::NoAuditor { domain: edge.domain.clone() });
    }
    if people.len() < 2 {
        return Err(ResidencyError::OneDomain);
    }

    let mut audit = ResidencyAudit { auditors, people, verdict: ResidencyVerdict::default() };
    audit.ask_domains(false, false).await?;
    let searched = match audit.use_edges(&edges).await {
        Ok(()) => audit.ask_domains(true, is_self_test).await,
        failed => failed,
    };
    audit.erase_people().await;
    searched?;
    audit.ask_domains(true, false).await?;

    let mut verdict = audit.verdict;
    verdict.ok = verdict.problems.is_empty() && (is_self_test || verdict.hits.is_empty());
    Ok(verdict)
}
