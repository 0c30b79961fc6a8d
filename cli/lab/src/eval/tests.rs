//! Tests of whole evaluations, on a small split with users of two tastes.

use std::assert_matches;
use std::fmt::Write as _;
use std::path::Path;

use bailiwick_learning::{EmbeddingModel, learn_item_vectors};
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::Value;

use super::*;
use crate::eval::report::bootstrap::mean_with_interval;
use crate::eval::report::metrics::{ndcg, recall};

fn write(directory: &Path, name: &str, rows: impl Iterator<Item = (u32, u32)>) {
    let mut text = "user\titem\n".to_owned();
    for (user, item) in rows {
        writeln!(text, "{user}\t{item}").unwrap();
    }
    let mut file = GzEncoder::new(Vec::new(), Compression::fast());
    std::io::Write::write_all(&mut file, text.as_bytes()).unwrap();
    std::fs::write(directory.join(name), file.finish().unwrap()).unwrap();
}

/// Creates a split of 60 users with two tastes of 12 items each. Every user took 4 items of their taste: 3 are for
/// training, 1 is for the test.
fn two_tastes() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    let taken = |user: u32, at: u32| (user % 2) * 12 + (user * 5 + at * at) % 12;
    let pairs = |from: u32, to: u32| {
        (0..60).flat_map(move |user| {
            let all: std::collections::BTreeSet<u32> = (0..9).map(|at| taken(user, at)).collect();
            all.into_iter()
                .skip(from as usize)
                .take((to - from) as usize)
                .map(move |item| (user, item))
        })
    };
    write(directory.path(), "train.tsv.gz", pairs(0, 3));
    write(directory.path(), "test.tsv.gz", pairs(3, 6));
    directory
}

fn args(path: &Path) -> EvalArgs {
    EvalArgs {
        path: Some(path.to_owned()),
        replay: None,
        orders: None,
        last_items: None,
        items: None,
        days: 10,
        cases: 500,
        in_process: false,
        central: false,
        domains: Some(2),
        circles: None,
        cluster: false,
        rounds: None,
        dimensions: None,
        threads: Some(2),
        every: 1,
        seed: 1,
        held_out: None,
        sweep: false,
        epsilon: Vec::new(),
        balance: 0.0,
        against: Vec::new(),
        svg: None,
        json: true,
    }
}

/// Users are shown items of their own taste, with pooled data and with two domains. The JSON report has the fields
/// that its readers use.
#[test]
fn a_split_is_judged_from_files_to_report() {
    let directory = two_tastes();
    let domain_wise = args(directory.path());
    for args in [domain_wise.clone(), EvalArgs { central: true, ..domain_wise }] {
        let report = run(&args, |_| ()).unwrap();
        let full = &report.variants["profile_std"];
        let popular = &report.variants["popular_k"];
        assert!(full.ndcg > popular.ndcg && full.ndcg > 0.3, "{report}");
        let json: Value = serde_json::from_str(&serde_json::to_string(&report).unwrap()).unwrap();
        let metrics = &json["variants"]["profile_std"];
        for name in ["recall@20", "ndcg@20", "coverage", "intra_list_diversity", "gini", "novelty"]
        {
            assert!(metrics[name].is_f64(), "{name}: {metrics}");
        }
        let [low, high] = [0, 1].map(|at| metrics["ndcg@20_interval"][at].as_f64().unwrap());
        assert!(low <= full.ndcg && full.ndcg <= high && low < high, "{metrics}");
        assert!(json["learn_seconds"].is_f64());
        assert_eq!(json["domains"].as_object().unwrap().len(), args.domain_count());
    }
}

