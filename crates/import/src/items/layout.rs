//! The decisions about a file of items that must stand before its rows are joined.

use std::ops::ControlFlow;
use std::path::Path;

use jiff::Timestamp;

use super::attributes::{AttributeColumn, find_attribute_columns};
use super::children::ChildIndex;
use super::options::{OptionColumns, find_option_columns};
use super::prices::{DecimalSigns, list_sale_times};
use super::questions::{check_people, check_rival_columns};
use super::sorts::RecordSorts;
use super::stock::StockLayout;
use crate::ColumnRole::{self, *};
use crate::columns::{ColumnMap, DoubtfulColumn, FileContent, translate_item_name};
use crate::formats::{ColumnNaming, LISTING_COLUMN, MARKS_COLUMN, Table};
use crate::values::date_survey::{DateSurvey, TimeRules};
use crate::values::id::IdParser;
use crate::values::text::{fold_text, has_word};
use crate::values::time::parse_time;
use crate::{ReadError, ReadOptions};

/// The columns that make a file without titles a list of changes.
const CHANGING_ROLES: [ColumnRole; 11] =
    [Stock, Available, Hidden, Restricted, Price, MinAge, Adult, BarredIn, ExpiresAt, Image, Tags];
const DATE_ROLES: [ColumnRole; 5] = [PublishedAt, ExpiresAt, SaleStart, SaleEnd, SalePeriod];
/// The types by which shop programs tell how a product is stored or shipped.
const PROGRAM_TYPES: &str = "simple variable variation grouped external configurable bundle virtual downloadable physical digital vendormodel";

/// A table of items with the meanings of its columns.
pub(super) struct ItemLayout {
    pub(super) table: Table,
    pub(super) columns: ColumnMap,
    pub(super) doubtful_columns: Vec<DoubtfulColumn>,
    /// The columns that name a series. Its limits apply also where the file has no numbers of episodes.
    pub(super) series_columns: Vec<usize>,
    pub(super) ids: IdParser,
    pub(super) parent_ids: IdParser,
    pub(super) group_ids: IdParser,
    pub(super) sku_ids: IdParser,
    pub(super) options: Vec<OptionColumns>,
    pub(super) stock: StockLayout,
    pub(super) children: ChildIndex,
    /// Magento's column that is blank in a product's own row, and names a store in its translations.
    pub(super) store_view: Option<usize>,
    pub(super) sorts: RecordSorts,
    pub(super) attributes: Vec<AttributeColumn>,
    /// The column by which Etsy's prices must be divided.
    pub(super) price_divisor: Option<usize>,
    /// The column with the whole record of an item that a cluster has listed.
    pub(super) listing: Option<usize>,
    /// The column that says which of a list of attributes the shop shows.
    pub(super) marks: Option<usize>,
    /// Whether commas divide the categories under any name, as in WooCommerce's files.
    pub(super) has_category_lists: bool,
    pub(super) decimal_signs: DecimalSigns,
    pub(super) times: TimeRules,
    /// The time at which a sale must hold.
    pub(super) now: Timestamp,
    /// Whether the file has no titles, and only changes items, as a list of prices does.
    pub(super) is_partial: bool,
}

