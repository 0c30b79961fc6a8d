//! The domain's shop.

use bailiwick_proto::v1;

use super::*;

#[test]
fn a_shop_larger_than_a_row_is_replaced_whole_and_read_once() {
    let mut replica = UsersReplica::new();
    let mut cached = read::read_shop(&replica.reader(), None).unwrap();
    assert_eq!(*cached.shop, v1::Shop::default());
    for languages in [&["de", "de-at", "ja"][..], &["ja"]] {
        let own = v1::ShopTexts { texts: [("key".into(), "x".repeat(50_000))].into() };
        let texts = languages.iter().map(|tag| ((*tag).to_owned(), own.clone())).collect();
        let shop = v1::Shop { name: "Velo".into(), texts, ..Default::default() };
        replica.apply(replica.builder.encode_command(Change::Shop(shop.clone()), NOW)).unwrap();
        cached = read::read_shop(&replica.reader(), Some(&cached)).unwrap();
        assert_eq!(*cached.shop, shop);
        let again = read::read_shop(&replica.reader(), Some(&cached)).unwrap();
        assert!(Arc::ptr_eq(&again.shop, &cached.shop));
    }
}
