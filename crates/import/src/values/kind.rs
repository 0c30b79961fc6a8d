//! The kinds of events, and the names that other programs give them.

use std::str::FromStr;

use super::text::{fold_text, has_word};

/// Each kind with its other names, folded and without [`FILLERS`].
const KINDS: [(&str, &str); 10] = [
    (
        "view",
        "viewed click clicked select open opened read visit seen pv detail detailview viewdetail detailsview pageview \
        pageviewed detailpageview ansicht angesehen aufruf klick vue consultation clic vista visita visualizacao просмотр 浏览 点击 閲覧",
    ),
    (
        "purchase",
        "purchased buy bought transaction order ordered ordercompleted completedorder orderplaced placedorder \
        checkoutcompleted purchasecomplete ecommercepurchase sale kauf gekauft bestellung achat commande compra pedido \
        acquisto aankoop zakup покупка 购买 購入",
    ),
    (
        "cart",
        "addtocart addedtocart addcart cartadd added basket addtobasket addedtobasket addtobag warenkorb \
        indenwarenkorb panier ajoutpanier ajoutaupanier carrito carrello carrinho корзина 加购",
    ),
    ("rate", "rated rating review reviewed bewertung bewertet"),
    (
        "like",
        "liked love fav favorite favourite favorited star bookmark save saved wishlist addtowishlist addedtowishlist \
        addtofavorites thumbsup upvote merkliste favori favorito 收藏",
    ),
    ("dislike", "disliked thumbsdown downvote notinterested"),
    (
        "play",
        "played listen listened watch watched stream streamed scrobble playbackstarted nextsong",
    ),
    ("impression", "shown viewlist listviewed"),
    ("follow", "followed subscribe subscribed"),
    ("block", "blocked"),
];
/// Words that add nothing to the name of an action, as in `Product Viewed`.
const FILLERS: [&str; 5] = ["product", "item", "content", "video", "article"];
/// Actions that name an item and give no event, each after the reason for the report.
const IGNORED_ACTIONS: [(&str, &str); 4] = [
    (
        "taken out of the cart",
        "removed remove removefromcart removedfromcart removefrombasket cartremove",
    ),
    (
        "refunded or cancelled",
        "refund refunded orderrefunded ordercancelled return returned cancel cancelled",
    ),
    ("taken back", "undo unlike unfollow unsubscribe removedfromwishlist removefromwishlist"),
    (
        "a step of the checkout, not yet a purchase",
        "checkout begincheckout checkoutstarted startedcheckout initiatecheckout \
        viewcart cartviewed addpaymentinfo addshippinginfo",
    ),
];

/// The meaning of a row's action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RowAction {
    /// An event of this kind.
    Event(&'static str),
    /// No event, for this reason.
    Ignore(&'static str),
}

pub(crate) fn parse_action(text: &str) -> Option<RowAction> {
    let word = FILLERS.iter().fold(fold_text(text), |word, filler| word.replace(filler, ""));
    let find = |table: &[(&'static str, &str)]| {
        let is_named = |first: &str, others: &str| {
            [&word, word.trim_end_matches('s')]
                .iter()
                .any(|word| first == *word || has_word(others, word))
        };
        table.iter().find(|(first, others)| is_named(first, others)).map(|(first, _)| *first)
    };
    find(&KINDS).map(RowAction::Event).or_else(|| find(&IGNORED_ACTIONS).map(RowAction::Ignore))
}

/// The caller's choice of a kind: `transaction=purchase`, `share=skip`, or `play` for all other rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KindChoice {
    /// The action in the file, or `None` for all.
    pub(crate) name: Option<String>,
    pub(crate) action: RowAction,
}

impl FromStr for KindChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, kind) = text
            .rsplit_once('=')
            .map_or((None, text), |(name, kind)| (Some(name.trim().to_lowercase()), kind));
        let kinds = KINDS.map(|(kind, _)| kind);
        let action = match kinds.into_iter().find(|known| known.eq_ignore_ascii_case(kind.trim())) {
            Some(kind) => RowAction::Event(kind),
            None if kind == "skip" => RowAction::Ignore("skipped by --kind"),
            None => {
                return Err(format!(
                    "write KIND or NAME=KIND, with one of: {}, skip",
                    kinds.join(", ")
                ));
            }
        };
        Ok(Self { name, action })
    }
}
