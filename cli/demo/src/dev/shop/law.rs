//! The steps of the law. They retell the node's decision; the shop decides nothing, and only looks up citations.

use bailiwick_core::policy::{
    ApplicablePolicy, ClosedEnum as _, ReasonCode, RequestFacts, Service, Signal, SignalSet,
    StepTopic, describe_reason,
};
use bailiwick_pages::shop::LawStep;
use bailiwick_proto::v1;

use super::ranking::{EdgeAnswer, has_reason, is_visit_only};
use super::visit::ShopVisit;
use super::wording::{name_domain, name_place, name_signal};

pub(super) async fn explain_steps(visit: &ShopVisit<'_>, answer: &EdgeAnswer<'_>) -> Vec<LawStep> {
    let decision = &answer.decision;
    let law = visit.fetch_law(answer.edge, decision).await;
    let mut basis = explain_basis(decision);
    if !has_reason(decision, ReasonCode::JurisdictionUnknown) && !are_choices_assumed(decision) {
        basis.citations = cite_age_rules(visit, &law);
    }

    let cut_edge = answer.event_edge.filter(|edge| visit.shop.is_cut(edge));
    let cut_domain = cut_edge.map(|edge| edge.domain.as_str());
    vec![
        explain_places(answer, &law),
        basis,
        explain_signals(decision),
        explain_ranking(decision, &answer.node, &visit.home_edge.domain),
        explain_storage(decision, cut_domain),
    ]
}

fn join_reasons(decision: &v1::Decision, topic: StepTopic) -> String {
    let reasons =
        decision.reason_codes.iter().filter_map(|code| code.parse().ok()).map(describe_reason);
    reasons.filter(|reason| reason.0 == topic).map(|reason| reason.1).collect::<Vec<_>>().join(" ")
}

/// Returns whether the node could read the person's choices neither at home nor from a receipt. It then decides as if
/// personalization were off. A switch that is really off needs no profile, and so comes without `HOME_UNREACHABLE`.
fn are_choices_assumed(decision: &v1::Decision) -> bool {
    has_reason(decision, ReasonCode::HomeUnreachable)
        && has_reason(decision, ReasonCode::PersonalizationOff)
}

fn explain_places(answer: &EdgeAnswer<'_>, law: &ApplicablePolicy) -> LawStep {
    let packs: Vec<&str> = answer.decision.packs.iter().map(|pack| pack.pack.as_str()).collect();
    let mut places = Vec::new();
    let mut has_lapsed_pack = false;
    for rules in [&law.home, &law.location] {
        match rules.resolution.as_pack().map(|pack| pack.pack()) {
            Some(place) if packs.contains(&place.as_str()) => places.push(name_place(place)),
            Some(_) => has_lapsed_pack = true,
            None => {}
        }
    }
    places.dedup();
    if has_reason(&answer.decision, ReasonCode::JurisdictionUnknown) {
        places.push(if places.is_empty() { "The strictest rules" } else { "the strictest rules" });
    }

    let detail = if has_lapsed_pack {
        "A silent region may have changed its law, so the strictest rules take its place."
            .to_owned()
    } else {
        join_reasons(&answer.decision, StepTopic::Law)
    };
    LawStep {
        question: "Whose law applies?",
        answer: places.join(" and "),
        detail,
        citations: vec![format!("Policy packs: {}", packs.join(", "))],
        is_limiting: has_lapsed_pack,
        ..LawStep::default()
    }
}

fn explain_basis(decision: &v1::Decision) -> LawStep {
    let is_off = has_reason(decision, ReasonCode::PersonalizationOff);
    let answer = if are_choices_assumed(decision) {
        "Not while your home can’t tell your choices".to_owned()
    } else if is_off {
        join_reasons(decision, StepTopic::Switch)
    } else {
        join_reasons(decision, StepTopic::Basis)
    };
    let mut detail = join_reasons(decision, StepTopic::Age);
    if has_reason(decision, ReasonCode::HomeUnreachable) && !is_off {
        detail.push_str(" Your choices come from a signed consent receipt, since home is silent.");
    }
    LawStep {
        question: "May the shop use your profile?",
        answer,
        detail,
        is_limiting: is_off || !decision.reason_codes.iter().any(|code| code.starts_with("BASIS_")),
        ..LawStep::default()
    }
}

