//! The meanings of columns and values in the files of many programs.

use super::*;

#[test]
fn columns_are_known_in_many_languages() {
    let headers = [
        "N° client;Réf. produit;Quantité;Date de commande",
        "ID de cliente;Código del producto;Cantidad;Fecha",
        "Kunden-Nr.;Art.-Nr.;Menge;Bestellt am",
        "Klantnummer;Artikelcode;Aantal;Besteldatum",
        "ID клиента;Артикул;Количество;Дата",
        "顧客ID;商品コード;数量;注文日",
        "Customer #;StockCode;Quantity;InvoiceDate",
        "customer_id;article_id;price;t_dat",
    ];
    let files = headers.map(|header| format!("{header}\nc;p;2;2026-11-20"));
    check_events(&files.each_ref().map(|file| (file.as_str(), "", "c p purchase 2026-11-20")));
}

#[test]
fn nested_events_give_one_row_a_product() {
    check_events(&[
        (
            r#"{"event_name":"add_to_cart","event_date":"20261119","event_timestamp":"1795132800000000","user_id":"u","geo":{"country":"France"},"items":[{"item_id":"a"},{"item_id":"b"}]}"#,
            "",
            "u a cart 2026-11-20; u b cart 2026-11-20",
        ),
        (
            r#"{"event_name":"view_item","user_id":"u","event_params":[{"key":"item_id","value":{"string_value":"a","int_value":null}}]}"#,
            "",
            "u a view",
        ),
        (
            r#"{"event":"Purchase","properties":{"distinct_id":"u","content_ids":["a","b"],"value":3}}"#,
            "",
            "u a purchase; u b purchase",
        ),
        (
            r#"{"orders":[{"id":1,"customer":{"id":7},"line_items":[{"id":99,"product_id":5,"quantity":1}],"refunds":[{"line_items":[{"id":3}]}]}]}"#,
            "",
            "7 5 purchase",
        ),
    ]);
}

#[test]
fn only_completed_orders_are_purchases() {
    check_events(&[
        (
            "order id,email,status,sku,country\n1,a,refunded,p,DE\n1,,,q,\n2,b,partially_refunded,p,FR\n2,,,q,",
            "",
            "b p purchase FR; b q purchase FR; !2; !3",
        ),
        (
            "CustomerID,StockCode,Quantity\n17850.0,p,6\n17850.0,p,-1\n0.0,p,1\nNULL,p,1",
            "",
            "17850 p purchase; !3; !4; !5",
        ),
        ("order,user,item,value\n1,a,p,4.5", "", "a p purchase"),
    ]);
}

#[test]
fn a_likely_name_can_mean_something_else() {
    check_events(&[
        ("Order Number,Email,Item #,SKU\n5,a,1,p", "", "a p purchase"),
        ("Buyer,Listing ID,Price,SKU\na,55,3,", "", "a 55 purchase"),
        ("distinct_id,item\n$device:1,p", "", "!2"),
    ]);
    let review =
        with_file("user,asin,title,text\na,p,My son loves it,x", |path| read_events(path, ""));
    assert_eq!(review.unwrap().0[0].title, None);
    assert_eq!(
        show_items("sku,name,product_type,qty,is_in_stock\np,Te\u{301},configurable,0,1"),
        "p Té []"
    );
}

#[test]
fn kinds_are_known_or_named() {
    check_events(&[
        ("user,item,event\na,p,share\na,p,pv", "", "a p view; !2"),
        ("user,item,event\na,p,Share\na,p,pv", "kind:share=like kind:pv=skip", "a p like; !3"),
        ("user,item,value\na,p,137", "kind:play", "a p play"),
        ("user,song,play_count\na,p,3", "", "a p play"),
        ("user,item,label\na,p,0\na,q,1", "", "a p impression; a q view"),
        ("1,2,3,buy,1795132800", "column:person=1 column:item=2", "1 2 purchase 2026-11-20"),
    ]);
}

#[test]
fn the_whole_file_decides_the_scale() {
    let show = |column: &str, values: &str, flags| {
        let rows: String = values.split(' ').map(|value| format!("\na,p,{value}")).collect();
        show_events(format!("user,item,{column}{rows}"), flags)
            .replace("a p ", "")
            .replace("rate ", "")
    };
    assert_eq!(show("rating", "3 0 8 10", ""), "1.5; view; 4; 5");
    assert_eq!(show("rating", "3 4 5 4 7", ""), "3; 4; 5; 4; !6");
    assert_eq!(show("rating", "-10 10", "scale:-10..10"), "0.5; 5");
    for (column, values) in
        [("value", "4 8 137"), ("value", "4 8"), ("rating", "80 95"), ("rating", "1 0 1 1")]
    {
        assert!(show(column, values, "").contains("--scale"), "{values}");
    }
}

#[test]
fn the_whole_file_decides_the_order_of_dates() {
    let file = "user,item,date\na,p,03/04/2026";
    assert!(show_events(file, "").contains("line 2: add --dates"));
    check_events(&[
        (file, "dates:month-first", "a p view 2026-03-04"),
        (&format!("{file}\na,p,13/04/2026"), "", "a p view 2026-04-03; a p view 2026-04-13"),
        (
            "user,item,time,date\na,p,8:05,20261127\na,p,,1970-01-01",
            "",
            "a p view 2026-11-27T08:05:00Z; !3",
        ),
    ]);
}

#[test]
fn consent_comes_only_from_its_own_column_and_person() {
    check_events(&[
        ("user,item,Accepts Marketing\na,p,yes", "", "a p view"),
        ("user,item,age,consent\na,p,13-17,no\nb,p,40,maybe", "", "a p view 13 refused; !3"),
        ("order,user,item,consent\n1,a,p,yes\n1,b,p,", "", "a p purchase granted; b p purchase"),
    ]);
}

/// A change of these ids would store every event again that a user imports a second time.
#[test]
fn ids_depend_on_the_event_alone() {
    let last_id =
        |file: &str| with_file(file, |path| read_events(path, "")).unwrap().0.pop().unwrap().id;
    assert_eq!(last_id("user,item,time\na,p,1795132800"), "import-252efb37efa652a5");
    assert_eq!(last_id("user,item,order id\na,p,17.0"), last_id("user,item,order id\na,p,17"));
    assert_eq!(
        last_id("Datum;Artikel;Kunde\n1.1.2026;q;b\n20.11.2026;p;a"),
        "import-252efb37efa652a5"
    );
}

#[test]
fn variants_can_stand_anywhere() {
    for (file, expected) in [
        ("Handle,Title,Variant Inventory Qty\na,,2\nb,Bee,0\na,Ant,0", "b Bee [] off; a Ant []"),
        ("ID,Name,Parent,In stock?\n2,Red,id:1,0\n1,Tee,,1\n3,Lost,id:9,1", "1 Tee [] off; !4"),
        ("id,title\n1,One\n1,Other", "1 One []; !3"),
        ("id,title,adult\n1,One,perhaps", "!2"),
        ("1::Heat (1995)::Action|Crime", "1 Heat (1995) [Action|Crime]"),
        (
            r#"{"products":[{"id":1,"title":"Tee","variants":[{"id":2,"title":"S","inventory_quantity":0}]}]}"#,
            "1 Tee [] off",
        ),
    ] {
        assert_eq!(show_items(file), expected);
    }
}
