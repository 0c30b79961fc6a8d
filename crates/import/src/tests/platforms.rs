//! Catalogs as shop programs write them.

use super::*;

/// Reads a catalog at noon on 29 December 2026.
fn read_catalog(file: &str) -> Result<(Vec<ItemRow>, ReadSummary), ReadError> {
    let options =
        ReadOptions { now: "2026-12-29T12:00:00Z".parse().ok(), ..ReadOptions::default() };
    with_file(file, |path| read_items_with(path, &options))
}

/// Shows an item's id, its SKUs and its attributes. A minus marks what can't be bought.
pub(super) fn show_offer(row: &ItemRow) -> String {
    let mark = |is_available| if is_available { "" } else { "-" };
    let skus =
        row.skus.iter().map(|(sku, own)| format!("{}{sku}", mark(own.available != Some(false))));
    let mut attributes = serde_json::json!(row)["attributes"].clone();
    for list in
        attributes.as_object_mut().unwrap().values_mut().filter_map(|own| own.as_array_mut())
    {
        list.sort_by_key(ToString::to_string);
    }
    format!(
        "{}{} [{}] {attributes}",
        mark(row.available),
        row.item,
        skus.collect::<Vec<_>>().join(" ")
    )
    .replace('"', "")
}

/// Checks the items of a table, with its rows in each rotation, forwards and backwards.
#[track_caller]
fn check_catalog(file: &str, expected: &[&str]) {
    let (header, rows) = file.split_once('\n').unwrap();
    let mut rows: Vec<_> = rows.lines().map(str::trim_start).collect();
    let mut expected = expected.to_vec();
    expected.sort_unstable();
    for _ in 0..2 {
        for _ in 0..rows.len() {
            let (items, summary) = read_catalog(&format!("{header}\n{}", rows.join("\n"))).unwrap();
            let mut shown: Vec<_> = items.iter().map(show_offer).collect();
            shown.sort_unstable();
            assert_eq!(shown, expected, "{rows:#?}");
            assert_eq!(summary.reported.list_lines(), [], "{rows:#?}");
            rows.rotate_left(1);
        }
        rows.reverse();
    }
}

#[test]
fn magentos_sizes_join_the_product_that_lists_them() {
    let file = r#"sku,product_type,name,visibility,price,additional_attributes,is_in_stock,configurable_variations
        PARKA-S,simple,Parka-S,Not Visible Individually,80,size=S,1,
        PARKA-M,simple,Parka-M,Not Visible Individually,80,size=M,1,
        PARKA,configurable,Parka,"Catalog, Search",,,1,"sku=PARKA-S,size=S|sku=PARKA-M,size=M""#;
    check_catalog(file, &["PARKA [PARKA-M PARKA-S] {price:80.0,size:[M,S]}"]);
    let mut index = VariantIndex::default();
    with_file(file, |path| ItemFile::open(path, &ReadOptions::default()))
        .unwrap()
        .update_variants(&mut index);
    assert_eq!(index.find_item("PARKA-M", true), Some("PARKA"));
}

#[test]
fn a_listed_variant_can_be_switched_off_or_lack_a_row_and_a_translation_is_no_variant() {
    check_catalog(
        r#"sku,name,product_online,price,is_in_stock,configurable_variations
        A,Cap,1,,1,"sku=A-1,color=Red|sku=A-2,color=Blue|sku=A-3,color=Tan"
        A-1,Cap Red,2,5,1,
        A-2,Cap Blue,1,9,1,"#,
        &["A [-A-1 A-2 A-3] {color:[Blue,Tan],price:9.0}"],
    );
    let translated = "sku,store_view_code,name,price\nA,,Cap,9\nA,de,Mütze,7";
    check_catalog(translated, &["A [] {price:9.0}"]);
    check_catalog("id,title,children\n1,Flat,2\n2,House,1", &["1 [] {}", "2 [] {}"]);
}

