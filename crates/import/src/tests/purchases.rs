//! The buyers and the amounts of orders, and columns whose values decide their role.

use super::*;

/// Shows each purchase as `item quantity price currency`, and then the notes.
fn show_amounts(file: &str, flags: &str) -> (String, Vec<String>) {
    let (rows, summary) = with_file(file, |path| read_events(path, flags)).unwrap();
    let show = |row: &EventRow| {
        let all = serde_json::json!(row);
        let parts = ["item", "quantity", "price", "currency"].map(|name| all.get(name));
        parts
            .into_iter()
            .flatten()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(" ")
            .replace('"', "")
    };
    (rows.iter().map(show).collect::<Vec<_>>().join("; "), summary.notes)
}

#[test]
fn shopifys_orders_go_to_the_customer_and_not_to_the_cashier() {
    let order = |user: &str, customer| {
        format!(
            r#"{{"order_number":{customer},"user_id":{user},"customer":{{"id":{customer}}},"line_items":[{{"product_id":9,"quantity":1}}]}}"#
        )
    };
    let file = |orders: &[String]| format!(r#"{{"orders":[{}]}}"#, orders.join(","));
    check_events(&[
        (
            &file(&[order("null", 501), order("77", 502), order("77", 503)]),
            "",
            "501 9 purchase; 502 9 purchase; 503 9 purchase",
        ),
        (&file(&[order("null", 501)]), "", "501 9 purchase"),
    ]);
}

#[test]
fn the_values_decide_between_columns_of_people_or_the_command_asks() {
    let till = "user_id,customer_id,item\n77,a,p\n77,b,p";
    assert!(
        show_events(till, "")
            .ends_with("--column 'person=user_id' or --column 'person=customer_id'")
    );
    check_events(&[
        (till, "column:person=customer_id", "a p view; b p view"),
        ("user_id,customer_id,item\n1,a,p\n2,b,p", "", "1 p view; 2 p view"),
        ("customer_id,email,item\n,a@mail.example,p", "", "a@mail.example p view"),
        ("user_id,email,item\n,a@mail.example,p\n2,b@mail.example,p", "", "2 p view; !2"),
        ("email,customer,item\n,Ann,p\nb@mail.example,Bo,p", "", "b@mail.example p view; !2"),
        ("user_id,visitor_id,item\n,v,p", "", "!2"),
    ]);
}

#[test]
fn a_film_called_click_is_no_kind() {
    check_events(&[
        (
            "Date,Name,Year,Letterboxd URI,Rating\n2026-11-20,Harbour,1998,zzA,4.5\n2026-11-21,Click,2014,zzC,1",
            "person:ann column:item=4",
            "ann zzA rate 4.5 2026-11-20; ann zzC rate 1 2026-11-21",
        ),
        ("user,item,type\na,p,Play\nb,q,Novel\nc,q,Novel", "", "a p view; b q view; c q view"),
        ("user,item,name\na,p,purchase\na,p,scroll\na,p,share", "", "a p purchase; !3; !4"),
    ]);
}

#[test]
fn a_purchase_has_the_price_of_one_piece() {
    let shopify = std::fs::read_to_string(sample_path("orders_export.csv")).unwrap();
    for (file, expected) in [
        (
            shopify.as_str(),
            "WT-MOSS 1 89.0 EUR; 00417 1 129.5 EUR; BC-S 4 9.9 EUR; BC-L 1 19.9 EUR",
        ),
        (
            "order,user,item,price,currency\n1,a,p,5,\n2,b,p,6,usd\n1,a,q,7,CHF",
            "p 5.0 CHF; p 6.0 USD; q 7.0 CHF",
        ),
        ("Kunde;Artikel;Menge;Preis\na;p;2;1.299,00 €", "p 2 1299.0 EUR"),
        (
            "user,sku,qty_ordered,row_total,order_currency_code\na,p,4.0000,10.0000,GBP",
            "p 4 2.5 GBP",
        ),
        ("order,user,item,qty,Total (EUR)\n1,a,p,2,10\n1,a,q,1,3", "p 2 5.0 EUR; q 1 3.0 EUR"),
        ("order,user,item,qty,Total (EUR)\n1,a,p,2,13\n1,a,q,1,13", "p 2; q 1"),
        ("user,item,qty,price,currency\na,p,0.5,8,EUR\na,q,1,1.250,KWD", "p 4.0 EUR; q 1 1.25 KWD"),
        ("user,item,event,price,currency\na,p,view,5,EUR", "p"),
        (
            r#"[{"customer_id":7,"currency":"EUR","total":"30","line_items":[{"product_id":5,"quantity":2,"total":"9"}]}]"#,
            "5 2 4.5 EUR",
        ),
    ] {
        assert_eq!(show_amounts(file, "").0, expected);
    }
}

#[test]
fn a_price_without_a_currency_needs_the_flag() {
    let file = "user,item,qty,price\na,p,2,$5.00\nb,p,1,5";
    let note = "2 rows (lines 2, 3): the price has no currency, and is left out; name it, as in --currency EUR";
    assert_eq!(show_amounts(file, ""), ("p 2; p 1".to_owned(), vec![note.to_owned()]));
    assert_eq!(show_amounts(file, "currency:cad"), ("p 2 5.0 CAD; p 1 5.0 CAD".to_owned(), vec![]));
}

#[test]
fn a_bad_amount_is_named_and_its_purchase_still_counts() {
    for (rows, expected, note) in [
        ("1,a,p,1,-5,EUR", "p 1", "line 2: the price is negative"),
        ("1,a,p,1,(5.00),EUR", "p 1", "line 2: the price is negative"),
        ("1,a,p,1,1000000001,EUR", "p 1", "line 2: the price is above"),
        ("1,a,p,1,1e300,EUR", "p 1", "line 2: the price is above"),
        ("1,a,p,1,free,EUR", "p 1", "line 2: the price is no number"),
        ("1,a,p,1,5,Taler", "p 1", "line 2: the currency is not understood"),
        ("1,a,p,5000000000,5,EUR", "p", "line 2: the quantity is no number"),
        ("1,a,p,1,5 €,USD", "p 1", "line 2: the order has two currencies"),
        (
            "1,a,p,1,5,EUR\n1,a,q,1,5,USD",
            "p 1; q 1",
            "2 rows (lines 2, 3): the order has two currencies",
        ),
    ] {
        let (shown, notes) =
            show_amounts(&format!("order,user,item,qty,price,currency\n{rows}"), "currency:EUR");
        assert!(shown == expected && notes.concat().starts_with(note), "{rows}: {shown} {notes:?}");
    }
}

#[test]
fn an_order_needs_a_customer_or_a_number() {
    let file = "order_id,customer_id,sku,quantity\n1,ann,a,1\n1,,b,1\n2,,c,1\n,,d,1\n3,,e,-1\n";
    check_events(&[
        (file, "unowned:yes", "ann a purchase; ann b purchase;  c purchase; !5; !6"),
        (file, "", "ann a purchase; ann b purchase; !4; !5; !6"),
    ]);
}

#[test]
fn a_figure_space_does_not_turn_a_text_into_a_number() {
    let file = "user,item,qty,price\na,p,1,1.125\u{2007}\n";
    let (events, _) = with_file(file, |path| read_events(path, "currency:EUR")).unwrap();
    assert_eq!(events[0].price, Some(1125.0));

    let [text, number] = [r#""1.125\u2007""#, "1.125"].map(|price| {
        let file = format!(r#"[{{"id":1,"price":{price}}},{{"id":2,"price":"9,50"}}]"#);
        with_file(file, read_items).unwrap().0.remove(0).attributes.remove("price").flatten()
    });
    assert_eq!(text, Some(ItemValue::Number(1125.0)));
    assert_eq!(number, Some(ItemValue::Number(1.125)));

    let file = r#"[{"id":1,"price":["1,299",1499]}]"#;
    let price = with_file(file, read_items).unwrap().0.remove(0).attributes.remove("price");
    assert_eq!(price.flatten(), Some(ItemValue::Number(1299.0)));
}
