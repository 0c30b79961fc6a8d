//! The answers of the law's API, as lines of text.

use bailiwick_pages::console::format_time;
use bailiwick_proto::v1;

pub(super) const SPREADING_ADVICE: &str = "The change is stored, but some nodes may not know it yet. `bailiwick policy status` names them.";

fn describe_step(step: &v1::PolicyStep) -> String {
    format!("{}, {}", step.person, format_time(&step.at))
}

pub(super) fn describe_draft(draft: &v1::PolicyDraft) -> Vec<String> {
    let kind = if draft.tightening { "a tightening" } else { "not stricter everywhere" };
    let facts = [
        ("state", Some(draft.state.clone())),
        ("change", Some(kind.to_owned())),
        ("author", draft.author.as_ref().map(describe_step)),
        ("reason", draft.reason.clone()),
        ("citation", draft.citation.clone()),
        ("start", draft.starts_at.as_deref().map(format_time)),
        ("approvals", Some(format!("{} of {}", draft.approvals.len(), draft.approvals_needed))),
    ];
    let facts =
        facts.into_iter().chain(draft.approvals.iter().map(|step| ("", Some(describe_step(step)))));
    let facts = facts.filter_map(|(name, value)| Some(format!("  {name:<10} {}", value?)));
    [format!("Draft {:.12}: {}", draft.id, draft.title)].into_iter().chain(facts).collect()
}

pub(super) fn advise_next_step(draft: &v1::PolicyDraft) -> String {
    let command = |step: &str| format!("bailiwick policy {step} {:.12}", draft.id);
    match (draft.state.as_str(), &draft.review_due) {
        ("draft", _) => format!("Next: {}, then {}", command("effect"), command("submit")),
        ("submitted", _) => format!("Next, by another person: {}", command("approve")),
        ("approved", _) => format!("Next: {}", command("activate")),
        ("spreading", _) => SPREADING_ADVICE.to_owned(),
        (_, Some(due)) => {
            format!(
                "All nodes know it. Next, a second approver reviews it by {}: {}",
                format_time(due),
                command("approve")
            )
        }
        ("scheduled", _) => format!("It starts by itself. To follow it: {}", command("status")),
        ("active", _) => "All nodes heed it. Nothing is left to do.".to_owned(),
        ("lapsed", _) => {
            format!("It did not start: {}. Next: write a new draft.", draft.lapse_reason())
        }
        _ => "Nothing is left to do.".to_owned(),
    }
}

pub(super) fn describe_suspension(suspension: &v1::PolicySuspension) -> String {
    let v1::PolicySuspension { id, domain, place, target, reason, by, state } = suspension;
    let place = place.clone().unwrap_or_else(|| format!("domain {domain}"));
    let by = by.as_ref().map(describe_step).unwrap_or_default();
    format!("{id:.12}  {state:<10} no {target} in {place} ({by}): {reason}")
}

pub(super) fn describe_effect(effect: &v1::DraftEffect) -> Vec<String> {
    let v1::DraftEffect { as_of, cases, changed_cases, days, decisions, .. } = effect;
    let mut lines =
        vec![format!("As of {as_of}, {} of {cases} worked cases change.", changed_cases.len())];
    for v1::ChangedCase { case_id, request, before, after } in changed_cases {
        lines.extend([
            format!("  {case_id}: {request}"),
            format!("    - {before}"),
            format!("    + {after}"),
        ]);
    }
    let changed: u64 = effect.changed_decisions.iter().map(|group| group.count).sum();
    lines.push(format!(
        "{changed} of {decisions} decisions of the last {days} days would have been different, without groups of fewer than k_min users."
    ));
    for v1::ChangedDecisions { place, before, after, count } in &effect.changed_decisions {
        let after = if before == after { "the same variant, on other terms" } else { after };
        lines.push(format!("  {count:>8}  {place:<6} {before} -> {after}"));
    }
    lines.extend(bailiwick_pages::console::describe_expiring(effect));
    lines.extend(effect.warnings.iter().map(|warning| format!("warning: {warning}")));
    for ended in &effect.ended_guarantees {
        lines.push(format!("warning: this ends a guarantee: {} ({})", ended.claim, ended.citation));
        lines.push(format!("  Counterexample: {}", ended.counterexample()));
    }
    let missing = effect.incomplete_nodes.iter();
    lines.extend(missing.map(|node| format!("warning: the counts lack decisions of node {node}")));
    lines
}

pub(super) fn describe_status(status: &v1::LawStatus) -> Vec<String> {
    let own = status.packs.iter().filter(|pack| pack.owner() == status.domain);
    let packs = own.filter(|pack| !matches!(pack.state.as_str(), "superseded" | "withdrawn"));
    let packs =
        packs.map(|v1::PackVersion { pack, version, state, effective_from, title, .. }| {
            format!("{pack:<6} version {version:<3} {state:<10} from {effective_from}  {title}")
        });
    let drafts =
        status.drafts.iter().map(|v1::PolicyDraft { id, state, title, review_due, .. }| {
            let review = review_due.as_ref().map_or("", |_| ", needs a review");
            format!("{id:.12}  {state:<10} {title}{review}")
        });
    let holding = status.suspensions.iter().filter(|suspension| suspension.state != "lifted");
    let nodes = status.nodes.iter().map(|node| {
        let state = match node.position {
            Some(position) if position >= status.position => "up to date".to_owned(),
            Some(position) => format!("behind, at position {position}"),
            None => "no answer".to_owned(),
        };
        format!("{:<4} {:<14} {state}", node.domain, node.node)
    });
    let mut lines =
        vec![format!("The policies of domain {}, at position {}", status.domain, status.position)];
    for (title, rows) in [
        ("Packs", packs.collect()),
        ("Drafts", drafts.collect()),
        ("Suspensions", holding.map(describe_suspension).collect()),
        ("Nodes", nodes.collect()),
        ("Warnings", status.warnings.clone()),
    ] {
        lines.extend([
            String::new(),
            format!("{title}:{}", if rows.is_empty() { " none" } else { "" }),
        ]);
        lines.extend(rows.iter().map(|row| format!("  {row}")));
    }
    lines
}

pub(super) fn describe_entry(entry: &v1::LawLogEntry) -> String {
    let person = entry.person.as_deref().unwrap_or("the nodes");
    format!(
        "{:>5}  {}  {:<4} {person} {}",
        entry.position,
        format_time(&entry.at),
        entry.domain,
        entry.summary
    )
}
