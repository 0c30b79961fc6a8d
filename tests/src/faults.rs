//! Faults for the processes and disks of a test cluster, and their repair.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use bailiwick_cli_client::ApiClient;
use bailiwick_core::ids::ClusterName;
use bailiwick_demo::dev::Netns;
use bailiwick_net::pki::{self, CertificateLifetimes};
use bailiwick_net::{ProcessIdentity, ProcessRole};

use crate::cluster::Cluster;
use crate::wait::eventually;

/// The time limit for a node's restart.
const NODE_START_TIMEOUT: Duration = Duration::from_secs(120);

/// The signals that a process can get.
#[derive(Debug, Clone, Copy)]
pub enum ProcessSignal {
    /// Ends the process at once.
    Kill,
    /// Halts the process. It keeps its ports but does not answer.
    Stop,
    /// Lets a halted process continue.
    Continue,
    /// Asks the process to end in order.
    Terminate,
}

fn send_signal(pid: &str, signal: ProcessSignal) {
    let flag = match signal {
        ProcessSignal::Kill => "-KILL",
        ProcessSignal::Stop => "-STOP",
        ProcessSignal::Continue => "-CONT",
        ProcessSignal::Terminate => "-TERM",
    };
    let line = format!("kill {flag} {pid}");
    Command::new("sh").args(["-c", &line]).stderr(Stdio::null()).status().unwrap();
}

/// Checks that all threads of a process are in one state. After the first has stopped, others may still use files.
fn check_threads(pid: &str, expected: char) -> Result<(), String> {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let mut states =
        threads.filter_map(|thread| process_state(&thread.file_name().to_string_lossy()));
    states.find(|state| *state != expected).map_or(Ok(()), |state| Err(state.to_string()))
}

/// Returns the kernel's letter for the state of a process. `None` if there is no such process.
fn process_state(pid: &str) -> Option<char> {
    let stat = fs::read_to_string(Path::new("/proc").join(pid).join("stat")).ok()?;
    // The name of the program comes first, in brackets, and may contain anything.
    stat.rsplit(')').next()?.trim_start().chars().next()
}

/// A small disk for one node. It can be full or read-only.
#[derive(Debug)]
pub struct SmallDisk {
    path: PathBuf,
}

impl SmallDisk {
    /// Fills the disk to the last byte.
    ///
    /// # Panics
    /// If the disk fails in any other way than by being full.
    pub fn fill(&self) {
        let mut file = File::create(self.path.join("filler")).unwrap();
        let page = vec![1; 4096];
        while let Ok(written) = file.write(&page) {
            assert!(written > 0);
        }
    }

    /// Makes room again.
    ///
    /// # Panics
    /// If the disk was not filled.
    pub fn clear(&self) {
        fs::remove_file(self.path.join("filler")).unwrap();
    }

    /// Makes the disk read-only or writable. No process may have one of its files open.
    ///
    /// # Panics
    /// If the system refuses.
    pub async fn set_read_only(&self, read_only: bool) {
        let how = if read_only { "remount,ro" } else { "remount,rw" };
        // The kernel closes the files of a killed process a little after the process has ended.
        eventually("the disk is mounted again", NODE_START_TIMEOUT, || async {
            let done = run_program("mount", &["-o".as_ref(), how.as_ref(), self.path.as_os_str()]);
            if done { Ok(()) } else { Err(how.to_owned()) }
        })
        .await;
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        run_program("umount", &["-l".as_ref(), self.path.as_os_str()]);
    }
}

fn run_program(program: &str, arguments: &[&OsStr]) -> bool {
    Command::new(program).args(arguments).status().is_ok_and(|status| status.success())
}

impl Cluster {
    /// Stops a node and moves its data to its own small disk. `None` if this process may not mount disks.
    ///
    /// # Panics
    /// If files can't be copied.
    pub async fn move_to_small_disk(&self, node: &str) -> Option<SmallDisk> {
        self.kill_node(node).await;
        let path = self.layout().node_dir(node).join("data");
        let aside = path.with_extension("aside");
        fs::rename(&path, &aside).unwrap();
        fs::create_dir(&path).unwrap();
        let options = ["-t", "tmpfs", "-o", "size=64m,mode=700", "tmpfs"].map(OsStr::new);
        let mounted = run_program("mount", &[options.as_slice(), &[path.as_os_str()]].concat());
        if mounted {
            let all = aside.join(".");
            assert!(run_program("cp", &["-a".as_ref(), all.as_os_str(), path.as_os_str()]));
            fs::remove_dir_all(&aside).unwrap();
        } else {
            fs::remove_dir(&path).unwrap();
            fs::rename(&aside, &path).unwrap();
        }
        self.restart_node(node);
        self.wait_until_ready(node).await;
        mounted.then_some(SmallDisk { path })
    }

