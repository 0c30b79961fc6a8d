//! The arguments of `bailiwick import`.

use std::path::{Path, PathBuf};

use bailiwick_cli_client::RouterArgs;
use bailiwick_core::limits::CATEGORY_BYTES_MAX;
use bailiwick_core::places::place_to_code;
use bailiwick_import::{
    AttributeChoice, ColumnChoice, DateOrder, KindChoice, RatingScale, ReadOptions, ReadProgress,
    parse_age_band, parse_currency,
};
use bailiwick_proto::validate::normalize_text;
use clap::{Args, Subcommand};
use encoding_rs::Encoding;
use jiff::tz::TimeZone;

use super::error::ImportError;
use super::feed::fetch_feed;
use super::upload::UploadBrowser;

const TOKEN_HELP: &str = "Token with the scope `import` for events, or `catalog:write` for items. Give one for each domain. \
    A development cluster needs none";

/// The subcommands of `bailiwick import`.
#[derive(Debug, Subcommand)]
pub(crate) enum ImportCommand {
    /// Import past orders, clicks, plays or ratings. The policy of each user's home jurisdiction decides what is
    /// stored.
    Events(Box<EventArgs>),
    /// Import a catalog. A field without a column stays as it is.
    Items(Box<ItemArgs>),
}

/// The arguments for a file of items.
#[derive(Debug, Args)]
pub(crate) struct ItemArgs {
    /// Replace whole items, so that a field without a column is cleared.
    #[arg(long)]
    pub(super) replace: bool,
    /// Hide the catalog's items that the file lacks. Give it only a full export.
    #[arg(long)]
    pub(super) hide_missing: bool,
    /// Let visitors see an attribute. A new one is private, unless cards show it or the file marks it as shown.
    #[arg(long, value_name = "NAME", value_parser = parse_attribute)]
    pub(super) public: Vec<String>,
    /// Name of the feed or supplier that the items come from. --hide-missing then hides only items of this source.
    #[arg(long, value_name = "NAME", value_parser = parse_source)]
    pub(super) source: Option<String>,
    /// Most items that --hide-missing may hide. The default is a fifth of the available items, and at least 3.
    #[arg(long, value_name = "ITEMS", requires = "hide_missing")]
    pub(super) hide_at_most: Option<u64>,
    #[command(flatten)]
    pub(super) common: FileArgs,
}

/// The arguments for any file.
#[derive(Debug, Args)]
#[command(mut_arg("token", |arg| arg.help(TOKEN_HELP)))]
pub(crate) struct FileArgs {
    /// CSV, TSV, JSON, XML, a spreadsheet or Parquet, also with gzip or zstd. It can be an https address. `-` is
    /// standard input.
    pub(super) file: PathBuf,
    /// Say what would be sent, and send nothing. It needs no cluster.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Print the summary as JSON. With --dry-run, print one object for each row before it.
    #[arg(long)]
    pub(super) json: bool,
    /// Name a column, as in person=user_id or item=2. `time=` reads no column as the time.
    #[arg(long = "column", value_name = "ROLE=COLUMN")]
    columns: Vec<ColumnChoice>,
    /// Keep a column of items as an attribute, as in city or place=City. Only --public shows a new one to visitors.
    #[arg(long = "attribute", value_name = "[NAME=]COLUMN")]
    attributes: Vec<AttributeChoice>,
    /// Read the first row as data.
    #[arg(long)]
    no_header: bool,
    /// Sheet of a workbook.
    #[arg(long)]
    sheet: Option<String>,
    /// Encoding other than UTF-8, UTF-16 and Windows-1252, for example shift_jis.
    #[arg(long, value_parser = parse_encoding)]
    encoding: Option<&'static Encoding>,
    /// Order in dates such as 03/04/2026: day-first or month-first.
    #[arg(long, value_name = "ORDER")]
    dates: Option<DateOrder>,
    /// Zone of times that name none, for example Europe/Berlin. The default is UTC.
    #[arg(long, value_name = "ZONE", value_parser = TimeZone::get)]
    time_zone: Option<TimeZone>,
    /// Send nothing before this line. An import that was stopped names it.
    #[arg(long, value_name = "LINE", default_value_t = 1, conflicts_with = "dry_run")]
    pub(super) from_line: u64,
    #[command(flatten)]
    pub(super) cluster: RouterArgs,
    /// The browser of an upload. It replaces the disk, the terminal and the flags of the cluster.
    #[arg(skip)]
    pub(super) browser: Option<UploadBrowser>,
}

