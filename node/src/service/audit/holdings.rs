//! The places of data: by the law of each place, and by the members that the running groups have.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::{GroupId, NodeId};
use bailiwick_core::places::name_domain;
use bailiwick_core::policy::{DomainSet, LimitKind};
use bailiwick_proto::v1;

use super::AuditService;

const USERS: &str = "Choices, events, profiles and complaints";
const DECISIONS: &str = "Decisions";
const BACKUPS: &str = "Encrypted backups";

fn describe_reach(reach: &DomainSet) -> String {
    let (DomainSet::Only(named) | DomainSet::AllExcept(named)) = reach;
    let names =
        named.iter().map(|domain| name_domain(domain.as_str())).collect::<Vec<_>>().join(", ");
    match reach {
        DomainSet::Only(_) if named.is_empty() => "no country".to_owned(),
        DomainSet::Only(_) => names,
        DomainSet::AllExcept(_) if named.is_empty() => "any country".to_owned(),
        DomainSet::AllExcept(_) => format!("any country but {names}"),
    }
}

impl AuditService {
    pub(super) fn list_residents(&self) -> Vec<v1::PlaceOfData> {
        let context = &self.context;
        let view = self.parts.control.view();
        let homes: BTreeSet<_> =
            context.policy.list_homes(context.domain(), context.now()).into_iter().collect();
        let describe = |home| {
            let law = context.resolve_policy(home, home);
            let others = view.domains.keys().filter(|domain| *domain != context.domain());
            let title = law.home.resolution.files().first().map(|file| file.title().to_owned());
            v1::PlaceOfData {
                place: home.to_string(),
                title: title.unwrap_or_default(),
                may_go_to: others
                    .filter(|it| law.home.reach.contains(it))
                    .map(ToString::to_string)
                    .collect(),
                lawful_transfers: describe_reach(&law.home.reach),
                events_days: law.policy.limits.get(LimitKind::EventsDays),
                profile_days: law.policy.limits.get(LimitKind::ProfileDays),
                log_days: law.policy.limits.get(LimitKind::LogDays),
            }
        };
        homes.iter().map(describe).collect()
    }

    /// Lists the flows of counts and models from this domain and to it.
    pub(super) fn list_flows(&self) -> Vec<v1::LearningFlow> {
        let own = self.context.domain().as_str();
        let mut flows = self.parts.learning.describe_flows();
        flows.retain(|flow| flow.from == own || flow.to == own);
        flows
    }

    pub(super) fn list_holdings(&self) -> Vec<v1::DataHolding> {
        let members = self.parts.groups.iter().flat_map(|group| {
            let kind = match group.id() {
                GroupId::Control => "The policies, and the list of machines",
                GroupId::Catalog(_) => "The catalog",
                _ => USERS,
            };
            group.list_members().into_iter().map(move |(node, _)| (kind, node))
        });
        let mut holders = BTreeMap::<_, BTreeSet<NodeId>>::new();
        // Any node of the domain may buffer its users' events.
        let own = self
            .list_nodes()
            .into_iter()
            .flat_map(|node| [(USERS, node.clone()), (DECISIONS, node)]);
        for (kind, node) in members.chain(own) {
            holders.entry((kind, node.domain.clone())).or_default().insert(node);
        }
        if self.parts.machine.config.storage.backup.is_some() {
            holders.insert((BACKUPS, self.context.domain().clone()), BTreeSet::new());
        }
        let view = self.parts.control.view();
        let mut holdings: Vec<_> = holders
            .into_iter()
            .map(|((kind, domain), nodes)| {
                let regions = nodes
                    .iter()
                    .filter_map(|node| Some(view.nodes.get(node)?.site.region.to_string()));
                v1::DataHolding {
                    kind: kind.to_owned(),
                    is_personal: [USERS, DECISIONS, BACKUPS].contains(&kind),
                    domain: domain.to_string(),
                    regions: regions.collect::<BTreeSet<_>>().into_iter().collect(),
                    nodes: nodes.iter().map(|node| node.name.to_string()).collect(),
                }
            })
            .collect();
        holdings.sort_by_key(|holding| !holding.is_personal);
        holdings
    }
}