    /// Stops a node and moves its data back from the small disk.
    ///
    /// # Panics
    /// If files can't be copied.
    pub async fn move_from_small_disk(&self, node: &str, disk: SmallDisk) {
        self.kill_node(node).await;
        let path = disk.path.clone();
        let aside = disk.path.with_extension("aside");
        assert!(run_program("cp", &["-a".as_ref(), path.as_os_str(), aside.as_os_str()]));
        drop(disk);
        fs::remove_dir(&path).unwrap();
        fs::rename(&aside, &path).unwrap();
        self.restart_node(node);
        self.wait_until_ready(node).await;
    }

    fn node_pid(&self, node: &str) -> String {
        let text = fs::read_to_string(self.layout().node_dir(node).join("pid")).unwrap();
        text.trim().to_owned()
    }

    /// Sends a signal to a node.
    ///
    /// # Panics
    /// If signals can't be sent at all.
    pub fn signal_node(&self, node: &str, signal: ProcessSignal) {
        send_signal(&self.node_pid(node), signal);
    }

    /// Halts the whole cluster at one moment. It must run in a single process.
    ///
    /// # Panics
    /// If the cluster does not halt.
    pub async fn halt_all(&self) {
        let pid = self.cluster_pid();
        send_signal(&pid, ProcessSignal::Stop);
        eventually("the cluster halts", NODE_START_TIMEOUT, || async { check_threads(&pid, 'T') })
            .await;
    }

    /// Kills the whole cluster at one moment, and waits until it is gone. It must run in a single process.
    pub async fn kill_all(&self) {
        let pid = self.cluster_pid();
        send_signal(&pid, ProcessSignal::Kill);
        eventually("the cluster is gone", NODE_START_TIMEOUT, || async {
            // The script that runs the cluster may not have waited for it yet. But by then its files are closed.
            check_threads(&pid, 'Z')
        })
        .await;
    }

    fn cluster_pid(&self) -> String {
        fs::read_to_string(self.pid_file()).unwrap().trim().to_owned()
    }

    /// Returns whether a node's process exists. A process that has ended still counts until its parent has waited for
    /// it, because some of its threads may hold its ports.
    pub fn is_node_running(&self, node: &str) -> bool {
        Path::new("/proc").join(self.node_pid(node)).exists()
    }

    /// Kills a node's process, as the kernel does when memory runs out, and waits until it is gone.
    pub async fn kill_node(&self, node: &str) {
        self.signal_and_wait(node, ProcessSignal::Kill).await;
    }

    /// Asks a node's process to end in order, and waits until it is gone.
    pub async fn stop_node(&self, node: &str) {
        self.signal_and_wait(node, ProcessSignal::Terminate).await;
    }

    async fn signal_and_wait(&self, node: &str, signal: ProcessSignal) {
        self.signal_node(node, signal);
        eventually("a process is gone", NODE_START_TIMEOUT, || async {
            if self.is_node_running(node) { Err(format!("{node} runs")) } else { Ok(()) }
        })
        .await;
    }

    /// Gives a node a new key and certificate, which it reads at its next start.
    ///
    /// # Panics
    /// If the certificate can't be issued.
    pub fn renew_certificate(&self, node: &str) {
        let (region, _) = node.rsplit_once('-').unwrap();
        let (domain, _) = region.split_once('-').unwrap();
        let own = self.layout().node_dir(node).join("identity");
        let fresh = own.with_extension("new");
        let old = own.with_extension("old");
        let identity = ProcessIdentity {
            cluster: self.cluster_name(),
            domain: domain.parse().unwrap(),
            region: region.parse().unwrap(),
            role: ProcessRole::Node,
            name: node.parse().unwrap(),
        };
        let names = ["localhost".to_owned(), "127.0.0.1".to_owned()];
        pki::issue_certificate(
            &self.layout().pki_dir(),
            &identity,
            &names,
            &fresh,
            CertificateLifetimes::default(),
        )
        .unwrap();
        fs::rename(&own, &old).unwrap();
        fs::rename(&fresh, &own).unwrap();
        fs::remove_dir_all(&old).unwrap();
    }

