//! `bailiwick dev`: runs a whole cluster on this machine, with data, users and tokens.
//!
//! There are three domains, each with three nodes and a router. They use real QUIC and mutual TLS on loopback. The
//! state stays in `.bailiwick/`, so a restart resumes.

mod args;
mod backup;
mod banner;
mod configs;
mod dataset_summary;
mod error;
mod load;
mod netns;
mod packs;
mod plan;
mod ports;
mod runtime;
mod shop;
mod staff;
mod state_lock;
mod temp_cluster;

pub use args::{DevArgs, DevCommand, RunArgs};
pub use error::DevError;
pub use netns::Netns;
pub use plan::{ClusterPlan, DomainPlan, NodePlan, RouterPlan, create_missing_keys};
pub use temp_cluster::TempCluster;

use std::path::Path;
use std::time::{Duration, Instant};

use bailiwick_base::signal;
use bailiwick_cli_client::dev::{DevTokenMinter, StaffMember, StateLayout};
use bailiwick_router::FileImporter;
use indicatif::{ProgressBar, ProgressStyle};

use self::dataset_summary::DatasetSummary;
use self::runtime::{RegionSwitches, RunningCluster, wait};
use self::shop::Shop;
use self::state_lock::StateLock;

/// Ctrl-C stops the whole cluster within this time.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// Runs the cluster until a signal arrives, or runs the subcommand.
///
/// # Errors
/// [`DevError`] with the way to fix it.
pub async fn run(args: DevArgs, importer: FileImporter) -> Result<(), DevError> {
    match args.command {
        Some(DevCommand::Token(token)) => {
            let layout = StateLayout::new(&token.dir);
            layout.require_cluster()?;
            print_line(&DevTokenMinter::open(&layout)?.mint_from_args(&token)?);
            Ok(())
        }
        Some(DevCommand::Console { person, dir }) => {
            print_line(&staff::fetch_console_link(person, &StateLayout::new(&dir)).await?);
            Ok(())
        }
        None => run_cluster(args.run, importer).await,
    }
}

#[allow(clippy::print_stdout)] // a command prints its result to standard output
fn print_line(line: &str) {
    println!("{line}");
}

async fn run_cluster(args: RunArgs, importer: FileImporter) -> Result<(), DevError> {
    let began = Instant::now();
    let stop = signal::shutdown_token()?;
    let layout = StateLayout::new(&args.dir);
    // Every check comes before the first change, so that no mistake costs the earlier state.
    if bailiwick_cli_client::ServeFolder::find(&args.dir).is_some() {
        let message =
            "this is the folder of `bailiwick serve`, with real keys: run `dev` in another one";
        return Err(DevError::Config(message.to_owned()));
    }
    plan::check_netns(&args.places)?;
    configs::format_provider_section(&args)?;
    let data = load::read_dataset(&args, &layout)?;
    let lock = StateLock::acquire(&layout)?;
    plan::check_addresses(&args)?;
    if args.fresh {
        delete_cluster(&layout, &lock)?;
    }
    let plan = match &args.restore {
        Some(folder) => restore_cluster(&layout, &lock, &args, folder).await?,
        None => plan::prepare_cluster(&layout, &args)?,
    };
    args.backup.iter().try_for_each(|folder| backup::save_keys(&layout, folder))?;
    let switches = RegionSwitches::default();
    let shop = Shop::new(&layout, &plan, switches.clone())?;
    let progress = create_spinner("starting nodes and routers");
    let mut running = RunningCluster::start(&plan, &args, &shop, importer).await?;
    let serving = prepare_and_announce(&args, &layout, &plan, &shop, data, &progress, began);
    let served = tokio::select! {
        Err(error) = serving => Err(error),
        Err(error) = running.follow_switches(&plan, &switches) => Err(error),
        never = backup::follow_keys(&layout, args.backup.as_ref()) => never,
        () = stop.cancelled() => Ok(()),
    };
    progress.finish_and_clear();
    print_line("stopping");
    running.stop(STOP_TIMEOUT).await;
    served
}

/// A restore that fails leaves no half cluster, which the next start would take for an empty one.
async fn restore_cluster(
    layout: &StateLayout,
    lock: &StateLock,
    args: &RunArgs,
    folder: &Path,
) -> Result<ClusterPlan, DevError> {
    backup::check_restore(layout, folder)?;
    let restored = async {
        backup::restore_keys(layout, folder)?;
        let plan = plan::prepare_cluster(layout, args)?;
        backup::restore_domains(&plan, folder).await.map(|()| plan)
    };
    restored.await.inspect_err(|_| drop(lock.remove_cluster(layout)))
}

fn delete_cluster(layout: &StateLayout, lock: &StateLock) -> Result<(), DevError> {
    let held =
        DatasetSummary::read(layout).map(|summary| format!(", with {}", summary.list_names()));
    if lock.remove_cluster(layout)? {
        eprintln!("deleted the cluster in {}{}", layout.root().display(), held.unwrap_or_default());
    }
    Ok(())
}

async fn prepare_and_announce(
    args: &RunArgs,
    layout: &StateLayout,
    plan: &ClusterPlan,
    shop: &Shop,
    data: Option<crate::data::Dataset>,
    progress: &ProgressBar,
    began: Instant,
) -> Result<(), DevError> {
    let tokens = DevTokenMinter::open(layout)?;
    wait::wait_until_ready(plan, &tokens, progress).await?;
    let notice = match data {
        Some(data) => {
            load::upload_dataset(layout, plan, &tokens, data, progress, args.people).await?
        }
        None => None,
    };
    // The summary of the data set is new.
    args.backup.iter().try_for_each(|folder| backup::save_keys(layout, folder))?;
    progress.finish_and_clear();
    shop.open_doors();
    // Routers in network namespaces have no console.
    let console = if args.places.is_empty() {
        staff::fetch_console_link(StaffMember::default(), layout).await.ok()
    } else {
        None
    };
    banner::print_banner(layout, plan, &tokens, console.as_deref(), began.elapsed())?;
    if let Some(notice) = notice {
        print_line(&format!("\n{notice}"));
    }
    Ok(())
}

fn create_spinner(message: &'static str) -> ProgressBar {
    let bar = ProgressBar::new_spinner().with_message(message);
    if let Ok(style) = ProgressStyle::with_template("{spinner} {msg} [{elapsed}]") {
        bar.set_style(style);
    }
    bar.enable_steady_tick(Duration::from_millis(100));
    bar
}
