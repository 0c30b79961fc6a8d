//! A domain of one node with its router, in one process under libfaketime.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use bailiwick_base::clock::system_clock;
use bailiwick_cli_client::ApiClient;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::time::DAY_MS;
use bailiwick_ledger::DEFAULT_PACK_FILES;
use bytes::Bytes;
use http::Method;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::traffic::ShopBackend;
use super::{RETENTION_DAYS, SoakArgs};
use crate::ChaosError;
use crate::system::{run_command, run_program};

/// The days that a restore can go back.
pub(super) const BACKUP_DAYS: u32 = 1;
const HOUR_MS: i64 = DAY_MS / 24;
const WAIT_MAX: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The node takes the first port, and those 100 and 200 above it.
const ROUTER_PORT_OFFSET: u16 = 300;
const ROUTER_ADMIN_PORT_OFFSET: u16 = 400;
const LOG_LINES_SHOWN: usize = 20;

/// The program, with a folder and a clock that all its commands share.
struct ShiftedProgram {
    path: PathBuf,
    faketime_library: String,
    folder: TempDir,
    /// The real time at which the run began.
    began: UnixMillis,
}

impl ShiftedProgram {
    /// Returns the beginning of a day of the run. Day 1 is tomorrow.
    fn find_midnight(&self, day: u32) -> UnixMillis {
        UnixMillis((self.began.0 / DAY_MS + i64::from(day)) * DAY_MS)
    }

    /// Sets the clock to an hour of a day, plus the real time since the run began.
    fn write_clock(&self, day: u32, hour: u32) -> io::Result<()> {
        let ahead_ms = self.find_midnight(day).0 + i64::from(hour) * HOUR_MS - self.began.0;
        // The process must never read half a file.
        let draft = self.folder.path().join("clock.new");
        fs::write(&draft, format!("+{}\n", ahead_ms / 1000 + 1))?;
        fs::rename(draft, self.folder.path().join("clock"))
    }

    fn build_command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.path);
        command
            .args(arguments)
            .current_dir(self.folder.path())
            .env("LD_PRELOAD", &self.faketime_library)
            .env("FAKETIME_TIMESTAMP_FILE", self.folder.path().join("clock"))
            .env("FAKETIME_CACHE_DURATION", "1")
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        command
    }

    /// Runs a line whose arguments have no spaces, and returns what it printed.
    fn run_line(&self, line: &str) -> Result<String, ChaosError> {
        run_command(&mut self.build_command(&line.split(' ').collect::<Vec<_>>()))
    }
}

/// The running process. It ends when this is dropped.
pub(super) struct ShiftedServer {
    process: Child,
    program: ShiftedProgram,
    port: u16,
}

impl ShiftedServer {
    /// Founds the domain `eu` at the beginning of day 1, and waits until its router is ready.
    pub(super) async fn start(args: &SoakArgs) -> Result<Self, ChaosError> {
        let library = run_program("faketime", &["-m", "-f", "+0", "printenv", "LD_PRELOAD"]);
        let program = ShiftedProgram {
            path: args.program.as_ref().map_or_else(std::env::current_exe, fs::canonicalize)?,
            faketime_library: library.map_err(|error| ChaosError::NoFaketime(Box::new(error)))?,
            folder: tempfile::tempdir()?,
            began: system_clock(),
        };
        let root = program.folder.path();
        program.write_clock(1, 0)?;
        write_packs(&root.join("node/policies"))?;

        let port = args.port;
        program.run_line("cluster init --cluster shop --domain eu")?;
        let invitation = program.run_line(&format!(
            "cluster invite --role both --region eu-de --location DE --host 127.0.0.1 --port {port}"
        ))?;
        let log = File::create(root.join("log"))?;
        let process = program
            .build_command(&["join", &invitation, "--dir", "node", "--data-dir", "data"])
            .args(["--bind", "127.0.0.1", "--with-parent"])
            .env("BAILIWICK_ROUTER_LISTEN", format_address(port + ROUTER_PORT_OFFSET))
            .env("BAILIWICK_ROUTER_ADMIN_LISTEN", format_address(port + ROUTER_ADMIN_PORT_OFFSET))
            .env("BAILIWICK_NODE_STORAGE__BACKUP", root.join("backup"))
            .env("BAILIWICK_NODE_STORAGE__BACKUP_DAYS", BACKUP_DAYS.to_string())
            .env("BAILIWICK_NODE_LEARNING__EVERY_HOURS", "0")
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;

        let mut server = Self { process, program, port };
        server.wait_until_ready().await?;
        Ok(server)
    }