/// By default a cluster evaluates the split, even a small one. One user has no training items, and the test file has
/// an empty line. Users are shown items of their own taste, in both circles.
#[test]
#[ignore = "slow"]
fn a_small_split_goes_through_a_cluster() {
    let directory = tempfile::tempdir().unwrap();
    // Users go to the domains in turn. Each six take the same places of their taste, so every circle sees all items.
    let taken = |user: u32, at: u32| (user, user % 2 * 12 + (user / 6 + at * at) % 12);
    let train = (0..288).flat_map(|user| (0..3).map(move |at| taken(user, at)));
    write(directory.path(), "train.tsv.gz", train);
    let mut test = "user\titem\n288\t3\n\n".to_owned();
    for (user, item) in (0..288).map(|user| taken(user, 3)) {
        writeln!(test, "{user}\t{item}").unwrap();
    }
    let mut file = GzEncoder::new(Vec::new(), Compression::fast());
    std::io::Write::write_all(&mut file, test.as_bytes()).unwrap();
    std::fs::write(directory.path().join("test.tsv.gz"), file.finish().unwrap()).unwrap();
    let plain = args(directory.path());
    let args = EvalArgs { domains: None, threads: None, dimensions: Some(16), ..plain };
    assert!(!args.is_in_process());
    let mut messages = Vec::new();
    let report = run(&args, |line| messages.push(line.to_owned())).unwrap();
    let full = &report.variants["profile_std"];
    assert_eq!(full.people, 289, "who only comes up in the test is asked for too");
    assert!(full.ndcg > 0.3 && full.ndcg > report.variants["popular_k"].ndcg, "{report}");
    assert!(full.answered["profile_std"] > 240, "{report}");
    for name in ["session_only", "contextual", "popular_k"] {
        assert!(report.variants.contains_key(name), "{report}");
    }
    let json: Value = serde_json::from_str(&serde_json::to_string(&report).unwrap()).unwrap();
    for took in [&json["load"], &json["ask"]] {
        assert!(took["seconds"].as_f64().unwrap() > 0.0, "{json}");
    }
    assert!(json["learn_seconds"].is_f64() && json["learn"]["sent_bytes"].is_u64(), "{json}");
    assert_eq!(json["domains"].as_object().unwrap().len(), 3);
    assert!(messages.iter().any(|line| line == "profile_std: 289 of 289 slates"), "{messages:?}");
}

#[test]
fn circles_are_those_of_the_default_packs_unless_they_are_named() {
    let plan = |domains, circles: Option<&str>| {
        let circles = circles.map(|text| text.parse().unwrap());
        circles::plan_circles(&EvalArgs { domains, circles, ..args(Path::new("nowhere")) })
    };
    assert_eq!(plan(None, None).unwrap(), [vec![0], vec![1, 2]]);
    assert_eq!(plan(Some(1), None).unwrap(), [[0]]);
    assert_eq!(plan(Some(4), Some("domain-3+eu")).unwrap(), [vec![0, 3], vec![2], vec![1]]);
    let refusal = plan(Some(2), Some("in+us")).unwrap_err().to_string();
    assert!(refusal.contains("no domain in; name only eu, us"), "{refusal}");
}

/// All users of `eu` have one taste, and all of `us` the other. Alone, neither learns of the other's items.
#[test]
fn a_circle_learns_from_its_own_domains_alone() {
    let directory = two_tastes();
    let split = TrainTestSplit::read(directory.path()).unwrap().with_domains(2);
    let circles = Some("eu,us".parse().unwrap());
    let args = EvalArgs { circles, dimensions: Some(8), ..args(directory.path()) };
    let model = TrainedModel::train(&args.training_options(), &split, &args, &mut |_| ()).unwrap();
    for (circle, own) in model.circles.iter().zip([0..12, 12..24]) {
        let known: Vec<u32> = (0..24).filter(|at| circle.embeddings.has_embedding(*at)).collect();
        assert!(!known.is_empty() && known.iter().all(|item| own.contains(item)), "{known:?}");
    }
}

