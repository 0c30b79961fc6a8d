//! The files in `tests/files`. Each has the form of a well-known program or data set, with made-up values.

use super::*;

#[test]
fn files_of_events_give_their_numbers() {
    for (name, numbers, reported, last) in [
        ("ratings.csv", (16, 7, 5), &[][..], "610 9044 rate 4.5 2026-11-11T01:01:52Z"),
        ("BX-Book-Ratings.csv", (12, 10, 5), &[], "276005 034500101X rate 3.5"),
        ("reviews_5.json", (8, 4, 4), &[], "AX00000000004T B00AAA0003 rate 5 2026-11-18"),
        ("shop.inter", (8, 4, 5), &[9], "298 007 rate 5 2026-11-10"),
        ("events.csv", (11, 5, 5), &[], "951001 367001 view 2026-11-20T00:06:06.702Z"),
        (
            "orders_export.csv",
            (4, 4, 2),
            &[6, 7, 9],
            "customer-1@mail.example BC-L purchase 2026-12-01T23:20:00Z",
        ),
        ("segment-events.json", (6, 3, 2), &[6, 9], "c-2 507f02 view 2026-11-26T08:00:30Z"),
        ("orders.xlsx", (5, 3, 3), &[8, 10, 12], "1003 123456789012 purchase 2026-11-12T16:05:00Z"),
        ("bewertungen.csv", (5, 3, 3), &[6], "10 003 007 rate 3.5 2026-12-05T10:01:00Z"),
    ] {
        let (rows, summary) = read_events(&sample_path(name), "").unwrap();
        assert_eq!((summary.events, summary.items, summary.people), numbers, "{name}");
        let lines: Vec<u64> = summary.reported.list_lines().iter().map(|(line, _)| *line).collect();
        assert_eq!(lines, reported, "{name}");
        assert_eq!(show_event(rows.last().unwrap()), last);
    }
}

#[test]
fn catalogs_give_their_items() {
    let show = |name| show_result(read_items(&sample_path(name)), show_item);
    assert_eq!(
        show("products_export.csv"),
        "wool-throw Wool & Linen Throw [Home & Garden|Linens & Bedding|Bedding|Blankets]; \
        oak-stool Oak Stool, 45 cm [Furniture|Chairs|Stools]; beeswax-candle Beeswax Candle []; \
        spring-lamp Spring Lamp (not out yet) [Home & Garden|Lighting|Lamps] off"
    );
    assert_eq!(
        show("wc-product-export.csv"),
        "44 V-Neck Tee [Clothing|Tees|Sale]; 45 Hoodie & Hat Set [Clothing|Hoodies|Accessories] off; \
        46 Belt [Clothing|Accessories] off; 47 Album \"Low Tide\" [Music] off; 87 Winter Set [Clothing]"
    );
    assert_eq!(
        show("google-merchant.xml"),
        "00417 Oak Stool & Cushion [Furniture|Chairs|Stools]; WT MOSS Wool & Linen Throw [Home|Blankets|Gifts] off; \
        wine-07 Riesling, dry []; lamp-2 Lampe « Été » []; !34"
    );
    assert_eq!(read_items(&sample_path("google-merchant.xml")).unwrap().0[2].min_age, 18);
    let (films, summary) = read_items(&sample_path("movies.csv")).unwrap();
    assert_eq!((summary.items, summary.reported.row_count()), (8, 0));
    assert_eq!(show_item(&films[5]), "9031 Winter, Later (2016) []");
}

#[test]
fn orders_find_their_products_by_sku() {
    let (rows, _) =
        read_events(&sample_path("orders_export.csv"), "items:products_export.csv").unwrap();
    let items: Vec<&str> = rows.iter().map(|row| row.item.as_str()).collect();
    assert_eq!(items, ["wool-throw", "oak-stool", "beeswax-candle", "beeswax-candle"]);
    assert_eq!(
        show_events("user,item\nann,77\nann,tee-v-blue\n", "items:wc-product-export.csv"),
        "ann 44 view; ann 44 view"
    );
}

#[test]
fn a_file_of_another_kind_is_refused() {
    let as_events = |name| show_result(read_events(&sample_path(name), ""), show_event);
    assert!(as_events("matomo-visits.csv").contains("names the item (found: idSite, idVisit"));
    assert!(as_events("movies.csv").contains("use `import items`"));
    for name in ["ratings.csv", "orders_export.csv", "orders.xlsx", "matomo-visits.csv"] {
        assert!(read_items(&sample_path(name)).is_err(), "{name}");
    }
}

