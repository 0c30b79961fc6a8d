//! Refuses a file in which a wrong guess would publish people or costs. Any visitor can read the catalog.

use crate::ColumnRole::{self, *};
use crate::columns::{ColumnMap, fold_name, has_name_word, translate_item_name, translate_name};
use crate::formats::{ColumnNaming, Table, list_names};
use crate::values::text::{has_word, is_email_address, present_value};
use crate::{FileContent, ReadError, ReadOptions};

/// The names of columns that only a person has.
const PERSONAL_NAMES: &str = "email emailaddress mail phone phonenumber telephone telefon mobile firstname lastname givenname \
    familyname surname vorname nachname prenom apellido apellidos cognome voornaam achternaam birthday birthdate dateofbirth \
    geburtsdatum iban passwordhash customername customerid customernumber kundennummer";
/// Words in the name of a price that the shop pays, or only its dealers.
const COST_WORDS: &str = "ek hek cost costs purchase purchasing buy buying wholesale dealer dealers supplier vendor trade \
    internal einkauf einkaufspreis handler achat compra coste costo custo acquisto inkoop zakupu закупка закупочная";
/// The roles of which visitors see one value. Most others join all their columns.
const SINGLE_ROLES: [ColumnRole; 8] =
    [Item, Title, Description, Creator, Link, Price, RegularPrice, Currency];

/// Fails if most rows describe a person, and nothing is on sale.
pub(super) fn check_people(
    table: &Table,
    columns: &ColumnMap,
    options: &ReadOptions,
) -> Result<(), ReadError> {
    let has_goods = columns.has_role(Price) || columns.has_role(Stock);
    if has_goods || options.is_chosen(Title) || options.is_chosen(RowType) {
        return Ok(());
    }
    let is_personal = |(column, name): &(usize, &str)| {
        let english = translate_name(name, FileContent::Events).unwrap_or_default();
        let has_personal_name =
            has_word(PERSONAL_NAMES, &fold_name(name)) || has_word(PERSONAL_NAMES, &english);
        // A feed's `author` and `owner.email` tell who made an item.
        let is_of_maker = columns.columns_of(Creator).contains(column)
            || (table.naming == ColumnNaming::Paths
                && has_name_word(name, "author owner contact editor"));
        let values = table.sample_values(*column);
        let count = values.filter(|text| has_personal_name || is_email_address(text)).count();
        !is_of_maker && count * 2 > table.sample.len()
    };
    match table.names.iter().enumerate().find(is_personal) {
        Some((_, name)) => {
            Err(ReadError::PeopleAsItems { column: list_names([name].into_iter(), 1) })
        }
        None => Ok(()),
    }
}

/// Fails if the names don't tell which column has a role, as with `Price (cost)` and `Price (retail)`.
pub(super) fn check_rival_columns(
    table: &Table,
    columns: &ColumnMap,
    options: &ReadOptions,
) -> Result<(), ReadError> {
    for role in SINGLE_ROLES.into_iter().filter(|role| !options.is_chosen(*role)) {
        let own = columns.columns_of(role);
        for &column in own {
            let mut others = (0..table.names.len()).filter(|other| {
                *other != column && (own.contains(other) || !columns.is_used(*other))
            });
            if let Some(other) = others.find(|other| are_rivals(table, column, *other)) {
                return Err(ReadError::AmbiguousRole {
                    role: role.as_str(),
                    one: name_column(table, column),
                    other: name_column(table, other),
                });
            }
            if matches!(role, Price | RegularPrice)
                && has_name_word(table.column_name(column), COST_WORDS)
            {
                return Err(ReadError::CostAsPrice {
                    role: role.as_str(),
                    column: name_column(table, column),
                });
            }
        }
    }
    Ok(())
}

/// Returns whether two names differ only in a remark or are both plain prices, while a row has different values in them.
fn are_rivals(table: &Table, one: usize, other: usize) -> bool {
    let names = [one, other].map(|column| table.column_name(column));
    let is_plain_price =
        |name| has_word("price sellingprice retailprice", &translate_item_name(name));
    // `title` and `g:title` are one field of a feed, in two vocabularies.
    let has_prefix =
        table.naming == ColumnNaming::Paths && names.iter().any(|name| name.contains(':'));
    let [first, second] = names;
    let are_alike =
        fold_name(first) == fold_name(second) || (is_plain_price(first) && is_plain_price(second));
    are_alike
        && !has_prefix
        && table.sample.iter().any(|cells| {
            let read = |column| cells.get(column).and_then(present_value);
            read(one).zip(read(other)).is_some_and(|(own, rival)| own != rival)
        })
}

/// Returns the text by which `--column` finds a column: its name, or its number if another has that name.
fn name_column(table: &Table, column: usize) -> String {
    let name = table.column_name(column);
    if table.names.iter().filter(|other| *other == name).count() > 1 {
        (column + 1).to_string()
    } else {
        list_names([name].into_iter(), 1)
    }
}
