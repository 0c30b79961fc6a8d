//! The limits that several crates share: the largest sizes of ids, requests and items, and a few lifetimes.
//!
//! A limit or timeout that only one module needs stands in that module.

/// Bytes of a jurisdiction's id.
pub const JURISDICTION_BYTES_MAX: usize = 32;
/// Bytes of a domain, region, node or cluster name.
pub const LABEL_BYTES_MAX: usize = 48;
/// Bytes of an item's id.
pub const ITEM_ID_BYTES_MAX: usize = 128;
/// Bytes of a token's `sub`.
pub const SUBJECT_BYTES_MAX: usize = 128;
/// Bytes of a token's `iss`.
pub const ISSUER_BYTES_MAX: usize = 256;
/// Bytes of an event's id.
pub const EVENT_ID_BYTES_MAX: usize = 128;
/// Bytes of the answer's id in an event.
pub const LOG_ID_BYTES_MAX: usize = 320;
/// The most items of an order that make pairs. Their number grows with its square.
pub const ORDER_LINES_MAX: usize = 50;
/// The highest price of one piece.
pub const PRICE_MAX: f64 = 1e9;
/// The most pieces of one purchase.
pub const QUANTITY_MAX: u32 = 100_000;
/// Hash buckets over which a domain's users are spread.
pub const USER_SLOTS: u16 = 4096;
/// Items of a slate.
pub const SLATE_ITEMS_MAX: u32 = 1000;
/// Items of a slate when the request names no limit.
pub const SLATE_ITEMS_DEFAULT: u32 = 20;
/// Items that one request may name in `session`.
pub const SESSION_ITEMS_MAX: usize = 200;
/// Items that one request may name in `exclude`.
pub const EXCLUDE_ITEMS_MAX: usize = 1000;
/// Values in one list of a filter.
pub const FILTER_VALUES_MAX: usize = 256;
/// Attributes that one filter may name.
pub const FILTER_ATTRIBUTES_MAX: usize = 32;
/// Items that one request may name in `context.items`.
pub const CART_ITEMS_MAX: usize = 50;
/// Bytes of `context.query`.
pub const QUERY_BYTES_MAX: usize = 512;
/// Items of all pages of one list.
pub const PAGED_ITEMS_MAX: usize = 10_000;
/// Pins of one named row. The same limit holds for its boosts.
pub const PROMOTIONS_MAX: usize = 100;
/// Events of one request.
pub const EVENTS_MAX: usize = 1000;
/// Requests of one batch.
pub const BATCH_LISTS_MAX: usize = 1000;
/// The most requests in one batch of events.
pub const BATCH_ENTRIES_MAX: usize = 1000;
/// Items of all lists of one batch.
pub const BATCH_LIST_ITEMS_MAX: u32 = 50_000;
/// Days of one report.
pub const REPORT_DAYS_MAX: u32 = 400;
/// Bytes of a request body.
pub const BODY_BYTES_MAX: usize = 1 << 20;
/// Bytes of an upload of items.
pub const ITEMS_BODY_BYTES_MAX: usize = 64 << 20;
/// Items that a router sends to a node at once. They stay far below the size of a frame.
pub const BATCH_ITEMS_MAX: usize = 200;
/// Changes of items that a router sends to a node at once.
pub const BATCH_PATCHES_MAX: usize = 500;
/// Bytes of one item's line. JSON takes more room than the stored item.
pub const ITEM_LINE_BYTES_MAX: usize = 1 << 20;
/// Bytes of a stored item with its SKUs.
pub const ITEM_BYTES_MAX: usize = 512 << 10;
/// Bytes of a title or creator.
pub const TITLE_BYTES_MAX: usize = 1024;
/// Categories of one item. The same limit holds for each kind of a user's interests.
pub const CATEGORIES_MAX: usize = 64;
/// Bytes of one category, language or attribute key.
pub const CATEGORY_BYTES_MAX: usize = 128;
/// Attributes of one item.
pub const ATTRIBUTES_MAX: usize = 128;
/// Bytes of one text in an attribute.
pub const ATTRIBUTE_BYTES_MAX: usize = 2048;
/// Texts of one attribute.
pub const ATTRIBUTE_TEXTS_MAX: usize = 256;
/// Bytes of an item's description.
pub const DESCRIPTION_BYTES_MAX: usize = 16 << 10;
/// SKUs of one item.
pub const SKUS_MAX: usize = 2048;
/// Former ids that one item names, and items in a chain of former ids.
pub const FORMER_IDS_MAX: usize = 64;
/// Dimensions of an item vector.
pub const VECTOR_DIMENSIONS_MAX: usize = 4096;
/// Popular items that follow the counters within seconds. The others follow the domain's lists.
pub const LEADING_POPULAR_ITEMS_MAX: usize = 1000;
/// Items that one user may block.
pub const BLOCKED_ITEMS_MAX: usize = 10_000;
/// Bytes of one value in the applied state. Larger values are split or refused.
pub const VALUE_BYTES_MAX: usize = 64 << 10;
/// The time for which a receipt proves that a user consented, in milliseconds.
pub const RECEIPT_LIFE_MS: i64 = 10 * 60 * 1000;
/// The longest lifetime of a token, in seconds.
pub const TOKEN_LIFE_S_MAX: u64 = 3600;
/// The requests a second that each router takes from a server key, unless the key has its own quota.
pub const KEY_QUOTA_DEFAULT: u32 = 1000;
/// The longest time that a read with a revision waits for the replica, in milliseconds.
pub const REVISION_WAIT_MS_MAX: u64 = 1000;
/// The largest clock difference at which a node counts as ready, in milliseconds.
pub const CLOCK_SKEW_MS_MAX: i64 = 2000;
/// The largest skew of a clock that counts as right, in milliseconds. The travel time of a hello counts as skew, so a
/// busy node must not look wrong. `/readyz` reports a fifth of it.
pub const RIGHT_CLOCK_SKEW_MS_MAX: i64 = 5 * CLOCK_SKEW_MS_MAX;
