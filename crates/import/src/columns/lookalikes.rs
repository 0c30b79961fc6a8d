//! Finds unread columns that look like an age limit, a status or a stock. Losing one shows an item to the wrong people.

use std::ops::ControlFlow;

use super::ColumnRole::{self, *};
use super::{ColumnMap, translate_availability, translate_item_name, translate_leaf};
use crate::formats::{Table, list_names};
use crate::values::age_limit::{USUAL_YEARS_MAX, is_age_label, parse_age_limit};
use crate::values::text::{fold_text, has_word, present_value};
use crate::values::words::{parse_availability, parse_flag};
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

const LIMIT_KINDS: [LimitKind; 3] = [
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
            draft discontinued online offline",
        phrases: "",
        stems: "status sichtbar gesperrt freigegeben статус ステータス 公開 掲載 状态 狀態 상태",
    },
];
/// Words that make a name about something else, as in `Tax status`, `Low stock amount` or Google's `age_group`.
const OTHER_SUBJECTS: &str = "tax low max maximum group gruppe unit date at time year by scope code location policy \
    threshold config attribute image images media comment comments ping review reviews author seller shipping \
    order pack package per step increments photo picture size bestandteile altersgruppe";
const CODE_CHARS_MAX: usize = 2;

/// Splits `minAge_18` into `min` and `age`.
fn split_words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && spaced.ends_with(char::is_lowercase) {
            spaced.push(' ');
        }
        spaced.push(if letter.is_alphabetic() { letter } else { ' ' });
    }
    spaced.split_whitespace().map(fold_text).collect()
}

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
        words.iter().any(|word| has_word(kind.words, word))
            || kind
                .phrases
                .split_whitespace()
                .any(|phrase| tails.iter().any(|it| it.starts_with(phrase)))
            || kind.stems.split(' ').any(|stem| english.contains(stem))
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

/// Returns the role that a column's name suggests, or else its values, such as `ab 18` or `draft`.
fn guess_limit_role(table: &Table, column: usize) -> Option<ColumnRole> {
    let name = table.column_name(column);
    if let Some(kind) = find_limit_kind(name) {
        return Some(kind.role);
    }
    let values = || table.sample_values(column);
    if translate_item_name(name).ends_with("value") {
        None
    } else if is_clear_age_label(name)
        || (values().all(|text| parse_age_limit(text).is_some())
            && values().any(is_clear_age_label))
    {
        Some(MinAge)
    } else {
        (values().all(|text| parse_availability(text).is_some()) && values().any(is_off_offer))
            .then_some(Available)
    }
}

/// Returns whether a column's first values could be those of a limit. `Active ingredient` has none that could.
fn has_limit_values(table: &Table, column: usize, role: ColumnRole) -> bool {
    let is_fit = |text: &str| match role {
        MinAge => {
            parse_flag(text).is_some()
                || parse_age_limit(text).is_some_and(|years| years <= USUAL_YEARS_MAX)
        }
        Stock => {
            parse_availability(text).is_some()
                || text.starts_with(|c: char| c.is_ascii_digit() || "<>".contains(c))
        }
        // A status can be a code of the shop's own.
        _ => parse_availability(text).is_some() || text.chars().count() <= CODE_CHARS_MAX,
    };
    let mut values = table.sample_values(column).peekable();
    values.peek().is_none() || values.any(is_fit)
}

/// Options such as `M` or the tire size `R16` look like labels, and don't count.
fn is_clear_age_label(text: &str) -> bool {
    is_age_label(text)
        && text.contains(['+', ' ', '-'])
        && matches!(parse_age_limit(text), Some(12..=18))
}

fn is_off_offer(text: &str) -> bool {
    has_word(
        "draft private archived unpublished hidden outofstock soldout",
        &fold_text(translate_availability(text)),
    )
}

/// Returns those of `columns` that have a value in any row. An age limit of 0 is none.
fn select_filled(
    table: &Table,
    mut columns: Vec<usize>,
    role: ColumnRole,
) -> Result<Vec<usize>, ReadError> {
    let is_blank = |text: &str| role == MinAge && parse_flag(text) == Some(false);
    let mut blank = columns.clone();
    blank.retain(|column| table.sample_values(*column).all(is_blank));
    if !blank.is_empty() {
        table.scan_rows(&mut |_, cells| {
            blank.retain(|column| {
                let value = cells.ok().and_then(|cells| present_value(cells.get(*column)?));
                value.is_none_or(is_blank)
            });
            if blank.is_empty() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
    }
    columns.retain(|column| !blank.contains(column));
    Ok(columns)
}

impl ColumnMap {
    /// Asks about an unread limit. A note names it instead if its kind is settled, or if its values fit no limit.
    ///
    /// `is_read` says whether a column gives the age limit, the stock or the status.
    pub(crate) fn check_unread_limits(
        &self,
        table: &Table,
        options: &ReadOptions,
        is_read: &dyn Fn(ColumnRole) -> bool,
        notes: &mut Vec<String>,
    ) -> Result<(), ReadError> {
        for kind in &LIMIT_KINDS {
            let LimitKind { meaning, role, declining_role, .. } = *kind;
            let unread = (0..table.names.len()).filter(|column| {
                !self.is_used(*column) && guess_limit_role(table, *column) == Some(role)
            });
            let unread = select_filled(table, unread.collect(), role)?;
            if unread.is_empty() {
                continue;
            }
            let names =
                list_names(unread.iter().map(|column| table.column_name(*column)), usize::MAX);
            let fitting = unread.iter().copied().find(|it| has_limit_values(table, *it, role));
            let is_settled =
                is_read(role) || options.is_chosen(role) || options.is_chosen(declining_role);
            if let Some(first) = fitting.filter(|_| !is_settled) {
                let advice = self.advise_on_limit(table, first, kind);
                return Err(ReadError::UnreadLimit { meaning, columns: names, advice });
            }
            notes.push(format!(
                "These columns look like {meaning}, and are not read as one: {names}"
            ));
        }
        Ok(())
    }

    fn advise_on_limit(&self, table: &Table, column: usize, kind: &LimitKind) -> String {
        let has_flags = super::has_fitting_values(table, column, Clicked)
            && table.sample_values(column).all(|text| parse_flag(text).is_some());
        let role = if kind.role == MinAge && has_flags { Adult } else { kind.role };
        let mut advice = "read it with".to_owned();
        // A choice replaces the columns that the role has by their names.
        for own in self.columns_of(role).iter().chain([&column]) {
            advice += &format!(" --column '{}={}'", role.as_str(), table.column_name(*own));
        }
        if role == Available && has_flags {
            advice += &format!(
                " (or --column 'hidden={}' if yes hides the item)",
                table.column_name(column)
            );
        }
        format!("{advice}, or leave it out with --column {}=", kind.declining_role.as_str())
    }
}
