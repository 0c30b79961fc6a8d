//! The texts of one language, with the shop's replacements.

use std::collections::BTreeMap;

use crate::Language;
use crate::placeholders::fill_placeholders;

/// The texts for one reader. All of them are plain text, which a page must escape.
#[derive(Debug, Clone, Default)]
pub struct TextCatalog {
    language: Language,
    replacements: BTreeMap<String, String>,
}

impl TextCatalog {
    /// Returns the built-in texts of a language.
    pub fn new(language: Language) -> Self {
        Self { language, replacements: BTreeMap::new() }
    }

    /// Adds the shop's own texts by their keys. A blank one replaces nothing.
    #[must_use]
    pub fn with_replacements<'a>(
        mut self,
        texts: impl IntoIterator<Item = (&'a String, &'a String)>,
    ) -> Self {
        for (key, text) in texts {
            if !text.trim().is_empty() {
                self.replacements.insert(key.clone(), text.clone());
            }
        }
        self
    }

    /// Lets the reasons of pins and boosts name the shop, unless it has its own texts for them.
    #[must_use]
    pub fn with_shop_name(mut self, name: &str) -> Self {
        for reason in ["boosted", "pinned"] {
            let text = self.format_text(&format!("by_shop.{reason}"), &[("name", name)]);
            self.replacements.entry(format!("reason.{reason}")).or_insert(text);
        }
        self
    }

    /// Returns the language of the texts.
    pub fn language(&self) -> Language {
        self.language
    }

    /// Returns the text of a key, or the key itself if it has none.
    pub fn find_text<'a>(&'a self, key: &'a str) -> &'a str {
        let parts = key.split_once('.');
        parts.and_then(|(section, name)| self.find_in_section(section, name)).unwrap_or(key)
    }

    /// Returns the text of the key `section.name`.
    pub fn find_in_section(&self, section: &str, name: &str) -> Option<&str> {
        // Each list looks up dozens of texts, and most shops replace none.
        if !self.replacements.is_empty()
            && let Some(text) = self.replacements.get(&[section, name].join("."))
        {
            return Some(text);
        }
        self.language.find_in_section(section, name)
    }

    /// Returns a text with the values of its placeholders.
    pub fn format_text(&self, key: &str, values: &[(&str, &str)]) -> String {
        fill_placeholders(self.find_text(key), values)
    }

    /// Returns the plural form that fits `count`, which is also the value of `{count}`.
    pub fn format_count(&self, key: &str, count: u64, values: &[(&str, &str)]) -> String {
        let category = self.language.plural_rule().select_category(count);
        let count = count.to_string();
        let mut values = values.to_vec();
        values.push(("count", &count));
        self.format_text(&format!("{key}_{category}"), &values)
    }

    /// Returns the sentence of a reason such as `you_viewed`. Without a title, the sentence names no item.
    pub fn format_reason(&self, key: &str, title: Option<&str>) -> Option<String> {
        let text = self.find_in_section("reason", key)?;
        match title {
            Some(title) => Some(fill_placeholders(text, &[("title", title)])),
            None if text.contains("{title}") => {
                let unnamed = self.find_in_section("unnamed", key);
                Some(unnamed.unwrap_or_else(|| self.find_text("reason.your_history")).into())
            }
            None => Some(text.into()),
        }
    }

    /// Returns the texts of the sections that `is_wanted` accepts, by their keys.
    pub fn collect_sections(&self, is_wanted: fn(&str) -> bool) -> BTreeMap<String, String> {
        let mut texts = BTreeMap::new();
        let sections = self.language.load_sections().iter();
        for (section, names) in sections.filter(|(section, _)| is_wanted(section)) {
            for name in names.keys() {
                let key = format!("{section}.{name}");
                let text = self.find_text(&key).to_owned();
                texts.insert(key, text);
            }
        }
        texts
    }
}

/// Returns whether a list can give a reason with this key, such as `popular`.
pub fn is_reason_key(key: &str) -> bool {
    Language::ENGLISH.find_in_section("reason", key).is_some()
}

/// Returns whether the reason with this key names an item, as `you_viewed` does.
pub fn is_reason_with_title(key: &str) -> bool {
    Language::ENGLISH.find_in_section("reason", key).is_some_and(|text| text.contains("{title}"))
}
