//! Lines of orders that are no purchases.

use serde_json::json;

use super::*;

/// Shows the items of the purchases, with `-` before those that are undone.
fn show_purchases(file: &str) -> String {
    let (rows, _) = with_file(file, |path| read_events(path, "undone: unowned:")).unwrap();
    let show = |row: &EventRow| format!("{}{}", row.undone_state.map_or("", |_| "-"), row.item);
    rows.iter().map(show).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_refunded_line_and_a_test_order_are_undone() {
    let line = |sku, left| json!({"sku": sku, "quantity": 2, "current_quantity": left});
    let file = json!({"orders": [
        {"order_number": 1, "email": "a@example.org", "test": false, "line_items": [line("a", 0), line("b", 1)]},
        {"order_number": 2, "email": "a@example.org", "test": true, "line_items": [line("c", 2)]},
    ]});
    assert_eq!(show_purchases(&file.to_string()), "-a b -c");
}

#[test]
fn a_configurable_product_is_one_purchase() {
    let file = json!({"items": [{
        "order_id": 1, "customer_id": 7, "status": "closed", "billing_address": {"country_id": "DE"},
        "items": [
            {"item_id": 1, "product_id": "shirt", "qty_ordered": 1, "qty_refunded": 0},
            {"item_id": 2, "parent_item_id": 1, "product_id": "shirt-m", "qty_ordered": 1},
            {"item_id": 3, "product_id": "mug", "qty_ordered": 2, "qty_refunded": 1, "qty_canceled": 1},
        ],
    }]});
    assert_eq!(show_purchases(&file.to_string()), "shirt -mug");
    assert!(show_events(file.to_string(), "").starts_with("7 shirt purchase DE"));
}

#[test]
fn a_negative_line_takes_pieces_from_its_order_or_from_the_latest_earlier_one() {
    for (rows, expected) in [
        ("1,ann,a,1,01\n2,ann,a,1,02\nC3,ann,a,-1,03\n4,ann,a,1,04", "a -a a"),
        ("C3,ann,a,-3,03\n2,ann,a,2,02\n1,ann,a,2,01", "-a a"),
        ("1,ann,a,1,01\n2,ann,a,1,02\n1,ann,a,-1,03", "-a a"),
        ("1,ann,a,1,01\n1,ann,a,1,01\nC2,ann,a,-1,02", "a a"),
        ("1,ann,a,1,01\nC2,bob,a,-1,02\nC3,ann,b,-1,02", "a"),
    ] {
        let rows: Vec<_> = rows.lines().map(|row| row.rsplit_once(',').unwrap()).collect();
        let rows: String = rows.iter().map(|(row, day)| format!("{row},2026-03-{day}\n")).collect();
        assert_eq!(show_purchases(&format!("order,user,item,quantity,date\n{rows}")), expected);
    }
}

#[test]
fn columns_that_only_have_such_names_undo_nothing() {
    let stock = "order,user,sku,quantity,current_quantity\n1,ann,a,1,0\n2,ann,b,1,40";
    assert_eq!(show_purchases(stock), "a b");
    assert_eq!(show_purchases("order,user,id,sku,parent_id\n1,ann,1,a,90\n1,ann,2,b,90"), "a b");
    assert_eq!(show_events("user,item,test\nann,a,1", "kind:purchase"), "ann a purchase");
}
