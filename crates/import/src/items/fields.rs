//! Reads the fields of an item from its row.
//!
//! A field that limits who sees the item must be understood, or the item is left out and hidden. Other fields are left
//! out with a remark.

use std::collections::BTreeMap;

use csv::StringRecord;

use super::attributes::cell_to_value;
use super::categories::split_categories;
use super::variants::{ItemLimits, Offer, ProductGroup, RowFacts};
use super::{ItemLayout, ItemRow, ItemValue};
use crate::ColumnRole::{self, *};
use crate::RowReport;
use crate::columns::{AGE_LIMITS, translate_item_name};
use crate::formats::{LIST_SEPARATOR, RowCells};
use crate::values::age_limit::{is_age_label, parse_age_limit};
use crate::values::id::{IdParser, unwrap_id};
use crate::values::number::parse_number;
use crate::values::text::{
    fold_text, has_word, is_email_address, present_value, to_plain_line, to_plain_text,
};
use crate::values::time::{parse_time, parse_year};
use crate::values::words::{parse_flag, parse_language};

/// The start of the names of columns that become attributes.
pub(super) const ATTRIBUTE_PREFIX: &str = "attributes.";
/// The names of creators that are brands.
const BRAND_NAMES: &str = "brand brandname vendor manufacturer manufacturername";
/// The start of a description says what a thing is. The rest would only fill the memory of each node.
const DESCRIPTION_BYTES_MAX: usize = 2048;
/// The numbers of one season. Episode 3 of season 2 becomes 20,003.
const SEASON_EPISODES_MAX: f64 = 10_000.0;