/// No two users share an item, so only the authors of the books tell what a user takes next.
#[test]
fn texts_recommend_where_no_users_overlap() {
    let directory = tempfile::tempdir().unwrap();
    let books =
        |from: u32, to: u32| (0..200).flat_map(move |u| (from..to).map(move |at| (u, u * 8 + at)));
    write(directory.path(), "train.tsv.gz", books(0, 7));
    write(directory.path(), "test.tsv.gz", books(7, 8));
    let authors: String = (0..1600).map(|item| format!("{item}\twriter {}\n", item / 8)).collect();
    std::fs::write(directory.path().join("items.tsv.gz"), format!("item\tauthor\n{authors}"))
        .unwrap();
    let rounds = Some(40);
    let dimensions = Some(8);
    let args = EvalArgs { domains: Some(1), rounds, dimensions, ..args(directory.path()) };
    let report = run(&args, |_| ()).unwrap();
    let recall = |variant: &str| report.variants[variant].recall;
    assert!(recall("profile_std") > 0.9 && recall("without_texts") < 0.1, "{report}");
}

#[test]
fn what_only_a_process_can_do_needs_no_cluster() {
    let plain = EvalArgs { domains: None, threads: None, ..args(Path::new("nowhere")) };
    let implied = |args: EvalArgs| args.is_in_process();
    assert!(!implied(plain.clone()));
    assert!(implied(EvalArgs { in_process: true, ..plain.clone() }));
    assert!(implied(EvalArgs { central: true, ..plain.clone() }));
    assert!(implied(EvalArgs { epsilon: vec![1.0], ..plain.clone() }));
    assert!(implied(EvalArgs { sweep: true, ..plain.clone() }));
    assert!(implied(EvalArgs { balance: 0.5, ..plain.clone() }));
    assert!(implied(EvalArgs { held_out: Some(0.2), ..plain.clone() }));
    assert!(!implied(EvalArgs { held_out: Some(0.2), cluster: true, ..plain }));
}

#[test]
fn a_split_without_test_items_is_refused() {
    let directory = two_tastes();
    write(directory.path(), "test.tsv.gz", std::iter::empty());
    assert_matches!(run(&args(directory.path()), |_| ()), Err(EvalError::NoTestItems));
    std::fs::remove_file(directory.path().join("train.tsv.gz")).unwrap();
    assert_matches!(run(&args(directory.path()), |_| ()), Err(EvalError::Data(_)));
}

/// Without minimums nothing is lost. Slates reach the minimums, or report that they don't.
#[test]
fn the_floors_cost_is_swept_and_plotted() {
    let directory = two_tastes();
    let svg = directory.path().join("floors.svg");
    let args =
        EvalArgs { sweep: true, svg: Some(svg.clone()), json: false, ..args(directory.path()) };
    run_and_report(&args).unwrap();
    let picture = std::fs::read_to_string(&svg).unwrap();
    assert_eq!(picture.matches("<polyline").count(), 7, "{picture}");
    let sweep = run(&args, |_| ()).unwrap().sweep.unwrap();
    let first = &sweep.diversity[0];
    assert_eq!((first.ndcg_loss, first.unmet), (0.0, 0.0), "{sweep}");
    for point in sweep.diversity.iter().chain(&sweep.local) {
        let kept = point.local_reached > point.local - 1e-6
            && point.diversity_reached > point.diversity - 1e-6;
        assert!(kept || point.unmet > 0.0, "{sweep}");
    }
    // One item in four is local, and a slate holds nearly all items of such a small catalog.
    let half = &sweep.local[5];
    assert!(half.local == 0.5 && half.local_reached < 0.5 && half.unmet == 1.0, "{sweep}");
    for points in
        [&sweep.objectives.calibration, &sweep.objectives.freshness, &sweep.objectives.creators]
    {
        let first = &points[0];
        let last = &points[points.len() - 1];
        assert_eq!(first.ndcg_loss, 0.0, "{sweep}");
        assert!(last.reached <= first.reached, "the knob moves what it is for: {sweep}");
    }
    let nowhere = EvalArgs { svg: Some(directory.path().join("no/f.svg")), ..args };
    assert_matches!(run_and_report(&nowhere), Err(EvalError::Svg { .. }));
}

