//! A made-up news site. Its articles fade within three days, and its readers have topics and follow links.

use bailiwick_core::rng::SplitMix64;
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::v1;

use super::history::{ReplayEvent, ReplayHistory};

const DAYS: i64 = 24;
const LIFE_MS: i64 = 3 * DAY_MS;
const HALF_LIFE_MS: f64 = 0.5 * DAY_MS as f64;
const TOPICS: usize = 8;
/// The chance that a visit goes on after an article, and that the reader then follows the article's link.
const STAY_CHANCE: f64 = 0.72;
const LINK_CHANCE: f64 = 0.25;
/// The factors by which a reader prefers their own two topics, and the topic of the article before.
const OWN_TOPIC_FACTOR: f64 = 4.0;
const SAME_TOPIC_FACTOR: f64 = 2.0;

/// The size of a site.
#[derive(Clone, Copy)]
pub(super) struct SiteSize {
    articles_per_day: i64,
    readers: usize,
    visits_per_day: i64,
}

impl SiteSize {
    /// About 2,800 views a day.
    pub(super) const USUAL: Self =
        Self { articles_per_day: 30, readers: 3000, visits_per_day: 800 };
    /// About 250 views a day. Few articles have `k_min` readers while they are current.
    pub(super) const SMALL: Self = Self { articles_per_day: 20, readers: 400, visits_per_day: 70 };
}

struct Article {
    published: i64,
    topic: usize,
    appeal: f64,
    /// The latest earlier article of the topic.
    link: Option<usize>,
}

pub(super) fn make_history(size: SiteSize, seed: u64) -> ReplayHistory {
    let SiteSize { articles_per_day, readers, visits_per_day } = size;
    let mut rng = SplitMix64::new(seed);
    let mut articles: Vec<Article> = Vec::new();
    for number in 0..DAYS * articles_per_day {
        let topic = rng.next_index(TOPICS);
        let link = articles.iter().rposition(|earlier| earlier.topic == topic);
        let appeal = (3.0 * rng.next_f64()).exp();
        articles.push(Article {
            published: number * DAY_MS / articles_per_day,
            topic,
            appeal,
            link,
        });
    }
    let tastes: Vec<[usize; 2]> =
        (0..readers).map(|_| [0; 2].map(|_| rng.next_index(TOPICS))).collect();
    let mut read = vec![Vec::new(); readers];
    let mut events = Vec::new();
    for visit in 0..DAYS * visits_per_day {
        let reader = rng.next_index(readers);
        let mut at = visit * DAY_MS / visits_per_day;
        let Some((read, taste)) = read.get_mut(reader).zip(tastes.get(reader)) else { continue };
        let mut before = None;
        while let Some(article) =
            choose_article(&articles, ReaderProfile { taste, read }, before, at, &mut rng)
        {
            events.push(ReplayEvent::view(reader as u32, article as u32, at));
            read.push(article);
            before = articles.get(article);
            at += 90_000;
            if rng.next_f64() > STAY_CHANCE {
                break;
            }
        }
    }
    let describe = |article: &Article| v1::Item {
        category: vec![format!("topic {}", article.topic)],
        ..v1::Item::default()
    };
    ReplayHistory {
        items: articles.iter().map(describe).collect(),
        user_count: readers,
        events,
        time_scale: 1.0,
    }
}

/// The topics that a reader likes, and the articles already read.
struct ReaderProfile<'a> {
    taste: &'a [usize; 2],
    read: &'a [usize],
}

fn choose_article(
    articles: &[Article],
    ReaderProfile { taste, read }: ReaderProfile<'_>,
    before: Option<&Article>,
    at: i64,
    rng: &mut SplitMix64,
) -> Option<usize> {
    let [first, end] = [at - LIFE_MS, at]
        .map(|time| articles.partition_point(|article| article.published <= time));
    let link =
        before.and_then(|before| before.link).filter(|link| *link >= first && !read.contains(link));
    if rng.next_f64() < LINK_CHANCE && link.is_some() {
        return link;
    }
    let weigh = |number: usize| {
        if read.contains(&number) {
            return None;
        }
        let article = articles.get(number)?;
        let own = if taste.contains(&article.topic) { OWN_TOPIC_FACTOR } else { 1.0 };
        let same = if before.is_some_and(|before| before.topic == article.topic) {
            SAME_TOPIC_FACTOR
        } else {
            1.0
        };
        Some((
            number,
            article.appeal * own * same * ((article.published - at) as f64 / HALF_LIFE_MS).exp2(),
        ))
    };
    let weights: Vec<_> = (first..end).filter_map(weigh).collect();
    let mut left = rng.next_f64() * weights.iter().map(|(_, weight)| weight).sum::<f64>();
    let is_drawn = |(_, weight): &(usize, f64)| {
        left -= weight;
        left <= 0.0
    };
    weights.into_iter().find(is_drawn).map(|(number, _)| number)
}
