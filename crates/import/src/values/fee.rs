//! Lines of orders that are no products: postage, fees and corrections.

use super::text::{fold_text, has_word};

const FEE_WORDS: &str = "postage shipping delivery freight handling fee fees charges surcharge commission discount \
    adjustment tax vat versand versandkosten gebuhr gebuhren rabatt frais livraison remise envio descuento spedizione \
    sconto verzendkosten korting frete доставка 运费 送料 手数料";
/// Words that also name products, such as a carriage or a manual.
const VAGUE_WORDS: &str = "carriage manual samples adjust charge packing packaging porto";
const QUALIFIERS: &str = "and standard express next day flat rate free international bank card payment service sales \
    cost costs und de di port gastos spese";
/// A shop numbers its products if this share of its ids begins with a digit.
const NUMBERED_PERCENT_MIN: usize = 95;

/// Tells fees from products, by their titles and by the form of a shop's ids.
#[derive(Debug, Clone, Copy)]
pub struct FeeDetector {
    has_numbered_products: bool,
}

impl FeeDetector {
    /// Learns the form of the ids. Each must come once.
    pub fn from_ids<'a>(ids: impl ExactSizeIterator<Item = &'a str>) -> Self {
        let count = ids.len();
        let numbered = ids.filter(|id| id.starts_with(char::is_numeric)).count();
        Self { has_numbered_products: numbered * 100 >= count * NUMBERED_PERCENT_MIN }
    }

    /// Returns whether the title names only a fee. For a code such as `POST` among numbers, one word is enough, or no title.
    pub fn is_fee(self, id: &str, title: Option<&str>) -> bool {
        let words = title.unwrap_or(id).split(|letter: char| !letter.is_alphanumeric());
        let words: Vec<_> = words.filter(|word| !word.is_empty()).map(fold_text).collect();
        let has_any = |list: &str| words.iter().any(|word| has_word(list, word));
        let is_code = !id.starts_with(char::is_numeric) && id.matches(char::is_numeric).count() < 2;
        if self.has_numbered_products && is_code {
            return title.is_none() || has_any(FEE_WORDS) || has_any(VAGUE_WORDS);
        }
        let lists = [FEE_WORDS, VAGUE_WORDS, QUALIFIERS];
        has_any(FEE_WORDS) && words.iter().all(|word| lists.iter().any(|list| has_word(list, word)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn postage_is_a_fee_and_a_shipping_box_is_a_product() {
        let numbered = FeeDetector::from_ids(["1001", "1002B"].into_iter());
        let named = FeeDetector::from_ids(["tent", "1001"].into_iter());
        for (shop, id, title, is_fee) in [
            (named, "s", Some("Shipping & Handling"), true),
            (named, "versandkosten", None, true),
            (named, "box", Some("Shipping box"), false),
            (named, "doll", Some("Kleine Fee"), false),
            (named, "tent", None, false),
            (named, "tent", Some("⛺"), false),
            (numbered, "POST", None, true),
            (numbered, "WEB", Some("Web shop postage"), true),
            (numbered, "BAG", Some("Party bag"), false),
            (numbered, "1003", Some("Carriage clock"), false),
        ] {
            assert_eq!(shop.is_fee(id, title), is_fee, "{id} {title:?}");
        }
    }
}
