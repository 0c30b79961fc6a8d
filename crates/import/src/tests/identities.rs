//! The identities of orders and people across files, and plays that are left out.

use super::*;

fn read_rows(file: &str, flags: &str) -> Vec<EventRow> {
    with_file(file, |path| read_events(path, flags)).unwrap().0
}

fn show_orders(file: &str, flags: &str) -> String {
    let orders = read_rows(file, flags).into_iter().map(|row| row.order.unwrap_or_default());
    orders.collect::<Vec<_>>().join(" ")
}

fn show_notes(file: &str, options: EventOptions) -> String {
    let file = with_file(file, |path| EventFile::open(path, &ReadOptions::default(), options));
    file.unwrap().interpretation().notes.join("\n")
}

fn read_night(status: &str, payment: &str) -> EventRow {
    let file = format!(
        r#"[{{"id":700,"number":"700","status":"{status}","transaction_id":"{payment}","customer_id":5,"date_created":"2026-12-20T10:00:00","line_items":[{{"id":1,"product_id":9,"quantity":1}}]}}]"#
    );
    read_rows(&file, "undone:yes").remove(0)
}

#[test]
fn an_order_keeps_its_identity_when_it_is_paid_and_refunded() {
    let nights = [
        read_night("on-hold", ""),
        read_night("processing", "pay-1"),
        read_night("refunded", "pay-1"),
    ];
    for night in &nights {
        assert_eq!(night.order.as_deref(), Some("700"));
        assert_eq!(night.id, nights[0].id);
    }
    assert_eq!(nights[2].undone_state, Some("refunded"));
}

/// The ids are those that release 0.4 prints for these files.
#[test]
fn a_renumbered_order_names_its_former_identity() {
    let paid = read_night("processing", "pay-1").former.unwrap();
    assert_eq!(paid.ids, ["import-b6f79dda4d774b53", "import-ca4d3fb3e1c32842"]);
    assert_eq!(paid.order.as_deref(), Some("pay-1"));
    assert_eq!(read_night("on-hold", "").former.unwrap().ids, ["import-ca4d3fb3e1c32842"]);
    assert!(read_rows("order,user,item,status\n1,a,p,paid", "")[0].former.is_none());

    let translated = read_rows("user,item,qty,Tilausnumero\na,p,1,7", "").remove(0);
    assert_eq!(
        translated.former.unwrap().ids,
        [read_rows("user,item,qty\na,p,1", "").remove(0).id]
    );
}

