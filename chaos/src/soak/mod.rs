//! The soak test: days of a shop's traffic on one process whose clock is shifted. It finds the faults that need time
//! and volume to show.
//!
//! The process never restarts, since that would hide a growth of its memory. Its monotonic clock is not shifted, so
//! its timeouts stay real. But the daily rewrite and the daily training each wait an hour by that clock, so the test
//! starts them as an operator would.

mod figures;
mod server;
mod stored_events;
mod traffic;

use std::path::PathBuf;

use bailiwick_cli_client::learning;
use bailiwick_proto::v1;

use self::figures::{DayFigures, SETTLED_DAY};
use self::server::ShiftedServer;
use self::traffic::{DayTraffic, STEP_EVENTS, ShopBackend};
use crate::ChaosError;
use crate::report::ScenarioReport;

/// The pack's `events_days` and `profile_days`. A node deletes after half of that time at the earliest.
const RETENTION_DAYS: u32 = 2;
/// The clock jumps to each of these hours, and an equal share of the day's traffic follows.
const TRAFFIC_HOURS: [u32; 4] = [0, 6, 12, 18];
const TRAINING_ROUNDS: u32 = 3;

/// The arguments of `bailiwick-chaos soak`.
#[derive(Debug, Clone, clap::Args)]
pub struct SoakArgs {
    /// The number of days. Growth is measured from the third on.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(i64::from(SETTLED_DAY) + 1..=60))]
    pub days: u32,
    /// The events of each day, rounded up to a multiple of 4,000.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(20_000..=100_000_000))]
    pub events: u32,
    /// The seed of the traffic.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// The `bailiwick` to run. The default is the one that this program contains.
    #[arg(long, value_name = "PATH")]
    pub program: Option<PathBuf>,
    /// The first of five ports on 127.0.0.1, which are 100 apart.
    #[arg(long, default_value_t = 30_000, value_parser = clap::value_parser!(u16).range(1024..=65_000))]
    pub port: u16,
}

/// Runs the days, and checks after each that nothing is lost, slower or larger than it should be.
///
/// # Errors
/// [`ChaosError`] if `faketime` is missing, or the cluster can't be started.
pub async fn run(args: &SoakArgs) -> Result<ScenarioReport, ChaosError> {
    let mut report = ScenarioReport::new("soak", args.seed);
    let server = ShiftedServer::start(args).await?;
    let shop = ShopBackend::new(server.connect_backend()?, args);
    shop.put_items().await?;

    let mut soak = SoakRun { server, shop, traffic: Vec::new(), figures: Vec::new() };
    let steps = args.events.div_ceil(STEP_EVENTS * TRAFFIC_HOURS.len() as u32);
    for day in 1..=args.days {
        let outcome = soak.run_day(day, steps).await;
        let events = soak.traffic.iter().map(|traffic| traffic.events).sum();
        match outcome {
            Ok(violations) => report.record_fault(day.into(), events, violations),
            Err(error) => {
                let log = soak.server.read_log_end()?;
                report.record_fault(day.into(), events, vec![format!("{error}; the log:\n{log}")]);
                break;
            }
        }
    }
    report.notes = figures::format_tables(&soak.figures);
    Ok(report)
}

struct SoakRun {
    server: ShiftedServer,
    shop: ShopBackend,
    /// The traffic of each day so far.
    traffic: Vec<DayTraffic>,
    figures: Vec<DayFigures>,
}

impl SoakRun {
    /// Sends `steps` at each of the [`TRAFFIC_HOURS`], and runs the daily jobs. Returns the day's violations.
    async fn run_day(&mut self, day: u32, steps: u32) -> Result<Vec<String>, ChaosError> {
        let mut traffic = DayTraffic::new(day);
        let cpu_at_start = self.server.read_cpu_time()?;
        for (part, hour) in (0..).zip(TRAFFIC_HOURS) {
            self.server.set_clock(day, hour, &self.shop).await?;
            if part == 0 {
                self.shop.grant_consent_of_members(day).await?;
            }
            self.shop.send_steps(part * steps..(part + 1) * steps, &mut traffic).await?;
        }
        let cpu_after_traffic = self.server.read_cpu_time()?;

        self.server.run_command(&["cluster", "compact"])?;
        let mut violations = Vec::from_iter(self.train_model(day).await?);
        self.server.run_command(&["backup", "now"])?;
        self.server.run_command(&["backup", "verify"])?;
        violations.extend(figures::check_backup(&self.server, day)?);

        let figures = DayFigures {
            day,
            event_cpu_us: (cpu_after_traffic - cpu_at_start).as_secs_f64() * 1e6
                / traffic.events as f64,
            jobs_cpu: self.server.read_cpu_time()? - cpu_after_traffic,
            memory_bytes: self.server.read_memory_bytes("VmRSS:")?,
            peak_memory_bytes: self.server.read_memory_bytes("VmHWM:")?,
            slowest_withdrawal: traffic.slowest_withdrawal,
            folder_bytes: figures::measure_folders(&self.server)?,
            records: figures::count_records(&self.server)?,
        };
        eprintln!("{}\n{figures}", DayFigures::HEADER);
        violations.extend(figures.find_violations(&self.figures));
        self.figures.push(figures);

        self.traffic.push(traffic);
        violations.extend(stored_events::find_violations(&self.shop, &self.traffic).await?);
        Ok(violations)
    }

    /// Trains a model. Returns a violation unless the node then has one of this day.
    async fn train_model(&self, day: u32) -> Result<Option<String>, ChaosError> {
        let request =
            v1::StartLearningRequest { rounds: Some(TRAINING_ROUNDS), ..Default::default() };
        let status = learning::run(self.shop.client(), &request, |_| {}).await?;
        let midnight = self.server.format_hour(day, 0);
        // A model that was worse in its review waits for a person.
        let mut models = status.active.iter().chain(&status.waiting);
        let has_new_model = models.any(|model| model.learned_at >= midnight);
        Ok((!has_new_model).then(|| "the training has made no model".to_owned()))
    }
}