    async fn wait_until_ready(&mut self) -> Result<(), ChaosError> {
        let admin = self.connect(ROUTER_ADMIN_PORT_OFFSET)?;
        let deadline = Instant::now() + WAIT_MAX;
        while Instant::now() < deadline && self.process.try_wait()?.is_none() {
            let answer = admin.send(Method::GET, "/readyz", Bytes::new()).await;
            if answer.is_ok_and(|answer| answer.status.is_success()) {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(ChaosError::Command { line: "bailiwick join".to_owned(), said: self.read_log_end()? })
    }

    fn connect(&self, port_offset: u16) -> Result<ApiClient, ChaosError> {
        Ok(ApiClient::new(&format!("http://{}", format_address(self.port + port_offset)))?)
    }

    /// Returns a client with a new API key, whose rate limit the traffic never reaches.
    pub(super) fn connect_backend(&self) -> Result<ApiClient, ChaosError> {
        let scope = "recommend events person items:write cluster:admin";
        let key =
            self.run_command(&["key", "create", "shop", "--quota", "1000000", "--scope", scope])?;
        Ok(self.connect(ROUTER_PORT_OFFSET)?.with_token(&key)?)
    }

    /// Runs an operator's command, and returns what it printed.
    pub(super) fn run_command(&self, arguments: &[&str]) -> Result<String, ChaosError> {
        run_command(&mut self.program.build_command(arguments))
    }

    /// Moves the clock forward, and waits until the process has read the new time.
    pub(super) async fn set_clock(
        &self,
        day: u32,
        hour: u32,
        shop: &ShopBackend,
    ) -> Result<(), ChaosError> {
        self.program.write_clock(day, hour)?;
        let wanted = self.format_hour(day, hour);
        let deadline = Instant::now() + WAIT_MAX;
        while shop.create_token("clock").await?.expires_at < wanted {
            if Instant::now() > deadline {
                return Err(ChaosError::WrongAnswer(format!("the clock has not reached {wanted}")));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns the beginning of a day of the run.
    pub(super) fn find_midnight(&self, day: u32) -> UnixMillis {
        self.program.find_midnight(day)
    }

    /// Returns the part of a time in RFC 3339 up to its hour. Such texts sort as their times do.
    pub(super) fn format_hour(&self, day: u32, hour: u32) -> String {
        format!("{}T{hour:02}", self.find_midnight(day).utc_date().unwrap_or_default())
    }

    /// Returns the folder that has `data/` and `backup/`.
    pub(super) fn root(&self) -> &Path {
        self.program.folder.path()
    }

    /// Returns the CPU time of all threads so far, also of those that have ended.
    pub(super) fn read_cpu_time(&self) -> io::Result<Duration> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.process.id()))?;
        // `utime` and `stime` are the 12th and 13th field after the name. Linux counts them in hundredths of a second.
        let after_name = stat.rsplit(')').next().unwrap_or_default();
        let ticks = after_name.split_whitespace().skip(11).take(2).map(str::parse::<u64>);
        let ticks: u64 = ticks.sum::<Result<_, _>>().map_err(io::Error::other)?;
        Ok(Duration::from_millis(ticks * 10))
    }

    /// Returns a size in the status of the process, such as `VmRSS:`.
    pub(super) fn read_memory_bytes(&self, field: &str) -> io::Result<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.process.id()))?;
        let value = status.lines().find_map(|line| line.strip_prefix(field));
        let kib = value.and_then(|value| value.split_whitespace().next()?.parse::<u64>().ok());
        kib.map(|kib| kib << 10).ok_or_else(|| io::Error::other("the process has ended"))
    }

    pub(super) fn read_log_end(&self) -> io::Result<String> {
        let log = fs::read_to_string(self.root().join("log"))?;
        let skipped = log.lines().count().saturating_sub(LOG_LINES_SHOWN);
        Ok(log.lines().skip(skipped).collect::<Vec<_>>().join("\n"))
    }
}

impl Drop for ShiftedServer {
    fn drop(&mut self) {
        // Both fail only if the process has ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn format_address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

/// Writes the default policy packs, with a short retention in that of the EU.
fn write_packs(dir: &Path) -> io::Result<()> {
    let retention = format!(
        "\n[[limits]]\nevents_days = {RETENTION_DAYS}\nprofile_days = {RETENTION_DAYS}\n\
         cite = \"the soak test\"\nstatus = \"firm\"\n"
    );
    fs::create_dir_all(dir)?;
    for (name, text) in DEFAULT_PACK_FILES.iter() {
        let added = if *name == "EU.toml" { retention.as_str() } else { "" };
        fs::write(dir.join(name), format!("{text}{added}"))?;
    }
    Ok(())
}