impl ItemLayout {
    pub(super) fn open(
        path: &Path,
        options: &ReadOptions,
        notes: &mut Vec<String>,
    ) -> Result<Self, ReadError> {
        let table = Table::open(path, FileContent::Items, options)?;
        let mut columns = ColumnMap::recognize(&table, FileContent::Items, &options.columns)?;
        columns.require_role(&table, Item, "name it with --column item=NAME")?;
        let sorts = RecordSorts::new(&table, &columns, options);
        let attributes = find_attribute_columns(&table, &options.attributes, notes)?;
        // The wrong file would overwrite titles and prices.
        let is_chosen = |role| options.is_chosen(role);
        let as_events = ColumnMap::recognize(&table, FileContent::Events, &[])?;
        if table.naming != ColumnNaming::Numbers
            && as_events.has_role(Person)
            && as_events.has_role(Item)
            && !is_chosen(Item)
            && !(sorts.is_mixed && columns.has_role(Title))
        {
            return Err(ReadError::EventsAsItems {
                column: as_events.name_of(&table, Person).to_owned(),
            });
        }
        if !sorts.is_mixed {
            check_people(&table, &columns, options)?;
        }
        check_rival_columns(&table, &columns, options)?;
        let is_partial = !(is_chosen(Title)
            || [Title, Category, Vector].iter().any(|role| columns.has_role(*role)));
        if is_partial
            && attributes.is_empty()
            && !CHANGING_ROLES.iter().any(|role| columns.has_role(*role))
        {
            columns.require_role(&table, Title, "name it with --column title=NAME, or store items without titles with --column title=")?;
        }
        let series_columns = columns.columns_of(Series).to_vec();
        settle_structure(&table, options, &mut columns);
        let stock = StockLayout::new(&table, options, &mut columns);
        let doubtful_columns = columns.find_doubtful_columns(
            &table,
            options,
            &|role| stock.is_role_read(&table, &columns, role),
            notes,
        )?;
        columns.propose_columns(&table, FileContent::Items, notes);
        let ids = IdParser::new(&table, &columns, Item, false);
        notes.extend(ids.to_note());
        let now = options.now.unwrap_or_else(Timestamp::now);
        let (children, dates) = survey_rows(&table, &columns, ids, now)?;
        let dated = DATE_ROLES.into_iter().find(|role| columns.has_role(*role));
        let times = dates.decide_rules(
            dated.map_or("", |role| columns.name_of(&table, role)),
            options,
            notes,
        )?;
        let locate =
            |wanted: &str| table.names.iter().position(|name| translate_item_name(name) == wanted);
        let store_view = locate("storeviewcode")
            .filter(|column| table.sample_values(*column).count() < table.sample.len());
        let options = find_option_columns(&table);
        Ok(Self {
            sorts,
            attributes,
            parent_ids: IdParser::new(&table, &columns, Parent, false),
            group_ids: IdParser::new(&table, &columns, Group, false),
            sku_ids: IdParser::new(&table, &columns, Sku, false),
            listing: table.names.iter().position(|name| name == LISTING_COLUMN),
            marks: table.names.iter().position(|name| name == MARKS_COLUMN),
            price_divisor: locate("pricedivisor"),
            has_category_lists: locate("visibilityincatalog").is_some(),
            decimal_signs: DecimalSigns::new(&table, &columns),
            table,
            columns,
            doubtful_columns,
            series_columns,
            ids,
            options,
            stock,
            children,
            store_view,
            times,
            now,
            is_partial,
        })
    }
}

/// Lets the values decide about the columns that describe a product's structure.
fn settle_structure(table: &Table, options: &ReadOptions, columns: &mut ColumnMap) {
    let has_only = |column, words| {
        let mut values = table.sample_values(column).peekable();
        values.peek().is_some()
            && values.all(|value| {
                has_word(words, &fold_text(value.split(',').next().unwrap_or_default()))
            })
    };
    if !options.is_chosen(ProductType)
        && columns.columns_of(ProductType).iter().all(|column| has_only(*column, PROGRAM_TYPES))
    {
        columns.remove_role(ProductType);
    }
    // A shop's `series` is a line of products, and its `season` is summer.
    let has_episodes = columns.has_role(Series) && columns.has_role(Episode);
    if !options.is_chosen(Series) && !has_episodes {
        for role in [Series, Season, Episode].into_iter().filter(|role| !options.is_chosen(*role)) {
            columns.remove_role(role);
        }
    }
    // In a table, `Children` or `Variations` can be a count. Its numbers would name other products.
    let has_counts =
        |column: &usize| table.sample_values(*column).all(|value| value.parse::<u8>().is_ok());
    if table.naming == ColumnNaming::Header
        && !options.is_chosen(Children)
        && columns.columns_of(Children).iter().all(has_counts)
    {
        columns.remove_role(Children);
    }
    for (column, name) in table.names.iter().enumerate() {
        if has_word("item itemtype", &translate_item_name(name))
            && has_only(column, "product variant sku image video rule")
        {
            columns.assign_if_free(RowType, column);
        }
    }
}

/// Collects the lists of variants and the dates. Any row can depend on those of a later one.
fn survey_rows(
    table: &Table,
    columns: &ColumnMap,
    ids: IdParser,
    now: Timestamp,
) -> Result<(ChildIndex, DateSurvey), ReadError> {
    let mut children = ChildIndex::default();
    let mut dates = DateSurvey::default();
    if !DATE_ROLES.iter().chain(&[Children]).any(|role| columns.has_role(*role)) {
        return Ok((children, dates));
    }
    table.scan_rows(&mut |line, cells| {
        if let Ok(cells) = cells
            && let Ok(id) = ids.parse_id(columns.read_value(cells, Item))
        {
            for list in columns.read_cells(cells, Children) {
                children.add_list(id, list);
            }
            let texts = [PublishedAt, ExpiresAt].map(|role| columns.read_value(cells, role));
            let times = texts.into_iter().flatten().filter_map(parse_time);
            // The order of day and month matters to a sale only if it decides whether the sale holds.
            let sale = list_sale_times(columns, cells).filter(|time| time.depends_on_order(now));
            for time in times.chain(sale) {
                dates.add_time(line, time);
            }
        }
        ControlFlow::Continue(())
    })?;
    Ok((children, dates))
}
