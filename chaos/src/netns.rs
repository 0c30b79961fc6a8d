//! Gives each domain a network namespace whose only interface ends in `proxy.rs`. The clients get one too. The proxy
//! cuts, delays, reorders, drops and doubles packets of QUIC and TCP alike.
//!
//! The kernel needs no queueing discipline, and nothing outside the namespaces changes: no address, route or rule of
//! the machine.

use std::ffi::OsString;
use std::fs::{self, File};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bailiwick_demo::dev::Netns;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tokio::process::Command;
use tun_rs::{DeviceBuilder, SyncDevice};

use crate::ChaosError;
use crate::proxy::{LinkQuality, LinkTable, PacketProxy, namespace_address};
use crate::system::run_program;

/// The start of all namespace names. The id of the process that made them follows.
const PREFIX: &str = "bailiwick-chaos-";
const INTERFACE: &str = "wire0";
const CLIENTS: &str = "clients";
/// The domains of a cluster, numbered from 1. The clients have number 0.
pub(crate) const DOMAINS: [&str; 3] = ["eu", "us", "in"];

/// The arguments of `bailiwick-chaos proxy`.
#[derive(Debug, Clone, clap::Args)]
pub struct NetnsArgs {
    /// The shortest delay of a packet, in milliseconds.
    #[arg(long, default_value_t = 0)]
    pub delay_ms: u64,
    /// The longest random delay on top, in milliseconds. Later packets may overtake earlier ones.
    #[arg(long, default_value_t = 0)]
    pub jitter_ms: u64,
    /// The share of packets that are lost, from 0 to 1.
    #[arg(long, default_value_t = 0.0, value_parser = parse_ratio)]
    pub loss: f64,
    /// The share of packets that arrive twice, from 0 to 1.
    #[arg(long, default_value_t = 0.0, value_parser = parse_ratio)]
    pub twice: f64,
    /// The seed of all random choices.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// The command to run. Its variable PLACES has the options for `bailiwick dev --processes`.
    #[arg(last = true, required = true)]
    pub command: Vec<OsString>,
}

fn parse_ratio(text: &str) -> Result<f64, String> {
    let ratio: f64 = text.parse().map_err(|_| format!("{text:?} is not a number"))?;
    if (0.0..=1.0).contains(&ratio) { Ok(ratio) } else { Err("not between 0 and 1".into()) }
}

/// Runs a command in the clients' namespace until it ends.
///
/// # Errors
/// [`ChaosError`] if there are no namespaces, or if the command does not exist or fails.
pub async fn run(
    args: &NetnsArgs,
    namespaces: Option<&NetworkNamespaces>,
) -> Result<(), ChaosError> {
    let namespaces = namespaces.ok_or(ChaosError::NeedsNamespaces)?;
    namespaces.set_all_links(LinkQuality {
        cut: false,
        delay: Duration::from_millis(args.delay_ms),
        jitter: Duration::from_millis(args.jitter_ms),
        loss: args.loss,
        duplicate_rate: args.twice,
    });
    let Some((program, rest)) = args.command.split_first() else { return Ok(()) };
    let places: Vec<String> =
        namespaces.domain_namespaces().iter().map(|place| format!("--place {place}")).collect();
    let status = Command::new(program).args(rest).env("PLACES", places.join(" ")).status().await?;
    let line = program.display().to_string();
    if status.success() {
        Ok(())
    } else {
        Err(ChaosError::Command { line, said: status.to_string() })
    }
}

/// The network namespaces. They exist until this value is dropped.
#[derive(Debug)]
pub struct NetworkNamespaces {
    names: Vec<String>,
    links: Arc<LinkTable>,
    // Dropped first, because it holds the interfaces.
    proxy: Option<PacketProxy>,
}

impl NetworkNamespaces {
    /// Creates the namespaces and moves the calling thread into the one of the clients. Threads and processes that it
    /// starts later are there too.
    ///
    /// # Errors
    /// [`ChaosError::NoNamespaces`] without root, `ip` or kernel support.
    pub fn enter(seed: u64) -> Result<Self, ChaosError> {
        Self::create(seed).map_err(|error| ChaosError::NoNamespaces(Box::new(error)))
    }

    fn create(seed: u64) -> Result<Self, ChaosError> {
        delete_stale_namespaces();
        let mut namespaces = Self { names: Vec::new(), links: Arc::default(), proxy: None };
        let mut devices = Vec::new();
        for (number, name) in (0..).zip([CLIENTS].into_iter().chain(DOMAINS)) {
            let name = format!("{PREFIX}{}-{name}", std::process::id());
            run_program("ip", &["netns", "add", &name])?;
            namespaces.names.push(name.clone());
            devices.push(create_interface(&name, number)?);
        }
        namespaces.proxy = Some(PacketProxy::start(devices, Arc::clone(&namespaces.links), seed)?);
        let clients = namespaces.names.first().map(|name| namespace_path(name)).unwrap_or_default();
        enter_namespace(&clients)?;
        Ok(namespaces)
    }