#[test]
fn variants_join_in_the_files_of_other_shops() {
    check_catalog(
        "Handle,Title,Option1 Name,Option1 Value,Variant SKU,Variant Price,Variant Compare At Price
        tee,Tee,Size,S,TEE-S,20,25
        tee,,,M,TEE-M,22,
        cap,Cap,Title,Default Title,CAP,9,9",
        &["tee [TEE-M TEE-S] {price:20.0,regular_price:25.0,size:[M,S]}", "cap [CAP] {price:9.0}"],
    );
    check_catalog(
        "Product ID*;Name *;Attribute (Name:Type:Position)*;Value (Value:Position)*;Reference;Quantity
        7;Tee;Size:select:0, Color:color:1;S:0, Red:1;T-S;0
        7;Tee;Size:select:0, Color:color:1;M:0, Red:1;T-M;4",
        &["7 [T-M -T-S] {color:[Red],size:[M]}"],
    );
    let show = |file| show_result(read_catalog(file), show_offer);
    let shopify = r#"{"products":[{"id":1,"title":"Tee","options":[{"name":"Size","position":1}],"variants":[
        {"id":2,"sku":"S","option1":"S","price":"9.00","inventory_management":"shopify","inventory_quantity":0},
        {"id":3,"sku":"M","option1":"M","price":"12.00","inventory_management":null,"inventory_quantity":0}]}]}"#;
    assert_eq!(show(shopify), "1 [M -S] {price:12.0,size:[M]}");
    let woo = r#"[{"id":2,"name":"Tee S","sku":"S","price":"9"},{"id":1,"name":"Tee","variations":[2,3]}]"#;
    assert_eq!(show(woo), "1 [S] {price:9.0}");
}

#[test]
fn stock_that_nobody_tracks_does_not_sell_out() {
    check_catalog(
        "Handle,Title,Variant SKU,Variant Inventory Tracker,Variant Inventory Qty,Variant Inventory Policy
        cake,Cake,CAKE,,0,deny
        print,Print,PRINT,,-14,deny
        mug,Mug,MUG,shopify,5,deny
        jug,Jug,JUG,shopify,0,deny
        jug,,,,,",
        &["cake [CAKE] {}", "print [PRINT] {}", "mug [MUG] {}", "-jug [-JUG] {}"],
    );
    for file in [
        "sku,name,qty,is_in_stock,manage_stock,use_config_manage_stock\na,A,0,0,0,0\nb,B,0,0,0,1",
        "id;name;stock;is_closeout\na;A;0;0\nb;B;0;1",
        "id,name,stock_status,manage_stock\na,A,instock,false\nb,B,outofstock,false",
        "ID;Name;Quantity;Action when out of stock\na;A;0;1\nb;B;0;0",
    ] {
        check_catalog(file, &["a [] {}", "-b [] {}"]);
    }
}

#[test]
fn an_inventory_export_tells_the_stock_and_publishes_no_draft() {
    for name in ["Available", "Available (not editable)"] {
        let file = format!(
            "Handle,Title,Option1 Name,Option1 Value,SKU,Location,{name}
            sock,Sock,Title,Default Title,SOCK,Shop,0
            sock,Sock,Title,Default Title,SOCK,Warehouse,40
            tee,Tee,Size,S,TEE-S,Shop,0
            tee,Tee,Size,M,TEE-M,Shop,9
            top,Top,Size,S,TOP-S,Shop,9
            top,Top,Size,M,TOP-M,Shop,not stocked
            bare,Bare,Title,Default Title,,Shop,0
            bare,Bare,Title,Default Title,,Warehouse,1
            secret,Secret,Title,Default Title,SECRET,Shop,30"
        );
        let expected = [
            "sock [SOCK] {}",
            "tee [TEE-M -TEE-S] {size:[M]}",
            "top [-TOP-M TOP-S] {size:[S]}",
            "bare [] {}",
            "secret [SECRET] {}",
        ];
        check_catalog(&file, &expected);
        assert!(read_catalog(&file).unwrap().0.iter().all(|item| item.is_listed.is_none()));
    }
}

