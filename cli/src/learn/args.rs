//! The arguments of `bailiwick learn`.

use std::path::PathBuf;

use bailiwick_core::learning::LearningCircles;
use bailiwick_proto::v1;
use clap::{Args, Subcommand};

use super::LearnError;
use crate::client::ApiClient;
use crate::dev::{StaffMember, StateLayout};

/// Train a model in each circle of domains that may learn together, and serve it there.
#[derive(Debug, Clone, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct LearnArgs {
    /// The subcommand. Without one, a training run starts.
    #[command(subcommand)]
    pub command: Option<LearnCommand>,
    /// The options of the run.
    #[command(flatten)]
    pub start: StartArgs,
}

/// The subcommands of `bailiwick learn`.
#[derive(Debug, Clone, Subcommand)]
pub enum LearnCommand {
    /// Show the latest run, the served model with its card, and the other domains.
    Status(TargetArgs),
    /// Serve the previous model again.
    Rollback(TargetArgs),
    /// Serve the model that waits in the router's domain, although it was worse in its review.
    Release {
        /// The router and the token.
        #[command(flatten)]
        target: TargetArgs,
        /// Team or role that takes the decision. The model's card names it.
        #[arg(long)]
        by: String,
    },
}

/// The router to ask, and the token to use.
#[derive(Debug, Clone, Args)]
pub struct TargetArgs {
    /// Public address of a router, http://host:port. The default is the development cluster in --dir.
    #[arg(long)]
    pub router: Option<String>,
    /// File with a token of scope `cluster:admin`. A development cluster needs none.
    #[arg(long)]
    pub token_file: Option<PathBuf>,
    /// State folder of the development cluster.
    #[arg(long, default_value = ".bailiwick")]
    pub dir: PathBuf,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
}

/// The options of a training run.
#[derive(Debug, Clone, Args)]
pub struct StartArgs {
    /// The router and the token.
    #[command(flatten)]
    pub target: TargetArgs,
    /// Number of sums over the domains.
    #[arg(long)]
    pub rounds: Option<u32>,
    /// Length of the vectors.
    #[arg(long)]
    pub dimensions: Option<u32>,
    /// Seed of all random draws.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Privacy budget of the run, 0.001 to 1000. It limits what the run reveals about any one user, by noise in every
    /// sum. Without a budget there is no noise.
    #[arg(long)]
    pub epsilon: Option<f64>,
    /// With --epsilon: the chance that the run reveals more than that, 1e-12 to 0.001.
    #[arg(long, requires = "epsilon")]
    pub delta: Option<f64>,
    /// Extra weight for domains with few users, 0 to 1.
    #[arg(long)]
    pub balance: Option<f64>,
    /// Domains that learn together, such as eu,in+us. The packs allow or refuse each circle.
    #[arg(long)]
    pub circles: Option<LearningCircles>,
}

impl TargetArgs {
    pub(super) fn create_client(&self) -> Result<ApiClient, LearnError> {
        let layout = StateLayout::new(&self.dir);
        let dev = self.find_dev_router(&layout);
        let router = self.router.as_ref().or(dev.as_ref().map(|(url, _)| url));
        let client = ApiClient::new(router.ok_or(LearnError::NoTarget)?)?;
        let token = match (&self.token_file, dev) {
            (Some(file), _) => std::fs::read_to_string(file)
                .map_err(|source| LearnError::File { file: file.clone(), source })?,
            (None, Some((_, person))) => person.mint_token(&layout).map_err(Box::new)?,
            (None, None) => return Err(LearnError::NoTarget),
        };
        Ok(client.with_token(token.trim())?)
    }

    /// Returns the address of a development router, and a made-up person who works there. Returns `None` if `--router`
    /// names another cluster, which must not get their token.
    fn find_dev_router(&self, layout: &StateLayout) -> Option<(String, StaffMember)> {
        StaffMember::ALL.into_iter().find_map(|person| {
            let url = person.find_router(layout).ok()?.api_url();
            let is_meant =
                self.router.as_ref().is_none_or(|named| named.trim_end_matches('/') == url);
            is_meant.then_some((url, person))
        })
    }
}

impl StartArgs {
    pub(super) fn to_request(&self) -> v1::StartLearningRequest {
        let Self { rounds, dimensions, seed, epsilon, delta, balance, .. } = *self;
        let circles = self.circles.as_ref().map(ToString::to_string);
        v1::StartLearningRequest { rounds, dimensions, seed, epsilon, delta, balance, circles }
    }
}
