//! Generates user attributes that a data set lacks, by the fixed rule in `deploy/demo/people.toml`.

use std::fmt::Display;
use std::str::FromStr;

use bailiwick_core::ids::{Jurisdiction, Subject};
use serde::Deserialize;
use sha2::{Digest as _, Sha256};

use super::{AgeBand, Consent, DataError, DemoUser, PersonalizationToggle, UserAttribute};

const RULE_FILE: &str = "deploy/demo/people.toml";
const RULE_TEXT: &str = include_str!("../../../../deploy/demo/people.toml");

/// The rule that generates users' attributes.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SyntheticUserRule {
    schema: u32,
    tables: AttributeTables,
    example: Vec<PresetUser>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct AttributeTables {
    home: Vec<WeightedValue>,
    age_band: Vec<WeightedValue>,
    adult_consent: Vec<WeightedValue>,
    minor_consent: Vec<WeightedValue>,
    toggle: Vec<WeightedValue>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct WeightedValue {
    value: String,
    share: u64,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct PresetUser {
    user: u64,
    why: String,
    home: Jurisdiction,
    age_band: AgeBand,
    consent: Consent,
    toggle: PersonalizationToggle,
}

impl SyntheticUserRule {
    pub(super) fn read() -> Result<Self, DataError> {
        let rule: Self = toml::from_str(RULE_TEXT).map_err(rule_error)?;
        if rule.schema != 1 {
            return Err(rule_error(format!("schema {} is not known", rule.schema)));
        }
        let AttributeTables { home, age_band, adult_consent, minor_consent, toggle } = &rule.tables;
        for table in [home, age_band, adult_consent, minor_consent, toggle] {
            let total: u64 = table.iter().map(|row| row.share).sum();
            if total != 100 {
                return Err(rule_error(format!(
                    "the shares of a table add up to {total}, not 100"
                )));
            }
        }
        Ok(rule)
    }

    /// Generates all attributes of a user. `example` is a MovieLens user number, for which the rule may have a
    /// preset.
    pub(super) fn generate_user(
        &self,
        key: &str,
        subject: Subject,
        example: Option<u64>,
    ) -> Result<DemoUser, DataError> {
        let synthetic_attributes: &[UserAttribute] = &[
            UserAttribute::Home,
            UserAttribute::Age,
            UserAttribute::Consent,
            UserAttribute::Toggle,
        ];
        let preset = example.and_then(|user| self.example.iter().find(|e| e.user == user));
        if let Some(PresetUser { why, home, age_band, consent, toggle, .. }) = preset {
            let home = home.clone();
            let example = Some(why.clone());
            let age_band = *age_band;
            let consent = *consent;
            let toggle = *toggle;
            return Ok(DemoUser {
                subject,
                home,
                age_band,
                consent,
                toggle,
                synthetic_attributes,
                example_description: example,
            });
        }
        let home = pick_value("home", &self.tables.home, key)?;
        let age_band = pick_value("age_band", &self.tables.age_band, key)?;
        let (consent, toggle) = self.generate_consent(key, age_band)?;
        Ok(DemoUser {
            subject,
            home,
            age_band,
            consent,
            toggle,
            synthetic_attributes,
            example_description: None,
        })
    }

    /// Generates the consent and the toggle, which no data set has.
    pub(super) fn generate_consent(
        &self,
        key: &str,
        age_band: AgeBand,
    ) -> Result<(Consent, PersonalizationToggle), DataError> {
        let consents = match age_band {
            AgeBand::Adult => &self.tables.adult_consent,
            _ => &self.tables.minor_consent,
        };
        Ok((pick_value("consent", consents, key)?, pick_value("toggle", &self.tables.toggle, key)?))
    }
}

fn pick_value<T>(table: &str, rows: &[WeightedValue], key: &str) -> Result<T, DataError>
where
    T: FromStr<Err: Display>,
{
    let mut left = hash_to_percent(table, key);
    for row in rows {
        if left < row.share {
            return row.value.parse().map_err(rule_error);
        }
        left -= row.share;
    }
    Err(rule_error(format!("table {table} does not reach 100")))
}

fn hash_to_percent(table: &str, key: &str) -> u64 {
    let hash: [u8; 32] = Sha256::digest(format!("{table}:{key}")).into();
    let [a, b, c, d, e, f, g, h, ..] = hash;
    u64::from_be_bytes([a, b, c, d, e, f, g, h]) % 100
}

fn rule_error(problem: impl Display) -> DataError {
    DataError::InvalidUserRule { file: RULE_FILE, problem: problem.to_string() }
}
