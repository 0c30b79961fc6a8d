//! The arguments of `bailiwick eval`.

use std::path::PathBuf;

use bailiwick_core::circles::LearningCircles;
use bailiwick_learning::{DomainBalancing, TrainingOptions};
use clap::{ArgGroup, Args};

/// Measure how good and how fair the slates are: on a shop's orders, a history in time or a split data set. By default
/// a real cluster loads the data, trains on it and answers through its public API.
#[derive(Debug, Clone, Args)]
#[command(group(ArgGroup::new("history").conflicts_with_all([
    "path", "in_process", "central", "domains", "circles", "cluster", "threads", "every", "held_out", "sweep",
    "epsilon", "balance", "against", "svg",
])))]
pub struct EvalArgs {
    /// Folder with `train.tsv.gz` and `test.tsv.gz`. Each has a header and the columns user and item, numbered from
    /// 0. An `items.tsv.gz` may add the columns title, creator, category and language.
    #[arg(long, required_unless_present_any = ["replay", "orders", "last_items"])]
    pub path: Option<PathBuf>,
    /// Replay this file of events in time, and ask for each next item beside three baselines. It may be any file that
    /// `import events` reads. `fading` is a made-up news site, and `small` one with 250 views a day.
    #[arg(long, value_name = "FILE", group = "history")]
    pub replay: Option<PathBuf>,
    /// Judge a shop's rows on the last 28 days of this file of orders, beside three baselines. It may be any file that
    /// `import events` reads.
    #[arg(long, value_name = "FILE", group = "history", conflicts_with = "days")]
    pub orders: Option<PathBuf>,
    /// Ask for the last item of each user in this file of events, as papers on sequential recommendation do. Events of one
    /// moment keep the order of the file.
    #[arg(long, value_name = "FILE", group = "history", conflicts_with = "days")]
    pub last_items: Option<PathBuf>,
    /// With --replay, --orders or --last-items: a file of items, as `import items` reads it.
    #[arg(long, value_name = "FILE", requires = "history")]
    pub items: Option<PathBuf>,
    /// With --replay: the number of last days that are judged.
    #[arg(long, default_value_t = 5, requires = "replay", value_parser = clap::value_parser!(u16).range(1..=85))]
    pub days: u16,
    /// With --replay: the most events of a day that are asked for. With --orders: the most cases of a row. With
    /// --last-items: the most users.
    #[arg(long, default_value_t = 1000, requires = "history", value_parser = clap::value_parser!(u32).range(1..))]
    pub cases: u32,
    /// Train and rank in this process, without a cluster. The sums and scores are the same, but there are no links,
    /// policy packs or minimums. --central, --domains, --threads, --held-out, --sweep, --epsilon and --balance imply
    /// this flag.
    #[arg(long)]
    pub in_process: bool,
    /// Train on pooled data, for comparison, and not domain by domain.
    #[arg(long, conflicts_with = "domains")]
    pub central: bool,
    /// Number of domains to spread the users over, by default 3. With 1 everybody has one home. They are named eu, us,
    /// in, domain-3 and so on.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub domains: Option<u16>,
    /// The domains that learn together, such as eu+us+in. A domain that is not named learns alone. By default three
    /// domains learn as the default policy packs allow, eu,in+us, and any other number learns together.
    #[arg(long, conflicts_with = "central")]
    pub circles: Option<LearningCircles>,
    /// Use a cluster, even with --held-out or with fewer domains. A cluster is the default unless another flag implies --in-process.
    #[arg(long, conflicts_with_all = [
        "in_process", "central", "threads", "sweep", "epsilon", "balance",
    ])]
    pub cluster: bool,
    /// Number of sums over the domains. By default the run stops when held-back items gain no more.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub rounds: Option<u32>,
    /// Length of the vectors, if it differs from the default.
    #[arg(long, value_parser = clap::value_parser!(u32).range(8..=512))]
    pub dimensions: Option<u32>,
    /// Number of threads. By default all that the machine has.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub threads: Option<u16>,
    /// Evaluate every n-th user only, for a quick look.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub every: u32,
    /// Seed of the resampling, of the noise, of the held-out items and of the cases of --orders.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Evaluate by this share of every user's training items, instead of the test items. They are left out of
    /// training. Use this to choose between settings.
    #[arg(long, value_parser = parse_share)]
    pub held_out: Option<f64>,
    /// Show how much NDCG the policies' minimums and the operator's objectives cost. The settings are diversity, local
    /// share, calibration, freshness, and the largest share of one creator.
    #[arg(long)]
    pub sweep: bool,
    /// Show what privacy costs: train again, with noise, for each of these privacy budgets, for example 1,10,100.
    #[arg(long, value_delimiter = ',', conflicts_with = "sweep")]
    pub epsilon: Vec<f64>,
    /// Extra weight for domains with few users, 0 to 1.
    #[arg(long, default_value_t = 0.0, value_parser = parse_balance)]
    pub balance: f64,
    /// File with the results of another recommender (columns user and item, the best item first). The report compares
    /// them user by user. May be given several times.
    #[arg(long)]
    pub against: Vec<PathBuf>,
    /// With --sweep or --epsilon: file for a picture of the curves.
    #[arg(long)]
    pub svg: Option<PathBuf>,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
}

/// The default number of domains. A cluster always has this many.
pub(super) const DOMAINS_DEFAULT: u16 = 3;

fn parse_share(text: &str) -> Result<f64, String> {
    let share = text.parse().map_err(|_| "not a number".to_owned())?;
    Some(share)
        .filter(|share| *share > 0.0 && *share < 1.0)
        .ok_or_else(|| "not between 0 and 1".into())
}

fn parse_balance(text: &str) -> Result<f64, String> {
    let exponent = text.parse().map_err(|_| "not a number".to_owned())?;
    DomainBalancing::new(exponent)
        .map(DomainBalancing::exponent)
        .ok_or_else(|| "not between 0 and 1".into())
}

impl EvalArgs {
    /// Returns whether the evaluation runs without a cluster.
    pub(super) fn is_in_process(&self) -> bool {
        let implied = self.central
            || self.domains.is_some()
            || self.threads.is_some()
            || self.held_out.is_some()
            || self.sweep
            || !self.epsilon.is_empty()
            || self.balance > 0.0;
        self.in_process || (implied && !self.cluster)
    }

    pub(super) fn training_options(&self) -> TrainingOptions {
        let default = TrainingOptions::default();
        TrainingOptions {
            rounds: self.rounds.unwrap_or(default.rounds),
            stops_early: self.rounds.is_none(),
            dimensions: self.dimensions.map_or(default.dimensions, |wanted| wanted as usize),
            balance: DomainBalancing::new(self.balance).unwrap_or_default(),
            ..default
        }
    }

    pub(super) fn domain_count(&self) -> usize {
        if self.central { 1 } else { self.domains.unwrap_or(DOMAINS_DEFAULT).into() }
    }

    pub(super) fn sample_interval(&self) -> usize {
        usize::try_from(self.every).unwrap_or(usize::MAX)
    }

    pub(super) fn thread_count(&self) -> usize {
        let all = || std::thread::available_parallelism().map_or(1, usize::from);
        self.threads.map_or_else(all, usize::from)
    }
}
