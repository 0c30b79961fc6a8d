//! Files of items.

mod access;
mod attributes;
mod categories;
mod children;
mod fields;
mod layout;
mod listing;
mod offers;
mod options;
mod plausibility;
mod prices;
mod questions;
mod series;
mod shown;
mod sorts;
mod stock;
mod variants;

pub use attributes::AttributeChoice;
pub use prices::REGULAR_PRICE;
pub use variants::VariantIndex;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::path::Path;

use serde::{Deserialize, Serialize, Serializer};

use self::layout::ItemLayout;
use self::options::OptionColumns;
use self::plausibility::CatalogSurvey;
use self::series::SeriesIndex;
use self::shown::AttributeMarks;
use self::variants::{ProductGroups, RowFacts};
use crate::ColumnRole::{self, *};
use crate::columns::UNREAD_NOTE;
use crate::formats::{ColumnNaming, LISTING_COLUMN, RowCells};
use crate::{Interpretation, ReadError, ReadOptions, ReadSummary, RowReport};

/// One item, with the fields of `PUT /v1/items`.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ItemRow {
    /// The first line of its row, from 1.
    pub line: u64,
    /// The id.
    pub item: String,
    /// The title as plain text.
    pub title: String,
    /// The description as plain text.
    pub description: Option<String>,
    /// The categories.
    pub category: Vec<String>,
    /// The paths that these are the levels of, such as `Men > Shoes`.
    #[serde(skip)]
    pub category_paths: Vec<String>,
    /// False for a draft, and for an item that is hidden or sold out.
    pub available: bool,
    /// The same, but true for an item whose SKUs say that it is sold out. It returns with any of them. `None` if the file
    /// does not say.
    #[serde(skip)]
    pub is_listed: Option<bool>,
    /// False for a draft or another item without a public page, which a sold-out one has. `None` if the file does not say.
    #[serde(skip)]
    pub is_published: Option<bool>,
    /// Whether staff have hidden the item. Only an export of the catalog says so.
    #[serde(skip)]
    pub is_hidden: bool,
    /// The SKUs.
    #[serde(serialize_with = "write_keys")]
    pub skus: BTreeMap<String, SkuRow>,
    /// The ids that the item had before. Only an export of the catalog has them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub former_ids: Vec<String>,
    /// The lowest age, in years.
    pub min_age: u32,
    /// The author or the brand.
    pub creator: Option<String>,
    /// The code of the language.
    pub language: Option<String>,
    /// The country of origin, as it is written.
    pub origin: Option<String>,
    /// The time of publication in RFC 3339.
    pub published_at: Option<String>,
    /// The end of the offer in RFC 3339.
    pub expires_at: Option<String>,
    /// The jurisdictions where the item may not be shown, as they are written.
    pub barred_in: Vec<String>,
    /// The sensitive attributes that an interest in the item reveals.
    pub sensitive: Vec<String>,
    /// Whether a cell says that the item is not sensitive. A blank one says nothing.
    #[serde(skip)]
    pub denies_sensitive: bool,
    pub vector: Vec<f32>,
    /// The price, the picture and the like, and the fields below `attributes`. A blank cell gives no value.
    #[serde(serialize_with = "write_present")]
    pub attributes: BTreeMap<String, Option<ItemValue>>,
    /// The position in the editorial list.
    pub editorial_rank: Option<u32>,
    /// The series that the item is an episode of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub series: Option<String>,
    /// The item's number in that series, through all seasons.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub episode: Option<f64>,
}

/// The value of an attribute.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum ItemValue {
    Text(String),
    Number(f64),
    /// A list of texts.
    Texts(Vec<String>),
}

/// One SKU of an item.
#[derive(Debug, Clone, PartialEq)]
pub struct SkuRow {
    /// Whether it is in stock. `None` if the file does not say.
    pub available: Option<bool>,
    /// Its options, and its price if the item's SKUs differ in that.
    pub attributes: BTreeMap<String, Option<ItemValue>>,
}

fn write_keys<S: Serializer>(
    skus: &BTreeMap<String, SkuRow>,
    writer: S,
) -> Result<S::Ok, S::Error> {
    writer.collect_seq(skus.keys())
}

fn write_present<S: Serializer>(
    values: &BTreeMap<String, Option<ItemValue>>,
    writer: S,
) -> Result<S::Ok, S::Error> {
    writer.collect_map(values.iter().filter(|(_, value)| value.is_some()))
}

