//! Joins the rows of one product, and finds a product by the SKU of a variant.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The items that SKUs and the ids of variants stand for.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct VariantIndex {
    aliases: BTreeMap<String, String>,
    /// The SKUs that are also the id of another item. They count only in a column of SKUs.
    ambiguous_skus: BTreeMap<String, String>,
}

impl VariantIndex {
    /// Returns whether no item has a further id.
    pub fn is_empty(&self) -> bool {
        self.aliases.is_empty() && self.ambiguous_skus.is_empty()
    }

    /// Returns each further id that is no item's own, with its item.
    pub fn list_aliases(&self) -> impl Iterator<Item = (&String, &String)> {
        self.aliases.iter()
    }

    /// Returns the item that an id stands for. `is_sku` says that the id is known to be a SKU.
    pub fn find_item(&self, id: &str, is_sku: bool) -> Option<&str> {
        if is_sku && let Some(item) = self.ambiguous_skus.get(id) {
            return Some(item);
        }
        self.aliases.get(id).map(String::as_str)
    }
}

/// The facts of a row that matter to other rows.
#[derive(Default)]
pub(super) struct RowFacts {
    /// The number of the row. Lines don't tell rows apart, since JSON can have all in one.
    pub(super) number: u64,
    pub(super) id: String,
    pub(super) parent: Option<String>,
    /// The row's further ids. The catalog gets the first.
    pub(super) skus: Vec<String>,
    pub(super) has_title: bool,
    /// Whether the row is a further offer, and no repetition, if an earlier row has its id.
    pub(super) is_variant: bool,
    /// Whether the row is one size of a product that need not have a row of its own.
    pub(super) is_grouped: bool,
    /// False for a draft. `None` if the row does not say.
    pub(super) is_published: Option<bool>,
    /// Whose stock counts, if the row says so.
    pub(super) tracking: Option<StockTracking>,
    pub(super) image: Option<String>,
    pub(super) limits: ItemLimits,
    pub(super) offer: Offer,
}

/// The rows whose stock counts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StockTracking {
    Nothing,
    Product,
}

/// The limits on who sees an item. A product has those of all its rows.
#[derive(Clone, Default, PartialEq)]
pub(super) struct ItemLimits {
    pub(super) min_age: u32,
    pub(super) barred_in: Vec<String>,
    pub(super) sensitive: Vec<String>,
    pub(super) denies_sensitive: bool,
    /// The reason to think that there is a further limit.
    pub(super) doubt: Option<String>,
}

impl ItemLimits {
    fn add_limits(&mut self, other: Self) {
        self.min_age = self.min_age.max(other.min_age);
        self.denies_sensitive |= other.denies_sensitive;
        self.doubt = self.doubt.take().or(other.doubt);
        for (all, own) in
            [(&mut self.barred_in, other.barred_in), (&mut self.sensitive, other.sensitive)]
        {
            let new: Vec<_> = own.into_iter().filter(|text| !all.contains(text)).collect();
            all.extend(new);
        }
    }
}

/// One thing that can be bought: a variant, or a product without any.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Offer {
    pub(super) sku: Option<String>,
    /// `None` if the row does not say.
    pub(super) is_in_stock: Option<bool>,
    pub(super) price: Option<f64>,
    /// The price's currency, as a code of ISO 4217, if the file names it.
    pub(super) currency: Option<&'static str>,
    /// The price before a discount, if it is higher.
    pub(super) regular_price: Option<f64>,
    /// Pairs such as `size` and `M`. A name is empty where only the product's first row has it.
    pub(super) options: Vec<(String, String)>,
}

/// The rows of one item.
#[derive(Default)]
pub(super) struct ProductGroup {
    /// The first row with a title, or else the first row.
    pub(super) main_row: u64,
    has_title: bool,
    /// Whether any row is published. It counts for a product without a row of its own.
    pub(super) is_published: Option<bool>,
    tracking: Option<StockTracking>,
    pub(super) image: Option<String>,
    pub(super) limits: ItemLimits,
    /// The offers of the rows with the product's own id.
    own_offers: Vec<Offer>,
    /// The offers of the rows that name it as their parent or group.
    variant_offers: Vec<Offer>,
}

impl ProductGroup {
    /// Returns the offers. A product with variants has no stock of its own, and passes its price on to those without one.
    pub(super) fn list_offers(&self) -> Vec<Offer> {
        let mut offers = merge_offers(&self.own_offers);
        let own = offers.first().cloned().unwrap_or_default();
        let has_names =
            |offer: &&Offer| offer.options.first().is_some_and(|(name, _)| !name.is_empty());
        let named = self.own_offers.iter().find(has_names).map_or(&[][..], |offer| &offer.options);
        if !self.variant_offers.is_empty() {
            let has_stock = self.variant_offers.iter().any(|offer| offer.is_in_stock.is_some());
            let inherit = |offer: &Offer| Offer {
                price: offer.price.or(own.price),
                currency: offer.currency.or(own.currency),
                regular_price: if offer.price.is_some() {
                    offer.regular_price
                } else {
                    own.regular_price
                },
                is_in_stock: if has_stock { offer.is_in_stock } else { own.is_in_stock },
                ..offer.clone()
            };
            offers = merge_offers(&self.variant_offers).iter().map(inherit).collect();
        }
        for offer in &mut offers {
            match self.tracking {
                Some(StockTracking::Nothing) => offer.is_in_stock = Some(true),
                Some(StockTracking::Product) => offer.is_in_stock = own.is_in_stock,
                None => {}
            }
            for ((name, _), (first, _)) in
                offer.options.iter_mut().zip(named).filter(|(own, _)| own.0.is_empty())
            {
                name.clone_from(first);
            }
        }
        offers
    }

