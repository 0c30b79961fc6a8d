//! "Try it": one made-up request, and the eight steps of its decision. The address holds the case, so it can be shared.

use bailiwick_core::policy::{
    AgeAssurance, AgeBand, CaseColumns, ClosedEnum, Consent, DecisionInput, DecisionStep,
    ListPurpose, LocalHour, PersonalizationToggle, SensitiveConsent, Service, Signal, decide_with,
    describe_variant, explain_decision,
};
use maud::{Markup, html};

use super::places::{PACK_PATH, render_alerts};
use crate::console::parts::{render_intro, render_panel, render_place_options, render_sentence};
use crate::console::text::{name_code, name_signal, spell_out_codes};
use crate::console::{LawView, PageQuery, StaffView};

/// A step with more rules than this begins folded.
const OPEN_RULES_MAX: usize = 2;

/// One input. Its name is a column of a table of cases.
struct TrialField {
    name: &'static str,
    label: &'static str,
    value: String,
    choices: Vec<String>,
}

fn list_words<T: ClosedEnum>() -> Vec<String> {
    T::ALL.iter().map(|value| value.as_str().to_owned()).collect()
}

fn read_fields(law: &LawView, query: &PageQuery) -> [TrialField; 13] {
    let flag = || vec!["0".to_owned(), "1".to_owned()];
    [
        ("home", "Home", law.location.as_str(), Vec::new()),
        ("location", "Location of the request", law.location.as_str(), Vec::new()),
        ("age_band", "Age", "18+", list_words::<AgeBand>()),
        ("age_assurance", "Proof of age", "declared", list_words::<AgeAssurance>()),
        ("consent", "Consent", "granted", list_words::<Consent>()),
        ("sensitive_consent", "Sensitive consent", "na", list_words::<SensitiveConsent>()),
        ("purpose", "Purpose", "feed", list_words::<ListPurpose>()),
        ("service", "Service", "general", list_words::<Service>()),
        ("toggle", "Personalization", "unset", list_words::<PersonalizationToggle>()),
        ("gpc", "Opt-out signal", "0", flag()),
        (
            "local_hour",
            "Local hour",
            "unknown",
            LocalHour::all().map(|hour| hour.to_string()).collect(),
        ),
        ("home_reachable", "Home answers", "1", flag()),
        ("as_of", "Day", &law.today.to_string(), Vec::new()),
    ]
    .map(|(name, label, default, choices)| TrialField {
        name,
        label,
        value: query.get(name).map_or(default, String::as_str).to_owned(),
        choices,
    })
}

/// Renders the form, and the decision for its values.
pub fn render_trial(view: &StaffView, query: &PageQuery) -> String {
    let fields = read_fields(&view.law, query);
    let cells = fields.iter().map(|field| (field.name, field.value.as_str()));
    let (header, row): (Vec<_>, Vec<_>) = cells.chain([("case_id", "trial")]).unzip();
    let case = CaseColumns::from_header(&header).and_then(|columns| columns.parse_case(&row));
    view.render_page(
        "Try it",
        "Try it",
        &html! {
            (render_intro(
                "Try it",
                "The page decides as the nodes do. It stores nothing.",
            ))
            (render_alerts(&view.law))
            .columns.mirrored {
                form #trial .panel {
                    @for field in &fields { (render_field(&view.law, field)) }
                    button.button.primary.wide { "Decide" }
                }
                #answer { @match &case {
                    Ok(case) => { (render_answer(&view.law, &case.input)) }
                    Err(problem) => { p.alert { (problem) } }
                } }
            }
        },
    )
}

fn render_field(law: &LawView, TrialField { name, label, value, choices }: &TrialField) -> Markup {
    html! { label.wide[choices.is_empty()] {
        (label)
        @match *name {
            "as_of" => { input type="date" name=(name) value=(value) required; }
            "home" | "location" => { select name=(name) {
                @if law.find_current(value).is_none() && value != "XX" { option value=(value) { (name_code(value)) } }
                (render_place_options(&law.list_places(), value))
                option value="XX" selected[value == "XX"] { "A jurisdiction without a policy pack" }
            } }
            _ => { select name=(name) { @for choice in choices {
                option value=(choice) selected[choice == value] { (name_choice(name, choice)) }
            } } }
        }
    } }
}

fn name_choice<'a>(field: &str, choice: &'a str) -> &'a str {
    match (field, choice) {
        ("gpc" | "home_reachable", "0") => "no",
        ("gpc" | "home_reachable", _) => "yes",
        ("consent", "none") | (_, "unset") => "no answer",
        (_, "na") => "not needed",
        (_, "vlop") => "very large platform",
        (_, "vod") => "video on demand",
        _ => choice,
    }
}

fn render_answer(law: &LawView, input: &DecisionInput) -> Markup {
    let applicable = law.packs.resolve_policy(&input.home, &input.location, input.date);
    let decision = decide_with(&applicable, &input.facts);
    html! {
        section.panel.verdict {
            p.label { "What recommendations may use" }
            h2 #variant { (describe_variant(decision.variant).name) }
            ul.signals { @for signal in Signal::ALL {
                @let is_barred = !decision.granted_signals.contains(*signal);
                li.barred[is_barred] { @if is_barred { span.spoken { "not " } } (name_signal(*signal)) }
            } }
            details {
                summary { "As the API says it" }
                p.muted { code { (decision.variant) ": " (decision.reasons.join(" · ")) } }
            }
        }
        (render_panel("The eight steps", html! { ol.timeline {
            @for step in &explain_decision(&applicable, &decision) { (render_decision_step(step)) }
        } }))
    }
}

fn render_decision_step(step: &DecisionStep) -> Markup {
    html! { li.done {
        h3 { (step.title) }
        @for finding in &step.findings { p { (spell_out_codes(finding)) } }
        @if !step.rules.is_empty() { details open[step.rules.len() <= OPEN_RULES_MAX] {
            summary { "Rules behind it: " (step.rules.len()) }
            ul.sentences { @for rule in &step.rules { li {
                (render_sentence(rule))
                // The built-in rules stand in no file.
                @if rule.line > 0 {
                    " " a href={ (PACK_PATH) (rule.pack) "?version=" (rule.version) } {
                        (rule.pack) ", line " (rule.line)
                    }
                }
            } } }
        } }
    } }
}
