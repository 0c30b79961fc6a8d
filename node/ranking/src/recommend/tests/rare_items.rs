//! Tests of rankings for which few items come into question.

use std::sync::mpsc;
use std::time::Duration;

use super::*;
use crate::recommend::sources::{EditorialSource, InterestSource};
use crate::recommend::{InterestProfile, LONG_RANKING_ITEMS_MIN, run_ranking};

/// Returns a catalog of dated items. Every 40th is in the category `rare`, and item 7 is by Ann and in Danish.
fn dated() -> ItemCatalog {
    let dated = |number: u32| v1::Item {
        published_at: Some(format!("2026-01-01T00:{:02}:{:02}Z", number / 60, number % 60)),
        category: number.is_multiple_of(40).then(|| "rare".to_owned()).into_iter().collect(),
        creator: (number == 7).then(|| "Ann".to_owned()),
        language: (number == 7).then(|| "da".to_owned()),
        ..item(number)
    };
    ItemCatalog::standalone(None, (0..ITEMS).map(dated).collect())
}

fn names(catalog: &CatalogView<'_>, found: &[(ItemIndex, SourceScore)]) -> Vec<u32> {
    let number = |index: ItemIndex| catalog.metadata(index).unwrap().id.as_str().parse().unwrap();
    found.iter().map(|(index, _)| number(*index)).collect()
}

/// A rare category is looked up in the index. The order is the same as in a search of the whole catalog.
#[test]
fn the_items_of_a_rare_category_are_found_without_the_others() {
    let item_catalog = dated();
    let catalog = item_catalog.view();
    let indices = in_categories(&catalog, &["rare"]);
    let find = |passing| {
        let looked_at = std::cell::Cell::new(0);
        let keep = |index: ItemIndex| {
            looked_at.set(looked_at.get() + 1);
            indices.contains(index)
        };
        let source = EditorialSource { catalog: &catalog, passing, fills: true };
        let found = source.find_candidates(100, &ItemFilter::new(&keep)).unwrap();
        (names(&catalog, &found), looked_at.get())
    };
    let expected: Vec<u32> = (0..10).rev().map(|n| n * 40).collect();
    assert_eq!(find(Some(&indices)), (expected.clone(), 10));
    assert_eq!(find(None), (expected, 400));
}

/// No user has taken the only item of a declared creator or language yet.
#[test]
fn declared_creators_and_languages_are_found_among_unpopular_items() {
    let item_catalog = dated();
    let catalog = item_catalog.view();
    let popular = crate::recommend::PopularItems::from(vec![(name(9), 5.0)]);
    let find = |interests: InterestProfile| {
        let source = InterestSource {
            catalog: &catalog,
            interests: &interests,
            popular: popular.find_scores(&catalog),
            only_reorders: false,
        };
        let found = source.find_candidates(100, &ItemFilter::new(&|_| true)).unwrap();
        names(&catalog, &found)
    };
    let one = |text: &str| vec![text.to_owned()];
    let none = InterestProfile::default;
    assert_eq!(find(InterestProfile { creators: one("Ann"), ..none() }), [7]);
    assert_eq!(find(InterestProfile { languages: one("da"), ..none() }), [7]);
    let both = InterestProfile { categories: one("rare"), creators: one("Ann"), ..none() };
    assert_eq!(find(both).last(), Some(&7), "categories come first");
}

/// The runtime has one thread. While a long ranking uses it, another task still runs.
#[test]
fn a_long_ranking_holds_up_no_heartbeat() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap();
    let (sender, receiver) = mpsc::channel();
    let ranking = runtime.spawn(async move {
        run_ranking(LONG_RANKING_ITEMS_MIN, || receiver.recv_timeout(Duration::from_secs(5)))
    });
    runtime.spawn(async move { sender.send("heartbeat") });
    assert_eq!(runtime.block_on(ranking).unwrap(), Ok("heartbeat"));
}
