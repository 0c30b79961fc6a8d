//! Tests of series, of the row `continue`, and of `distinct`.

use bailiwick_proto::store::PrivateAttributesRecord;
use bailiwick_proto::store::catalog_command::Change;
use serde_json::{Value, json};

use super::feeds::Viewer;
use super::*;
use crate::catalog::FORMAT;
use crate::recommend::build_notices;

/// Returns episodes, the last one first, so that it is the most popular.
fn list_episodes(series: &str, count: u32) -> Vec<Value> {
    let episode = |n| json!({"item": format!("{series}{n}"), "series": series, "episode": n});
    (1..=count).rev().map(episode).collect()
}

fn series_viewer() -> Viewer {
    let films = ["jaws", "alien"].map(|id| json!({"item": id}));
    Viewer::new([list_episodes("dark", 12), list_episodes("lost", 3), films.into()].concat())
}

/// Returns the items of all pages. Each page gets its predecessors as a token would bring them.
fn turn_pages(viewer: &Viewer, asked: Value) -> Vec<String> {
    let mut items = Vec::new();
    let mut token = Some(Vec::new());
    while let Some(bytes) = token {
        token = viewer.with_request(&asked, |request, catalog| {
            let request = RecommendationInput { shown: &ShownItems::from_bytes(&bytes), ..request };
            let page = recommend_items(&request, catalog);
            items.extend(list_ids(catalog, &page));
            ShownItems::after_page(&request, catalog, &page).to_bytes().filter(|_| page.has_more)
        });
    }
    items
}

#[test]
fn a_series_comes_once_by_its_first_episode_or_the_one_that_is_due() {
    let mut viewer = series_viewer();
    let popular = json!({"row": "popular"});
    assert_eq!(viewer.ask(popular.clone()), ["dark1", "lost1", "jaws", "alien"]);
    viewer.play("dark3", 0.95);
    viewer.play("lost2", 0.4);
    assert_eq!(viewer.ask(popular), ["dark4", "lost2", "jaws", "alien"]);
    assert_eq!(viewer.ask(json!({})), ["dark4", "lost2", "jaws", "alien"]);
    let beside = viewer.ask(json!({"context": {"item": "lost2"}}));
    assert!(beside.contains(&"lost3".into()), "{beside:?}");
    assert_eq!(turn_pages(&viewer, json!({"limit": 1})).len(), 4);
}

#[test]
fn a_skipped_or_blocked_first_episode_takes_its_series_out() {
    let mut viewer = series_viewer();
    viewer.play("dark1", 0.01);
    viewer.history.blocked.push("lost1".parse().unwrap());
    assert_eq!(viewer.ask(json!({})), ["jaws", "alien"]);
}

#[test]
fn candidates_and_pins_keep_their_episodes() {
    let mut viewer = series_viewer();
    assert_eq!(viewer.ask(json!({"candidates": ["dark2", "dark7"]})), ["dark7", "dark2"]);
    viewer.define_row(json!({"name": "finale", "kind": "popular", "pins": [{"item": "lost3"}]}));
    assert_eq!(viewer.ask(json!({"row": "finale"})), ["lost3", "dark1", "jaws", "alien"]);
}

#[test]
fn continue_has_unfinished_items_and_next_episodes_the_latest_first() {
    let mut viewer = series_viewer();
    let asked = json!({"row": "continue"});
    assert!(viewer.ask(asked.clone()).is_empty());
    for (item, progress) in
        [("dark9", 1.0), ("jaws", 0.5), ("alien", 1.0), ("lost1", 0.3), ("dark10", 0.02)]
    {
        viewer.play(item, progress);
    }
    assert_eq!(viewer.ask(asked.clone()), ["lost1", "jaws", "dark10"]);
    viewer.play("lost3", 1.0);
    assert_eq!(viewer.ask(asked), ["jaws", "dark10"], "she has seen the end");
}

#[test]
fn abroad_only_the_session_decides() {
    let mut viewer = series_viewer();
    viewer.play("dark3", 1.0);
    viewer.play("jaws", 0.5);
    viewer.disclosure = HistoryDisclosure::Hidden;
    assert_eq!(viewer.ask(json!({"row": "continue", "session": ["lost1"]})), ["lost2"]);
    assert_eq!(viewer.ask(json!({"row": "popular", "limit": 1})), ["dark1"]);
}

