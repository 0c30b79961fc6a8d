//! `policy explain`: explains one decision, step by step.

use std::collections::BTreeMap;
use std::path::PathBuf;

use bailiwick_core::ids::Jurisdiction;
use bailiwick_core::policy::{
    ANSWER_COLUMNS, AgeAssurance, AgeBand, ClosedEnum as _, Consent, Decision, DecisionStep,
    GlobalPrivacyControl, HomeStatus, LawSentence, LimitKind, ListPurpose, LocalHour,
    PersonalizationToggle, RequestFacts, SensitiveConsent, Service, decide_with, decision_to_cells,
    explain_decision,
};
use clap::Args;
use jiff::civil::Date;

use super::CommandReport;
use super::packs::load_or_default;

/// The request to explain.
#[derive(Debug, Args)]
pub struct ExplainArgs {
    /// Folder of the policy packs; by default deploy/policies, or without that folder the packs in this program.
    #[arg(long)]
    packs: Option<PathBuf>,
    /// Jurisdiction where the user lives.
    #[arg(long)]
    home: Jurisdiction,
    /// Jurisdiction in which the request is made; by default the user's home.
    #[arg(long)]
    location: Option<Jurisdiction>,
    /// The kind of service: general, social, vlop, vod.
    #[arg(long, default_value_t = Service::General)]
    service: Service,
    /// The purpose of the recommendations: feed, notification, advertising.
    #[arg(long, default_value_t = ListPurpose::Feed)]
    purpose: ListPurpose,
    /// The hour where the user is: 0 to 23, unknown.
    #[arg(long, default_value_t = LocalHour::UNKNOWN)]
    local_hour: LocalHour,
    /// The certainty of the age: none, declared, estimated, verified.
    #[arg(long, default_value_t = AgeAssurance::Declared)]
    age_assurance: AgeAssurance,
    /// The age band: 0-11, 12, 13, 14, 15, 16-17, 18+, unknown.
    #[arg(long, visible_alias = "age-band", default_value_t = AgeBand::Unknown)]
    age: AgeBand,
    /// The consent: none, granted, refused, withdrawn, parental.
    #[arg(long, default_value_t = Consent::None)]
    consent: Consent,
    /// The user's personalization toggle: unset, on, off.
    #[arg(long, default_value_t = PersonalizationToggle::Unset)]
    toggle: PersonalizationToggle,
    /// Consent to sensitive attributes: na, unset, yes, no.
    #[arg(long, visible_alias = "sensitive-consent", default_value_t = SensitiveConsent::NotApplicable)]
    sensitive: SensitiveConsent,
    /// The global privacy control was sent.
    #[arg(long)]
    gpc: bool,
    /// The home domain can't be reached.
    #[arg(long)]
    home_unreachable: bool,
    /// Day of the request; by default today, in UTC.
    #[arg(long)]
    as_of: Option<Date>,
}

impl ExplainArgs {
    fn request_facts(&self) -> RequestFacts {
        RequestFacts {
            service: self.service,
            purpose: self.purpose,
            local_hour: self.local_hour,
            age_band: self.age,
            age_assurance: self.age_assurance,
            consent: self.consent,
            toggle: self.toggle,
            gpc: if self.gpc { GlobalPrivacyControl::Sent } else { GlobalPrivacyControl::Absent },
            sensitive_consent: self.sensitive,
            home_status: if self.home_unreachable {
                HomeStatus::Unreachable
            } else {
                HomeStatus::Reachable
            },
        }
    }
}

pub(super) fn explain_request(args: &ExplainArgs, report: &mut CommandReport) -> Option<()> {
    let packs = load_or_default(args.packs.as_deref(), report)?.set;
    let date = args.as_of.unwrap_or_else(super::today_utc);
    let location = args.location.as_ref().unwrap_or(&args.home);
    let law = packs.resolve_policy(&args.home, location, date);
    let decision = decide_with(&law, &args.request_facts());
    report.add_line(format_args!("On {date}, home {}, location {location}", args.home));
    print_decision(&decision, report);
    print_steps(&explain_decision(&law, &decision), report);
    print_limits(&decision, report);
    Some(())
}

fn print_decision(decision: &Decision, report: &mut CommandReport) {
    report.add_line("\nDecision");
    let granted = ("granted", decision.granted_signals.to_string());
    for (name, value) in
        ANSWER_COLUMNS.into_iter().zip(decision_to_cells(decision)).chain([granted])
    {
        report.add_line(format_args!("  {name:<18}{value}"));
        report.set_field(name, value);
    }
    let packs: Vec<_> = decision.packs.iter().map(ToString::to_string).collect();
    for pack in &packs {
        report.add_line(format_args!("  pack              {pack}"));
    }
    report.set_field("packs", packs);
    report.set_field("duties", decision.duties());
}

/// Prints each rule in full once. Later steps only name it.
fn print_steps(steps: &[DecisionStep], report: &mut CommandReport) {
    let mut printed: Vec<&LawSentence> = Vec::new();
    for (number, step) in (1..).zip(steps) {
        report.add_line(format_args!("\n{number} {}", step.title));
        for finding in &step.findings {
            report.add_line(format_args!("  {finding}"));
        }
        let mut repeated = Vec::new();
        for rule in &step.rules {
            let name = format!("{} line {}", rule.pack, rule.line);
            if printed.contains(&rule) {
                repeated.push(name);
            } else {
                report.add_line(format_args!(
                    "  - {name}: {}\n    {} ({})",
                    rule.text, rule.cite, rule.status
                ));
                printed.push(rule);
            }
        }
        if !repeated.is_empty() {
            report.add_line(format_args!("  by {}", repeated.join(", ")));
        }
    }
    report.set_field("steps", steps);
}

fn print_limits(decision: &Decision, report: &mut CommandReport) {
    let numbers =
        LimitKind::ALL.iter().map(|kind| (kind.as_str(), decision.policy.limits.get(*kind).into()));
    let limits: BTreeMap<_, serde_json::Value> = numbers
        .chain(decision.epsilon_max().map(|epsilon| ("dp_epsilon_max", epsilon.into())))
        .collect();
    report.add_line("\nLimits");
    for (name, number) in &limits {
        report.add_line(format_args!("  {name} = {number}"));
    }
    report.set_field("limits", limits);
}
