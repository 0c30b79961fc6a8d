//! Gives a field of its own to each fact that a product feed writes as a parameter or as a reference.

use std::collections::BTreeMap;

use super::UNREAD_RESTRICTION;
use super::nested::{DEPTH_MAX, NestedValue};
use crate::columns::fold_name;
use crate::values::text::has_word;
use crate::values::words::parse_flag;

/// The elements that hold a name and a value.
const PARAMETERS: &str =
    "param parameter attribute attr property feature field postmeta productdetail customattribute";
const WORDPRESS_MARKS: &str = "product_type product_visibility product_shipping_class post_format";
const CATEGORIES_MAX: usize = 50_000;
/// The most bytes of a category's id, parent and name.
const CATEGORY_BYTES_MAX: usize = 512;

/// The categories that a YML feed lists before its offers, by id.
#[derive(Default)]
pub(super) struct FeedCategories(BTreeMap<String, FeedCategory>);

struct FeedCategory {
    name: String,
    parent: String,
}

/// Returns the text of an element. Of several, the first counts.
fn read_text(value: &NestedValue) -> Option<&str> {
    match value {
        NestedValue::Text(text) | NestedValue::Number(text) => {
            Some(text.as_str()).filter(|text| !text.is_empty())
        }
        NestedValue::List(list) => read_text(list.first()?),
        NestedValue::Object(fields) => {
            read_text(&fields.iter().find(|(name, _)| name.is_empty())?.1)
        }
    }
}

/// Returns the text of an attribute or a child that has one of the folded `names`.
fn read_field<'a>(element: &'a NestedValue, names: &str) -> Option<&'a str> {
    let NestedValue::Object(fields) = element else { return None };
    read_text(&fields.iter().find(|(name, _)| has_word(names, &fold_name(name)))?.1)
}

/// Returns an element's name and value. `<param name="Age">18</param>` becomes `param.Age`.
pub(super) fn name_element(name: String, element: NestedValue) -> (String, NestedValue) {
    let folded = fold_name(&name);
    if has_word(PARAMETERS, &folded)
        && let Some(key) =
            read_field(&element, "name key paramname metakey attributename attributeid")
        && let Some(value) = read_field(&element, "value val metavalue attributevalue")
            .or_else(|| read_text(&element))
    {
        let parent = if folded == "field" { "fields" } else { "param" };
        return (format!("{parent}.{key}"), NestedValue::Text(value.to_owned()));
    }
    if folded == "age"
        && let Some((age, unit)) = read_text(&element).zip(read_field(&element, "unit"))
    {
        return (name, NestedValue::Text(format!("{age} {unit}")));
    }
    // WordPress writes each of its taxonomies as a category.
    if folded == "category"
        && let Some(taxonomy) = read_field(&element, "domain")
    {
        if taxonomy.ends_with("_tag") {
            return ("tags".to_owned(), element);
        }
        if taxonomy.starts_with("pa_") || has_word(WORDPRESS_MARKS, taxonomy) {
            return ("taxonomy".to_owned(), element);
        }
    }
    if name == UNREAD_RESTRICTION {
        let (name, text) = read_restriction(&element);
        return (name.to_owned(), NestedValue::Text(text));
    }
    // In Atom, only the link without a relation or with `alternate` leads to the page.
    if folded == "link"
        && let Some(relation) = read_field(&element, "rel").filter(|own| *own != "alternate")
    {
        return (format!("{name}.{relation}"), element);
    }
    (name, element)
}

/// Returns the column and the value of a restriction of Media RSS. The catalog has no list of allowed countries.
fn read_restriction(element: &NestedValue) -> (&'static str, String) {
    let read_attribute = |name| read_field(element, name).unwrap_or_default().trim().to_lowercase();
    let places = read_text(element).unwrap_or_default().to_uppercase();
    match (&*read_attribute("relationship"), &*read_attribute("type"), &*places) {
        // `sharing` is about embedding, and limits no viewer.
        (_, "sharing", _) | ("allow", _, "ALL") | ("deny", _, "NONE") => {
            (UNREAD_RESTRICTION, String::new())
        }
        ("allow", _, "NONE") | ("deny", _, "ALL") => ("hidden", "yes".to_owned()),
        ("deny", "country", _) => {
            ("barred_in", places.split_whitespace().collect::<Vec<_>>().join(","))
        }
        (relationship, sort, _) => (UNREAD_RESTRICTION, format!("{relationship} {sort}: {places}")),
    }
}

/// Turns a JSON list such as `"meta_data": [{"id": 3, "key": "min_age", "value": "18"}]` into fields.
pub(super) fn name_listed_parameters(fields: &mut [(String, NestedValue)]) {
    for (list_name, value) in fields {
        let NestedValue::List(list) = value else { continue };
        if !has_word(
            "attributes meta_data metafields custom_attributes params parameters",
            list_name,
        ) {
            continue;
        }
        for entry in list {
            let Some(key) = read_field(entry, "name key attributecode").map(str::to_owned) else {
                continue;
            };
            let is_shown =
                read_field(entry, "visible isvisible").filter(|_| list_name == "attributes");
            let mark = is_shown.map(|flag| format!("{}:{key}", parse_flag(flag) == Some(true)));
            if let NestedValue::Object(parts) = entry
                && let Some(at) =
                    parts.iter().position(|(name, _)| has_word("value values option options", name))
            {
                let (_, value) = parts.swap_remove(at);
                *parts = vec![(key, value)];
                parts.extend(mark.map(|mark| ("$marks".to_owned(), NestedValue::Text(mark))));
            }
        }
        if list_name != "attributes" {
            "param".clone_into(list_name);
        }
    }
}

impl FeedCategories {
    pub(super) fn add_category(&mut self, element: &NestedValue) {
        let parent = read_field(element, "parentid").unwrap_or_default();
        if let Some(id) = read_field(element, "id")
            && let Some(name) = read_text(element).or_else(|| read_field(element, "name"))
            && self.0.len() < CATEGORIES_MAX
            && id.len() + parent.len() + name.len() <= CATEGORY_BYTES_MAX
        {
            self.0.insert(
                id.to_owned(),
                FeedCategory { name: name.to_owned(), parent: parent.to_owned() },
            );
        }
    }

    /// Adds the path of a YML offer's category, its stock, and the title of an offer that has only a model.
    pub(super) fn complete_offer(&self, offer: &mut NestedValue) {
        let Some(id) = read_field(offer, "categoryid") else { return };
        let levels = std::iter::successors(self.0.get(id), |own| self.0.get(&own.parent));
        let mut path: Vec<_> = levels.take(DEPTH_MAX).map(|own| own.name.as_str()).collect();
        path.reverse();
        let mut added = vec![("category", path.join(" > "))];
        added.extend(read_field(offer, "count").map(|count| ("stock", count.to_owned())));
        if read_field(offer, "name title").is_none() && read_field(offer, "model").is_some() {
            let parts = ["typeprefix", "vendor", "model"]
                .into_iter()
                .filter_map(|part| read_field(offer, part));
            added.push(("name", parts.collect::<Vec<_>>().join(" ")));
        }
        if let NestedValue::Object(fields) = offer {
            added.retain(|(_, text)| !text.is_empty());
            fields.extend(
                added.into_iter().map(|(name, text)| (name.to_owned(), NestedValue::Text(text))),
            );
        }
    }
}