impl ItemLayout {
    pub(super) fn read_values<'a>(
        &self,
        cells: &'a StringRecord,
        role: ColumnRole,
    ) -> impl Iterator<Item = &'a str> {
        self.columns
            .read_cells(cells, role)
            .flat_map(|cell| cell.split(LIST_SEPARATOR))
            .filter_map(present_value)
    }

    /// Returns the values of a role, each with the name of its column.
    pub(super) fn read_named_values<'a>(
        &'a self,
        cells: &'a StringRecord,
        role: ColumnRole,
    ) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.columns.columns_of(role).iter().filter_map(|column| {
            Some((present_value(cells.get(*column)?)?, self.table.column_name(*column)))
        })
    }

    /// Reads what a row tells about its product. `product` is the id of the last product above it.
    pub(super) fn read_facts(
        &self,
        number: u64,
        cells: &RowCells<'_>,
        product: &mut Option<String>,
    ) -> Result<RowFacts, String> {
        self.sorts.check_row(&self.columns, cells)?;
        let has_title = self.columns.read_cells(cells, Title).next().is_some();
        let image = self.read_address(cells, Image).and_then(Result::ok);
        let row_type =
            self.columns.read_value(cells, RowType).map(fold_text).filter(|own| own != "product");
        let own_id = self.ids.parse_id(self.columns.read_value(cells, Item));
        let find_other = |role, parser: IdParser| {
            self.columns
                .read_value(cells, role)
                .and_then(unwrap_id)
                .map(|id| parser.strip_fraction(id))
                .filter(|id| *id != "0" && own_id != Ok(id))
        };
        let parent = match &row_type {
            Some(_) => {
                Some(product.clone().ok_or("a variant or a picture without a product above it")?)
            }
            None => find_other(Parent, self.parent_ids)
                .filter(|_| self.sorts.can_be_variant(cells))
                .or_else(|| self.find_listing_parent(cells, own_id.as_ref().ok()?))
                .map(str::to_owned),
        };
        if row_type.as_ref().is_some_and(|own| !has_word("variant sku", own)) {
            return Ok(RowFacts { number, parent, image, ..RowFacts::default() });
        }
        let group = if parent.is_none() { find_other(Group, self.group_ids) } else { None };
        if row_type.is_none() {
            *product = own_id.as_ref().ok().map(|id| (*id).to_owned());
        }
        let id = own_id?;
        if !has_title && crate::values::words::is_sum_label(id) {
            return Err("a sum, not an item".to_owned());
        }
        if self.store_view.and_then(|column| present_value(cells.get(column)?)).is_some() {
            let id = id.to_owned();
            return Ok(RowFacts { number, id, parent, is_variant: true, ..RowFacts::default() });
        }
        let skus = self.read_values(cells, Sku).filter_map(unwrap_id);
        let mut skus: Vec<_> = skus.map(|id| self.sku_ids.strip_fraction(id).to_owned()).collect();
        // Below a row type, variants are numbered apart from products.
        match (group, &parent) {
            (Some(_), _) => skus.insert(0, id.to_owned()),
            (None, Some(_)) if row_type.is_none() => skus.push(id.to_owned()),
            _ => {}
        }
        let mut offer = self.read_offer(cells, skus.first())?;
        if group.is_some() || parent.is_some() {
            // A status that is not understood becomes a doubt among the limits.
            let is_published = self.read_publication(cells, true).unwrap_or(Some(false));
            offer.is_in_stock = offer.is_in_stock.into_iter().chain(is_published).min();
            // A variant that is private or a draft gives its product no price, option or stock.
            if self.is_restricted(cells) && offer.is_in_stock != Some(false) {
                offer = Offer::default();
            } else if self.read_status(cells, true) == Some(false) {
                offer = Offer { sku: offer.sku, is_in_stock: Some(false), ..Offer::default() };
            }
        }
        Ok(RowFacts {
            number,
            id: group.unwrap_or(id).to_owned(),
            parent,
            is_variant: !skus.is_empty() || self.stock.is_variant_row(&offer),
            skus,
            has_title,
            is_grouped: group.is_some(),
            is_published: self.read_status(cells, group.is_some()),
            tracking: self.read_product_tracking(cells),
            image,
            limits: self.read_limits(cells),
            offer,
        })
    }

    /// Returns the product that lists this row among its variants, by id or by SKU.
    fn find_listing_parent(&self, cells: &StringRecord, id: &str) -> Option<&str> {
        let mut names = [id].into_iter().chain(self.read_values(cells, Sku).take(1));
        names.find_map(|name| self.children.find_parent(name)).filter(|parent| *parent != id)
    }

    /// Returns the highest age limit that a row names, also as an option.
    fn read_min_age(&self, cells: &StringRecord) -> Result<u32, String> {
        let mut min_age = 0;
        for role in [MinAge, Adult] {
            for (cell, name) in self.read_named_values(cells, role) {
                for text in cell.split(LIST_SEPARATOR) {
                    let years =
                        if role == Adult { parse_adult_flag(text) } else { parse_age_limit(text) };
                    let years = years.ok_or_else(|| {
                        format!("`{name}` is not understood as {}", role.as_str())
                    })?;
                    min_age = min_age.max(years);
                }
            }
        }
        for (name, text) in self.read_options(cells) {
            let english = translate_item_name(&name);
            // The option `Age` is often a size of children's clothes.
            let is_label = is_age_label(&text) || text == "18";
            if has_word(AGE_LIMITS, &english)
                || (is_label && has_word("age agerating agerestriction", &english))
            {
                let years = parse_age_limit(&text)
                    .ok_or_else(|| format!("the option `{name}` is not understood as min_age"))?;
                min_age = min_age.max(years);
            }
        }
        Ok(min_age)
    }

    fn read_limits(&self, cells: &StringRecord) -> ItemLimits {
        let list = |role| self.read_values(cells, role).flat_map(split_list).map(str::to_owned);
        let (min_age, doubt) = match self.read_min_age(cells) {
            Ok(min_age) => (min_age, self.find_doubt(cells, min_age)),
            Err(problem) => (0, Some(problem)),
        };
        ItemLimits {
            min_age,
            doubt,
            barred_in: list(BarredIn).collect(),
            sensitive: list(Sensitive).filter(|text| !is_denial(text)).collect(),
            denies_sensitive: self
                .columns
                .read_cells(cells, Sensitive)
                .map(str::trim)
                .any(is_denial),
        }
    }

    /// Returns the first address of a role. One with another scheme than HTTP could run a script in a page.
    fn read_address(
        &self,
        cells: &StringRecord,
        role: ColumnRole,
    ) -> Option<Result<String, String>> {
        let address = self.read_values(cells, role).next()?.split(", ").next()?;
        let scheme = address
            .split(['/', '?', '#'])
            .next()?
            .split_once(':')
            .map(|(scheme, _)| scheme.to_lowercase());
        Some(
            if scheme.is_none_or(|scheme| has_word("http https", &scheme))
                && !address.contains(char::is_control)
            {
                Ok(address.to_owned())
            } else {
                Err(format!("the {} is no address that begins with http or https", role.as_str()))
            },
        )
    }

    /// Returns the attributes of a product's main row. One whose cell is blank has no value.
    fn read_attributes(
        &self,
        cells: &StringRecord,
        group: &ProductGroup,
        link: Option<String>,
    ) -> BTreeMap<String, Option<ItemValue>> {
        let text = |role| self.read_values(cells, role).map(to_plain_text).next();
        let tags = self
            .read_values(cells, Tags)
            .flat_map(|cell| cell.split([',', ';', '|']))
            .map(to_plain_text);
        let tags: Vec<_> = tags.filter(|tag| !tag.is_empty()).collect();
        let has_brands =
            has_word(BRAND_NAMES, &translate_item_name(self.columns.name_of(&self.table, Creator)));
        let known = [
            (Image, group.image.clone().map(ItemValue::Text)),
            (Link, link.map(ItemValue::Text)),
            (Tags, (!tags.is_empty()).then_some(ItemValue::Texts(tags))),
            (ProductType, text(ProductType).map(ItemValue::Text)),
        ];
        let known = known.into_iter().filter(|(role, _)| self.columns.has_role(*role));
        let mut attributes: BTreeMap<_, _> =
            known.map(|(role, value)| (role.as_str().to_owned(), value)).collect();
        attributes.extend(
            has_brands.then(|| ("brand".to_owned(), self.read_creator(cells).map(ItemValue::Text))),
        );
        for (column, (name, cell)) in
            self.table.names.iter().zip(cells).enumerate().filter(|(_, (_, cell))| !cell.is_empty())
        {
            let is_offer = || {
                [Price, RegularPrice, Size, Color, Image, Link, Tags]
                    .iter()
                    .any(|role| self.columns.columns_of(*role).contains(&column))
            };
            let Some(name) = name.strip_prefix(ATTRIBUTE_PREFIX) else { continue };
            if is_offer() || self.marks == Some(column) {
                continue;
            }
            let name = name.trim_start_matches("param.").to_owned();
            attributes.insert(name, Some(cell_to_value(cell)));
        }
        attributes.extend(self.attributes.iter().map(|it| (it.name.clone(), it.read_value(cells))));
        attributes
    }

    fn read_creator(&self, cells: &StringRecord) -> Option<String> {
        let mut names =
            self.read_values(cells, Creator).map(|it| to_plain_text(&strip_addresses(it)));
        names.find(|name| !name.is_empty())
    }

    fn parse_field<T>(
        &self,
        cells: &StringRecord,
        role: ColumnRole,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, String> {
        let field = self.read_named_values(cells, role).next();
        field
            .map(|(text, name)| {
                parse(text)
                    .ok_or_else(|| format!("`{name}` is not understood as {}", role.as_str()))
            })
            .transpose()
    }

    fn read_episode(&self, cells: &StringRecord) -> Result<Option<f64>, String> {
        let season = self.parse_field(cells, Season, parse_place)?.unwrap_or(0.0);
        let episode = self.parse_field(cells, Episode, parse_place)?;
        Ok(episode.map(|episode| season * SEASON_EPISODES_MAX + episode))
    }

    pub(super) fn read_item(
        &self,
        line: u64,
        facts: RowFacts,
        group: &ProductGroup,
        cells: &StringRecord,
        remarks: &mut RowReport,
    ) -> Result<ItemRow, String> {
        let parse_instant = |text: &str| {
            Some(
                self.times
                    .resolve_time(parse_year(text).or_else(|| parse_time(text))?)?
                    .to_string(),
            )
        };
        let mut or_remark = |field: Result<Option<String>, String>| {
            field
                .inspect_err(|reason| remarks.add_row(line, &format!("{reason}, and is left out")))
                .unwrap_or_default()
        };
        or_remark(self.read_address(cells, Image).transpose());
        let link = or_remark(self.read_address(cells, Link).transpose());
        let is_listed = if facts.is_grouped { None } else { self.read_publication(cells, false)? };
        let description =
            self.read_values(cells, Description).next().map(|text| text.replace("\\n", " "));
        let mut categories = self.read_named_values(cells, Category).map(|(text, name)| {
            split_categories(text, if self.has_category_lists { "categories" } else { name })
        });
        let categories = categories.find(|own| !own.levels.is_empty()).unwrap_or_default();
        let title = self
            .columns
            .read_cells(cells, Title)
            .next()
            .and_then(|cell| cell.split(LIST_SEPARATOR).next());
        Ok(ItemRow {
            line,
            item: facts.id,
            title: title.map(to_plain_text).unwrap_or_default(),
            category: categories.levels,
            category_paths: categories.paths,
            description: description.map(|text| to_plain_line(&text, DESCRIPTION_BYTES_MAX)),
            available: is_listed != Some(false),
            is_listed,
            is_published: if facts.is_grouped { group.is_published } else { facts.is_published },
            is_hidden: false,
            skus: BTreeMap::new(),
            former_ids: Vec::new(),
            min_age: group.limits.min_age,
            sensitive: group.limits.sensitive.clone(),
            denies_sensitive: group.limits.denies_sensitive,
            barred_in: group.limits.barred_in.clone(),
            expires_at: self.parse_field(cells, ExpiresAt, parse_instant)?,
            vector: self.parse_field(cells, Vector, parse_vector)?.unwrap_or_default(),
            editorial_rank: self.parse_field(cells, EditorialRank, parse_whole)?,
            creator: self.read_creator(cells),
            language: or_remark(self.parse_field(cells, Language, parse_language)),
            series: self
                .read_values(cells, Series)
                .map(to_plain_text)
                .find(|name| !name.is_empty()),
            episode: self.read_episode(cells)?,
            origin: self.read_values(cells, Origin).next().map(str::to_owned),
            published_at: or_remark(self.parse_field(cells, PublishedAt, parse_instant)),
            attributes: self.read_attributes(cells, group, link),
        })
    }
}