#[test]
fn two_episodes_with_one_number_both_come_and_a_hidden_one_is_passed_over() {
    let mut viewer = Viewer::new(vec![
        json!({"item": "a", "series": "s", "episode": 1, "published_at": "1970-01-03"}),
        json!({"item": "b", "series": "s", "episode": 1, "published_at": "1970-01-02"}),
        json!({"item": "c", "series": "s", "episode": 2, "available": false}),
        json!({"item": "d", "series": "s", "episode": 10}),
    ]);
    for expected in ["b", "a", "d"] {
        assert_eq!(viewer.ask(json!({})), [expected]);
        viewer.play(expected, 1.0);
    }
    assert!(viewer.ask(json!({})).is_empty());
}

#[test]
fn ten_thousand_episodes_leave_room_for_other_items() {
    let films = (0..30).map(|n| json!({"item": format!("f{n}")})).collect();
    let mut viewer = Viewer::new([list_episodes("soap", 500), films].concat());
    for part in list_episodes("soap", 10_000).chunks(1000) {
        viewer.replica.put_items(part.iter().cloned().map(from_json));
    }
    let items = viewer.ask(json!({"row": "popular", "limit": 4}));
    assert_eq!(items, ["soap1", "f0", "f1", "f2"]);
    assert_eq!(turn_pages(&viewer, json!({})).len(), 31);
}

/// Returns a listener of six songs by two bands. Each song is on five albums.
fn song_listener() -> Viewer {
    let copy = |n: usize| {
        let title = format!("{} {}", ["Déjà Vu", "DEJA VU!"][n % 2], n / 5 % 3);
        let creator = ["Ada", "Bea"][n / 15];
        json!({"item": format!("s{n}"), "title": title, "creator": creator, "attributes": {"label": n % 2}})
    };
    Viewer::new((0..30).map(copy).collect())
}

#[test]
fn each_value_of_distinct_comes_once_across_pages() {
    let mut viewer = song_listener();
    let titles = turn_pages(&viewer, json!({"distinct": "title", "limit": 4}));
    assert_eq!(titles, ["s0", "s5", "s10", "s15", "s20", "s25"]);
    assert_eq!(turn_pages(&viewer, json!({"distinct": "creator", "limit": 1})), ["s0", "s15"]);
    viewer.define_row(json!({"name": "labels", "kind": "popular", "distinct": "label"}));
    assert_eq!(viewer.ask(json!({"row": "labels"})), ["s0", "s1"]);
}

#[test]
fn the_copies_of_a_played_song_stay_out() {
    let mut viewer = song_listener();
    let similar =
        viewer.ask(json!({"row": "similar", "context": {"item": "s3"}, "distinct": "title"}));
    viewer.play("s3", 1.0);
    for items in [similar, viewer.ask(json!({"distinct": "title"}))] {
        let mut songs: Vec<_> =
            items.iter().map(|id| id[1..].parse::<u32>().unwrap() / 5).collect();
        songs.sort_unstable();
        assert_eq!(songs, [1, 2, 3, 4, 5]);
    }
}

#[test]
fn exploration_adds_no_copy() {
    let mut viewer = song_listener();
    viewer.popular.truncate(10);
    viewer.with_request(&json!({"distinct": "title", "limit": 4}), |request, catalog| {
        let request =
            RecommendationInput { exploration_share_max: Ratio::new(0.5).unwrap(), ..request };
        let page = recommend_items(&request, catalog);
        let ids = list_ids(catalog, &page);
        let songs: BTreeSet<_> = ids.iter().map(|id| id[1..].parse::<u32>().unwrap() / 5).collect();
        assert_eq!((page.explored_items.len(), songs.len()), (2, 4));
    });
}

#[test]
fn for_a_browser_a_private_attribute_is_an_unknown_one() {
    let mut viewer = song_listener();
    let names = vec!["label".into()];
    viewer.replica.apply(Change::PutPrivateAttributes(PrivateAttributesRecord {
        format: FORMAT,
        names,
        ..Default::default()
    }));
    viewer.with_request(&json!({"distinct": "label"}), |request, catalog| {
        let page = recommend_items(&request, catalog);
        assert_eq!(list_ids(catalog, &page), viewer.ask(json!({})));
        assert_eq!(build_notices(&request, catalog, &page)[0].key, "unknown_attribute");
    });
}
