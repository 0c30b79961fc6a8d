//! The values that the shop shows.

/// The whole shop window. It is one form, which every button posts.
#[derive(Debug, Clone, Default)]
pub struct ShopView {
    /// The URL of this page.
    pub address: String,
    /// The fields of that URL, as names and values.
    pub address_fields: Vec<(&'static str, String)>,
    /// The thing that the page is about.
    pub subject: PageSubject,
    /// The links to other pages.
    pub links: Vec<PageLink>,
    /// True if the page offers a filter on the price.
    pub has_prices: bool,
    /// True if the visitor looks as an imported customer, and so can't like or block.
    pub is_customer: bool,
    /// The hidden fields of the form, as names and values.
    pub hidden_fields: Vec<(&'static str, String)>,
    /// The people to choose from.
    pub people: Vec<ChoiceButton>,
    /// The places to choose from.
    pub places: Vec<ChoiceButton>,
    /// The answers to the question for consent.
    pub consents: Vec<ChoiceButton>,
    /// The settings that are on or off.
    pub switches: Vec<ChoiceButton>,
    /// The regions of the cluster.
    pub regions: Vec<RegionCard>,
    /// The sentences that tell the way of this page's request through the regions.
    pub request_path: String,
    /// The result of the residency audit, if the last click ran it.
    pub audit: Option<AuditResult>,
    /// The heading of the list.
    pub heading: String,
    /// A sentence on how the list was ranked.
    pub summary: String,
    /// The effect of the last click. Empty on a first visit.
    pub notice: String,
    /// The lists.
    pub rows: Vec<CardRow>,
    /// The label of `liked`, which says whether the ranking has read them.
    pub liked_label: &'static str,
    /// The newest items that the person liked.
    pub liked: Vec<ItemCard>,
    /// The items that the person blocked.
    pub blocked: Vec<ItemCard>,
    /// The steps of the decision. Empty if no region has answered.
    pub steps: Vec<LawStep>,
    /// The shell commands that ask for the same list.
    pub command: String,
    /// The decision in the answer, as JSON.
    pub decision_json: String,
    /// Credits, and sentences that say what is made up.
    pub footnotes: Vec<String>,
}

/// The thing that stands above a page's rows.
#[derive(Debug, Clone, Default)]
pub enum PageSubject {
    /// Nothing.
    #[default]
    Home,
    /// A product. Its button sends its id in the field `cart`.
    Product(Box<ProductDetails>),
    /// The items in the cart. Their buttons send their ids in the field `undo`.
    Cart(Vec<ItemCard>),
}

/// The head of a product page.
#[derive(Debug, Clone, Default)]
pub struct ProductDetails {
    /// The product.
    pub card: ItemCard,
    pub description: String,
    /// Names and values, such as those of its sizes.
    pub facts: Vec<(String, String)>,
    /// The URL of its page in the real shop.
    pub link: Option<String>,
    /// False if it is sold out or hidden.
    pub is_available: bool,
}

/// A region. Its switch sends its domain in the field `cut`, or in `restore` if it is cut off.
#[derive(Debug, Clone, Default)]
pub struct RegionCard {
    pub domain: String,
    pub name: String,
    pub node_count: usize,
    /// True if its nodes are stopped.
    pub is_cut: bool,
    /// The stops that the request made here, each with its number in the whole path.
    pub stops: Vec<(usize, &'static str)>,
    /// The person's data that it stores, such as "Lena's data".
    pub stored_data: Option<String>,
}

/// The result of the residency audit. Its button sends the field `audit`.
#[derive(Debug, Clone, Default)]
pub struct AuditResult {
    pub is_passed: bool,
    /// What the audit did, or why it did not run.
    pub summary: String,
    /// The leaks, and the parts that were not done.
    pub findings: Vec<String>,
}

/// A link to a page of the shop.
#[derive(Debug, Clone, Default)]
pub struct PageLink {
    /// The URL.
    pub address: String,
    pub label: String,
    /// True if it leads to this page.
    pub is_current: bool,
}

/// One list.
#[derive(Debug, Clone, Default)]
pub struct CardRow {
    /// The heading. Empty for the list of the home page.
    pub heading: &'static str,
    /// The ways in which the list is not what was asked for.
    pub notes: Vec<String>,
    /// The items.
    pub cards: Vec<ItemCard>,
}

/// A button that is on or off.
#[derive(Debug, Clone, Default)]
pub struct ChoiceButton {
    /// The name of the field that a click sends.
    pub field: &'static str,
    /// The value that a click sends.
    pub value: String,
    pub label: String,
    /// A second line below a person's name.
    pub detail: String,
    /// True if this is the present choice.
    pub is_on: bool,
}

/// An item. Its buttons send its id in the field `like`, `block` or `unblock`.
#[derive(Debug, Clone, Default)]
pub struct ItemCard {
    /// The id.
    pub item: String,
    pub title: String,
    /// The URL of its product page.
    pub address: String,
    /// The price, as it is shown.
    pub price: Option<String>,
    /// The narrowest category.
    pub category: String,
    /// The URL of a picture. Without one, the card shows the title's first letter.
    pub cover: Option<String>,
    /// The main reason why the item is in the list.
    pub reason: String,
    /// True if the last click brought the item into the list.
    pub is_new: bool,
}

/// One question that the law answers.
#[derive(Debug, Clone, Default)]
pub struct LawStep {
    pub question: &'static str,
    /// The answer in a few words.
    pub answer: String,
    /// The reason for the answer.
    pub detail: String,
    /// Kinds of data, each with whether the ranking may read it.
    pub signals: Vec<(String, bool)>,
    /// The provisions that the packs cite.
    pub citations: Vec<String>,
    /// True if this step holds something back.
    pub is_limiting: bool,
    /// True if the last click changed the answer.
    pub is_changed: bool,
}