/// The arguments for a file of events.
#[derive(Debug, Args)]
pub(crate) struct EventArgs {
    /// Jurisdiction where the users live, for example DE or US-CA. It applies to rows that name none.
    #[arg(long, value_parser = parse_home)]
    pub(super) home: Option<String>,
    /// Age band of the users, for example 18+. It applies to rows that name none.
    #[arg(long, value_parser = parse_age)]
    pub(super) age: Option<&'static str>,
    /// Name a kind, as in transaction=purchase or share=skip. A kind alone, as in `play`, applies to all other rows.
    #[arg(long = "kind", value_name = "[NAME=]KIND")]
    pub(super) kinds: Vec<KindChoice>,
    /// Lowest and highest rating of the file, as in 1..10.
    #[arg(long, value_name = "MIN..MAX", allow_hyphen_values = true)]
    pub(super) scale: Option<RatingScale>,
    /// Person of a file that names none, such as an answer of GET /v1/me/export.
    #[arg(long, value_name = "SUB")]
    pub(super) person: Option<String>,
    /// Name of the file's shop, if several shops use the same order numbers. Order 1001 becomes NAME:1001.
    #[arg(long, value_name = "NAME", value_parser = parse_shop)]
    pub(super) shop: Option<String>,
    /// Write the e-mail addresses that name people in lower case. This joins those that differ only in capitals.
    #[arg(long)]
    pub(super) lowercase_emails: bool,
    /// Currency of prices that name none, for example EUR.
    #[arg(long, value_name = "CODE", value_parser = parse_currency_code)]
    pub(super) currency: Option<&'static str>,
    /// Product export that tells which item each SKU belongs to. It is read, not imported.
    #[arg(long, value_name = "FILE")]
    pub(super) items: Option<PathBuf>,
    /// Add the items that the catalog lacks, with the titles that two customers share. The first token also needs `catalog:write`.
    #[arg(long)]
    pub(super) add_items: bool,
    /// Send nothing before this part of a large file. An import that was stopped names it.
    #[arg(long, value_name = "PART", default_value_t = 1, conflicts_with = "dry_run")]
    pub(super) from_part: u64,
    #[command(flatten)]
    pub(super) common: FileArgs,
}

impl FileArgs {
    /// Returns the options for the command's own file. It fetches a feed.
    pub(super) fn prepare_file(&self, progress: ReadProgress) -> Result<ReadOptions, ImportError> {
        Ok(ReadOptions {
            columns: self.columns.clone(),
            attributes: self.attributes.clone(),
            has_no_header: self.no_header,
            sheet: self.sheet.clone(),
            time_zone: self.time_zone.clone(),
            progress,
            ..self.prepare_other_file(&self.file)?
        })
    }

    /// Returns the options that hold for any file of the same shop. It fetches a feed.
    pub(super) fn prepare_other_file(&self, file: &Path) -> Result<ReadOptions, ImportError> {
        Ok(ReadOptions {
            encoding: self.encoding,
            date_order: self.dates,
            download: if self.browser.is_none() { fetch_feed(file)? } else { None },
            remote: self.browser.as_ref().map(UploadBrowser::open_upload),
            ..ReadOptions::default()
        })
    }
}

fn parse_encoding(label: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(label.as_bytes())
        .ok_or("write a name such as windows-1251, shift_jis or gbk")
}

fn parse_home(text: &str) -> Result<String, &'static str> {
    place_to_code(text, None).ok_or("write a code such as DE or US-CA")
}

fn parse_shop(text: &str) -> Result<String, &'static str> {
    let name = text.trim();
    if !(1..=64).contains(&name.len()) || name.contains(|c: char| c == ':' || c.is_control()) {
        return Err("write a name of 1 to 64 bytes without a colon, such as outlet");
    }
    Ok(name.to_owned())
}

fn parse_attribute(text: &str) -> Result<String, &'static str> {
    let name = normalize_text(text.trim().to_owned());
    if !(1..=CATEGORY_BYTES_MAX).contains(&name.len()) || name.contains(char::is_control) {
        return Err("write a name of 1 to 128 bytes, such as material");
    }
    Ok(name)
}

fn parse_source(text: &str) -> Result<String, &'static str> {
    let name = text.trim();
    if !(1..=64).contains(&name.len()) || name.contains(char::is_control) {
        return Err("write a name of 1 to 64 bytes, such as partner");
    }
    Ok(normalize_text(name.to_owned()))
}

fn parse_currency_code(text: &str) -> Result<&'static str, &'static str> {
    parse_currency(text).ok_or("write a code of ISO 4217, such as EUR or USD")
}

fn parse_age(text: &str) -> Result<&'static str, &'static str> {
    parse_age_band(text).ok_or("write years, or a band such as 16-17, 18+ or unknown")
}