/// A file of items that was checked to its end.
pub struct ItemFile {
    layout: ItemLayout,
    groups: ProductGroups,
    /// The ids of the rows that could not be read.
    unread_ids: BTreeSet<String>,
    /// The ids of the products of which the public may see no row, or whose limits are in doubt.
    restricted_ids: BTreeSet<String>,
    /// Those of them that nothing but a doubt restricts.
    doubtful_ids: BTreeSet<String>,
    marks: AttributeMarks,
    has_broken_end: bool,
    row_count: u64,
    notes: Vec<String>,
}

impl ItemFile {
    /// Opens a file, and reads it once to join variants with their products. The path `-` is standard input.
    ///
    /// # Errors
    /// [`ReadError`] if the file is damaged, holds no items, or can be read in two ways.
    pub fn open(path: &Path, options: &ReadOptions) -> Result<Self, ReadError> {
        let mut notes = Vec::new();
        let layout = ItemLayout::open(path, options, &mut notes)?;
        let mut groups = ProductGroups::default();
        let mut row_count = 0;
        let mut product = None;
        let mut ids = BTreeSet::new();
        let mut restricted_ids = BTreeSet::new();
        let mut public_groups = BTreeSet::new();
        let mut series = SeriesIndex::default();
        let mut marks = AttributeMarks::default();
        let mut has_broken_end = false;
        notes.extend(layout.table.scan_rows(&mut |_, cells| {
            row_count += 1;
            has_broken_end = cells.is_err();
            ids.extend(
                cells
                    .ok()
                    .and_then(|cells| layout.columns.read_value(cells, Item))
                    .map(str::to_owned),
            );
            if let Ok(cells) = cells
                && let Ok(mut facts) = layout.read_facts(row_count, cells, &mut product)
            {
                if facts.parent.is_none() && layout.is_restricted(cells) {
                    restricted_ids.insert(facts.id.clone());
                    // A public variant gives the product its texts.
                    facts.has_title = false;
                    facts.image = None;
                } else if facts.is_grouped {
                    public_groups.insert(facts.id.clone());
                }
                marks.add_row(&layout, cells);
                series.add_row(&layout, &facts.id, cells);
                groups.add_row(facts);
            }
            ControlFlow::Continue(())
        })?);
        groups.join_variants(layout.children.list_offers());
        restricted_ids.retain(|id| !public_groups.contains(id));
        let episodes = series.pass_limits(&mut groups, &mut restricted_ids);
        if episodes > 0 {
            notes.push(format!("{episodes} of the items take further limits from their series."));
        }
        let doubtful_ids: BTreeSet<_> =
            groups.list_doubtful().filter(|id| !restricted_ids.contains(*id)).cloned().collect();
        restricted_ids.extend(doubtful_ids.iter().cloned());
        ids.retain(|id| !groups.has_id(id));
        if !layout.columns.has_role(Title) {
            let effect = if layout.is_partial {
                "the file only changes known items"
            } else {
                "new items get none"
            };
            notes.push(format!("No column has a title, so {effect}."));
        }
        Ok(Self {
            layout,
            groups,
            unread_ids: ids,
            restricted_ids,
            doubtful_ids,
            marks,
            has_broken_end,
            row_count,
            notes,
        })
    }

    /// Returns the way in which the file is read.
    pub fn interpretation(&self) -> Interpretation {
        let ItemLayout { table, columns, options, attributes, .. } = &self.layout;
        let options = options.iter().flat_map(OptionColumns::list_columns);
        let options = options.chain(attributes.iter().map(|it| it.column));
        let options: Vec<_> = options.map(|column| table.column_name(column)).collect();
        let mut found = columns.to_interpretation(table, self.notes.clone(), |name| {
            name.starts_with(fields::ATTRIBUTE_PREFIX)
                || name == LISTING_COLUMN
                || options.contains(&name)
        });
        if found.notes.last().is_some_and(|note| note.starts_with(UNREAD_NOTE)) {
            found.notes.push("--attribute COLUMN keeps one of these as an attribute.".into());
        }
        found
    }

    /// Returns whether a column has this role.
    pub fn has_column(&self, role: ColumnRole) -> bool {
        self.layout.columns.has_role(role)
    }

    /// Returns whether each row has each column, so that a blank cell says "none". A record of JSON or XML may just
    /// lack a field.
    pub fn is_table(&self) -> bool {
        self.layout.table.naming != ColumnNaming::Paths
    }

    /// Returns whether the file has no titles, and only changes items, as a list of prices does.
    pub fn is_partial(&self) -> bool {
        self.layout.is_partial
    }

    /// Returns whether an attribute is meant for visitors: the file marks it as shown, or has no mark and cards show it.
    pub fn is_shown(&self, attribute: &str) -> bool {
        self.marks.is_shown(attribute)
    }

