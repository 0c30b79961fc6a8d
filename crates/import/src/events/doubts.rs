//! Finds unread columns that may tell a person's country, age or refusal. A default in their place would be too lax.

use bailiwick_core::ids::Jurisdiction;
use bailiwick_core::places::place_to_code;
use csv::StringRecord;

use crate::ColumnRole::{self, *};
use crate::columns::{ADDRESSES, COUNTRIES, ColumnMap, UnreadColumn, has_name_word, split_words};
use crate::formats::{Table, list_names};
use crate::values::text::{fold_text, has_word, present_value};
use crate::values::words::{parse_age_band, parse_flag, parse_switch};
use crate::{ReadError, ReadOptions};

/// Names of columns that only analytics tools write.
const LOCATING_NAMES: &str = "amplitudeid insertid ipaddress ip visitip useripaddress userpseudoid";
/// The words that can stand beside `country` in the name of a person's own.
const HOME_WORDS: &str =
    "address addr default id iso code v alpha name order orders data node edges";
/// Words that give a column of countries, or of codes like theirs, another meaning.
const OTHER_PLACES: &str = "ip geo geoip location context language lang locale currency origin manufacture state province \
    region size unit uom store shop warehouse seller item items product";
const AGE_WORDS: &str = "age alter edad idade leeftijd";
const MINOR_WORDS: &str = "minor underage child kid teen";
const BIRTH_WORDS: &str = "birth birthday birthdate birthyear born dob geburtsdatum geburtsjahr";
/// Words that make an age that of something else than the person.
const OTHER_AGES: &str =
    "item items product min minimum max limit rating account days hours seconds ms";
const CONSENT_WORDS: &str =
    "consent consented optin profiling gdpr einwilligung consentement consentimiento";
/// Words that name a privacy choice only together with a permission or its denial. Alone they may be about a parcel or an engraving.
const TOPIC_WORDS: &str = "personalization personalisation personalized personalised tracking track profile recommendations";
const PERMITTING_WORDS: &str = "allow allows allowed accept accepts accepted enabled opt opted";
const DENYING_WORDS: &str = "not withdrawn revoked refused denied disabled objected objection";
const OPT_OUT_WORDS: &str = "optout optedout dnt gpc widerspruch";
/// Words that make a choice one about something else than recommendations.
const OTHER_CHOICES: &str = "marketing newsletter email mail sms phone whatsapp push terms";
const ADULT_YEARS: i16 = 18;

/// Returns whether the file comes from an analytics tool, which finds a visitor's country from the IP address.
pub(super) fn is_located(table: &Table) -> bool {
    table.names.iter().any(|name| has_word(LOCATING_NAMES, &fold_text(name)))
}

/// Reads a column such as `billing_address.country_id` as the home, if its name says no more than that.
pub(super) fn add_home_columns(table: &Table, read: &ReadOptions, columns: &mut ColumnMap) {
    if read.is_chosen(Home) || columns.has_role(Home) || is_located(table) {
        return;
    }
    let mut found = Vec::new();
    for (column, name) in table.names.iter().enumerate() {
        let words = split_words(name);
        let is_known =
            |word: &String| [COUNTRIES, ADDRESSES, HOME_WORDS].iter().any(|it| has_word(it, word));
        if has_name_word(name, COUNTRIES)
            && words.iter().all(is_known)
            && are_countries(table.sample_values(column))
        {
            let address = ADDRESSES.split(' ').position(|own| words.iter().any(|it| it == own));
            found.push((address.unwrap_or(usize::MAX), column));
        }
    }
    found.sort_unstable();
    for (_, column) in found {
        columns.add_fallback(Home, column);
    }
}

/// Keeps a column such as `consent_withdrawn_at` from counting as the time of the events. It then raises a doubt.
pub(super) fn drop_refusal_time(table: &Table, read: &ReadOptions, columns: &mut ColumnMap) {
    let rule = choose_refusal_rule(columns.name_of(table, Time));
    if matches!(rule, Some(DoubtRule::Refusal)) && !read.is_chosen(Time) {
        columns.remove_role(Time);
    }
}

fn are_countries<'a>(values: impl Iterator<Item = &'a str>) -> bool {
    let (countries, others): (Vec<_>, Vec<_>) = values.partition(|it| parse_place(it).is_some());
    countries.len() > 4 * others.len()
}

fn parse_place(text: &str) -> Option<Jurisdiction> {
    Jurisdiction::new(place_to_code(text, None)?).ok()
}

/// The values that make a row doubtful.
enum DoubtRule {
    /// Any country but that of this home.
    OtherCountry(Option<Jurisdiction>),
    MinorAge,
    MinorFlag,
    /// A date with this year or a later one.
    BornSince(i16),
    /// A no in a column of permissions.
    NoPermission,
    /// Anything but a no in a column of refusals, such as the date of one.
    Refusal,
}

/// An unread column that may contradict the home, the age or the choices that the import would assume.
pub(super) struct PersonDoubt {
    column: usize,
    /// The role whose value ends the doubt in a row.
    pub(super) role: ColumnRole,
    rule: DoubtRule,
    /// The doubt as a sentence, with the flags that decide it.
    pub(super) question: String,
}