/// If the split has ages, only adults are trained on and evaluated. Small groups are merged.
#[test]
fn groups_are_judged_where_they_are_told() {
    let directory = two_tastes();
    let mut text = "user\tcountry\tage\n".to_owned();
    for user in 0..60 {
        let (country, age) = match user {
            0..25 => ("DE", "30"),
            25..46 => ("US", "70"),
            46..50 => ("FR", "20"),
            50..55 => ("US", "12"),
            _ => ("", ""),
        };
        writeln!(text, "{user}\t{country}\t{age}").unwrap();
    }
    let users_file = directory.path().join("users.tsv.gz");
    let write = |text: &str| {
        let mut file = GzEncoder::new(Vec::new(), Compression::fast());
        std::io::Write::write_all(&mut file, text.as_bytes()).unwrap();
        std::fs::write(&users_file, file.finish().unwrap()).unwrap();
    };
    write(&text);
    let report = run(&args(directory.path()), |_| ()).unwrap();
    assert_eq!(
        report.variants["profile_std"].people, 50,
        "minors and those of unknown age are not judged"
    );
    let user_count = |by: &str, group: &str| report.groups.0[by].get(group).map(|g| g.people);
    assert_eq!(
        [user_count("country", "DE"), user_count("country", "US"), user_count("country", "FR")],
        [Some(25), Some(21), None]
    );
    assert_eq!(
        [user_count("age", "25-34"), user_count("age", "65+"), user_count("age", "18-24")],
        [Some(25), Some(21), None]
    );
    let json = serde_json::to_value(&report).unwrap();
    assert!(json["groups"]["country"]["DE"]["ndcg@20"].is_f64(), "{json}");
    assert!(report.to_string().contains("65+"));
    write(&text.replace("\t70", "\told"));
    let wrong = run(&args(directory.path()), |_| ()).unwrap_err().to_string();
    assert!(wrong.contains("users.tsv.gz") && wrong.contains("age"), "{wrong}");
}

/// Slates that know the test items are clearly better, and empty slates are worse.
#[test]
fn slates_of_others_are_compared_person_by_person() {
    let directory = two_tastes();
    let split = TrainTestSplit::read(directory.path()).unwrap();
    let of = |taken: &dyn Fn(usize) -> Vec<u32>| {
        let pairs =
            split.users().flat_map(|user| taken(user).into_iter().map(move |i| (user as u32, i)));
        pairs.collect::<Vec<_>>()
    };
    let knowing = of(&|user| split.test_items(user).to_vec());
    write(directory.path(), "knowing.tsv.gz", knowing.into_iter());
    write(directory.path(), "empty.tsv.gz", std::iter::empty());
    let against =
        ["knowing", "empty"].map(|name| directory.path().join(format!("{name}.tsv.gz"))).to_vec();
    let args = EvalArgs { against: against.clone(), ..args(directory.path()) };
    let report = run(&args, |_| ()).unwrap();
    let [knowing, empty] = [0, 1].map(|at| &report.against.0[&against[at].display().to_string()]);
    let ours = report.variants["profile_std"].ndcg;
    assert!(
        (knowing.ndcg - 1.0).abs() < 1e-9 && knowing.ndcg_difference.interval[1] < 0.0,
        "{report}"
    );
    assert!(empty.ndcg == 0.0 && (empty.ndcg_difference.mean - ours).abs() < 1e-9, "{report}");
    assert!(empty.recall_difference.interval[0] > 0.0, "{report}");
    write(directory.path(), "empty.tsv.gz", std::iter::once((60, 1)));
    let wrong = run(&args, |_| ()).unwrap_err().to_string();
    assert!(wrong.contains("empty.tsv.gz") && wrong.contains("user"), "{wrong}");
}

/// Held-out items are not trained on, whatever the test items are.
#[test]
fn a_share_of_the_train_side_can_be_held_out() {
    let split = TrainTestSplit::read(two_tastes().path()).unwrap();
    let held = split.clone().with_holdout(0.4, 7);
    for user in split.users() {
        let mut both = [held.train_items(user), held.test_items(user)].concat();
        both.sort_unstable();
        assert_eq!(both, split.train_items(user), "each item is on one side");
    }
    let count = |side: fn(&TrainTestSplit, usize) -> usize| {
        held.users().map(|p| side(&held, p)).sum::<usize>()
    };
    let train = count(|s, p| s.train_items(p).len());
    let test = count(|s, p| s.test_items(p).len());
    assert!((40..104).contains(&test) && train + test == 180, "{train} {test}");
}

