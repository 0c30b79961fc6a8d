//! The words of a text in any script, and the form in which they are compared.

use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::is_combining_mark;

/// The number of letters of the shortest word that counts for similarity.
const WORD_LETTERS_MIN: usize = 4;
/// The distance from a katakana to the hiragana of its sound.
const KATAKANA_OFFSET: u32 = 0x60;
/// The zero of each script with decimal digits of its own: Arabic, Persian, and those of South and Southeast Asia.
const DIGIT_ZEROS: &str = "٠۰०০੦૦୦௦౦೦൦๐໐༠၀០";
/// The article, alone and after "and", "with", "like", "then" and "for".
const ARABIC_ARTICLES: [&str; 6] = ["ال", "وال", "بال", "كال", "فال", "لل"];

/// The way in which a script sets its words apart.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ScriptKind {
    Spaced,
    /// Chinese, Japanese and Korean. A character is a syllable, and many words have two.
    Syllabic,
    /// Thai, Lao, Burmese and Khmer. They have letters, but no blanks.
    Unspaced,
}

impl ScriptKind {
    pub(super) fn from_letter(letter: char) -> Self {
        match u32::from(letter) {
            0..0xe00 => Self::Spaced,
            0xe00..=0xeff | 0x1000..=0x109f | 0x1780..=0x17ff => Self::Unspaced,
            0x3005..=0x9fff | 0xac00..=0xd7af | 0xf900..=0xfaff | 0x20000..=0x3ffff => {
                Self::Syllabic
            }
            _ => Self::Spaced,
        }
    }

    pub(super) fn from_word(word: &str) -> Self {
        word.chars().next().map_or(Self::Spaced, Self::from_letter)
    }
}

/// Returns the runs of letters, digits and their marks. An apostrophe ends a word, so `l'huile` has `huile`.
fn split_words(text: &str) -> impl DoubleEndedIterator<Item = &str> {
    let is_inside = |c: char| c.is_alphanumeric() || is_combining_mark(c) || is_optional(c);
    text.split(move |c| !is_inside(c)).filter(|word| word.chars().any(char::is_alphanumeric))
}

/// Returns whether writers often leave a character out. The vowel signs of Indic scripts are not optional.
fn is_optional(letter: char) -> bool {
    match letter {
        // Accents.
        '\u{300}'..='\u{36f}' => true,
        // The points of Hebrew and Arabic.
        '\u{591}'..='\u{6ff}' if is_combining_mark(letter) => true,
        // The soft hyphen, the tatweel, the nukta, joiners and variation selectors.
        '\u{ad}' | '\u{640}' | '\u{93c}' | '\u{200c}' | '\u{200d}' | '\u{fe00}'..='\u{fe0f}' => {
            true
        }
        _ => false,
    }
}

/// Returns a word without case, accents, ligatures and the Arabic article. It has hiragana for katakana, and ASCII digits.
pub(super) fn fold_word(word: &str) -> String {
    if word.is_ascii() {
        return word.to_ascii_lowercase();
    }
    // The way through upper case turns `ß` into `ss`, and `ı` into `i`.
    let letters = word.nfkd().filter(|letter| !is_optional(*letter)).flat_map(char::to_lowercase);
    let mut folded = String::new();
    for letter in letters.flat_map(char::to_uppercase).flat_map(char::to_lowercase).nfc() {
        match letter {
            'æ' => folded.push_str("ae"),
            'œ' => folded.push_str("oe"),
            'ø' => folded.push('o'),
            'ł' => folded.push('l'),
            'đ' => folded.push('d'),
            'ى' | 'ی' => folded.push('ي'),
            'ک' => folded.push('ك'),
            'ة' => folded.push('ه'),
            'ァ'..='ヶ' => folded.extend(char::from_u32(u32::from(letter) - KATAKANA_OFFSET)),
            _ => folded.push(fold_digit(letter)),
        }
    }
    strip_article(&folded).to_owned()
}

