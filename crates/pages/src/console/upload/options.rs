//! The flags of `bailiwick import` that the page offers as fields.

use maud::{Markup, html};

use self::FieldInput::{Checkbox, Choice, Text};
use super::UploadKind;

enum FieldInput {
    /// A text, with an example.
    Text(&'static str),
    Choice(&'static [&'static str]),
    Checkbox,
}

struct OptionField {
    flag: &'static str,
    label: &'static str,
    input: FieldInput,
}

/// The fields that most files of orders need. They are always in view.
const BUYER_FIELDS: &[OptionField] = &[
    OptionField { flag: "home", label: "Users' country", input: Text("DE") },
    OptionField { flag: "age", label: "Users' age", input: Choice(&["18+", "16-17", "unknown"]) },
    OptionField { flag: "currency", label: "Currency", input: Text("EUR") },
];
const ORDER_FIELDS: &[OptionField] = &[
    OptionField { flag: "shop", label: "Shop's name", input: Text("outlet") },
    OptionField {
        flag: "kind",
        label: "Kinds of events",
        input: Text("sale=purchase, share=skip"),
    },
    OptionField { flag: "scale", label: "Scale of ratings", input: Text("1..10") },
    OptionField { flag: "person", label: "Person of all rows", input: Text("customer-7") },
    OptionField { flag: "add-items", label: "Add missing products", input: Checkbox },
    OptionField {
        flag: "lowercase-emails",
        label: "E-mail addresses in lower case",
        input: Checkbox,
    },
];
const PRODUCT_FIELDS: &[OptionField] =
    &[OptionField { flag: "public", label: "Public attributes", input: Text("material, weight") }];
const FILE_FIELDS: &[OptionField] = &[
    OptionField {
        flag: "dates",
        label: "Order of dates",
        input: Choice(&["day-first", "month-first"]),
    },
    OptionField { flag: "time-zone", label: "Time zone", input: Text("Europe/Berlin") },
    OptionField { flag: "encoding", label: "Encoding", input: Text("shift_jis") },
    OptionField { flag: "sheet", label: "Sheet", input: Text("Sheet2") },
    OptionField { flag: "no-header", label: "No header", input: Checkbox },
];

fn find_label(flag: &str) -> Option<&'static str> {
    if flag == "column" {
        return Some("Columns");
    }
    if flag == "attribute" {
        return Some("Attributes");
    }
    let mut fields =
        BUYER_FIELDS.iter().chain(ORDER_FIELDS).chain(PRODUCT_FIELDS).chain(FILE_FIELDS);
    fields.find(|field| field.flag == flag).map(|field| field.label)
}

/// Returns whether the page offers a flag. No such flag names a file or an address.
pub fn has_upload_option(flag: &str) -> bool {
    find_label(flag).is_some()
}

pub(super) fn render_options(kind: UploadKind) -> Markup {
    let has_orders = kind == UploadKind::Orders;
    html! {
        @if has_orders {
            (render_fields(BUYER_FIELDS))
            small { "These apply to the rows of the file that name none. The policy of each user's country decides what is stored." }
        }
        details {
            summary { "More options" }
            (render_fields(FILE_FIELDS))
            (render_fields(if has_orders { ORDER_FIELDS } else { PRODUCT_FIELDS }))
        }
    }
}

fn render_fields(fields: &[OptionField]) -> Markup {
    html! { .choices { @for field in fields { label {
        @match field.input {
            Text(example) => {
                (field.label) input name=(field.flag) placeholder={ "e.g. " (example) } autocomplete="off";
            }
            Choice(values) => { (field.label) select name=(field.flag) {
                option value="" { "As in the file" }
                @for value in values { option { (value) } }
            } }
            Checkbox => { input name=(field.flag) type="checkbox"; (field.label) }
        }
    } } } }
}

/// Renders a sentence of the import. Each flag in it becomes a button that leads to its field.
pub(super) fn render_advice(sentence: &str) -> Markup {
    let sentence =
        sentence.replace("`import items`", "step 1").replace("`import events`", "step 2");
    let sentence = sentence.replace('`', "\"");
    let mut parts = sentence.split("--");
    let start = parts.next().unwrap_or_default();
    html! {
        (start)
        @for part in parts {
            @let rest = part.trim_start_matches(|c: char| c.is_ascii_lowercase() || c == '-');
            @let flag = part.strip_suffix(rest).unwrap_or_default();
            @match find_label(flag) {
                Some(label) => { button type="button" data-field=(flag) { (label) } (rest) }
                None => { "--" (part) }
            }
        }
    }
}
