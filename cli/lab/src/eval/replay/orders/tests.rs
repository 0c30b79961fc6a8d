//! Tests of the cases, the baselines and the figures. They start no cluster.

use bailiwick_core::time::DAY_MS;
use serde_json::json;

use super::baselines::BaselineKind;
use super::*;

/// The items 0 to 3.
const PRODUCTS: &str = "sku,title\ntea,Tea\ncup,Cup\njam,Jam\npot,Pot\n";
/// The orders 5 and 6 are held back.
const LINES: [&str; 10] = [
    "1,ann,2020-01-01,tea,1",
    "1,ann,2020-01-01,cup,1",
    "1,ann,2020-01-01,postage,1",
    "2,ann,2020-02-01,cup,1",
    "3,ben,2020-04-01,jam,1",
    "4,ben,2020-04-02,pot,-1",
    "5,ann,2020-05-20,tea,1",
    "5,ann,2020-05-20,pot,1",
    "5,ann,2020-05-20,pot,2",
    "6,ann,2020-06-01,jam,1",
];

fn split_lines(lines: &[&str]) -> Result<OrderSplit, EvalError> {
    let dir = tempfile::tempdir().unwrap();
    let orders = dir.path().join("orders.csv");
    let products = dir.path().join("products.csv");
    let text = format!("order_id,customer_id,created_at,sku,quantity\n{}\n", lines.join("\n"));
    std::fs::write(&orders, text).unwrap();
    std::fs::write(&products, PRODUCTS).unwrap();
    let history =
        ReplayHistory::read(&orders, Some(&products), EventChoice::Purchases, &mut |_| ())?;
    OrderSplit::new(&history.events, 0)
}

#[test]
fn the_cluster_gets_no_return_no_fee_and_no_held_back_order() {
    let split = split_lines(&LINES).unwrap();
    let events = split.list_known_events().map(|event| (event.item, event.at / DAY_MS));
    assert_eq!(events.collect::<Vec<_>>(), [(0, -124), (1, -124), (1, -93), (2, -33)]);
    assert_eq!(split_lines(&LINES[..4]).unwrap().held_back_ms, 31 * DAY_MS / 4);
}

#[test]
fn a_case_never_gives_its_answer_away() {
    let split = split_lines(&LINES).unwrap();
    let draw = |task| {
        let mut cases = split.draw_cases(task, 1);
        assert_eq!(cases.len(), 1);
        cases.remove(0)
    };
    for case in [OrderTask::RestOfOrder, OrderTask::MissingItem].map(draw) {
        assert!(matches!((&case.given[..], &case.wanted[..]), ([0], [3]) | ([3], [0])));
    }
    assert_eq!(draw(OrderTask::NextOrder).wanted, [0, 3]);
    assert_eq!(draw(OrderTask::NewItems).wanted, [3]);
}

#[test]
fn the_ratio_is_to_the_best_baseline() {
    let split = split_lines(&LINES).unwrap();
    let baselines = OrderBaselines::new(&split, 4);
    let case = OrderCase { customer: 0, given: vec![1], barred: vec![1], wanted: vec![0] };
    let slates = BaselineKind::ALL.map(|kind| baselines.rank_items(kind, &case));
    assert_eq!(slates, [[2, 0, 3], [0, 2, 3], [0, 2, 3]]);
    let figures = json!(RowFigures::new("cart", &[case], vec![vec![3, 2, 0]], &baselines));
    assert_eq!(figures["hit_rate_ratio"], 1.0);
    assert_eq!(figures["ndcg_ratio"], 0.5);
}

#[test]
fn a_small_file_is_refused_with_its_cause() {
    assert!(matches!(split_lines(&LINES[2..3]), Err(EvalError::NoPurchases)));
    assert!(matches!(split_lines(&LINES[..2]), Err(EvalError::NoTimes)));
    let cases = draw_all_cases(&split_lines(&LINES).unwrap(), 1);
    assert!(matches!(cases, Err(EvalError::TooFewOrders { found: 1, .. })));
}
