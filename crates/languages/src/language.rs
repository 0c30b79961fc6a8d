//! The table of languages, and the choice of one for a reader.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::OnceLock;

use bailiwick_core::ranking::tag_to_language;

use crate::plural::PluralRule;

/// The texts of a language by section, and then by name.
type TextSections = BTreeMap<String, BTreeMap<String, String>>;

struct LanguageFile {
    tag: &'static str,
    native_name: &'static str,
    direction: &'static str,
    plural_rule: PluralRule,
    json: &'static str,
    /// The parsed file. A process parses only the languages that it uses.
    sections: OnceLock<TextSections>,
}

macro_rules! embed {
    ($tag:literal, $native_name:literal, $direction:literal, $plural_rule:ident) => {
        LanguageFile {
            tag: $tag,
            native_name: $native_name,
            direction: $direction,
            plural_rule: PluralRule::$plural_rule,
            json: include_str!(concat!("../texts/", $tag, ".json")),
            sections: OnceLock::new(),
        }
    };
}

static ENGLISH: LanguageFile = embed!("en", "English", "ltr", SingularOne);
static TRANSLATIONS: [LanguageFile; 13] = [
    embed!("de", "Deutsch", "ltr", SingularOne),
    embed!("fr", "Français", "ltr", SingularBelowTwo),
    embed!("es", "Español", "ltr", SingularOne),
    embed!("it", "Italiano", "ltr", SingularOne),
    embed!("nl", "Nederlands", "ltr", SingularOne),
    embed!("pl", "Polski", "ltr", Polish),
    embed!("pt", "Português", "ltr", SingularBelowTwo),
    embed!("tr", "Türkçe", "ltr", SingularOne),
    embed!("ja", "日本語", "ltr", Invariant),
    embed!("ko", "한국어", "ltr", Invariant),
    embed!("zh", "中文", "ltr", Invariant),
    embed!("hi", "हिन्दी", "ltr", SingularBelowTwo),
    embed!("ar", "العربية", "rtl", Arabic),
];

/// A language that has a file of texts. The default is English.
#[derive(Clone, Copy, Default)]
pub struct Language {
    translation: Option<&'static LanguageFile>,
}

/// A row for each country, and a column for each language.
const COUNTRIES: &str = include_str!("../countries.tsv");

impl Language {
    /// The language of readers whose own has no file.
    pub const ENGLISH: Self = Self { translation: None };

    /// Returns all languages, English first.
    pub fn list_all() -> impl Iterator<Item = Self> {
        let translations = TRANSLATIONS.iter().map(|file| Self { translation: Some(file) });
        std::iter::once(Self::ENGLISH).chain(translations)
    }

    /// Returns the language of a tag such as `de`, `de-AT` or `DE_at`.
    pub fn from_tag(tag: &str) -> Option<Self> {
        let wanted = tag_to_language(tag.trim());
        Self::list_all().find(|language| language.tag().eq_ignore_ascii_case(wanted))
    }

    /// Returns the language of `tag`, else the best one of an `Accept-Language` header, else English.
    pub fn from_preferences(tag: Option<&str>, accept_language: Option<&str>) -> Self {
        let mut best = Self::ENGLISH;
        let mut best_quality = 0.0;
        for range in accept_language.unwrap_or_default().split(',') {
            let (name, parameter) = range.split_once(';').unwrap_or((range, "q=1"));
            let weight =
                parameter.trim().strip_prefix(['q', 'Q']).and_then(|it| it.strip_prefix('='));
            let quality = weight.and_then(|it| it.parse::<f64>().ok());
            if let Some(language) = Self::from_tag(name)
                && let Some(quality) = quality.filter(|quality| *quality > best_quality)
            {
                best = language;
                best_quality = quality;
            }
        }
        tag.and_then(Self::from_tag).unwrap_or(best)
    }

    /// Returns the value of HTML's `lang`, such as `de`.
    pub fn tag(self) -> &'static str {
        self.text_file().tag
    }

    /// Returns the language's name for itself, such as `Deutsch`.
    pub fn native_name(self) -> &'static str {
        self.text_file().native_name
    }

    /// Returns the value of HTML's `dir`: `ltr` or `rtl`.
    pub fn direction(self) -> &'static str {
        self.text_file().direction
    }

    /// Returns the name of a country by its code, such as `AT`, or of `EU`.
    pub fn name_country(self, code: &str) -> Option<&'static str> {
        let mut rows = COUNTRIES.lines().filter(|line| !line.starts_with('#'));
        let column = rows.next()?.split('\t').position(|tag| tag == self.tag())?;
        rows.find(|row| row.split('\t').next() == Some(code))?.split('\t').nth(column)
    }

    /// Returns the built-in text of a key such as `row.ask`.
    pub fn find_text(self, key: &str) -> Option<&'static str> {
        let (section, name) = key.split_once('.')?;
        self.find_in_section(section, name)
    }

    /// Lists the texts that a video or social service has in place of a shop's, by the keys that they replace.
    pub fn list_feed_texts(self) -> impl Iterator<Item = (&'static String, &'static String)> {
        self.load_sections().get("feed").into_iter().flatten()
    }

    pub(crate) fn find_in_section(self, section: &str, name: &str) -> Option<&'static str> {
        self.load_sections().get(section)?.get(name).map(String::as_str)
    }

    pub(crate) fn plural_rule(self) -> PluralRule {
        self.text_file().plural_rule
    }

    pub(crate) fn load_sections(self) -> &'static TextSections {
        self.text_file().sections.get_or_init(|| {
            // The tests fail on a file that does not parse.
            let texts: BTreeMap<String, String> =
                serde_json::from_str(self.text_file().json).unwrap_or_default();
            let mut sections = TextSections::new();
            for (key, text) in texts {
                if let Some((section, name)) = key.split_once('.') {
                    sections.entry(section.into()).or_default().insert(name.into(), text);
                }
            }
            sections
        })
    }

    fn text_file(self) -> &'static LanguageFile {
        self.translation.unwrap_or(&ENGLISH)
    }
}

impl PartialEq for Language {
    fn eq(&self, other: &Self) -> bool {
        self.tag() == other.tag()
    }
}

impl Eq for Language {}

impl fmt::Debug for Language {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.tag())
    }
}
