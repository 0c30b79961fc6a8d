//! The meanings that a column can have.

use std::str::FromStr;

/// The things that the rows of a file stand for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileContent {
    Events,
    Items,
}

macro_rules! column_roles {
    ($($role:ident $name:literal $doc:literal,)*) => {
        /// The meaning of a column.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ColumnRole {
            $(#[doc = $doc] $role,)*
        }

        impl ColumnRole {
            pub(super) const ALL: &[Self] = &[$(Self::$role,)*];

            /// Returns the meaning as a sentence.
            pub fn describe_meaning(self) -> &'static str {
                match self {
                    $(Self::$role => $doc,)*
                }
            }

            /// Returns the name that `--column` takes.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$role => $name,)*
                }
            }
        }
    };
}

column_roles! {
    Person "person" "The id by which the shop's login knows the person.",
    Item "item" "The item's id.",
    Title "title" "The item's title.",
    Kind "kind" "The kind of an event.",
    Rating "rating" "The rating, on any scale.",
    Time "time" "The date, with or without the time of day.",
    Clock "clock" "The time of day, beside a date.",
    EventId "id" "The event's own id.",
    Order "order" "The order that a row belongs to.",
    Shop "shop" "The shop whose name is part of the order's number.",
    Quantity "quantity" "The number of pieces. A return has a negative one.",
    Returned "returned" "The number of pieces that were returned, refunded or cancelled.",
    Remaining "remaining" "The number of pieces that are left after returns.",
    TestOrder "test" "A flag that marks a test order.",
    LineTotal "total" "The price of all pieces of an order's line.",
    Currency "currency" "The currency of the prices.",
    Status "status" "The state of an order.",
    Cancelled "cancelled" "A time or a flag that marks a cancelled order.",
    Clicked "clicked" "A flag that tells a view from an impression.",
    Incognito "private" "A flag for an event of a private session.",
    Skipped "skipped" "A flag or a word that marks a skipped play.",
    PlayTime "played" "The length of a play.",
    Length "length" "The length of the played item.",
    Progress "progress" "The played share of the item, 0 to 1 or in percent.",
    Home "home" "The country where the person lives.",
    Region "region" "The state or province in that country.",
    Age "age" "The age in years, or the age band.",
    Consent "consent" "The consent to personalization.",
    Toggle "toggle" "The person's switch for personalization.",
    SensitiveConsent "sensitive_consent" "The consent to the use of sensitive attributes.",
    Advertising "advertising" "The person's switch for personalized advertising.",
    Notification "notification" "The person's switch for personalized notifications.",
    Category "category" "The item's categories.",
    Sku "sku" "A further id by which orders name the item.",
    Parent "parent" "The item of which this row is a variant, or the line of an order that it is a part of.",
    Children "children" "The variants of this row's item, which can have rows of their own.",
    Group "group" "The product that this row's item is a size or a color of.",
    RowType "row_type" "A word that tells products from the variants and pictures below them.",
    Available "available" "A flag or a word that says whether the item is on offer.",
    Hidden "hidden" "A flag that says that the item is not on offer.",
    Restricted "restricted" "A flag or a password that keeps a record from the public.",
    Stock "stock" "The number of pieces in stock.",
    Backorder "backorder" "A flag that says that the item sells without stock.",
    Tracking "tracking" "A word or a flag that says whose stock counts: the product's, the variants', or none.",
    Price "price" "The price of one piece.",
    RegularPrice "regular_price" "The price before a discount.",
    SaleStart "sale_start" "The time from which the sale price holds.",
    SaleEnd "sale_end" "The time until which the sale price holds.",
    SalePeriod "sale_period" "The start and the end of a sale, with a slash between them.",
    Image "image" "The address of a picture.",
    Link "link" "The address of the item's page.",
    Description "description" "A text about the item.",
    Tags "tags" "The item's tags.",
    ProductType "type" "The kind of thing, such as `Tent`.",
    Size "size" "The size, or a list of sizes.",
    Color "color" "The color, or a list of colors.",
    Creator "creator" "The author or the brand.",
    Language "language" "The item's language.",
    Origin "origin" "The item's country of origin.",
    PublishedAt "published_at" "The time or the year of publication.",
    ExpiresAt "expires_at" "The time from which the item is not shown.",
    MinAge "min_age" "The lowest age, in years.",
    Adult "adult" "A flag for a lowest age of 18.",
    BarredIn "barred_in" "The jurisdictions where the item may not be shown.",
    Sensitive "sensitive" "The sensitive attributes that an interest in the item reveals.",
    Vector "vector" "The item's vector.",
    EditorialRank "editorial_rank" "The position in the editorial list.",
    Series "series" "The series that the item is an episode of.",
    Season "season" "The number of the season.",
    Episode "episode" "The number of the episode, in its season or in the whole series.",
}

/// The caller's choice of a column, written as `person=user_id`, `person=1` or `time=`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ColumnChoice {
    /// The meaning.
    pub role: ColumnRole,
    /// The name or the number from 1. If it is empty, no column has this role.
    pub column: String,
}

impl FromStr for ColumnChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, column) = text.split_once('=').unwrap_or_default();
        let name = match name.trim() {
            "user" => "person",
            "value" => "rating",
            "at" | "timestamp" => "time",
            "age_band" => "age",
            name => name,
        };
        let role = ColumnRole::ALL.iter().find(|role| role.as_str() == name).ok_or_else(|| {
            let names: Vec<_> = ColumnRole::ALL.iter().map(|role| role.as_str()).collect();
            format!("write ROLE=COLUMN, with one of these roles: {}", names.join(", "))
        })?;
        Ok(Self { role: *role, column: column.trim().to_owned() })
    }
}