/// The larger the privacy budget, the more items stand out from the noise.
#[test]
fn privacy_costs_and_is_plotted() {
    let directory = two_tastes();
    let svg = directory.path().join("privacy.svg");
    let epsilon = vec![0.1, 1000.0];
    let svg_file = Some(svg.clone());
    let dimensions = Some(8);
    let args = EvalArgs { epsilon, dimensions, svg: svg_file, ..args(directory.path()) };
    run_and_report(&args).unwrap();
    let picture = std::fs::read_to_string(&svg).unwrap();
    assert_eq!(picture.matches("<polyline").count(), 2, "{picture}");
    let privacy = run(&args, |_| ()).unwrap().privacy.unwrap();
    let [little, much] = &privacy.0[..] else { panic!("{privacy}") };
    assert!(little.deviation > 100.0 * much.deviation, "{privacy}");
    assert!(little.items_known < much.items_known, "{privacy}");
    assert!(much.ndcg_loss < 0.5, "{privacy}");
    let wrong = EvalArgs { epsilon: vec![0.0], ..args };
    assert_matches!(run(&wrong, |_| ()), Err(EvalError::Learning(_)));
}

/// The 95 % interval of a mean of n values with deviation 1 reaches about 1.96 / sqrt(n) to either side.
#[test]
fn intervals_are_as_wide_as_they_should_be() {
    let values: Vec<f64> = (0..400).map(|at| if at % 2 == 0 { 1.0 } else { -1.0 }).collect();
    let (mean, [low, high]) = mean_with_interval(&values, 3);
    assert_eq!(mean, 0.0);
    assert!((0.08..0.12).contains(&high) && (-0.12..-0.08).contains(&low), "{low} {high}");
    assert_eq!(mean_with_interval(&[], 3), (0.0, [0.0, 0.0]));
}

/// The vectors that `bailiwick dev` gives to items recommend much better than popularity (.12 and .11), although the
/// catalog compares them by their direction alone.
#[test]
#[ignore = "slow"]
fn quickly_learned_item_vectors_recommend_well() {
    let test = "quickly_learned_item_vectors_recommend_well";
    let Some(data) = bailiwick_testkit::data_sets::find_data_sets(test) else { return };
    for (set, recall_min, ndcg_min) in
        [("ml-latest-small/split", 0.20, 0.26), ("lastfm-2k/split", 0.19, 0.18)]
    {
        let split = TrainTestSplit::read(&data.join(set)).unwrap().with_domains(3);
        let vectors = learn_item_vectors(&split.interactions_by_domain(1000).unwrap(), 64).unwrap();
        let directions = EmbeddingModel::new(vectors.clone(), vectors).unwrap();
        let directions = directions.target_vectors().clone();
        let model = EmbeddingModel::from_raw_vectors(directions.clone(), directions).unwrap();
        let mut users = 0.0;
        let mut recalls = 0.0;
        let mut ndcgs = 0.0;
        for user in split.users().filter(|&user| !split.test_items(user).is_empty()) {
            let taken = split.train_items(user);
            users += 1.0;
            let Some(pooled) = model.pool_history(taken.iter().map(|&item| (item, 1.0))) else {
                continue;
            };
            let list = slates::select_top_items(
                model.score_catalog(&pooled),
                taken,
                f32::NEG_INFINITY,
                20,
            );
            recalls += recall(&list, split.test_items(user));
            ndcgs += ndcg(&list, split.test_items(user));
        }
        let recall = recalls / users;
        let ndcg = ndcgs / users;
        println!("{set}: {recall:.4} {ndcg:.4}");
        assert!(recall > recall_min && ndcg > ndcg_min, "{set}: {recall} {ndcg}");
    }
}
