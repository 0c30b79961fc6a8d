//! The values that the pages show.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::Jurisdiction;
use bailiwick_core::policy::{PackFile, PackSet};
use bailiwick_proto::token_scope::TokenScope;
use bailiwick_proto::v1;
use jiff::civil::Date;

/// The parameters of a page's address.
pub type PageQuery = BTreeMap<String, String>;

/// The law as a router knows it.
pub struct LawView {
    /// The packs, with the suspensions that hold.
    pub packs: PackSet,
    pub suspensions: Vec<v1::PolicySuspension>,
    /// The day, in UTC.
    pub today: Date,
    /// The router's place.
    pub location: Jurisdiction,
}

/// The person who is logged in.
#[derive(Clone, Default)]
pub struct StaffLogin {
    /// The name to show.
    pub name: String,
    /// The name under which the browser keeps this person's key.
    pub account: String,
    /// The person's handle in the ledger, if the login has come by an invitation.
    pub person: Option<String>,
    /// The secret that the page sends with each change.
    pub csrf_token: String,
    /// The address of `bailiwick dev`, for one of its made-up people.
    pub dev_site: Option<String>,
    /// The scopes of the login. A page offers only what they allow.
    pub scopes: BTreeSet<TokenScope>,
}

/// The common content of all pages behind the login.
pub struct StaffView {
    pub law: LawView,
    /// The ledger's report.
    pub status: v1::LawStatus,
    /// The keys that have come by an invitation, and that the ledger lacks.
    pub waiting_keys: Vec<v1::PolicyKey>,
    /// The reader.
    pub login: StaffLogin,
    /// Whether the installation serves videos or posts, so that pages speak of plays.
    pub is_feed: bool,
}

impl LawView {
    /// Returns the version of a pack that counts today, or else the first one to come.
    pub fn find_current(&self, pack: &str) -> Option<&PackFile> {
        let versions = || self.packs.packs().filter(|file| file.pack().as_str() == pack);
        let begun = versions().filter(|file| file.effective_from() <= self.today);
        let current = begun.max_by_key(|file| (file.effective_from(), file.version()));
        current.or_else(|| versions().min_by_key(|file| file.effective_from()))
    }

    /// Returns one version of each pack, by code.
    pub(super) fn list_places(&self) -> Vec<&PackFile> {
        let codes: BTreeSet<_> = self.packs.packs().map(PackFile::pack).collect();
        codes.into_iter().filter_map(|code| self.find_current(code.as_str())).collect()
    }
}

/// The labels of a shop, each with that of a feed.
const FEED_LABELS: [(&str, &str); 11] = [
    ("Selling", "Publishing"),
    ("Products", "Items"),
    ("Shop", "Company"),
    ("Find a product", "Find an item"),
    ("There are no products yet. ", "There are no items yet. "),
    ("Bought together", "Played together"),
    ("Goes with the cart", "Goes with a playlist"),
    ("1. Upload your products", "1. Upload your catalog"),
    ("2. Upload your orders", "2. Upload your plays"),
    ("products", "items"),
    ("orders", "plays"),
];

/// Returns a shop's label in the words of the installation's service.
pub(super) fn adapt_label(label: &str, is_feed: bool) -> &str {
    let found = FEED_LABELS.iter().find(|(of_shop, _)| is_feed && *of_shop == label);
    found.map_or(label, |(_, of_feed)| of_feed)
}

impl StaffView {
    pub(super) fn find_owner(&self, pack: &Jurisdiction) -> Option<&str> {
        self.status.packs.iter().find(|version| version.pack == pack.as_str())?.owner.as_deref()
    }

    pub(super) fn can_change(&self, pack: &Jurisdiction) -> bool {
        self.find_owner(pack) == Some(&self.status.domain)
    }

    pub(super) fn list_own_places(&self) -> Vec<&PackFile> {
        self.law.list_places().into_iter().filter(|file| self.can_change(file.pack())).collect()
    }

    /// Returns true if the draft may still be discarded. A stored version that waits for its day must be withdrawn.
    pub(super) fn is_open(&self, draft: &v1::PolicyDraft) -> bool {
        matches!(draft.state.as_str(), "draft" | "submitted" | "approved" | "scheduled")
            && self.status.packs.iter().all(|version| version.draft() != draft.id)
    }
}

/// Returns the version that `file` replaces on its first day.
pub fn find_base_version(versions: &[v1::PackVersion], file: &PackFile) -> Option<u32> {
    let first_day = file.effective_from().to_string();
    let others = versions
        .iter()
        .filter(|other| other.pack == file.pack().as_str() && other.state != "withdrawn");
    let earlier = others
        .filter(|other| (&other.effective_from, other.version) < (&first_day, file.version()));
    earlier.max_by_key(|other| (&other.effective_from, other.version)).map(|other| other.version)
}
