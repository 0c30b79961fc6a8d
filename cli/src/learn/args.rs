//! The arguments of `bailiwick learn`.

use bailiwick_cli_client::RouterArgs;
use bailiwick_core::circles::LearningCircles;
use bailiwick_proto::v1;
use clap::{Args, Subcommand, ValueEnum};

/// Train and serve a model in each circle, a set of domains that may learn together (federated learning).
#[derive(Debug, Clone, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct LearnArgs {
    /// The subcommand. Without one, a training run starts.
    #[command(subcommand)]
    pub(super) command: Option<LearnCommand>,
    /// The options of the run.
    #[command(flatten)]
    pub(super) start: StartArgs,
}

/// The subcommands of `bailiwick learn`.
#[derive(Debug, Clone, Subcommand)]
pub(super) enum LearnCommand {
    /// Show the latest run, the served model with its card, and the other domains.
    Status(TargetArgs),
    /// Serve the previous model again.
    Rollback(TargetArgs),
    /// Serve the model that waits in the router's domain, although it was worse in its review.
    Release {
        /// Team or role that makes the decision. The model's card names it.
        #[arg(long)]
        by: String,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Send this domain's counts and its model to the domains that all its policy packs allow transfers to, or stop
    /// that.
    Share {
        /// With `off`, the receivers delete what they have got.
        switch: SharingSwitch,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Delete the counts and the model that another domain has sent, and accept no more of them.
    Refuse {
        /// The sending domain, such as us.
        sender: String,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Take the counts and the model of a refused domain again.
    Accept {
        /// The sending domain, such as us.
        sender: String,
        #[command(flatten)]
        target: TargetArgs,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, ValueEnum)]
pub(super) enum SharingSwitch {
    On,
    Off,
}

/// The router to ask, and the token to use.
#[derive(Debug, Clone, Args)]
#[command(mut_arg("token", |arg| arg.help("Token with the scope cluster:admin. A development cluster needs none")))]
pub(super) struct TargetArgs {
    /// Print JSON.
    #[arg(long)]
    pub(super) json: bool,
    #[command(flatten)]
    pub(super) cluster: RouterArgs,
}

/// The options of a training run.
#[derive(Debug, Clone, Args)]
pub(super) struct StartArgs {
    /// Number of sums over the domains. Without it and without `--epsilon`, the run stops when held-back items gain no more.
    #[arg(long)]
    pub(super) rounds: Option<u32>,
    /// Length of the vectors.
    #[arg(long)]
    pub(super) dimensions: Option<u32>,
    /// Seed of all random draws.
    #[arg(long)]
    pub(super) seed: Option<u64>,
    /// Privacy budget of the run, 0.001 to 1000. It limits what the run reveals about any one user, by noise in every
    /// sum. Without a budget there is no noise.
    #[arg(long)]
    pub(super) epsilon: Option<f64>,
    /// With --epsilon: the chance that the run reveals more than that, 1e-12 to 0.001.
    #[arg(long, requires = "epsilon")]
    pub(super) delta: Option<f64>,
    /// Extra weight for domains with few users, 0 to 1.
    #[arg(long)]
    pub(super) balance: Option<f64>,
    /// Domains that learn together, such as eu,in+us. The policy packs allow or refuse each circle.
    #[arg(long)]
    pub(super) circles: Option<LearningCircles>,
    #[command(flatten)]
    pub(super) target: TargetArgs,
}

impl StartArgs {
    pub(super) fn to_request(&self) -> v1::StartLearningRequest {
        let Self { rounds, dimensions, seed, epsilon, delta, balance, .. } = *self;
        let circles = self.circles.as_ref().map(ToString::to_string);
        v1::StartLearningRequest { rounds, dimensions, seed, epsilon, delta, balance, circles }
    }
}
