//! A signed report's check that no data are abroad, from both sides.
//!
//! A made-up person uses this domain, and each node of the other domains searches itself. Such a node looks only for
//! hashes of a seed, and answers yes or no. So the asking domain learns nothing about real people.

use std::time::Duration;

use bailiwick_core::ids::{DomainId, Jurisdiction, NodeId};
use bailiwick_net::rpc;
use bailiwick_proto::caller::write_caller;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{ProbeSearchAnswer, ProbeSearchRequest};
use bailiwick_proto::v1::events_server::Events as _;
use bailiwick_proto::v1::person_server::Person as _;
use bailiwick_proto::v1::recommendations_server::Recommendations as _;
use bailiwick_proto::{edge, v1};
use tokio::time::Instant;
use tonic::{Request, Status};

use super::AuditService;
use super::checks::{CheckError, CheckResult};
use crate::join::join_all;
use crate::service::caller::VerifiedCaller;

const WATCH_TIMEOUT: Duration = Duration::from_secs(5);
/// The calls that one domain may make in [`QUOTA_TIME`]. A report makes two, and the second reads the whole disk.
const QUOTA_CALLS: usize = 40;
const QUOTA_TIME: Duration = Duration::from_secs(600);

/// The recent calls of other domains.
#[derive(Default)]
pub(super) struct SearchQuota(Vec<(DomainId, Instant)>);

impl SearchQuota {
    fn admit_call(&mut self, domain: &DomainId, now: Instant) -> Result<(), Failure> {
        self.0.retain(|(_, at)| now.duration_since(*at) < QUOTA_TIME);
        if self.0.iter().filter(|(caller, _)| caller == domain).count() >= QUOTA_CALLS {
            return Err(Failure::unavailable("too many searches; wait ten minutes"));
        }
        self.0.push((domain.clone(), now));
        Ok(())
    }
}

fn build_request<T>(caller: &edge::Caller, message: T) -> Request<T> {
    let mut request = Request::new(message);
    write_caller(request.metadata_mut(), caller.clone());
    request
}

/// Succeeds if each named node has answered, and none has a trace.
fn judge_answers(answers: Vec<(String, Option<ProbeSearchAnswer>)>) -> Result<(), CheckError> {
    let mut missing = Vec::new();
    for (node, answer) in answers {
        match answer {
            Some(ProbeSearchAnswer { has_trace: false }) => {}
            Some(_) => {
                return Err(CheckError::Failed(format!(
                    "{node} has a trace of a made-up resident."
                )));
            }
            None => missing.push(node),
        }
    }
    if missing.is_empty() { Ok(()) } else { Err(CheckError::from_missing_nodes(&missing)) }
}

impl AuditService {
    /// Watches or searches this node for a made-up person of the domain that asks.
    pub(crate) async fn search_for_domain(
        &self,
        domain: &DomainId,
        request: ProbeSearchRequest,
    ) -> Result<ProbeSearchAnswer, Failure> {
        self.parts.machine.audit.foreign_searches.lock().admit_call(domain, Instant::now())?;
        let person = self.open_probes(&[request.probe])?.pop().filter(|it| it.home == *domain);
        let mut person = person.ok_or_else(|| Failure::invalid("the probe is not the caller's"))?;
        // INVARIANT: no other domain chooses the bytes of a search. It could sign any eight as a key.
        person.home_key = None;
        if !request.search {
            self.watch_people(&[person]);
            return Ok(ProbeSearchAnswer::default());
        }
        Ok(ProbeSearchAnswer { has_trace: !self.find_hits(&[person]).await?.is_empty() })
    }

