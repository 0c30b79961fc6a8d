//! Finds unread columns that look like an age limit, a status, a limit on countries or a stock. Losing one shows an item
//! to the wrong people.

use bailiwick_core::places::place_to_code;
use csv::StringRecord;

use super::ColumnRole::{self, *};
use super::unread::{UnreadColumn, has_name_word, split_words};
use super::{ColumnMap, translate_availability, translate_item_name, translate_leaf};
use crate::formats::{LIST_SEPARATOR, Table, UNREAD_RESTRICTION, list_names};
use crate::values::age_limit::{USUAL_YEARS_MAX, is_age_label, parse_age_limit};
use crate::values::number::parse_number;
use crate::values::text::{fold_text, has_word, present_value};
use crate::values::words::{HIDING_STATES, RESTRICTED_STATES, parse_availability, parse_flag};
use crate::{ReadError, ReadOptions};

/// A kind of column that limits who is shown an item.
struct LimitKind {
    meaning: &'static str,
    role: ColumnRole,
    /// The role whose empty choice leaves such columns out, and takes no other column away.
    declining_role: ColumnRole,
    /// Whole words of a name.
    words: &'static str,
    /// English words that follow each other in a name, without the blanks. The last one may be cut.
    phrases: &'static str,
    /// Parts of a name, for languages that join their words.
    stems: &'static str,
}

const LIMIT_KINDS: [LimitKind; 4] = [
    LimitKind {
        meaning: "an age limit",
        role: MinAge,
        declining_role: MinAge,
        words: "age ages adult adults adultos adultes mature nsfw fsk usk pegi esrb mpaa bbfc cero alter edad idade \
            etaria wiek yas usia tuổi",
        phrases: "agelimit agerestrict agerating minage contentrating maturityrating parentalrating parentalguid",
        stems: "over18 18plus alters jugend erwachsen leeftijd kijkwijzer aldersgr wiekow vekov korhatar varsta возраст взросл \
            ηλικ 年齢 年龄 年齡 成人 アダルト 연령 성인",
    },
    LimitKind {
        meaning: "a stock",
        role: Stock,
        declining_role: Stock,
        words: "stock stocks instock inventory qty quantity availability soldout stok stoc",
        phrases: "onhand",
        stems: "bestand lagerm lagerst verfugbar voorraad estoque existencia inventario giacenz disponib magazyn sklad \
            keszlet остат наличи склад 在庫 库存 庫存 재고",
    },
    LimitKind {
        meaning: "a status",
        role: Available,
        declining_role: Hidden,
        words: "statut estado stato stav durum durumu visible visibility hidden published unpublished active inactive \
            draft discontinued online offline privacy",
        phrases: "",
        stems: "status sichtbar gesperrt freigegeben статус ステータス 公開 掲載 状态 狀態 상태",
    },
    // Its names count only above countries.
    LimitKind {
        meaning: "a limit on countries",
        role: BarredIn,
        declining_role: BarredIn,
        words: "",
        phrases: "",
        stems: "",
    },
];
/// Words that make a name about something else, as in `Tax status`, `Low stock amount` or Google's `age_group`.
const OTHER_SUBJECTS: &str = "tax low max maximum group gruppe unit date at time year by scope code location policy \
    threshold config attribute image images media comment comments ping review reviews author seller shipping \
    order pack package per step increments photo picture size bestandteile altersgruppe";
const PLACE_LIMIT_WORDS: &str = "restriction restrictions restricted blocked barred banned denied allowed licensed geoblock \
    geoblocking";
const SOLD_OUT_STATES: &str = "outofstock soldout";
/// Words in the name of a flag whose yes limits an item.
const CLOSING_WORDS: &str = "adult adults mature nsfw restricted restriction hidden unpublished inactive draft discontinued \
    offline gesperrt";
/// Words in the name of a flag whose yes shows an item.
const OPENING_WORDS: &str = "visible published active online sichtbar freigegeben";
/// Names of flags that keep a record from the public, beside the states that do.
const CLOSED_ACCESS: &str = "inviteonly invitationonly secret protected internal internalonly password passwordrequired \
    requirespassword notlisted notpublic nonpublic";