#[test]
fn a_payment_or_an_invoice_names_only_an_order_without_its_own_number() {
    for (file, expected) in [
        ("Transaction ID,Bestellnummer,user,item\nt,7,a,p", "7"),
        ("Rechnungsnummer,N° commande,user,item\nt,7,a,p", "7"),
        ("Name,Email,Lineitem name,Lineitem sku,Receipt Number\n#7,a,P,p,\n#7,,Q,q,", "#7 #7"),
        ("increment_id,invoice_id,user,item\n7,t,a,p", "7"),
        ("id,status,transaction_id,user,item\n7,open,,a,p\n8,paid,t,a,p", "7 8"),
        ("id,status,transaction_id,user,item\n1,paid,t,a,p\n2,paid,t,a,q", "t t"),
        ("id,InvoiceNo,user,item\n1,t,a,p", "t"),
        (r#"[{"id":7,"user":"a","line_items":[{"sku":"p"}]}]"#, "7"),
        (
            r#"[{"id":1,"event":"purchase","transaction_id":"t","user":"a","items":[{"sku":"p"}]}]"#,
            "t",
        ),
    ] {
        assert_eq!(show_orders(file, ""), expected, "{file}");
    }
}

#[test]
fn two_shops_can_share_an_order_number() {
    let one = "store_id,order_id,customer_id,sku\n1,#1001,a,tea";
    let both = format!("{one}\n2,1001.0,a,tea");
    let named = EventOptions { shop: Some("north".into()), ..EventOptions::default() };
    assert!(show_notes(one, EventOptions::default()).contains("--shop"));
    assert!(!show_notes(one, named.clone()).contains("--shop"));
    assert!(show_notes(&both, named).contains("shop=store_id"));
    assert_eq!(show_orders(one, ""), "#1001");
    assert_eq!(show_orders(one, "shop:north"), "north:1001");
    assert_eq!(show_orders(&both, "column:shop=store_id"), "1:1001 2:1001");

    let [bare, north, south] =
        ["", "shop:north", "shop:south"].map(|flags| read_rows(one, flags).remove(0));
    assert_ne!(north.id, south.id);
    assert!(*north.former.unwrap() == FormerIdentity { ids: vec![bare.id], ..Default::default() });
}

#[test]
fn addresses_in_other_capitals_are_joined_on_request() {
    let file =
        "Email,Order ID,SKU\nBuyer@Shop.example,1,kettle\nbuyer@shop.example,2,whisk\nAb,3,pot";
    let notes = show_notes(file, EventOptions::default());
    assert!(notes.contains("line 3: the address differs") && !notes.contains('@'), "{notes}");
    let joined = EventOptions { lowers_addresses: true, ..EventOptions::default() };
    assert!(!show_notes(file, joined).contains("--lowercase-emails"));
    let list_people =
        |flags| read_rows(file, flags).into_iter().map(|row| row.person).collect::<Vec<_>>();
    assert_eq!(list_people(""), ["Buyer@Shop.example", "buyer@shop.example", "Ab"]);
    assert_eq!(list_people("lowercase:yes"), ["buyer@shop.example", "buyer@shop.example", "Ab"]);
}

#[test]
fn the_person_is_the_id_that_the_app_knows() {
    let posthog = r#"{"event":"product_viewed","distinct_id":"a","person_id":"x","properties":{"$is_identified":true,"product_id":"p"}}
{"event":"product_viewed","distinct_id":"0193","person_id":"y","properties":{"$is_identified":false,"product_id":"p"}}"#;
    check_events(&[
        (posthog, "", "a p view; !2"),
        (posthog, "column:person=person_id", "x p view; y p view"),
        ("person.id,distinct_id,item\nx,a,p", "", "a p view"),
        ("user_id,external_user_id,item\nx,a,p", "", "a p view"),
        ("user_id,distinct_id,item\na,x,p", "", "a p view"),
    ]);
}

#[test]
fn a_line_carries_the_person_that_an_earlier_import_read() {
    let read_former = |file, flags| read_rows(file, flags).remove(0).former?.person;
    let posthog = "person_id,distinct_id,item\nx,a,p";
    assert_eq!(read_former(posthog, "").unwrap(), "x");
    assert_eq!(read_former(posthog, "column:person=distinct_id"), None);
    assert_eq!(read_former("Email,SKU\nA@b.example,p", "lowercase:yes").unwrap(), "A@b.example");
    assert_eq!(read_former("Email,SKU\na@b.example,p", "lowercase:yes"), None);
}

#[test]
fn a_private_play_is_left_out_and_a_skip_has_no_progress() {
    let track =
        r#""spotify_track_uri":"t","master_metadata_track_name":"Song","episode_name":null"#;
    let plays = [
        format!(r#"{track},"ms_played":90000,"incognito_mode":false,"skipped":false"#),
        format!(r#"{track},"ms_played":90000,"incognito_mode":true"#),
        format!(r#"{track},"ms_played":900,"skipped":true"#),
        format!(r#"{track},"ms_played":900,"skipped":null,"reason_end":"fwdbtn""#),
        format!(r#"{track},"ms_played":0"#),
        r#""spotify_episode_uri":"e","episode_name":"Talk","reason_end":"trackdone""#.to_owned(),
    ];
    let file = plays.map(|fields| format!(r#"{{"username":"u",{fields}}}"#)).join("\n");
    check_events(&[
        (&file, "", "u t play; u t play; u t play; u t play; u e play; !2"),
        ("user,song,Private Session\na,p,yes\na,q,no", "", "a q play; !2"),
        ("order,user,item,private\n1,a,p,yes", "", "a p purchase"),
    ]);
    let rows = read_rows(&file, "");
    let titles: Vec<_> = rows.iter().filter_map(|row| row.title.as_deref()).collect();
    assert_eq!(titles, ["Song", "Song", "Song", "Song", "Talk"]);
    let shares: Vec<_> = rows.iter().map(|row| row.progress).collect();
    assert_eq!(shares, [None, Some(0.0), Some(0.0), Some(0.0), None]);
}

#[test]
fn a_play_s_progress_is_a_share_a_percent_or_its_time_beside_a_length() {
    for (names, values, expected) in [
        ("progress", "0.25", vec![Some(0.25)]),
        ("progress", "25\na,q,play,1", vec![Some(0.25), Some(0.01)]),
        ("percent_watched", "1", vec![Some(0.01)]),
        ("watch_ratio", "2.5\na,q,play,50%\na,r,play,-1", vec![Some(1.0), Some(0.5)]),
        ("play_time_ms,duration_ms", "500,2000", vec![Some(0.25)]),
        ("ms_played,duration_seconds", "30000,120", vec![Some(0.25)]),
        ("seconds_watched,runtime_minutes", "900,60", vec![Some(0.25)]),
        ("watch_time,duration", "0:30,0:02:00\na,q,play,5,0", vec![Some(0.25), None]),
        ("seconds_played,length,skipped", "90,120,true", vec![Some(0.75)]),
        ("duration", "120", vec![None]),
    ] {
        let rows = read_rows(&format!("user,item,event,{names}\na,p,play,{values}"), "");
        assert_eq!(rows.iter().map(|row| row.progress).collect::<Vec<_>>(), expected, "{names}");
    }
}

#[test]
fn an_export_of_orders_reads_alike_in_each_language() {
    let read_export = |header: &str, refunded: &str| {
        let lines = format!(
            "7;ok;2026-11-20;a;DE;p;Tea;2;4.50;EUR\n8;{refunded};2026-11-21;b;DE;p;Tea;1;4.50;EUR"
        );
        let rows = read_rows(&format!("{header}\n{lines}"), "");
        serde_json::json!(rows)
    };
    let english = read_export(
        "Order Number;Order Status;Order Date;Customer ID;Billing Country;SKU;Item Name;Quantity;Item Cost;Currency",
        "Refunded",
    );
    assert_eq!(english[0]["price"], 4.5);
    for (header, refunded) in [
        (
            "Bestellnummer;Bestellstatus;Bestelldatum;Kundennummer;Ländercode (Rechnung);Artikelnummer;Artikelname;Anzahl;Artikelkosten;Währung",
            "Rückerstattet",
        ),
        (
            "Numéro de commande;État de la commande;Date de la commande;ID client;Pays de facturation;UGS;Nom de l’article;Quantité;Coût de l’article;Devise",
            "Remboursée",
        ),
        (
            "Numer zamówienia;Status zamówienia;Data zamówienia;ID klienta;Kraj;SKU;Nazwa produktu;Ilość;Cena;Waluta",
            "Zwrócone",
        ),
        (
            "Tilausnumero;Tilauksen tila;Tilauspäivä;Asiakasnumero;Maa;Tuotekoodi;Tuotteen nimi;Määrä;Hinta;Valuutta",
            "Hyvitetty",
        ),
        ("注文番号;対応状況(名称);注文日;会員ID;国;商品コード;商品名;個数;単価;通貨コード", "返品"),
        ("주문번호;주문상태;주문일시;주문자ID;국가;상품코드;상품명;수량;판매가;통화", "환불완료"),
    ] {
        assert_eq!(read_export(header, refunded), english, "{header}");
    }
}
