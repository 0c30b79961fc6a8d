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

fn change_shop(replica: &mut UsersReplica, shop: &v1::Shop, by: &str) -> Vec<(String, String)> {
    let change = v1::ShopChange { by: by.into(), ..Default::default() };
    let history = Some(v1::ShopHistory { changes: vec![change] });
    let command = Change::Shop(v1::Shop { history, ..shop.clone() });
    replica.apply(replica.builder.encode_command(command, NOW)).unwrap();
    assert_eq!(*read::read_shop(&replica.reader(), None).unwrap().shop, *shop);
    let changes = read::read_shop_history(&replica.reader()).unwrap().changes;
    changes.into_iter().map(|change| (change.by, change.fields.join(" "))).collect()
}

#[test]
fn the_history_names_who_changed_which_field_and_is_no_part_of_the_public_shop() {
    let mut replica = UsersReplica::new();
    let mut shop = v1::Shop { name: "Velo".into(), ..Default::default() };
    change_shop(&mut replica, &shop, "ann");
    let texts = v1::ShopTexts { texts: [("row.allow".into(), "Nein, danke".into())].into() };
    shop.texts.insert("de".into(), texts);
    shop.privacy_notice = Some("https://other.example".into());
    let changes = change_shop(&mut replica, &shop, "key feed");
    let expected = [("key feed", "privacy_notice texts.de"), ("ann", "name")];
    assert_eq!(changes, expected.map(|(by, fields)| (by.to_owned(), fields.to_owned())));
    assert_eq!(change_shop(&mut replica, &shop, "ben"), changes, "the same shop is no change");

    shop.texts.clear();
    assert_eq!(change_shop(&mut replica, &shop, "ann")[0], ("ann".into(), "texts.de".into()));
    for number in 0..25 {
        shop.name = format!("Velo {number}");
        assert_eq!(change_shop(&mut replica, &shop, "ann").len(), 20.min(number + 4));
    }
}
