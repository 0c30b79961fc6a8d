//! The report's figures about users: lists, choices, public value and the counterfactual check.

use bailiwick_core::policy::describe_variant;
use bailiwick_proto::v1::{AuditCount, AuditReport, MeanInterval};
use maud::{Markup, html};

use crate::console::parts::{render_named_variant, render_panel, render_state, render_table};
use crate::console::report::plots::{render_bar, render_columns};
use crate::console::text::{capitalize, name_age, name_code, reveal_controls};

/// Each measure with its name and its meaning.
const MEASURES: [(&str, &str, &str); 5] = [
    ("diversity", "Diversity", "How much the items of a list differ: 0 is alike, 0.5 unrelated."),
    (
        "novelty",
        "Novelty",
        "How rare the items are, in bits: 10 is an item with a thousandth of all interest.",
    ),
    (
        "small_creators",
        "Small creators",
        "The share of attention for creators with at most five items.",
    ),
    ("local", "Local items", "The share of attention for items from the user's country."),
    (
        "coverage",
        "Coverage",
        "The share of the catalog that was shown. It is an estimate above 255 items.",
    ),
];

fn describe_measure(code: &str) -> (&str, &str) {
    MEASURES
        .iter()
        .find(|(own, ..)| *own == code)
        .map_or((code, ""), |(_, name, meaning)| (name, meaning))
}

pub(super) fn spell_out_alert(alert: &str) -> String {
    let spell_out = |word: &str| match word.trim_end_matches(',').parse() {
        Ok(variant) => format!("lists by “{}”,", describe_variant(variant).name),
        Err(_) if word.starts_with(|letter: char| letter.is_ascii_uppercase()) => name_code(word),
        Err(_) => word.replace('_', " "),
    };
    alert.split(' ').map(spell_out).collect::<Vec<_>>().join(" ")
}

fn name_answer(code: &str) -> Markup {
    html! { @match code {
        "none" => { "No answer" }
        "parental" => { "Granted by a parent" }
        "switched_off" => { "Personal lists switched off" }
        "gpc" => { "Global Privacy Control" }
        other => { (capitalize(other)) }
    } }
}

fn render_counts(
    title: &str,
    unit: &str,
    counts: &[AuditCount],
    name: fn(&str) -> Markup,
) -> Markup {
    let most = counts.iter().map(|it| it.count).max().unwrap_or_default();
    let rows = html! { @for line in counts { tr {
        th scope="row" { (name_code(line.place())) } td { (name(&line.name)) }
        td { (render_bar(line.count as f64, most as f64)) (line.count) }
    } } };
    render_panel(
        title,
        html! {
            @if counts.is_empty() { p.muted { "None, or too few to show." } } @else { (render_table(title, &["Place", "Kind", unit], rows)) }
        },
    )
}

fn render_values(report: &AuditReport) -> Markup {
    let values = html! { @for it in &report.values { tr {
        @let (name, meaning) = describe_measure(&it.measure);
        th scope="row" { (name) } td { (it.value) @if it.value < it.bound { " " (render_state("too low")) } }
        td { (it.bound) } td.prose { (meaning) }
    } } };
    let gaps = html! { @for gap in &report.gaps { tr {
        th scope="row" { (describe_measure(&gap.measure).0) } td { (render_named_variant(&gap.variant)) }
        td { (name_code(&gap.lower_group)) } td { (name_code(&gap.higher_group)) }
        td { (render_bar(gap.ratio, 1.0)) (gap.ratio) @if gap.is_alert { " " (render_state("too low")) } }
    } } };
    html! {
        (render_panel("Public value", render_table("Public value", &["Measure", "Value", "Bound", "Meaning"], values)))
        (render_panel("Gaps between groups", html! {
            p.muted { "Age groups and jurisdictions are compared within one variant. A gap counts only if chance does not explain it." }
            @if report.gaps.is_empty() { p { "No two groups are large enough." } }
            @else { (render_table("Gaps", &["Measure", "Variant", "Lowest", "Highest", "Ratio"], gaps)) }
        }))
    }
}

fn render_share(interval: Option<&MeanInterval>) -> Markup {
    html! { @if let Some(MeanInterval { mean, low, high }) = interval {
        (render_bar(*mean, 1.0)) (format!("{:.0} % ({:.0} to {:.0})", 100.0 * mean, 100.0 * low, 100.0 * high))
    } }
}

fn render_counterfactuals(report: &AuditReport) -> Markup {
    let rows = html! { @for it in &report.counterfactuals { tr {
        th scope="row" { @match it.fact.as_str() {
            "place" => { "Living in " (name_code(&it.value)) }
            "age_band" => { "Age " (name_age(&it.value)) }
            fact => { (capitalize(fact)) " " (reveal_controls(&it.value)) }
        } }
        td { (it.histories) } td { (render_share(it.whole.as_ref())) } td { (render_share(it.beyond_law.as_ref())) }
    } } };
    render_panel(
        "The same history, with another fact",
        html! {
            p.muted { "The share of a list that changes, with its 95 % interval. It is measured today, on adults of the whole domain." }
            @if report.counterfactuals.is_empty() { p { "Too few people have a history that may be used for this." } }
            @else { (render_table("Other facts", &["With", "Histories", "In all", "Beyond what the law demands"], rows)) }
        },
    )
}

pub(super) fn render_figures(report: &AuditReport) -> Markup {
    let (days, months): (Vec<_>, Vec<_>) = report
        .periods
        .iter()
        .map(|it| (it.name.as_str(), it.count))
        .partition(|(name, _)| name.len() > "2027-01".len());
    html! {
        @if report.periods.is_empty() {
            p.alert.calm { "No list can be shown for this period. A day counts once it is over, if a group had " (report.k_min) " people." }
        } @else {
            (render_columns("Lists by day", [&report.from, &report.to], &days))
            @for (month, count) in months { p.muted { (count) " more lists in " (month) " were too few on their days." } }
            .halves {
                (render_counts("Variants served", "Lists", &report.variants, render_named_variant))
                (render_counts("The consent behind the lists", "Lists", &report.consents, name_answer))
            }
        }
        .halves {
            (render_counts("Consents and refusals", "Answers", &report.answers, name_answer))
            (render_counts("Opt-out signals", "Lists", &report.opt_outs, name_answer))
        }
        @if !report.values.is_empty() { (render_values(report)) }
        (render_counterfactuals(report))
    }
}
