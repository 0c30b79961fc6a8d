//! Writes a pack as a file of schema 2.

use std::fmt::Display;

use super::PackFile;
use crate::ids::Jurisdiction;
use crate::policy::{AgeBound, ClosedEnum as _, DomainSet, LegalSource, PackRule};

impl PackFile {
    /// Returns the pack as a file of schema 2 with these `codes`, without comments.
    pub fn to_toml(&self, codes: &[Jurisdiction]) -> String {
        let consent_age = self.consent_age().map(|age| {
            let lowest =
                age.lowest.map(|lowest| format!(", lowest = {lowest}")).unwrap_or_default();
            let cite = quote(&age.source.cite);
            let status = quote(age.source.status);
            format!("{{ years = {}{lowest}, cite = {cite}, status = {status} }}", age.years)
        });
        let own_domain = if self.parent().is_none() { self.domain() } else { None };
        let mut parts = vec![
            line("schema", Some(2)),
            line("pack", Some(quote(self.pack().to_capitals()))),
            line("version", Some(self.version())),
            line("title", Some(quote(self.title()))),
            line("inherits", self.parent().map(Jurisdiction::to_capitals).map(quote)),
            line("domain", own_domain.map(quote)),
            line("codes", (!codes.is_empty()).then(|| list(codes))),
            line("effective_from", Some(self.effective_from())),
            line("review_by", self.review_by()),
            line("consent_age", consent_age),
        ];
        parts.extend(self.rules().iter().map(|rule| rule_to_toml(rule)));
        for limits in self.limits() {
            let mut lines: Vec<_> = limits
                .values
                .numbers
                .iter()
                .map(|(kind, number)| line(kind.as_str(), Some(number)))
                .collect();
            lines.push(line("dp_epsilon_max", limits.values.dp_epsilon_max));
            parts.push(entry("limits", &lines, &limits.source));
        }
        for transfer in self.transfers() {
            let to = match &transfer.to {
                DomainSet::Only(named) => list(named),
                DomainSet::AllExcept(named) if named.is_empty() => quote("all"),
                DomainSet::AllExcept(named) => format!("{{ all_except = {} }}", list(named)),
            };
            parts.push(entry(
                "transfers",
                &[line("to", Some(to)), line("until", transfer.until)],
                &transfer.source,
            ));
        }
        parts.concat()
    }
}

fn rule_to_toml(PackRule { conditions, terms, source }: &PackRule) -> String {
    let below = conditions.below.map(|bound| match bound {
        AgeBound::Years(years) => years.to_string(),
        AgeBound::ConsentAge => quote("consent_age"),
    });
    let shares: Vec<_> =
        terms.local_share.0.iter().map(|(origin, share)| format!("{origin} = {share}")).collect();
    let lines = [
        line("service", conditions.service.map(|named| list(named.iter()))),
        line("purpose", conditions.purpose.map(|named| list(named.iter()))),
        line("below", below),
        line("proof_needed", conditions.proof_needed.map(quote)),
        line("hours", conditions.hours.map(|hours| format!("[{}, {}]", hours.from, hours.before))),
        line("basis", terms.basis.map(quote)),
        line("without", terms.without.map(quote)),
        line("at_most", terms.at_most.map(quote)),
        line("diversity_floor", terms.diversity_floor),
        line("local_share", (!shares.is_empty()).then(|| format!("{{ {} }}", shares.join(", ")))),
        line("duties", (!terms.duties.is_empty()).then(|| list(&terms.duties))),
    ];
    entry("rules", &lines, source)
}

fn entry(name: &str, lines: &[String], source: &LegalSource) -> String {
    format!(
        "\n[[{name}]]\n{}cite = {}\nstatus = {}\n",
        lines.concat(),
        quote(&source.cite),
        quote(source.status)
    )
}

fn line(key: &str, value: Option<impl Display>) -> String {
    value.map(|value| format!("{key} = {value}\n")).unwrap_or_default()
}

fn quote(text: impl Display) -> String {
    toml::Value::String(text.to_string()).to_string()
}

fn list(texts: impl IntoIterator<Item = impl Display>) -> String {
    format!("[{}]", texts.into_iter().map(quote).collect::<Vec<_>>().join(", "))
}