    /// Returns whether any row has this id or SKU.
    pub fn has_id(&self, id: &str) -> bool {
        self.groups.has_id(id) || self.unread_ids.contains(id)
    }

    /// Returns the ids of the records that the public may not see, or perhaps may not. They give no items, but may have been
    /// public before.
    pub fn restricted_ids(&self) -> &BTreeSet<String> {
        &self.restricted_ids
    }

    /// Returns whether nothing but a doubt restricts a product.
    pub fn is_only_doubtful(&self, id: &str) -> bool {
        self.doubtful_ids.contains(id)
    }

    /// Returns those of [`Self::restricted_ids`] that are private beyond doubt.
    pub fn list_private_ids(&self) -> impl Iterator<Item = &String> {
        self.restricted_ids.iter().filter(|id| self.find_doubt(id).is_none())
    }

    /// Returns whether the last row is incomplete, as in a file that was cut.
    pub fn has_broken_end(&self) -> bool {
        self.has_broken_end
    }

    /// Returns the number of rows, good and bad.
    pub fn row_count(&self) -> u64 {
        self.row_count
    }

    /// Adds the file's SKUs to `index`. They replace those of earlier files.
    pub fn update_variants(&self, index: &mut VariantIndex) {
        self.groups.update_index(index);
    }

    /// Calls `visit` with each item, in the order of the file, until it breaks.
    ///
    /// # Errors
    /// [`ReadError`] if the file can no longer be read.
    pub fn read_items(
        &self,
        mut visit: impl FnMut(ItemRow) -> ControlFlow<()>,
    ) -> Result<ReadSummary, ReadError> {
        let mut summary = ReadSummary::default();
        let mut remarks = RowReport::default();
        let mut survey = CatalogSurvey::default();
        let mut number = 0;
        let mut product = None;
        self.layout.table.scan_rows(&mut |line, cells| {
            number += 1;
            match cells.map_err(str::to_owned).and_then(|cells| {
                self.convert_row(
                    self.layout.read_facts(number, cells, &mut product)?,
                    line,
                    cells,
                    &mut remarks,
                )
            }) {
                Ok(Some(item)) => {
                    summary.items += 1;
                    survey.add_item(&item);
                    return visit(item);
                }
                Ok(None) => {
                    remarks.add_row(line, "a variant or a picture, joined with its product")
                }
                Err(reason) => summary.reported.add_row(line, &reason),
            }
            ControlFlow::Continue(())
        })?;
        let mut notes = survey.list_warnings();
        notes.extend(remarks.to_sentences());
        let doubt = self.groups.list_doubtful().find_map(|id| self.find_doubt(id)).cloned();
        Ok(ReadSummary { notes, doubt, ..summary })
    }

    fn find_doubt(&self, id: &str) -> Option<&String> {
        self.groups.find_group(id)?.limits.doubt.as_ref()
    }

    /// Returns `None` for a variant.
    fn convert_row(
        &self,
        facts: RowFacts,
        line: u64,
        cells: &RowCells<'_>,
        remarks: &mut RowReport,
    ) -> Result<Option<ItemRow>, String> {
        if facts.parent.is_none() && self.restricted_ids.contains(&facts.id) {
            if let Some(doubt) = self.find_doubt(&facts.id) {
                return Err(format!("left out, and hidden if the catalog has it, because {doubt}"));
            }
            return Err(
                "not public, so it is no item; if the catalog has it, it is hidden".to_owned()
            );
        }
        self.layout.check_price(line, cells, remarks);
        self.layout.check_stock(line, cells, remarks);
        if let Some(parent) = &facts.parent {
            self.groups.find_parent(parent).ok_or(
                "a variant whose product is not in the file; export both, or add --column parent=",
            )?;
            return Ok(None);
        }
        let group =
            self.groups.find_group(&facts.id).ok_or("the file changed while it was read")?;
        if group.main_row != facts.number {
            let is_variant =
                facts.is_variant || (!facts.has_title && self.layout.columns.has_role(Title));
            return if is_variant {
                Ok(None)
            } else {
                Err("an earlier row has the same item id, and that one counts".to_owned())
            };
        }
        let mut item = self.layout.read_item(line, facts, group, cells, remarks)?;
        self.layout.add_offers(&mut item, group, &self.groups, remarks);
        if !item.available {
            remarks.add_row(line, "a draft, hidden or sold out, so it is not recommended");
        }
        match self.layout.listing.and_then(|column| cells.get(column)) {
            Some(record) if !record.is_empty() => listing::restore_fields(item, record).map(Some),
            _ => Ok(Some(item)),
        }
    }
}