fn fold_digit(letter: char) -> char {
    if !letter.is_numeric() {
        return letter;
    }
    let mut values = DIGIT_ZEROS.chars().map(|zero| u32::from(letter).wrapping_sub(zero.into()));
    values.find_map(|value| char::from_digit(value, 10)).unwrap_or(letter)
}

/// Takes Arabic articles from a word, while two letters remain. A word that only looks as if it had one loses it too,
/// so `ألعاب` and `الألعاب` still match.
fn strip_article(mut word: &str) -> &str {
    while let Some(rest) = ARABIC_ARTICLES.iter().find_map(|article| word.strip_prefix(article))
        && rest.chars().count() >= 2
    {
        word = rest;
    }
    word
}

/// Returns the folded words of a text, each followed by a blank. Another kind of script starts another word.
pub fn fold_text(text: &str) -> String {
    let mut folded = String::with_capacity(text.len() + 1);
    if text.is_ascii() {
        for word in text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|it| !it.is_empty()) {
            folded.push_str(word);
            folded.push(' ');
        }
        folded.make_ascii_lowercase();
        return folded;
    }

    for word in split_words(text).map(fold_word).filter(|word| !word.is_empty()) {
        let mut script = ScriptKind::from_word(&word);
        for letter in word.chars() {
            if script != ScriptKind::from_letter(letter) {
                script = ScriptKind::from_letter(letter);
                folded.push(' ');
            }
            folded.push(letter);
        }
        folded.push(' ');
    }
    folded
}

/// Returns the terms of a folded text. These are its words, or all pairs or triples where a script has no blanks.
pub(super) fn list_terms(folded: &str) -> impl Iterator<Item = &str> {
    folded.split_ascii_whitespace().flat_map(|word| {
        let letters = match ScriptKind::from_word(word) {
            ScriptKind::Spaced => word.len(),
            ScriptKind::Syllabic => 2,
            ScriptKind::Unspaced => 3,
        };
        list_runs(word, letters)
    })
}

/// Returns the pairs of letters in those words of a folded text whose terms are triples. A query can be that short.
pub(super) fn list_short_terms(folded: &str) -> impl Iterator<Item = &str> {
    let words = folded.split_ascii_whitespace();
    let unspaced = words.filter(|word| ScriptKind::from_word(word) == ScriptKind::Unspaced);
    unspaced.flat_map(|word| list_runs(word, 2))
}

/// Returns all runs of so many letters in a word, or the word if it is shorter.
fn list_runs(word: &str, letters: usize) -> impl Iterator<Item = &str> {
    let starts = word.char_indices().map(|(start, _)| start);
    let ends = starts.clone().skip(letters).chain([word.len()]);
    starts.zip(ends).filter_map(|(start, end)| word.get(start..end))
}

/// Returns whether a term says enough to join two items.
pub(super) fn is_long(term: &str) -> bool {
    let is_spaced = ScriptKind::from_word(term) == ScriptKind::Spaced;
    term.chars().count() >= if is_spaced { WORD_LETTERS_MIN } else { 2 }
}

/// Returns the last word of a title's main part, as it is spelled: `Tent` for `Cove Tent 2, green`, `雨伞` for `折叠雨伞`.
pub(super) fn find_head_word(title: &str) -> Option<&str> {
    let main =
        title.split([',', '(', '|', '–', '，', '（', '、', '،']).next()?.split(" - ").next()?;
    let word = split_words(main).rfind(|word| can_be_name(word))?;
    let pair = word.get(word.char_indices().nth_back(1)?.0..)?;
    Some(if pair.chars().all(has_own_meaning) { pair } else { word })
}

fn can_be_name(word: &str) -> bool {
    (word.chars().count() > 2 || is_long(word))
        && word.chars().all(|letter| letter.is_alphabetic() || !letter.is_numeric())
}

/// Returns whether a character is a syllable with a meaning. Two kana are only the ending of a word.
pub(super) fn has_own_meaning(letter: char) -> bool {
    let is_kana = ('\u{3040}'..='\u{30ff}').contains(&letter);
    ScriptKind::from_letter(letter) == ScriptKind::Syllabic && !is_kana
}