    /// Returns the product's own SKU, if only its variants can be bought.
    pub(super) fn parent_sku(&self) -> Option<&String> {
        if self.variant_offers.is_empty() {
            return None;
        }
        self.own_offers.first()?.sku.as_ref()
    }
}

/// Joins the offers of one SKU, such as its rows for several warehouses. It is in stock if any of them has it.
fn merge_offers(offers: &[Offer]) -> Vec<Offer> {
    let mut merged = Vec::<Offer>::new();
    let mut places = BTreeMap::new();
    for offer in offers {
        let place = offer.sku.as_ref().map(|sku| *places.entry(sku).or_insert(merged.len()));
        let Some(first) = place.and_then(|place| merged.get_mut(place)) else {
            merged.push(offer.clone());
            continue;
        };
        first.is_in_stock = first.is_in_stock.max(offer.is_in_stock);
        if offer.price.is_some_and(|price| first.price.is_none_or(|known| price < known)) {
            first.price = offer.price;
            first.regular_price = offer.regular_price;
        }
        first.options.extend_from_slice(&offer.options);
    }
    merged
}

/// All products of a file. A variant can stand anywhere, so their ids are held in memory.
#[derive(Default)]
pub(super) struct ProductGroups {
    products: BTreeMap<String, ProductGroup>,
    skus: BTreeMap<String, String>,
    variants: Vec<RowFacts>,
}

impl ProductGroups {
    pub(super) fn add_row(&mut self, row: RowFacts) {
        if row.parent.is_some() {
            return self.variants.push(row);
        }
        let group = self
            .products
            .entry(row.id.clone())
            .or_insert(ProductGroup { main_row: row.number, ..Default::default() });
        let is_repeated = row.has_title && group.has_title && !row.is_variant;
        if row.has_title && !group.has_title {
            group.main_row = row.number;
            group.has_title = true;
            group.image = row.image.clone().or(group.image.take());
        }
        group.is_published = group.is_published.max(row.is_published);
        group.tracking = group.tracking.or(row.tracking);
        group.image = group.image.take().or(row.image);
        group.limits.add_limits(row.limits);
        if row.offer != Offer::default() && !is_repeated {
            if row.is_grouped { &mut group.variant_offers } else { &mut group.own_offers }
                .push(row.offer);
        }
        for sku in row.skus {
            self.skus.entry(sku).or_insert_with(|| row.id.clone());
        }
    }

    /// Gives each variant to its parent, once all rows are known. `listed` has the variants that products name.
    pub(super) fn join_variants<'a>(&mut self, listed: impl Iterator<Item = (&'a str, Offer)>) {
        let mut rows = std::mem::take(&mut self.variants);
        let first_skus: BTreeMap<String, Option<String>> = rows
            .iter()
            .flat_map(|row| row.skus.iter().map(|sku| (sku.clone(), row.offer.sku.clone())))
            .collect();
        for (parent, mut offer) in listed {
            match offer.sku.as_ref().and_then(|name| first_skus.get(name)) {
                Some(sku) => offer.sku.clone_from(sku),
                // A bare id without a row is no SKU, and tells nothing of the product.
                None if offer.options.is_empty() => continue,
                None => {}
            }
            let parent = Some(parent.to_owned());
            let skus: Vec<_> = offer.sku.clone().into_iter().collect();
            rows.push(RowFacts { parent, skus, offer, ..RowFacts::default() });
        }
        for row in rows {
            if let Some(id) =
                row.parent.as_deref().and_then(|parent| self.find_parent(parent)).map(str::to_owned)
            {
                self.add_row(RowFacts {
                    id,
                    parent: None,
                    has_title: false,
                    is_grouped: true,
                    ..row
                });
            }
        }
    }

    /// Gives a product the limits of another too. Returns whether that changed them.
    pub(super) fn inherit_limits(&mut self, id: &str, from: &str) -> bool {
        let inherited = self.products.get(from).map(|group| group.limits.clone());
        let Some((group, inherited)) = self.products.get_mut(id).zip(inherited) else {
            return false;
        };
        let before = group.limits.clone();
        group.limits.add_limits(inherited);
        group.limits != before
    }

    /// Returns the ids of the products that may have a limit which is not understood.
    pub(super) fn list_doubtful(&self) -> impl Iterator<Item = &String> {
        self.products.iter().filter(|(_, group)| group.limits.doubt.is_some()).map(|(id, _)| id)
    }

    /// Returns whether a SKU stands for this item, and for no other.
    pub(super) fn is_sku_of(&self, sku: &str, item: &str) -> bool {
        sku == item
            || (!self.products.contains_key(sku)
                && self.skus.get(sku).is_some_and(|owner| owner == item))
    }

    /// Returns whether any row has this id.
    pub(super) fn has_id(&self, id: &str) -> bool {
        self.products.contains_key(id) || self.skus.contains_key(id)
    }

    /// Finds the item that `tee-v`, `44` or `id:44` names.
    pub(super) fn find_parent(&self, name: &str) -> Option<&str> {
        let by_id = || {
            self.products.get_key_value(name.strip_prefix("id:").unwrap_or(name)).map(|(id, _)| id)
        };
        self.skus.get(name).or_else(by_id).map(String::as_str)
    }

    pub(super) fn find_group(&self, id: &str) -> Option<&ProductGroup> {
        self.products.get(id)
    }

    pub(super) fn update_index(&self, index: &mut VariantIndex) {
        index.aliases.retain(|alias, _| !self.products.contains_key(alias));
        for (sku, item) in self.skus.iter().filter(|(sku, item)| sku != item) {
            let map = if self.products.contains_key(sku) {
                &mut index.ambiguous_skus
            } else {
                &mut index.aliases
            };
            map.insert(sku.clone(), item.clone());
        }
    }
}