#[test]
fn a_sale_price_holds_between_its_dates() {
    let expected =
        ["past [] {price:80.0}", "now [] {price:40.0,regular_price:80.0}", "later [] {price:80.0}"];
    for file in [
        "ID,Name,Date sale price starts,Date sale price ends,Sale price,Regular price
        past,Lamp,2026-10-30 0:00:00,2026-11-29 23:59:59,40,80
        now,Lamp,2026-12-24 0:00:00,2027-01-03 23:59:59,40,80
        later,Lamp,2027-01-28 0:00:00,2027-02-27 23:59:59,40,80",
        "id,title,price,sale_price,sale_price_effective_date
        past,Lamp,80,40,2026-10-30T00:00+0100/2026-12-29T12:30+0100
        now,Lamp,80,40,2026-12-24T00:00Z/2027-01-03T23:59Z
        later,Lamp,80,40,2027-01-28/2027-02-27",
        "sku,name,price,special_price,special_price_from_date,special_price_to_date
        past,Lamp,80,40,,12/28/26
        now,Lamp,80,40,12/1/26,12/29/26
        later,Lamp,80,40,1/2/27,",
        "id,name,Price,Sale Price,Sale end\npast,Lamp,80,0.00,\nnow,Lamp,80,40,\nlater,Lamp,80,40,soon",
    ] {
        check_catalog(file, &expected);
    }
}

#[test]
fn a_product_has_the_currency_that_its_price_or_the_header_names() {
    let expected = ["a [] {currency:EUR,price:80.0}"];
    check_catalog("id,title,price\na,Lamp,80.00 EUR", &expected);
    check_catalog("id;title;price\na;Lamp;80,00 €", &expected);
    check_catalog("id,title,Price (EUR)\na,Lamp,80", &expected);
    let on_sale = ["a [] {currency:EUR,price:40.0,regular_price:80.0}"];
    check_catalog("id,title,price,sale_price\na,Lamp,80 EUR,40 EUR", &on_sale);
    check_catalog("id,title,price\na,Lamp,$80", &["a [] {price:80.0}"]);
}

#[test]
fn the_order_of_a_sales_date_is_asked_only_if_it_matters() {
    let file = "sku,name,price,special_price,special_to_date\na,Lamp,80,40,03/04/2026";
    check_catalog(file, &["a [] {price:80.0}"]);
    let options =
        ReadOptions { now: "2026-03-20T12:00:00Z".parse().ok(), ..ReadOptions::default() };
    let shown = show_result(with_file(file, |path| read_items_with(path, &options)), show_offer);
    assert!(shown.contains("add --dates"), "{shown}");
}

#[test]
fn a_number_is_guessed_only_if_nothing_decides_it() {
    for (file, expected, is_guess) in [
        (r#"{"id": "p0", "title": "Screw", "price": 1.125}"#, 1.125, false),
        (r#"[{"id":1,"price":1.125},{"id":2,"price":"9,50"}]"#, 1.125, false),
        (r#"[{"id":1,"price":"1.125"},{"id":2,"price":"9,50"}]"#, 1125.0, false),
        (r#"{"id":1,"price":{"amount":1250,"divisor":100}}"#, 12.5, false),
        ("<a><item id='1' price='12.990' currency='CLP'/></a>", 12990.0, false),
        ("id,price\na,12.500 KWD", 12.5, false),
        ("id;price;currency\na;12,500;TND", 12.5, false),
        ("id,price\na,1.125\nb,0.75", 1.125, false),
        ("id;price\na;1.125\nb;0,75", 1125.0, false),
        ("id,price\na,1.125", 1125.0, true),
    ] {
        let (items, summary) = read_catalog(file).unwrap();
        assert_eq!(items[0].attributes["price"], Some(ItemValue::Number(expected)), "{file}");
        assert_eq!(summary.notes.concat().contains("two decimals"), is_guess, "{file}");
    }
}
