//! Reads the options of a variant, such as its size, in the forms of several shop programs.

use csv::StringRecord;

use super::ItemLayout;
use crate::ColumnRole::*;
use crate::columns::{COLORS, SIZES, translate_item_name};
use crate::formats::{LIST_SEPARATOR, Table};
use crate::values::text::{has_word, present_value, to_plain_text};
use crate::values::words::parse_flag;

/// The columns of one or more options.
#[derive(Clone, Copy)]
pub(super) enum OptionColumns {
    /// `Option1 Name` and `Option1 Value`. In Shopify's JSON, the name has a `place` in a list.
    Pair { name: usize, place: usize, value: usize },
    /// WooCommerce: `Attribute 1 name`, `Attribute 1 value(s)` and `Attribute 1 visible`. Shoppers need not see these.
    Attribute { name: usize, value: usize, visible: Option<usize> },
    /// BigCommerce: `Type=Rectangle|Name=Size|Value=S`.
    Labeled(usize),
    /// Magento: `size=S,color=Red`, among other settings.
    Settings(usize),
    /// PrestaShop: `Size:select:0, Color:color:1` and `S:0, Red:1`.
    Lists { names: usize, values: usize },
}

pub(super) fn find_option_columns(table: &Table) -> Vec<OptionColumns> {
    let names: Vec<_> = table.names.iter().map(translate_item_name).collect();
    let locate = |wanted: &str| names.iter().position(|name| name == wanted);
    let find = |(value, own): (usize, &String)| match own.as_str() {
        "options" => Some(OptionColumns::Labeled(value)),
        "additionalattributes" => Some(OptionColumns::Settings(value)),
        "value" => Some(OptionColumns::Lists { names: locate("attribute")?, values: value }),
        _ => {
            if let Some(number) = own.strip_prefix("variantsoption") {
                let place = number.parse::<usize>().ok()?.checked_sub(1)?;
                return Some(OptionColumns::Pair { name: locate("optionsname")?, place, value });
            }
            let stem = own
                .strip_suffix("value")
                .filter(|stem| stem.starts_with("option") || stem.starts_with("attribute"))?;
            let name = locate(&format!("{stem}name"))?;
            Some(if stem.starts_with("option") {
                OptionColumns::Pair { name, place: 0, value }
            } else {
                OptionColumns::Attribute { name, value, visible: locate(&format!("{stem}visible")) }
            })
        }
    };
    names.iter().enumerate().filter_map(find).collect()
}

pub(super) fn name_option(written: &str) -> String {
    // `Size (EU)` and `Size (US)` stay two options.
    match translate_item_name(&written.replace(['(', '['], " ")) {
        name if has_word(SIZES, &name) => "size".to_owned(),
        name if has_word(COLORS, &name) => "color".to_owned(),
        _ => to_plain_text(written).to_lowercase(),
    }
}

/// Splits `size=S,color="Red"` into names and values.
pub(super) fn split_settings(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let settings = text.split(',').filter_map(|setting| setting.split_once('='));
    settings.map(|(name, value)| (name.trim(), value.trim().trim_matches('"')))
}

/// Splits `S:0, Red:1` into `S` and `Red`.
fn split_positioned(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').filter_map(|entry| Some(entry.split_once(':')?.0.trim()))
}

impl OptionColumns {
    pub(super) fn list_columns(&self) -> Vec<usize> {
        match *self {
            Self::Pair { name, value, .. } => vec![name, value],
            Self::Attribute { name, value, visible } => {
                [name, value].into_iter().chain(visible).collect()
            }
            Self::Lists { names, values } => vec![names, values],
            Self::Labeled(column) | Self::Settings(column) => vec![column],
        }
    }

    /// Returns the names and values as they are written.
    fn read_pairs(self, cells: &StringRecord) -> Vec<(&str, &str)> {
        let cell = |column| cells.get(column).and_then(present_value).unwrap_or_default();
        match self {
            Self::Pair { name, place, value } => {
                vec![(cell(name).split(LIST_SEPARATOR).nth(place).unwrap_or_default(), cell(value))]
            }
            Self::Attribute { name, value, .. } => vec![(cell(name), cell(value))],
            Self::Labeled(column) => {
                let pairs = cell(column).split("Name=").skip(1).filter_map(|named| {
                    let (name, value) = named.split_once("|Value=")?;
                    Some((name, value.split("Type=").next()?.trim_end_matches('|')))
                });
                pairs.collect()
            }
            Self::Settings(column) => split_settings(cell(column))
                .filter(|(name, _)| has_word("size color", &name_option(name)))
                .collect(),
            Self::Lists { names, values } => {
                split_positioned(cell(names)).zip(split_positioned(cell(values))).collect()
            }
        }
    }
}

impl ItemLayout {
    /// Returns the options of which a row tells whether shoppers see them. They see those by which they choose a variant.
    pub(super) fn read_option_marks(&self, cells: &StringRecord) -> Vec<(String, bool)> {
        let mut marks = Vec::new();
        for option in &self.options {
            let is_shown = match option {
                OptionColumns::Attribute { visible, .. } => {
                    let flag = visible.and_then(|column| present_value(cells.get(column)?));
                    let Some(flag) = flag else { continue };
                    parse_flag(flag) == Some(true)
                }
                _ => true,
            };
            let pairs = option.read_pairs(cells).into_iter();
            marks.extend(pairs.map(|(name, _)| (name_option(name), is_shown)));
        }
        marks
    }

    pub(super) fn read_options(&self, cells: &StringRecord) -> Vec<(String, String)> {
        let by_role = [Size, Color]
            .into_iter()
            .filter_map(|role| Some((role.as_str(), self.columns.read_value(cells, role)?)));
        let pairs = self.options.iter().flat_map(|option| option.read_pairs(cells)).chain(by_role);
        let pairs = pairs.filter(|(_, value)| !value.is_empty());
        pairs.map(|(name, value)| (name_option(name), value.to_owned())).collect()
    }
}
