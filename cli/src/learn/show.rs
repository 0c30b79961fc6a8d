//! Formats the status of federated learning as text.

use std::fmt::Write as _;

use bailiwick_cli_client::learning::format_progress;
use bailiwick_proto::v1;

fn format_model(what: &str, model: &v1::LearnedModel) -> String {
    let v1::LearnedModel { sha256, items, dimensions, people, rounds, learned_at, domains, .. } =
        model;
    let domains = domains.join(" ");
    format!(
        "{what}: {sha256}\n  learned {learned_at} from {people} people of {domains} in {rounds} rounds; \
         {items} items, {dimensions} dimensions\n{}",
        model.card.as_ref().map(format_card).unwrap_or_default()
    )
}

fn format_card(card: &v1::ModelCard) -> String {
    let mut text = format!("  data: {}\n", card.data);
    if !card.excluded_packs.is_empty() {
        let _ = writeln!(text, "  left out by their reach: {}", card.excluded_packs.join(" "));
    }
    let budget = card.epsilon.map_or("no noise".into(), |epsilon| format!("epsilon {epsilon}"));
    let _ = writeln!(text, "  privacy: {budget}. {}", card.disclosure);
    for group in &card.groups {
        let v1::GroupFigures { people, ndcg, recall, .. } = group;
        // A catalog chooses the names of languages and origins.
        let name = group.group.escape_debug().to_string();
        let _ =
            write!(text, "  {name:<18}{people:>5} people  ndcg {ndcg:.4}  recall@20 {recall:.4}");
        if let Some((ndcg, recall)) = group.served_ndcg.zip(group.served_recall) {
            let _ = write!(text, "  (before: {ndcg:.4}, {recall:.4})");
        }
        if group.loss > 0.0 {
            let _ = write!(text, "  {:.0} % worse", 100.0 * group.loss);
        }
        text.push('\n');
    }
    text.extend(card.limits.iter().map(|limit| format!("  limit: {limit}\n")));
    if let (Some(by), Some(at)) = (&card.released_by, &card.released_at) {
        let _ = writeln!(text, "  released {at} by {by}");
    }
    text
}

fn format_domain(domain: &v1::DomainModels) -> String {
    let served = domain.active.as_ref().map_or("no model", |model| &model.sha256);
    let mut text =
        format!("{}: circle {}, serves {served:.12}\n", domain.domain, domain.circle.join("+"));
    let waiting = format!(
        "a worse model waits; `bailiwick learn release` at a router of {} serves it",
        domain.domain
    );
    let notes = [
        domain.run.as_ref().filter(|run| run.phase != "done").map(format_progress),
        domain.waiting.as_ref().map(|_| waiting),
        domain.notice.clone(),
    ];
    text.extend(notes.into_iter().flatten().map(|note| format!("  {note}\n")));
    text
}

fn format_flow(flow: &v1::LearningFlow) -> String {
    let mut text = format!("  {} to {}: {}\n", flow.from, flow.to, flow.describe_state());
    for basis in &flow.legal_basis {
        let _ = writeln!(text, "    legal basis: {}", basis.escape_debug());
    }
    if let Some(at) = &flow.counts_at {
        let _ = writeln!(text, "    {} has the counts of {at}", flow.to);
    }
    if let Some(problem) = &flow.problem {
        let _ = writeln!(text, "    the latest release was refused: {}", problem.escape_debug());
    }
    text
}

/// Formats the weights of one occasion, the largest first.
fn format_occasion(weights: &v1::OccasionWeights) -> String {
    let mut parts: Vec<_> = weights.parts.iter().filter(|(_, weight)| **weight >= 0.005).collect();
    parts.sort_by(|a, b| b.1.total_cmp(a.1));
    let parts: Vec<_> = parts.iter().map(|(part, weight)| format!("{part} {weight:.2}")).collect();
    let powers = weights.powers.iter().filter(|(_, power)| **power >= 0.005);
    let powers = powers
        .map(|(scale, power)| format!("; times {scale}^{power:.2}"))
        .collect::<Vec<_>>()
        .concat();
    format!(
        "  {}: {}{powers}; stale items count {:.2}\n",
        weights.occasion,
        parts.join(", "),
        weights.stale
    )
}

/// Formats the privacy budget that was spent.
fn format_privacy(ledger: &v1::PrivacyLedger) -> String {
    let noisy = ledger.spent.iter().filter(|spent| spent.epsilon.is_some()).count();
    let without = ledger.spent.len() - noisy;
    let mut text = String::new();
    if noisy > 0 {
        let v1::PrivacyLedger { epsilon, delta, unit, composition, .. } = ledger;
        let _ = writeln!(
            text,
            "privacy spent in a year: epsilon {epsilon:.2} at delta {delta:e}, in {noisy} starts with noise\n  \
             unit: {unit}; {composition}"
        );
    }
    if without > 0 {
        let _ = writeln!(
            text,
            "starts without noise in a year: {without}; no budget limits what they reveal"
        );
    }
    text
}

/// Formats the whole status.
pub(super) fn format_status(status: &v1::LearningStatus) -> String {
    let mut text = String::new();
    if let Some(run) = &status.run {
        text.push_str(&format_progress(run));
        text.push('\n');
    }
    let lists = status.lists.filter(|lists| *lists != v1::LearnedLists::default());
    if let Some(v1::LearnedLists { popular_items, item_pairs, kind_pairs }) = lists {
        let _ = writeln!(
            text,
            "item-to-item tables of {}: {popular_items} popular items, {item_pairs} pairs of items, {kind_pairs} pairs of kinds",
            status.domain
        );
    }
    if let Some(active) = &status.active {
        text.push_str(&format_model("served", active));
        let serving = status.nodes.iter().filter(|n| n.sha256.as_ref() == Some(&active.sha256));
        let _ = writeln!(text, "  by {} of {} nodes", serving.count(), status.nodes.len());
    }
    if let Some(waiting) = &status.waiting {
        text.push_str(&format_model("waiting", waiting));
    }
    if let Some(before) = &status.before {
        text.push_str(&format_model("before", &v1::LearnedModel { card: None, ..before.clone() }));
    }
    text.push_str(&format_privacy(&status.privacy.clone().unwrap_or_default()));
    if text.is_empty() {
        text.push_str("nothing was learned yet\n");
    }
    if !status.weights.is_empty() {
        let _ = writeln!(text, "weights of the ranking in {}:", status.domain);
        text.extend(status.weights.iter().map(format_occasion));
    }
    if let Some(share) = status.vector_share {
        let _ = writeln!(text, "share of uploaded vectors in `similar`: {share:.2}");
    }
    text.extend(status.domains.iter().map(format_domain));
    if !status.flows.is_empty() {
        text.push_str("counts and models between domains:\n");
        text.extend(status.flows.iter().map(format_flow));
    }
    text.extend(status.refused_circles.iter().map(|refusal| format!("refused circle {refusal}\n")));
    text
}