    /// Returns the namespace and the address of each domain.
    pub fn domain_namespaces(&self) -> Vec<Netns> {
        let numbered = (1..).zip(DOMAINS).zip(self.names.iter().skip(1));
        let place = |((number, domain), name): ((u8, &str), &String)| Netns {
            domain: domain.to_owned(),
            address: namespace_address(number).into(),
            namespace: namespace_path(name),
        };
        numbered.map(place).collect()
    }

    /// Sets the quality of all links from a domain to the others. With `both`, also sets the links to it. The links
    /// to its clients stay as they are.
    pub fn set_domain_links(&self, domain: &str, both: bool, quality: LinkQuality) {
        let number = |wanted: &str| DOMAINS.iter().position(|name| *name == wanted);
        let Some(own) = number(domain) else { return };
        for other in (0..DOMAINS.len()).filter(|other| *other != own) {
            self.links.set(own + 1, other + 1, quality);
            if both {
                self.links.set(other + 1, own + 1, quality);
            }
        }
    }

    /// Sets the quality of all links between domains.
    pub fn set_all_links(&self, quality: LinkQuality) {
        for domain in DOMAINS {
            self.set_domain_links(domain, false, quality);
        }
    }

    /// Makes all links perfect again.
    pub fn reset_links(&self) {
        self.links.reset();
    }
}

impl Drop for NetworkNamespaces {
    fn drop(&mut self) {
        drop(self.proxy.take());
        for name in &self.names {
            delete_namespace(name);
        }
    }
}

fn delete_namespace(name: &str) {
    if let Err(error) = run_program("ip", &["netns", "del", name]) {
        eprintln!("a network namespace could not be deleted: {error}");
    }
}

/// Deletes the namespaces of earlier processes that ended before they could clean up.
fn delete_stale_namespaces() {
    let Ok(entries) = fs::read_dir("/run/netns") else { return };
    for entry in entries.flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if parse_owner_pid(&name)
            .is_some_and(|owner| !Path::new("/proc").join(owner.to_string()).exists())
        {
            delete_namespace(&name);
        }
    }
}

/// Returns the id of the process that made a namespace. `None` if no run of this program made it.
fn parse_owner_pid(name: &str) -> Option<u32> {
    let (owner, place) = name.strip_prefix(PREFIX)?.split_once('-')?;
    let ours = place == CLIENTS || DOMAINS.contains(&place);
    ours.then(|| owner.parse().ok()).flatten()
}

fn namespace_path(name: &str) -> PathBuf {
    Path::new("/run/netns").join(name)
}

fn enter_namespace(namespace: &Path) -> Result<(), ChaosError> {
    let file = File::open(namespace)?;
    move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network))
        .map_err(std::io::Error::from)?;
    Ok(())
}

/// Creates the interface of a namespace and gives it its address. The returned device reads what is sent through it.
fn create_interface(name: &str, number: u8) -> Result<SyncDevice, ChaosError> {
    let namespace = namespace_path(name);
    let make = move || -> Result<SyncDevice, ChaosError> {
        enter_namespace(&namespace)?;
        Ok(DeviceBuilder::new().name(INTERFACE).build_sync()?)
    };
    // Only this new thread enters the namespace.
    let made = std::thread::spawn(make).join();
    let device = made.unwrap_or_else(|_| Err(std::io::Error::other("no interface").into()))?;
    let network = format!("{}/16", namespace_address(number));
    run_program("ip", &["-n", name, "link", "set", "lo", "up"])?;
    run_program("ip", &["-n", name, "addr", "replace", &network, "dev", INTERFACE])?;
    run_program("ip", &["-n", name, "link", "set", INTERFACE, "up"])?;
    Ok(device)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_made_here_is_ever_removed() {
        assert_eq!(parse_owner_pid("bailiwick-chaos-4711-eu"), Some(4711));
        assert_eq!(parse_owner_pid("bailiwick-chaos-4711-clients"), Some(4711));
        for foreign in ["bailiwick-eu", "bailiwick-chaos-prod-eu", "bailiwick-chaos-4711-lab", "eu"]
        {
            assert_eq!(parse_owner_pid(foreign), None, "{foreign}");
        }
    }
}
