//! One view of the cluster from the answers of all domains of the operator's folder.

use std::collections::BTreeMap;

use bailiwick_pages::console::diagnosis::{DirectAnswers, is_group_of};
use bailiwick_proto::address::HostAddress;
use bailiwick_proto::edge::KnownNode;
use bailiwick_proto::v1;
use futures::future::join_all;

use crate::cluster::OperatorSession;
use crate::cluster::args::AccessArgs;
use crate::cluster::survey::ClusterSurvey;
use crate::setup::OperationError;

/// The fullest answer, completed by what each other domain says of itself.
pub(super) struct ClusterOverview {
    /// The domain that gave the fullest answer.
    pub(super) domain: String,
    pub(super) survey: ClusterSurvey,
    pub(super) direct: DirectAnswers,
    /// The domains that answer but are no part of the cluster, each with the node that has answered.
    pub(super) outsiders: Vec<(String, HostAddress)>,
    /// The domains whose former issuing keys still count.
    pub(super) with_former_issuers: Vec<String>,
}

/// The questions to the nodes of one domain, and their outcome.
struct DomainInquiry {
    session: OperatorSession,
    contacts: Vec<HostAddress>,
    answer: Result<ClusterSurvey, OperationError>,
    /// The reasons why nodes can't start, by address.
    start_failures: BTreeMap<String, String>,
}

impl DomainInquiry {
    async fn ask_known_nodes(access: &AccessArgs) -> Result<Self, OperationError> {
        let session = OperatorSession::open(access)?;
        let contacts = session.list_contacts()?;
        let mut start_failures = BTreeMap::new();
        let answer = session.ask_all(contacts.clone(), &mut start_failures).await;
        Ok(Self { session, contacts, answer, start_failures })
    }

    /// Asks the nodes that an answer names and the folder lacks. Another domain's word never enters the folder: a
    /// node must first prove its domain by its certificate.
    async fn ask_new_nodes(&mut self, nodes: &[KnownNode]) {
        let domain = self.session.domain();
        let mut new = Vec::new();
        for node in nodes.iter().filter(|node| node.domain == domain) {
            if let Ok(address) = node.edge_address.parse::<HostAddress>()
                && !self.contacts.contains(&address)
                && !new.contains(&address)
            {
                new.push(address);
            }
        }
        let is_complete = self.answer.as_ref().is_ok_and(|survey| {
            survey.report.is_ready && survey.statuses_in(domain).all(|node| node.ready)
        });
        if new.is_empty() || is_complete {
            return;
        }
        let answer = self.session.ask_all(new, &mut self.start_failures).await;
        if rate_answer(&answer) > rate_answer(&self.answer) {
            self.answer = answer;
        }
    }
}

fn rate_answer(answer: &Result<ClusterSurvey, OperationError>) -> Option<(bool, usize)> {
    answer.as_ref().ok().map(ClusterSurvey::rate_fullness)
}

fn count_reachable(domain: &v1::DomainStatus) -> usize {
    domain.nodes.iter().filter(|node| node.reachable).count()
}

/// Asks the named domain, or else all of the folder at the same time. It fails only if none answers.
pub(super) async fn fetch_overview(access: AccessArgs) -> Result<ClusterOverview, OperationError> {
    let mut accesses = access.for_each_domain();
    let local = access.with_local_domain().domain;
    accesses.sort_by_key(|access| access.domain != local);
    let mut inquiries = Vec::new();
    let mut errors = Vec::new();
    for asked in join_all(accesses.iter().map(DomainInquiry::ask_known_nodes)).await {
        match asked {
            Ok(inquiry) => inquiries.push(inquiry),
            Err(error) => errors.push(error),
        }
    }
    let answers = inquiries.iter().flat_map(|inquiry| &inquiry.answer);
    let nodes: Vec<_> = answers.flat_map(|survey| survey.report.nodes.clone()).collect();
    join_all(inquiries.iter_mut().map(|inquiry| inquiry.ask_new_nodes(&nodes))).await;

    // The sort is stable, so the local domain wins a tie.
    inquiries.sort_by_key(|inquiry| std::cmp::Reverse(rate_answer(&inquiry.answer)));
    let mut overview: Option<ClusterOverview> = None;
    for DomainInquiry { session, answer, start_failures, .. } in inquiries {
        let domain = session.domain();
        match (answer, &mut overview) {
            (Ok(survey), None) => overview = Some(ClusterOverview::new(domain, survey)),
            (Ok(survey), Some(overview)) => overview.add_survey(domain, survey),
            (Err(error), _) => errors.push(error),
        }
        if let Some(overview) = &mut overview {
            overview.add_start_failures(domain, &start_failures);
        }
    }
    overview.ok_or_else(|| join_errors(errors))
}