impl PersonDoubt {
    /// Returns the doubtful columns of a file. `home` is that of the rows that name none.
    pub(super) fn find_all(
        table: &Table,
        read: &ReadOptions,
        columns: &ColumnMap,
        home: Option<&str>,
    ) -> Result<Vec<Self>, ReadError> {
        let now = read.now.unwrap_or_else(jiff::Timestamp::now);
        let year = jiff::tz::Offset::UTC.to_datetime(now).year();
        let mut doubts = Vec::new();
        for own in columns.survey_unread(table)? {
            let (role, meaning, rule) = if is_like_home(table, &own) {
                (Home, "the person's country", DoubtRule::OtherCountry(home.and_then(parse_place)))
            } else if let Some(rule) = choose_age_rule(&own, year) {
                (Age, "the person's age", rule)
            } else if let Some(rule) = choose_refusal_rule(own.name) {
                (Toggle, "a privacy choice", rule)
            } else {
                continue;
            };
            // One column of choices does not answer what another one refuses.
            if read.is_chosen(role) && !(role == Toggle && columns.has_role(Toggle)) {
                continue;
            }

            let name = list_names([own.name].into_iter(), 1);
            let flag = role.as_str();
            let reading = match rule {
                DoubtRule::MinorFlag | DoubtRule::BornSince(_) => "add a column `age`".to_owned(),
                DoubtRule::Refusal => "add a column `toggle` with on or off".to_owned(),
                _ => format!("read it with --column '{flag}={name}'"),
            };
            let question = if role == Toggle && columns.has_role(Toggle) {
                format!(
                    "`{name}` looks like {meaning}: let the column `toggle` say the same, or remove `{name}`"
                )
            } else {
                format!(
                    "`{name}` looks like {meaning}: {reading}, or ignore it with --column '{flag}={}'",
                    columns.name_of(table, role)
                )
            };
            doubts.push(Self { column: own.column, role, rule, question });
        }
        Ok(doubts)
    }

    pub(super) fn is_doubtful(&self, cells: &StringRecord) -> bool {
        let Some(text) = cells.get(self.column).and_then(present_value) else { return false };
        match &self.rule {
            DoubtRule::OtherCountry(home) => parse_place(text)
                .is_some_and(|place| !home.as_ref().is_some_and(|home| home.is_within(&place))),
            DoubtRule::MinorAge => !matches!(parse_age_band(text), Some("18+" | "unknown")),
            DoubtRule::MinorFlag | DoubtRule::Refusal => parse_flag(text) != Some(false),
            DoubtRule::NoPermission => parse_switch(text) == Some(false),
            DoubtRule::BornSince(year) => {
                let numbers = text.split(|c: char| !c.is_ascii_digit());
                numbers.filter_map(|it| it.parse::<i16>().ok()).any(|own| own >= *year)
            }
        }
    }
}

fn is_like_home(table: &Table, own: &UnreadColumn<'_>) -> bool {
    let is_of_person = has_name_word(own.name, ADDRESSES);
    if has_name_word(own.name, OTHER_PLACES) || (is_located(table) && !is_of_person) {
        return false;
    }
    if has_name_word(own.name, COUNTRIES) {
        return own.values().any(|text| parse_place(text).is_some());
    }
    // Codes in lower case are languages, and `NO` or `NA` alone is an answer.
    let is_plain =
        |text: &&str| text.contains(char::is_uppercase) && !has_word("no na", &text.to_lowercase());
    are_countries(own.values()) && own.values().any(|text| is_plain(&text))
}

fn choose_age_rule(own: &UnreadColumn<'_>, year: i16) -> Option<DoubtRule> {
    let is_named = |words| has_name_word(own.name, words) && !has_name_word(own.name, OTHER_AGES);
    if is_named(BIRTH_WORDS) {
        Some(DoubtRule::BornSince(year - ADULT_YEARS))
    } else if is_named(MINOR_WORDS) && own.values().all(|text| parse_flag(text).is_some()) {
        Some(DoubtRule::MinorFlag)
    } else {
        let has_ages =
            own.values().any(|it| parse_flag(it).is_none() && parse_age_band(it).is_some());
        (is_named(AGE_WORDS) && has_ages).then_some(DoubtRule::MinorAge)
    }
}

fn choose_refusal_rule(name: &str) -> Option<DoubtRule> {
    if has_name_word(name, OTHER_CHOICES) {
        return None;
    }
    let has_topic = has_name_word(name, TOPIC_WORDS);
    let has_consent = has_name_word(name, CONSENT_WORDS);
    let has_opt = has_name_word(name, "opt opted");
    // At the end of a name, `no` is a number.
    let is_denied = has_name_word(name, DENYING_WORDS)
        || split_words(name).first().is_some_and(|word| word == "no");

    if has_name_word(name, OPT_OUT_WORDS)
        || (has_opt && has_name_word(name, "out"))
        || (is_denied && (has_topic || has_consent))
    {
        Some(DoubtRule::Refusal)
    } else if has_consent
        || (has_opt && has_name_word(name, "in"))
        || (has_topic && has_name_word(name, PERMITTING_WORDS))
    {
        Some(DoubtRule::NoPermission)
    } else {
        None
    }
}