/// Names of flags that open a record to the public.
const OPEN_ACCESS: &str = "listed public publiclylisted publiclyvisible";
/// Words that add nothing to such a name, as in `is_private_event`.
const FILLER_WORDS: &str = "is has flag item product event listing post video page";
const NEGATIONS: &str = "no non not never without free safe nicht";
const CODE_CHARS_MAX: usize = 2;

fn find_limit_kind(name: &str) -> Option<&'static LimitKind> {
    let english = translate_item_name(name);
    let mut words = split_words(name);
    let is_option = english.starts_with("attribute") && english.ends_with("visible");
    if is_option || has_word("taxstatus lowstockamount", &english) {
        return None;
    }
    let has_other_subject = words.iter().any(|word| has_word(OTHER_SUBJECTS, word));
    let mut tails: Vec<_> = (0..words.len()).map(|at| words.split_at(at).1.concat()).collect();
    tails.push(english.clone());
    words.push(translate_leaf(name));
    let kind = LIMIT_KINDS.iter().find(|kind| {
        words.iter().any(|word| !word.is_empty() && has_word(kind.words, word))
            || kind
                .phrases
                .split_whitespace()
                .any(|phrase| tails.iter().any(|it| it.starts_with(phrase)))
            || kind.stems.split_whitespace().any(|stem| english.contains(stem))
    })?;
    let has_any = |known| words.iter().any(|word| has_word(known, word));
    let is_other = match kind.role {
        MinAge => has_any("group altersgruppe unit max maximum author size"),
        _ => has_other_subject || has_any("min minimum minimal"),
    };
    (!is_other).then_some(kind)
}

pub(crate) fn is_like_limit(name: &str) -> bool {
    find_limit_kind(name).is_some()
}

/// Options such as `M` or the tire size `R16` look like labels, and don't count.
fn is_clear_age_label(text: &str) -> bool {
    is_age_label(text)
        && text.contains(['+', ' ', '-'])
        && matches!(parse_age_limit(text), Some(12..=18))
}

fn is_word_of(words: &str, text: &str) -> bool {
    has_word(words, &fold_text(translate_availability(text)))
}

/// Returns whether a status is a flag, a number or a code of the shop's own.
fn is_code(text: &str) -> bool {
    parse_flag(text).is_some()
        || parse_number(text).is_some()
        || text.chars().count() <= CODE_CHARS_MAX
}

fn is_open_word(text: &str) -> bool {
    !is_code(text) && parse_availability(text) == Some(true)
}

fn is_list_of_countries(text: &str) -> bool {
    let mut parts = text.split([LIST_SEPARATOR, ',', ';', '|', ' ']).filter(|it| !it.is_empty());
    parts.all(|part| place_to_code(part, None).is_some())
}

