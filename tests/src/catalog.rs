//! A small test catalog: six genres of ten items, and some items that not all users may see.

use std::time::Duration;

use bailiwick_cli_client::RetryBackoff;
use bailiwick_proto::v1;

use crate::cluster::Cluster;
use crate::wait::eventually;

/// The genres. An item's vector points mostly along the axis of its genre.
pub const GENRES: [&str; 6] = ["drama", "comedy", "noir", "western", "opera", "nature"];
/// The number of items in a genre.
pub const ITEMS_PER_GENRE: usize = 10;
/// The number of dimensions of a vector.
pub const DIMENSIONS: usize = 8;

/// An item that is never shown in Germany.
pub const BARRED_IN_GERMANY: &str = "barred-de";
/// An item that is never shown in the United States, so not in California either.
pub const BARRED_IN_US: &str = "barred-us";
/// An item that is never shown to users below 18.
pub const FOR_ADULTS: &str = "adults";
/// An item that is not available, so it is never shown.
pub const UNAVAILABLE: &str = "unavailable";
/// An item that has expired, so it is no longer shown.
pub const EXPIRED: &str = "expired";

/// Returns the id of the item with number `at` in a genre.
pub fn item_id(genre: &str, at: usize) -> String {
    format!("{genre}-{at}")
}

/// Returns a vector along the axis of a genre. The vectors of one genre differ a little.
pub fn item_vector(genre: usize, at: usize) -> Vec<f32> {
    let mut vector = vec![0.0_f32; DIMENSIONS];
    vector[genre] = 1.0;
    vector[6 + at % 2] = 0.02 * f32::from(u8::try_from(at).unwrap_or(u8::MAX));
    vector
}

fn build_item(genre: usize, at: usize) -> v1::Item {
    v1::Item {
        item: item_id(GENRES[genre], at),
        title: format!("{} number {at}", GENRES[genre]),
        category: vec![GENRES[genre].to_owned()],
        language: Some(if at.is_multiple_of(2) { "en" } else { "de" }.into()),
        vector: item_vector(genre, at),
        // The items that must not be shown have better ranks: they would come first if they were allowed.
        editorial_rank: (at < 3).then(|| 100 + u32::try_from(genre * 3 + at).unwrap_or_default()),
        ..v1::Item::default()
    }
}

fn build_special_item(name: &str, rank: u32) -> v1::Item {
    v1::Item {
        item: name.to_owned(),
        title: name.to_owned(),
        category: vec![GENRES[0].to_owned()],
        vector: item_vector(0, 0),
        editorial_rank: Some(rank),
        ..v1::Item::default()
    }
}

/// Returns all items.
pub fn items() -> Vec<v1::Item> {
    let plain = (0..GENRES.len())
        .flat_map(|genre| (0..ITEMS_PER_GENRE).map(move |at| build_item(genre, at)));
    let mut items: Vec<v1::Item> = plain.collect();
    let barred = |place: &str| vec![place.to_owned()];
    items.push(v1::Item { barred_in: barred("EU-DE"), ..build_special_item(BARRED_IN_GERMANY, 1) });
    items.push(v1::Item { barred_in: barred("US"), ..build_special_item(BARRED_IN_US, 2) });
    items.push(v1::Item { min_age: 18, ..build_special_item(FOR_ADULTS, 3) });
    items.push(v1::Item { available: Some(false), ..build_special_item(UNAVAILABLE, 4) });
    let past = Some("2020-01-01T00:00:00Z".to_owned());
    items.push(v1::Item { expires_at: past, ..build_special_item(EXPIRED, 5) });
    items
}

/// Writes all items of the test catalog, as [`add_items`] does.
pub async fn load(cluster: &Cluster) {
    add_items(cluster, &items()).await;
}

/// Writes items and waits until every node has them, and every router shows some.
///
/// # Panics
/// If an item is refused, or if the items do not arrive.
pub async fn add_items(cluster: &Cluster, items: &[v1::Item]) {
    let operator = cluster.operator_client("eu");
    // On a busy machine, the catalog of a ready cluster may elect again.
    let mut backoff = RetryBackoff::new(Duration::from_secs(60));
    let answer = loop {
        match operator.put_items(items).await {
            Ok(answer) => break answer,
            Err(error) => backoff.wait_for_retry(error).await.unwrap(),
        }
    };
    assert_eq!(answer.errors, [], "every item of the test catalog is valid");
    cluster.await_revision(&cluster.node_names(), answer.revision.as_ref().unwrap()).await;
    for domain in ["eu", "us", "in"] {
        let client = cluster.anonymous_client(domain);
        let request = v1::RecommendRequest {
            revision: answer.revision.clone(),
            ..v1::RecommendRequest::default()
        };
        eventually("the items arrive", Duration::from_secs(60), || async {
            let answer = client.post("/v1/recommendations", &request).await;
            let answer: v1::RecommendResponse = answer.map_err(|error| error.to_string())?;
            if answer.items.is_empty() { Err("no items".into()) } else { Ok(()) }
        })
        .await;
    }
}
