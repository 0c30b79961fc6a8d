//! The network namespace in which a domain's processes can run. By default all domains share loopback.

use std::ffi::OsString;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::str::FromStr;

/// A domain with its own address, and the network namespace that has this address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Netns {
    pub domain: String,
    /// The address on which the domain's processes listen.
    pub address: IpAddr,
    /// The file of the namespace, as `ip netns add` creates it.
    pub namespace: PathBuf,
}

impl Netns {
    /// Returns a command that runs `binary` in the namespace. Without one, `binary` runs where its parent does.
    pub fn build_command(netns: Option<&Self>, binary: &Path) -> Command {
        let Some(netns) = netns else { return Command::new(binary) };
        let mut command = Command::new("nsenter");
        let mut net = OsString::from("--net=");
        net.push(&netns.namespace);
        command.arg(net).arg(binary);
        command
    }

    /// Returns the entry of a domain.
    pub fn find_by_domain<'a>(netns_list: &'a [Self], domain: &str) -> Option<&'a Self> {
        netns_list.iter().find(|netns| netns.domain == domain)
    }
}

impl FromStr for Netns {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong =
            || format!("{text:?} is not DOMAIN=ADDRESS@FILE, like eu=10.77.1.1@/run/netns/eu");
        let (domain, rest) = text.split_once('=').ok_or_else(wrong)?;
        let (address, namespace) = rest.split_once('@').ok_or_else(wrong)?;
        let address = address.parse().map_err(|_| wrong())?;
        Ok(Self { domain: domain.into(), address, namespace: namespace.into() })
    }
}

impl std::fmt::Display for Netns {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}={}@{}", self.domain, self.address, self.namespace.display())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_written_as_it_is_read_and_runs_programs_there() {
        let text = "eu=10.77.1.1@/run/netns/eu";
        let netns: Netns = text.parse().unwrap();
        assert_eq!(netns.to_string(), text);
        let there = Netns::build_command(Some(&netns), Path::new("/bin/true"));
        let arguments: Vec<_> =
            std::iter::once(there.get_program()).chain(there.get_args()).collect();
        assert_eq!(arguments, ["nsenter", "--net=/run/netns/eu", "/bin/true"]);
        let here = Netns::build_command(None, Path::new("/bin/true"));
        assert_eq!(here.get_program(), "/bin/true");
        assert_eq!(Netns::find_by_domain(std::slice::from_ref(&netns), "eu"), Some(&netns));
        assert_eq!(Netns::find_by_domain(&[netns], "us"), None);
    }

    #[test]
    fn what_is_no_place_is_named() {
        for text in ["", "eu", "eu=10.77.1.1", "eu=here@/run/netns/eu", "10.77.1.1@/run"] {
            assert!(text.parse::<Netns>().unwrap_err().contains("DOMAIN=ADDRESS@FILE"), "{text}");
        }
    }
}
