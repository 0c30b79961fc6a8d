//! The facts that a letter takes from the packs, the cluster and the catalog.

use bailiwick_core::policy::{LimitKind, ProcessingBasis, RuleConditions};
use bailiwick_core::ranking::ItemLookup as _;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::{v1, validate};

use crate::service::UserService;
use crate::upkeep::count_trace_days;

impl UserService {
    pub(super) fn collect_letter_facts(
        &self,
        request: v1::LetterFactsRequest,
    ) -> Result<v1::LetterFacts, Failure> {
        let home = validate::validate_letter_request(&request)?;
        self.context.require_policy_lease()?;
        let policy = &self.context.policy;
        let now = self.context.now();
        let law = self.context.resolve_policy(&home, &home);
        let find_days = |kind| {
            policy
                .find_days(&home, kind, now)
                .unwrap_or_else(|| policy.find_longest_days(kind, now))
        };
        let mut reached = self.users.list_reached_domains(&home);
        let mut facts = v1::LetterFacts {
            domain: self.context.domain().to_string(),
            may_go_to: reached.iter().map(ToString::to_string).collect(),
            needs_consent: law.policy.rules().iter().any(|it| {
                it.rule.conditions == RuleConditions::default()
                    && matches!(
                        it.rule.terms.basis,
                        Some(ProcessingBasis::OptIn | ProcessingBasis::ParentalOptIn)
                    )
            }),
            events_days: find_days(LimitKind::EventsDays),
            profile_days: find_days(LimitKind::ProfileDays),
            log_days: find_days(LimitKind::LogDays),
            log_days_max: policy.find_longest_days(LimitKind::LogDays, now),
            case_days: count_trace_days(policy, now),
            ..v1::LetterFacts::default()
        };
        // For a hosted place, the storage in this domain is a transfer too.
        if law.home.is_hosted() {
            reached.push(self.context.domain().clone());
        }
        for transfer in law.home.files().flat_map(|file| file.transfers()) {
            let is_in_force = transfer.until.is_none_or(|until| Some(until) >= now.utc_date());
            if is_in_force && reached.iter().any(|domain| transfer.to.contains(domain)) {
                facts.transfer_citations.push(transfer.source.cite.clone());
            }
        }
        let catalog = self.events.catalog.view_for(validate::AttributeAccess::Public, now);
        for item in request.items {
            let row = item.parse().ok().and_then(|id| catalog.find_index(&id));
            if let Some(metadata) = row.and_then(|row| catalog.metadata(row)) {
                facts.titles.insert(item, metadata.title.to_string());
            }
        }
        Ok(facts)
    }
}
