//! The steps of the law. They retell the node's decision; the shop decides nothing, and only looks up citations.

use bailiwick_core::policy::{
    ApplicableLaw, ClosedEnum as _, RequestFacts, Service, Signal, StepTopic, describe_reason,
};
use bailiwick_pages::shop::LawStep;
use bailiwick_proto::v1;

use super::visit::ShopVisit;
use super::wording::{name_domain, name_place, name_signal};

pub(super) fn explain_steps(
    visit: &ShopVisit<'_>,
    law: &ApplicableLaw,
    decision: &v1::Decision,
    node: &v1::ServedBy,
) -> Vec<LawStep> {
    vec![
        explain_places(law, decision),
        LawStep { citations: cite_age_rules(visit, law), ..explain_basis(decision) },
        explain_signals(decision),
        explain_ranking(decision, node),
        explain_storage(decision),
    ]
}

fn join_reasons(decision: &v1::Decision, topic: StepTopic) -> String {
    let reasons =
        decision.reason_codes.iter().filter_map(|code| code.parse().ok()).map(describe_reason);
    reasons.filter(|reason| reason.0 == topic).map(|reason| reason.1).collect::<Vec<_>>().join(" ")
}

fn explain_places(law: &ApplicableLaw, decision: &v1::Decision) -> LawStep {
    let mut places = Vec::from([&law.home, &law.location].map(|rules| {
        rules.resolution.as_pack().map_or("the strictest rules", |pack| name_place(pack.pack()))
    }));
    places.dedup();
    let packs: Vec<&str> = decision.packs.iter().map(|pack| pack.pack.as_str()).collect();
    LawStep {
        question: "Whose law applies?",
        answer: places.join(" and "),
        detail: join_reasons(decision, StepTopic::Law),
        citations: vec![format!("Policy packs: {}", packs.join(", "))],
        ..LawStep::default()
    }
}

fn explain_basis(decision: &v1::Decision) -> LawStep {
    let switch = join_reasons(decision, StepTopic::Switch);
    let is_off = !switch.is_empty();
    LawStep {
        question: "May the shop use your profile?",
        answer: if is_off { switch } else { join_reasons(decision, StepTopic::Basis) },
        detail: join_reasons(decision, StepTopic::Age),
        is_limiting: is_off || !decision.reason_codes.iter().any(|code| code.starts_with("BASIS_")),
        ..LawStep::default()
    }
}

/// Returns the citations of the rules that name a basis for the person's age.
fn cite_age_rules(visit: &ShopVisit<'_>, law: &ApplicableLaw) -> Vec<String> {
    let facts = RequestFacts {
        age_band: visit.person.age_band,
        ..RequestFacts::anonymous(Service::General)
    };
    let mut citations = Vec::new();
    for found in law.policy.matching_rules(&facts) {
        if found.rule.terms.basis.is_some() && !citations.contains(&found.rule.source.cite) {
            citations.push(found.rule.source.cite.clone());
        }
    }
    citations
}

fn explain_signals(decision: &v1::Decision) -> LawStep {
    let is_granted = |signal: Signal| decision.granted.iter().any(|code| code == signal.as_str());
    LawStep {
        question: "What may the ranking read?",
        answer: format!("{} of {} kinds of data", decision.granted.len(), Signal::ALL.len()),
        detail: join_reasons(decision, StepTopic::Signals),
        signals: Signal::ALL
            .iter()
            .map(|&signal| (name_signal(signal), is_granted(signal)))
            .collect(),
        is_limiting: !is_granted(Signal::Behavior),
        ..LawStep::default()
    }
}

fn explain_ranking(decision: &v1::Decision, node: &v1::ServedBy) -> LawStep {
    let obstacle = join_reasons(decision, StepTopic::Ranking);
    let place = if decision.profile_read == "home" { "At home, in" } else { "In" };
    LawStep {
        question: "Where is the list made?",
        answer: format!("{place} {}", name_domain(&node.domain)),
        detail: format!("The node {} ranked it. {obstacle}", node.node),
        is_limiting: !obstacle.is_empty(),
        ..LawStep::default()
    }
}

fn explain_storage(decision: &v1::Decision) -> LawStep {
    let may_link = decision.granted.iter().any(|code| code == Signal::Explicit.as_str());
    let store = if may_link { &decision.linked_store } else { &decision.event_store };
    let (class, domain) = store.split_once('@').unwrap_or((store, ""));
    LawStep {
        question: "What happens to a like?",
        answer: match class {
            "linked" => format!("Stored in {}, encrypted", name_domain(domain)),
            "buffer" => format!("Held in {}, encrypted", name_domain(domain)),
            "aggregate" => "Counted, without your name".to_owned(),
            _ => "Dropped".to_owned(),
        },
        detail: join_reasons(decision, StepTopic::Storage),
        is_limiting: class != "linked",
        ..LawStep::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reason_stands_at_its_own_step() {
        let decision = v1::Decision {
            reason_codes: ["HOME_UNREACHABLE", "MINOR_RULE", "PARENTAL_REQUIRED"]
                .map(Into::into)
                .into(),
            event_store: "buffer@eu".into(),
            ..v1::Decision::default()
        };
        let basis = explain_basis(&decision);
        assert_eq!(basis.answer, "Not without your guardian");
        assert!(basis.is_limiting && basis.detail.contains("minors"));
        assert!(
            explain_ranking(&decision, &v1::ServedBy::default()).detail.contains("Home does not")
        );
        assert_eq!(explain_storage(&decision).answer, "Held in Europe, encrypted");
    }
}