/// Returns the name in `jo@example.org (Jo Doe)`, as RSS writes an author, and in `Jo Doe <jo@example.org>`.
fn strip_addresses(text: &str) -> String {
    let (addresses, words): (Vec<_>, Vec<_>) =
        text.split_whitespace().partition(|word| is_email_address(word));
    if addresses.is_empty() {
        return text.to_owned();
    }
    words.join(" ").trim_matches(['(', ')', '"', ',']).to_owned()
}

fn parse_adult_flag(text: &str) -> Option<u32> {
    let is_adult = match fold_text(text).as_str() {
        "clean" => false,
        "explicit" => true,
        _ => parse_flag(text)?,
    };
    Some(if is_adult { 18 } else { 0 })
}

fn parse_whole(text: &str) -> Option<u32> {
    parse_number(text.trim_start_matches(char::is_alphabetic).trim_end_matches('+'))
        .filter(|number| *number >= 0.0 && number.fract() == 0.0)
        .map(|number| number as u32)
}

/// Parses the number of a season or an episode, such as `3`, `E03` or `Season 2`.
fn parse_place(text: &str) -> Option<f64> {
    parse_number(text.trim_start_matches(char::is_alphabetic)).filter(|number| *number >= 0.0)
}

fn split_list(text: &str) -> impl Iterator<Item = &str> {
    text.split([LIST_SEPARATOR, ',', ';', '|', '[', ']', '"', '\''])
        .map(str::trim)
        .filter(|part| !part.is_empty())
}

fn parse_vector(text: &str) -> Option<Vec<f32>> {
    split_list(text)
        .flat_map(str::split_whitespace)
        .map(|part| part.parse().ok().filter(|number: &f32| number.is_finite()))
        .collect()
}

/// Returns whether a cell says that its list is empty.
fn is_denial(text: &str) -> bool {
    ["no", "none", "false", "0"].iter().any(|word| text.eq_ignore_ascii_case(word))
}