impl UnreadColumn<'_> {
    /// Returns the role that the values suggest, such as `ab 18` or `draft`. Among few values, one is enough.
    fn guess_role_by_values(&self) -> Option<ColumnRole> {
        if translate_item_name(self.name).ends_with("value") {
            return None;
        }
        let are_ages = self.values().all(|text| parse_age_limit(text).is_some());
        if is_clear_age_label(self.name)
            || ((are_ages || self.has_few_values()) && self.values().any(is_clear_age_label))
        {
            return Some(MinAge);
        }

        let has_any = |words| self.values().any(|text| is_word_of(words, text));
        let are_states = self.values().all(|text| parse_availability(text).is_some());
        let is_own_class = self.has_few_values() && !has_name_word(self.name, OTHER_SUBJECTS);
        let is_status = ((are_states || is_own_class) && has_any(HIDING_STATES))
            || (are_states && has_any(SOLD_OUT_STATES))
            || (is_own_class && has_any("public") && has_any(RESTRICTED_STATES));
        is_status.then_some(Available)
    }

    /// Returns the rule of a column whose name alone says who may see a record, such as `listed` or `access.password`.
    fn find_access_rule(&self) -> Option<DoubtRule> {
        if has_name_word(self.name, OTHER_SUBJECTS) {
            return None;
        }
        let mut words = split_words(self.name.rsplit('.').next()?);
        words.retain(|word| !has_word(FILLER_WORDS, word));
        let name = words.concat();
        if !self.has_only_flags() {
            return name.ends_with("password").then_some(DoubtRule::AnyValue);
        }
        if has_word(HIDING_STATES, &name) || has_word(CLOSED_ACCESS, &name) {
            return Some(DoubtRule::FlagOtherThan(false));
        }
        has_word(OPEN_ACCESS, &name).then_some(DoubtRule::FlagOtherThan(true))
    }

    fn guess_role(&self) -> Option<ColumnRole> {
        if self.find_access_rule().is_some() {
            return Some(Available);
        }
        let is_of_places = self.name.ends_with(UNREAD_RESTRICTION)
            || (has_name_word(self.name, PLACE_LIMIT_WORDS)
                && self.values().any(is_list_of_countries));
        if is_of_places {
            return Some(BarredIn);
        }
        find_limit_kind(self.name).map(|kind| kind.role).or_else(|| self.guess_role_by_values())
    }

    /// Returns whether the values could be those of a limit. `Active ingredient` has none that could.
    fn has_limit_values(&self, role: ColumnRole) -> bool {
        self.values().any(|text| match role {
            MinAge => {
                parse_flag(text).is_some()
                    || parse_age_limit(text).is_some_and(|years| years <= USUAL_YEARS_MAX)
            }
            Stock => {
                parse_availability(text).is_some()
                    || text.starts_with(|c: char| c.is_ascii_digit() || "<>".contains(c))
            }
            Available => parse_availability(text).is_some() || is_code(text),
            _ => true,
        })
    }

    /// Returns whether the values themselves say that they limit an item, beyond its stock.
    fn has_telling_values(&self, role: ColumnRole) -> bool {
        match role {
            Available => {
                self.guess_role_by_values() == Some(role)
                    && !self.values().any(|text| is_word_of(SOLD_OUT_STATES, text))
            }
            MinAge => self.values().any(is_clear_age_label),
            _ => role == BarredIn,
        }
    }

    fn has_only_flags(&self) -> bool {
        self.values().all(|text| parse_flag(text).is_some())
    }

    /// Returns the rule that tells the harmless rows from the others. `None` if flags or codes leave that open.
    fn choose_rule(&self, role: ColumnRole) -> Option<DoubtRule> {
        if let Some(rule) = self.find_access_rule() {
            return Some(rule);
        }
        match role {
            Stock => None,
            BarredIn => Some(DoubtRule::AnyValue),
            _ if self.has_only_flags() => {
                let is_closing =
                    has_name_word(self.name, CLOSING_WORDS) || is_clear_age_label(self.name);
                let is_opening = role == Available && has_name_word(self.name, OPENING_WORDS);
                let is_plain = is_closing != is_opening && !has_name_word(self.name, NEGATIONS);
                is_plain.then_some(DoubtRule::FlagOtherThan(is_opening))
            }
            MinAge => Some(DoubtRule::HigherAge),
            _ if self.values().any(is_code) && !self.has_telling_values(role) => None,
            _ if is_like_limit(self.name) || self.values().any(is_open_word) => {
                Some(DoubtRule::NoOpenWord)
            }
            _ => Some(DoubtRule::HidingWord),
        }
    }
}

/// The values of an unread column that make a row doubtful.
#[derive(Clone, Copy)]
enum DoubtRule {
    AnyValue,
    FlagOtherThan(bool),
    HigherAge,
    NoOpenWord,
    /// For a column that is about something else, apart from a value such as `private`.
    HidingWord,
}

/// An unread column that may limit who is shown an item.
pub(crate) struct DoubtfulColumn {
    column: usize,
    rule: DoubtRule,
    /// The doubt as a sentence, with the flags that decide it.
    pub(crate) question: String,
}