fn join_errors(errors: Vec<OperationError>) -> OperationError {
    match <[_; 1]>::try_from(errors) {
        Ok([only]) => only,
        Err(errors) => {
            let lines: Vec<_> = errors.iter().map(ToString::to_string).collect();
            OperationError::refused(format!("no domain answers:\n  {}", lines.join("\n  ")))
        }
    }
}

impl ClusterOverview {
    pub(super) fn new(domain: &str, survey: ClusterSurvey) -> Self {
        let is_outsider = survey.statuses_in(domain).next().is_none();
        let has_former_issuers = !survey.report.former_issuer_keys.is_empty();
        let issuer = survey.report.issuer.as_ref().map(|issuer| &issuer.address);
        let holder = survey.report.nodes.iter().find(|node| Some(&node.edge_address) == issuer);
        let issuer_holder = holder.map(|node| (node.domain.clone(), node.name.clone()));
        Self {
            domain: domain.to_owned(),
            direct: DirectAnswers { issuer_holder, ..DirectAnswers::default() },
            outsiders: Vec::from_iter(is_outsider.then(|| (domain.into(), survey.source.clone()))),
            with_former_issuers: Vec::from_iter(has_former_issuers.then(|| domain.into())),
            survey,
        }
    }

    /// Takes a domain's own word on its nodes and its users groups. It tells other domains nothing about its users.
    pub(super) fn add_survey(&mut self, domain: &str, survey: ClusterSurvey) {
        let status = &mut self.survey.status;
        let Some(known) = status.domains.iter_mut().find(|it| it.domain == domain) else {
            self.outsiders.push((domain.to_owned(), survey.source));
            return;
        };
        if !survey.report.former_issuer_keys.is_empty() {
            self.with_former_issuers.push(domain.to_owned());
        }
        let mut own = survey.status.domains.into_iter().filter(|it| it.domain == domain);
        let Some(own) = own.find(|own| count_reachable(own) >= count_reachable(known).max(1))
        else {
            return;
        };
        if count_reachable(known) == 0 {
            self.direct.cut_off.push(domain.to_owned());
        }
        *known = own;
        status.groups.retain(|group| !is_group_of(group, domain));
        status.groups.extend(survey.status.groups.into_iter().filter(|it| is_group_of(it, domain)));
        status.groups.sort_by(|a, b| a.group.cmp(&b.group));
        for warning in survey.status.warnings {
            if !status.warnings.contains(&warning) {
                status.warnings.push(warning);
            }
        }
    }

    /// Adds the reasons that the silent nodes of a domain gave, which `by_address` has.
    pub(super) fn add_start_failures(
        &mut self,
        domain: &str,
        by_address: &BTreeMap<String, String>,
    ) {
        let ClusterSurvey { status, report, .. } = &mut self.survey;
        let own = status.domains.iter_mut().filter(|own| own.domain == domain);
        for node in own.flat_map(|own| &mut own.nodes) {
            let known = report.nodes.iter().find(|it| it.domain == domain && it.name == node.node);
            if let Some(why) = known.and_then(|known| by_address.get(&known.edge_address))
                && !node.ready
                && node.key_epoch.is_none()
            {
                let why = format!("it can't start: {why}");
                node.pending = vec![why.clone()];
                self.direct.start_failures.insert((domain.to_owned(), node.node.clone()), why);
            }
        }
    }
}
