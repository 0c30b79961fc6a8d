//! The parts of a file of items that are meant for visitors.

use std::collections::BTreeSet;

use serde_json::json;

use super::*;

/// Lists the attributes of a file. One that is not meant for visitors is in brackets.
fn show_attributes(file: &str) -> String {
    with_file(file, |path| {
        let items = read_items(path).unwrap().0;
        let names: BTreeSet<_> = items.iter().flat_map(|item| item.attributes.keys()).collect();
        let file = ItemFile::open(path, &ReadOptions::default()).unwrap();
        let show =
            |name: &String| if file.is_shown(name) { name.clone() } else { format!("({name})") };
        names.into_iter().map(show).collect::<Vec<_>>().join(" ")
    })
}

/// Lists the items of a file. `-` marks a draft, and `+` one that the file publishes.
fn show_publication(file: &str) -> String {
    let show = |item: &ItemRow| {
        let mark =
            item.is_published.map_or("", |is_published| if is_published { "+" } else { "-" });
        format!("{mark}{}", item.item)
    };
    show_result(with_file(file, read_items), show)
}

#[test]
fn only_cards_and_marks_make_an_attribute_public() {
    let woo = "ID,Name,Regular price,Attribute 1 name,Attribute 1 value(s),Attribute 1 visible\n\
        1,Tee,20,Margin,63%,0\n2,Cap,9,Material,Wool,1\n3,Bag,7,Supplier,Acme,\n4,Hat,5,Color,Red,0\n\
        5,Mug,3,Depot,A,1\n6,Jug,4,Depot,B,0";
    assert_eq!(show_attributes(woo), "color (depot) (margin) material price (supplier)");
    let shopify = "Handle,Title,Option1 Name,Option1 Value,Variant Price\ntee,Tee,Fit,Slim,20";
    assert_eq!(show_attributes(shopify), "fit price");
    let plain = json!([{"id": "a", "title": "Pot", "price": 19.9, "attributes": {"cost": 7.31, "color": "blue"}}]);
    assert_eq!(show_attributes(&plain.to_string()), "color (cost) price");
    let listed = json!([{"id": "a", "name": "Pot", "attributes": [
        {"name": "Cost", "visible": false, "options": ["7"]},
        {"name": "Glaze", "visible": true, "options": ["Salt"]},
    ]}]);
    assert_eq!(show_attributes(&listed.to_string()), "(Cost) Glaze");
}

#[test]
fn an_export_keeps_its_private_attributes_its_drafts_and_hide() {
    let line = json!({
        "item": "a", "title": "Pot", "category": [], "barred_in": [], "skus": [], "sku_details": {},
        "attributes": {"price": 9, "glaze": "Salt", "margin": 2}, "public_attributes": ["glaze"],
        "hidden": true, "available": true, "published_at": "9999-01-01T00:00:00Z",
    });
    assert_eq!(show_attributes(&line.to_string()), "glaze (margin) (price)");
    let item = with_file(line.to_string(), read_items).unwrap().0.remove(0);
    assert!(item.is_hidden && item.available);
    assert_eq!(item.published_at.unwrap(), "9999-01-01T00:00:00Z");
}

#[test]
fn a_draft_has_no_page_and_a_sold_out_product_has_one() {
    for (file, expected) in [
        (
            "id,title,status\na,A,active\nb,B,draft\nc,C,sold out\nd,D,archived\ne,E,",
            "+a; -b; +c; -d; e",
        ),
        ("id,title,published,stock\na,A,1,0\nb,B,-1,5\nc,C,0,5", "+a; -b; -c"),
        ("id,title,available,sold out\na,A,no,yes\nb,B,yes,no", "a; b"),
        ("id,title,availability\na,A,out of stock\nb,B,draft", "a; -b"),
        ("id,title,is_draft\na,A,no\nb,B,yes", "+a; -b"),
        ("id,title,item_group_id,status\n1,A,a,draft\n2,A,a,active\n3,B,b,draft", "+a; -b"),
    ] {
        assert_eq!(show_publication(file), expected, "{file}");
    }
}

#[test]
fn a_variant_that_is_a_draft_shows_no_price_or_option() {
    let file =
        "id,title,parent,status,price,color\na,A,,active,,\n1,A,a,active,9,Red\n2,A,a,draft,7,Gold";
    let item = with_file(file, read_items).unwrap().0.remove(0);
    assert_eq!(item.skus["2"], SkuRow { available: Some(false), attributes: Default::default() });
}

#[test]
fn the_name_of_a_column_can_keep_a_record_private() {
    for (name, open, closed) in [
        ("listed", json!(true), json!(false)),
        ("invite_only", json!(false), json!(true)),
        ("unlisted", json!(false), json!(true)),
        ("isSecretEvent", json!(false), json!(true)),
        ("password", json!(null), json!("sesame")),
    ] {
        let file = json!([
            {"id": "1", "name": {"text": "Open day"}, "status": "live", "online_event": false, name: open},
            {"id": "2", "name": {"text": "Staff party"}, "status": "live", name: closed},
        ]);
        assert_eq!(show_items(file.to_string()), "1 Open day []; !1", "{name}");
    }
}

#[test]
fn the_end_of_an_event_is_no_price() {
    let file = json!([{"id": "1", "name": "Open day", "end": {"utc": "2031-05-01T18:00:00Z"}}]);
    let file = with_file(file.to_string(), |path| ItemFile::open(path, &ReadOptions::default()));
    let notes = file.unwrap().interpretation().notes.concat();
    assert!(notes.contains("'expires_at=end.utc'") && !notes.contains("price"), "{notes}");
}

#[test]
fn two_columns_for_one_role_and_a_file_of_people_are_questions() {
    let prices = "Artikelnummer;Artikelname;Preis (EK);Preis (VK)\nDE-1;Kanne;7,31;19,90";
    let people = "id,name,email,city\n1,Anna Schmidt,anna@mail.example,Berlin";
    for (file, expected) in [
        (prices, "--column 'price=Preis (EK)' or --column 'price=Preis (VK)'"),
        ("id,title,Price,Selling price\na,A,7,19", "'price=Selling price'"),
        ("id,title,price,price\na,A,7,19", "'price=3' or --column 'price=4'"),
        ("id,Name (internal),Name (shop)\na,Junk,Pot", "'title=Name (shop)'"),
        ("id,title,Price (wholesale)\na,A,7", "looks like a cost"),
        ("id,title,Price (web),Price (store)\na,A,7,7", "a A []"),
        (people, "seems to list people"),
        ("id,name,Kontakt\n1,Anna Schmidt,anna@mail.example", "seems to list people"),
        (r#"[{"id": 1, "name": "Anna Schmidt", "phone": "030 1234"}]"#, "seems to list people"),
        ("id,name,email,price\n1,Tour,guide@mail.example,20", "1 Tour []"),
    ] {
        let found = show_items(file);
        assert!(found.contains(expected) && !found.contains("Anna"), "{file}: {found}");
    }

    let read_with = |file: &str, choice: &str| {
        let options = ReadOptions { columns: vec![choice.parse().unwrap()], ..Default::default() };
        with_file(file, |path| read_items_with(path, &options)).unwrap().0.remove(0)
    };
    assert_eq!(
        read_with(prices, "price=Preis (VK)").attributes["price"],
        Some(ItemValue::Number(19.9))
    );
    assert_eq!(read_with(people, "title=name").item, "1");
}