impl DoubtfulColumn {
    /// Returns whether a row may be more limited than its other columns say.
    pub(crate) fn is_doubtful(&self, cells: &StringRecord, min_age: u32, is_hidden: bool) -> bool {
        let Some(text) = cells.get(self.column).and_then(present_value) else {
            return matches!(self.rule, DoubtRule::FlagOtherThan(true)) && !is_hidden;
        };
        if is_hidden && !is_word_of(RESTRICTED_STATES, text) {
            return false;
        }
        match self.rule {
            DoubtRule::AnyValue => !is_word_of("no none false 0", text),
            DoubtRule::FlagOtherThan(harmless) => parse_flag(text) != Some(harmless),
            DoubtRule::HigherAge => parse_age_limit(text).is_none_or(|years| years > min_age),
            DoubtRule::NoOpenWord => !is_open_word(text),
            DoubtRule::HidingWord => parse_availability(text) == Some(false),
        }
    }
}

impl ColumnMap {
    /// Returns the unread columns that make some rows doubtful. A note names the other columns that look like a limit.
    ///
    /// `is_read` says whether a column gives the age limit, the stock or the status.
    ///
    /// # Errors
    /// [`ReadError::UnreadLimit`] if a column would make every row doubtful, whatever its value.
    pub(crate) fn find_doubtful_columns(
        &self,
        table: &Table,
        options: &ReadOptions,
        is_read: &dyn Fn(ColumnRole) -> bool,
        notes: &mut Vec<String>,
    ) -> Result<Vec<DoubtfulColumn>, ReadError> {
        let unread = self.survey_unread(table)?;
        let mut doubtful = Vec::new();
        for kind in &LIMIT_KINDS {
            let LimitKind { meaning, role, declining_role, .. } = *kind;
            let mut alike: Vec<_> =
                unread.iter().filter(|own| own.guess_role() == Some(role)).collect();
            // An age limit of 0 is none.
            alike.retain(|own| {
                role != MinAge || own.values().any(|text| parse_flag(text) != Some(false))
            });
            if alike.is_empty() {
                continue;
            }
            let names = list_names(alike.iter().map(|own| own.name), usize::MAX);
            notes.push(format!(
                "These columns look like {meaning}, and are not read as one: {names}"
            ));
            if options.is_chosen(role) || options.is_chosen(declining_role) {
                continue;
            }

            // Beside a column that is read, or one with words such as `private`, a mere name is no cause for doubt.
            let is_explained = is_read(role) || alike.iter().any(|it| it.has_telling_values(role));
            alike.retain(|own| {
                own.has_telling_values(role)
                    || own.find_access_rule().is_some()
                    || (!is_explained && own.has_limit_values(role))
            });
            for own in alike {
                let advice = self.advise_on_limit(table, own, kind);
                let Some(rule) = own.choose_rule(role) else {
                    return Err(ReadError::UnreadLimit { meaning, columns: names, advice });
                };
                let name = list_names([own.name].into_iter(), 1);
                let question = format!("`{name}` looks like {meaning}: {advice}");
                doubtful.push(DoubtfulColumn { column: own.column, rule, question });
            }
        }
        Ok(doubtful)
    }

    fn advise_on_limit(&self, table: &Table, own: &UnreadColumn<'_>, kind: &LimitKind) -> String {
        // A choice replaces the columns that a role has by their names, so the flags repeat those.
        let list_flags = |role: ColumnRole, added: Option<usize>| -> String {
            let columns = self.columns_of(role).iter().copied().chain(added);
            columns
                .map(|column| {
                    format!(" --column '{}={}'", role.as_str(), table.column_name(column))
                })
                .collect()
        };
        let mut declining = list_flags(kind.declining_role, None);
        if declining.is_empty() {
            declining = format!(" --column {}=", kind.declining_role.as_str());
        }
        // Reading a list of allowed countries as `barred_in` would turn it upside down.
        if kind.role == BarredIn {
            return format!(
                "list the barred countries in a column `barred_in`, or ignore the limit with{declining}"
            );
        }

        let has_flags = own.has_only_flags();
        let role = match own.find_access_rule() {
            Some(DoubtRule::AnyValue | DoubtRule::FlagOtherThan(false)) => Restricted,
            _ if kind.role == MinAge && has_flags => Adult,
            _ => kind.role,
        };
        let mut advice = format!("read it with{}", list_flags(role, Some(own.column)));
        if role == Available && has_flags {
            advice += &format!(" (or --column 'hidden={}' if yes hides the item)", own.name);
        }
        format!("{advice}, or leave it out with{declining}")
    }
}