/// Returns the citations of the rules that name a basis for the person's age.
fn cite_age_rules(visit: &ShopVisit<'_>, law: &ApplicablePolicy) -> Vec<String> {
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

fn is_granted(decision: &v1::Decision, signal: Signal) -> bool {
    decision.granted.iter().any(|code| code == signal.as_str())
}

fn explain_signals(decision: &v1::Decision) -> LawStep {
    let mut signals = Vec::new();
    for &signal in Signal::ALL {
        let is_local = is_visit_only(decision)
            && SignalSet::STORED.contains(signal)
            && is_granted(decision, signal);
        let place = if is_local { " here" } else { "" };
        signals.push((format!("{}{place}", name_signal(signal)), is_granted(decision, signal)));
    }
    if is_visit_only(decision) {
        signals.push(("your history at home".to_owned(), false));
    }

    let scope = if is_visit_only(decision) { ", of your visit only" } else { "" };
    LawStep {
        question: "What may the ranking read?",
        answer: format!("{} of {} kinds of data{scope}", decision.granted.len(), Signal::ALL.len()),
        detail: join_reasons(decision, StepTopic::Signals),
        signals,
        is_limiting: is_visit_only(decision) || !is_granted(decision, Signal::Behavior),
        ..LawStep::default()
    }
}

fn explain_ranking(decision: &v1::Decision, node: &v1::ServedBy, home_domain: &str) -> LawStep {
    let obstacle = join_reasons(decision, StepTopic::Ranking);
    let place = if node.domain == home_domain { "At home, in" } else { "In" };
    LawStep {
        question: "Where is the list made?",
        answer: format!("{place} {}", name_domain(&node.domain)),
        detail: format!("The node {} ranked it. {obstacle}", node.node),
        is_limiting: !obstacle.is_empty(),
        ..LawStep::default()
    }
}

/// `cut_domain` is the domain that would take a like, if it is cut off.
fn explain_storage(decision: &v1::Decision, cut_domain: Option<&str>) -> LawStep {
    let question = "What happens to a like?";
    if let Some(domain) = cut_domain {
        return LawStep {
            question,
            answer: format!("Not stored while {} is cut off", name_domain(domain)),
            detail: "No other region may take it.".to_owned(),
            is_limiting: true,
            ..LawStep::default()
        };
    }

    let may_link = is_granted(decision, Signal::Explicit);
    let store = if may_link { &decision.linked_store } else { &decision.event_store };
    let (class, domain) = store.split_once('@').unwrap_or((store, ""));
    LawStep {
        question,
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
            explain_ranking(&decision, &v1::ServedBy::default(), "eu")
                .detail
                .contains("Home does not")
        );
        assert_eq!(explain_storage(&decision, None).answer, "Held in Europe, encrypted");
    }

    #[test]
    fn only_a_switch_that_the_person_set_is_told_as_theirs() {
        for (codes, expected) in [
            (&["BASIS_FREE", "USER_OFF"][..], "No, you switched it off"),
            (
                &["BASIS_FREE", "HOME_UNREACHABLE", "USER_OFF"],
                "Not while your home can’t tell your choices",
            ),
            (&["BASIS_CONSENT", "HOME_UNREACHABLE"], "Yes, you consented"),
        ] {
            let reason_codes = codes.iter().map(|&code| code.to_owned()).collect();
            let decision = v1::Decision { reason_codes, ..v1::Decision::default() };
            assert_eq!(explain_basis(&decision).answer, expected);
        }
    }
}