#[test]
fn no_cut_file_makes_a_reader_panic() {
    for entry in std::fs::read_dir(sample_path("")).unwrap() {
        let bytes = std::fs::read(entry.unwrap().path()).unwrap();
        for (start, end) in (0..bytes.len()).step_by(397).map(|at| bytes.split_at(at)) {
            for part in [start, end] {
                show_events(part, "");
                show_items(part);
            }
        }
    }
}

/// Shows the items of a file with their SKUs, creator and attributes.
fn show_offers(path: &Path) -> Vec<String> {
    let show = |row: &ItemRow| {
        let all = serde_json::json!(row);
        format!("{} {} {} {}", show_item(row), all["skus"], all["creator"], all["attributes"])
            .replace('"', "")
    };
    read_items(path).unwrap().0.iter().map(show).collect()
}

#[test]
fn the_exports_of_shops_give_products_with_their_offers() {
    for (name, count, place, expected) in [
        (
            "products_export.csv",
            4,
            2,
            "Beeswax Candle [] [BC-L,BC-S] Imkerei Söll {brand:Imkerei Söll,price:9.9,size:[Small,Large],tags:[wax,gift],type:Candle}",
        ),
        (
            "wc-product-export.csv",
            5,
            0,
            "[tee-v,tee-v-blue,tee-v-green] null {color:[Blue,Green],image:https://img.example/a.jpg,price:20.0,tags:[cotton]}",
        ),
        ("google-merchant.xml", 4, 0, "link:https://shop.example/p/oak-stool?a=1&b=2,price:129.5}"),
        (
            "bigcommerce-products.csv",
            4,
            0,
            "111 Garden Apron [23|18] [APR,APR-M,APR-S] null {image:https://cdn.shop.example/301.jpg,link:/garden-apron/,price:24.0,size:[M]}",
        ),
        ("bigcommerce-products.csv", 4, 1, "112 Seed Tin [23|18] [TIN]"),
        ("bigcommerce-products.csv", 4, 2, "113 Copper Can [23|18] off"),
        ("shopware-products.csv", 4, 1, "] [SW102,SW102.1,SW102.2] Werkstatt Nord"),
        ("shopware-products.csv", 4, 3, "] off [SW104,SW104.1,SW104.2]"),
        ("metarank-events.jsonl", 3, 0, "item1 A Cat's Calendar [calendar|cats]"),
    ] {
        let items = show_offers(&sample_path(name));
        assert!(items.len() == count && items[place].contains(expected), "{name}: {items:#?}");
    }
}

#[test]
fn the_sizes_of_a_feed_are_one_product() {
    let feed = "id,item_group_id,title,size,price\nshirt-S,shirt,Shirt,S,\"1.299,00 €\"\nshirt-M,shirt,Shirt,M,1399\nbelt,,Belt,,9.5\n";
    let expected = [
        "shirt Shirt [] [shirt-M,shirt-S] null {currency:EUR,price:1299.0,size:[S,M]}",
        "belt Belt [] [] null {price:9.5}",
    ];
    assert_eq!(with_file(feed, show_offers), expected);
}

#[test]
fn the_place_of_a_visit_is_no_home_and_the_year_1_is_no_time() {
    for (name, count, expected) in [
        (
            "amplitude-export.json",
            5,
            "cust-701 vase-03 view 2026-12-08T15:00:00Z; cust-703 vase-03 purchase 2026-12-08T16:00:00Z; !5",
        ),
        (
            "algolia-events.csv",
            5,
            "cust-7 lamp-01 cart 2026-12-01T10:02:00Z; cust-7 lamp-01 purchase",
        ),
        ("feedback.jsonl", 6, "; bulk-2 repo:c view;"),
    ] {
        let read = read_events(&sample_path(name), "");
        assert_eq!(read.as_ref().unwrap().0.len(), count, "{name}");
        let shown = show_result(read, show_event);
        assert!(shown.contains(expected), "{shown}");
    }
}

#[test]
fn a_list_of_some_skus_says_nothing_of_their_product() {
    let (rows, _) =
        with_file("handle,sku,price,stock\nshirt,shirt-XL,45,0\ncap,,9,2\n", read_items).unwrap();
    let price = Some(ItemValue::Number(45.0));
    let expected =
        SkuRow { available: Some(false), attributes: [("price".to_owned(), price)].into() };
    assert_eq!(
        (rows[0].is_listed, rows[0].attributes.len(), &rows[0].skus["shirt-XL"]),
        (None, 0, &expected)
    );
    assert_eq!(rows[1].is_listed, Some(true));
}