    fn cluster_name(&self) -> ClusterName {
        let trust = fs::read_to_string(self.layout().trust_dir().join("trust.toml")).unwrap();
        let trust: toml::Table = trust.parse().unwrap();
        trust["cluster"].as_str().unwrap().parse().unwrap()
    }

    /// Starts a node's process again.
    ///
    /// # Panics
    /// If the process can't be started.
    pub fn restart_node(&self, node: &str) {
        self.restart_node_with(node, &[]);
    }

    /// Starts a node's process again, with a clock that is `seconds` ahead.
    ///
    /// # Panics
    /// If there is no C compiler, or if the process can't be started.
    pub fn restart_node_ahead(&self, node: &str, seconds: i64) {
        let source = self.state_dir().with_extension("clock.c");
        let library = self.state_dir().with_extension("clock.so");
        fs::write(&source, include_str!("clock.c")).unwrap();
        let arguments = ["-shared", "-fPIC", "-O1", "-o"].map(OsStr::new);
        let files = [library.as_os_str(), source.as_os_str()];
        assert!(run_program("cc", &[arguments.as_slice(), &files].concat()));
        let ahead = seconds.to_string();
        let library = library.display().to_string();
        self.restart_node_with(node, &[("LD_PRELOAD", &library), ("CLOCK_OFF_S", &ahead)]);
    }

    fn restart_node_with(&self, node: &str, variables: &[(&str, &str)]) {
        let dir = self.layout().node_dir(node);
        let log = File::options().create(true).append(true).open(dir.join("log.txt")).unwrap();
        let domain = node.split('-').next().unwrap_or_default();
        let mut command =
            Netns::build_command(Netns::find_by_domain(&self.namespaces, domain), &self.binary);
        command.arg("node").arg("--config").arg(self.node_config(node)).arg("--with-parent");
        command.envs(self.settings.iter().cloned()).envs(variables.iter().copied());
        command.stdin(Stdio::piped()).stdout(log.try_clone().unwrap()).stderr(log);
        let mut child = command.process_group(0).spawn().unwrap();
        fs::write(dir.join("pid"), child.id().to_string()).unwrap();
        self.restarted_stdins.lock().push(child.stdin.take().unwrap());
        // Without this wait, a process that has ended would still seem to run.
        std::thread::spawn(move || child.wait());
    }

    /// Waits until a node says that it is ready. Returns how long that took.
    ///
    /// # Panics
    /// If the node's process ends. The message has the end of its log.
    pub async fn wait_until_ready(&self, node: &str) -> Duration {
        let what = format!("{node} is ready");
        let look = || async {
            assert!(self.is_node_running(node), "{node} ended:\n{}", self.last_log_lines(node));
            self.check_ready(node).await
        };
        eventually(&what, NODE_START_TIMEOUT, look).await.1
    }

    /// Checks whether a node says that it is ready.
    ///
    /// # Errors
    /// The node's own text about what it waits for, or that it does not answer.
    ///
    /// # Panics
    /// If the address in the node's configuration is not valid.
    pub async fn check_ready(&self, node: &str) -> Result<(), String> {
        let client = ApiClient::new(&self.admin_url(node)).unwrap();
        let client = client.with_deadline(Duration::from_secs(2));
        match client.send(http::Method::GET, "/readyz", bytes::Bytes::new()).await {
            Ok(raw) if raw.status.is_success() => Ok(()),
            Ok(raw) => Err(String::from_utf8_lossy(&raw.body).into_owned()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Repairs the cluster after any fault: makes every node run, and waits until all are ready.
    pub async fn heal(&self) {
        for node in self.node_names() {
            self.signal_node(&node, ProcessSignal::Continue);
            if !self.is_node_running(&node) {
                self.restart_node(&node);
            }
        }
        for node in self.node_names() {
            self.wait_until_ready(&node).await;
        }
    }

    /// Returns the last lines of a node's log, for the message of a failed test.
    pub fn last_log_lines(&self, node: &str) -> String {
        let log =
            fs::read_to_string(self.layout().node_dir(node).join("log.txt")).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }
}
