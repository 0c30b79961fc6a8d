//! The kind of a file's events if no column has it. The hints are the file's name and its columns.

use std::path::Path;

use crate::ColumnRole::*;
use crate::columns::{ColumnMap, PLAY_HINTS, PURCHASE_HINTS, split_words};
use crate::formats::Table;
use crate::values::text::{fold_text, has_word};

/// The kinds with the words that suggest them in a file's name, in the singular.
const FILE_WORDS: [(&str, &str); 8] = [
    ("view", "view click pageview"),
    ("cart", "cart addtocart warenkorb panier"),
    ("purchase", "purchase order invoice transaction sale"),
    ("play", "play listen scrobble"),
    ("like", "like favorite favourite wishlist bookmark"),
    ("dislike", "dislike"),
    ("impression", "impression"),
    ("follow", "follow"),
];

/// The kind that the hints suggest.
pub(super) struct ImpliedKind {
    pub(super) kind: &'static str,
    pub(super) cause: String,
    /// Another kind that the file's name suggests as strongly.
    pub(super) rival: Option<&'static str>,
}

fn has_hint(hints: &str, name: &str) -> bool {
    let name = fold_text(name);
    hints.split(' ').any(|hint| name.starts_with(hint) || name.ends_with(hint))
}

fn list_named_kinds(path: &Path) -> Vec<&'static str> {
    let file = path.file_stem().unwrap_or_default().to_string_lossy();
    let words = split_words(&file);
    let is_named = |known| words.iter().any(|word| has_word(known, word.trim_end_matches('s')));
    let mut kinds: Vec<_> =
        FILE_WORDS.iter().filter(|(_, known)| is_named(known)).map(|(kind, _)| *kind).collect();
    if kinds.is_empty() && has_hint("views clicks pageview", &file) && !file.contains("review") {
        kinds.push("view");
    }
    kinds
}

/// Weighs the hints: a column with a role and the file's name are strong ones, and the name of another column is weak.
pub(super) fn imply_kind(path: &Path, table: &Table, columns: &ColumnMap) -> ImpliedKind {
    let named = list_named_kinds(path);
    let by_column = |kind, column: &str, rival| ImpliedKind {
        kind,
        cause: format!("of the column `{column}`"),
        rival,
    };
    let by_file = |kind, rival| ImpliedKind { kind, cause: "of the file's name".to_owned(), rival };

    if let Some(role) = [Quantity, Order, Progress].into_iter().find(|it| columns.has_role(*it)) {
        // A cart has quantities too, and a view of a video is a play.
        if named == ["cart"] && role == Quantity && !columns.has_role(Order) {
            return by_file("cart", None);
        }
        let kind = if role == Progress { "play" } else { "purchase" };
        let agrees = named.contains(&kind) || (kind == "play" && named.contains(&"view"));
        let rival = named.first().copied().filter(|_| !agrees);
        return by_column(kind, columns.name_of(table, role), rival);
    }

    let hints = [("play", PLAY_HINTS), ("purchase", PURCHASE_HINTS)];
    for (kind, words) in hints {
        if let Some(column) = table.names.iter().find(|name| has_hint(words, name))
            && (named.is_empty() || named.contains(&kind))
        {
            return by_column(kind, column, None);
        }
    }
    if let [kind, others @ ..] = named.as_slice() {
        return by_file(kind, others.first().copied());
    }
    let file = path.file_stem().unwrap_or_default().to_string_lossy();
    match hints.iter().find(|(_, words)| has_hint(words, &file)) {
        Some((kind, _)) => by_file(kind, None),
        None => {
            ImpliedKind { kind: "view", cause: "no column names a kind".to_owned(), rival: None }
        }
    }
}