    pub(super) async fn check_residency(
        &self,
        auditor: &VerifiedCaller,
        report: &v1::AuditReport,
        deadline: Instant,
    ) -> CheckResult {
        self.require_operation(report)?;
        if report.holdings.iter().any(|it| it.is_personal && it.domain != report.domain) {
            return Err(CheckError::Failed("A node abroad holds a replica of users' data.".into()));
        }
        let remote = &self.parts.users.remote_domains;
        let domains = remote.list_other_domains(self.context.domain());
        let mut nodes: Vec<_> = domains.iter().flat_map(|it| remote.domain_nodes(it)).collect();
        nodes.sort();
        if nodes.is_empty() {
            return Err(CheckError::Empty("The cluster has no node outside this domain."));
        }
        let probe = self.make_up_person(auditor.home())?;
        let person = self.context.caller_from_token(&probe.token)?;
        let token = person.require_token()?;
        let key = self.parts.users.derive_key(token);
        let mut request = ProbeSearchRequest { probe: probe.probe.clone(), search: false };
        self.ask_nodes(&nodes, &request, WATCH_TIMEOUT).await?;
        request.search = true;
        let searched = match self.act_as_person(&probe, auditor.home()).await {
            Ok(()) => {
                self.ask_nodes(&nodes, &request, deadline.duration_since(Instant::now())).await
            }
            Err(status) => Err(Failure::unavailable(status.message()).into()),
        };
        let erased = self.erase_rows(key).await;
        searched?;
        erased?;
        Ok(format!(
            "A made-up resident consented, bought, complained and got a list at home. Each node abroad ({}) then \
             searched its files, log, metrics and traffic, and reported no trace.",
            nodes.len()
        ))
    }

    async fn ask_nodes(
        &self,
        nodes: &[NodeId],
        request: &ProbeSearchRequest,
        timeout: Duration,
    ) -> Result<(), CheckError> {
        let calls = nodes
            .iter()
            .map(|node| self.parts.mesh.call::<rpc::ProbeSearch>(node, request, timeout));
        let answers = join_all(calls.collect::<Vec<_>>()).await;
        let names = nodes.iter().map(|node| node.name.to_string());
        judge_answers(names.zip(answers.into_iter().map(Result::ok)).collect())
    }

    /// Sends the marker to each method that takes a user's text.
    async fn act_as_person(
        &self,
        probe: &v1::ResidencyProbe,
        home: &Jurisdiction,
    ) -> Result<(), Status> {
        let marker = &probe.marker;
        let caller = edge::Caller {
            token: Some(probe.token.clone()),
            location: home.to_string(),
            asked_ms: self.context.now().0,
            ..Default::default()
        };
        let consent =
            v1::PutConsentRequest { consent: Some("granted".into()), ..Default::default() };
        self.users.put_consent(build_request(&caller, consent)).await?;
        let interests =
            v1::PutInterestsRequest { categories: vec![marker.clone()], ..Default::default() };
        self.users.put_interests(build_request(&caller, interests)).await?;
        let to_event = |kind: &str| v1::Event {
            id: format!("{marker}-{kind}"),
            item: marker.clone(),
            kind: kind.to_owned(),
            ..Default::default()
        };
        let events = ["view", "like", "purchase"].map(to_event).into();
        let events = v1::RecordEventsRequest { events, ..Default::default() };
        self.users.events.record(build_request(&caller, events)).await?;
        let complaint = v1::ComplaintRequest { text: marker.clone(), ..Default::default() };
        self.users.complain(build_request(&caller, complaint)).await?;
        let list = v1::RecommendRequest { session: vec![marker.clone()], ..Default::default() };
        self.recommendations.recommend(build_request(&caller, list)).await?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_silent_node_proves_nothing_and_hides_no_trace_on_another() {
        let answer = |has_trace| ("us-1".to_owned(), Some(ProbeSearchAnswer { has_trace }));
        let silent = || ("us-2".to_owned(), None);
        judge_answers(vec![answer(false)]).unwrap();
        assert_matches!(
            judge_answers(vec![silent(), answer(false)]),
            Err(CheckError::Incomplete(_))
        );
        assert_matches!(judge_answers(vec![silent(), answer(true)]), Err(CheckError::Failed(_)));
    }

    #[test]
    fn a_domain_that_asks_too_often_waits_and_delays_no_other() {
        let mut quota = SearchQuota::default();
        let eager = "us".parse().unwrap();
        let now = Instant::now();
        let admitted = (0..100).filter(|_| quota.admit_call(&eager, now).is_ok());
        assert_eq!(admitted.count(), QUOTA_CALLS);
        quota.admit_call(&"in".parse().unwrap(), now).unwrap();
        quota.admit_call(&eager, now + QUOTA_TIME).unwrap();
    }
}
