//! The last check of a membership before it takes effect: the members' places, and the log's version.
//!
//! openraft acts on a membership entry as soon as it is appended. A check at the time of applying would come too
//! late. So the entry is refused before it is written. A snapshot with such a membership is refused before it is
//! installed.

use std::io;
use std::sync::Arc;

use bailiwick_core::ids::GroupId;
use bailiwick_core::placement::check_placement;

pub use crate::types::MembershipRefusal;
use crate::types::{LogVersion, Membership};

/// Checks whether a group may have a membership.
pub type MembershipCheck = Arc<dyn Fn(&Membership) -> Result<(), MembershipRefusal> + Send + Sync>;

/// Builds the check for `group`. Every member, voter or learner, must stand where the group's data may live. The log
/// must not get a version above `newest`, which is the newest that this build applies.
pub fn build_membership_check(group: GroupId, newest: LogVersion) -> MembershipCheck {
    Arc::new(move |membership| {
        let found = LogVersion::of_membership(membership);
        if found > newest {
            return Err(MembershipRefusal::LogVersion { found, newest });
        }
        membership.nodes().try_for_each(|(_, member)| {
            Ok(check_placement(&group, member.name.as_str(), &member.domain)?)
        })
    })
}

/// Wraps a refusal as the kind of error that openraft takes.
pub(crate) fn refusal_to_io_error(refusal: MembershipRefusal) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, refusal)
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::types::GroupMember;

    fn membership(domains: &[&str]) -> Membership {
        let nodes: BTreeMap<u64, GroupMember> = (1..)
            .zip(domains)
            .map(|(id, domain)| {
                let member = GroupMember {
                    name: format!("{domain}-{id}").parse().unwrap(),
                    domain: domain.parse().unwrap(),
                    region: "west".parse().unwrap(),
                    log_version: LogVersion::FIRST,
                };
                (id, member)
            })
            .collect();
        Membership::new(vec![BTreeSet::from([1])], nodes).unwrap()
    }

    fn check(group: &str, domains: &[&str], refused_in: Option<&str>) {
        let check = build_membership_check(group.parse().unwrap(), LogVersion::FIRST);
        let found = check(&membership(domains)).err().map(|refusal| match refusal {
            MembershipRefusal::Placement(refusal) => refusal.found.to_string(),
            other => other.to_string(),
        });
        assert_eq!(found.as_deref(), refused_in, "{group}");
    }

    #[test]
    fn a_learner_abroad_is_refused_like_a_voter() {
        check("users-eu-0", &["eu", "eu"], None);
        check("users-eu-0", &["eu", "us"], Some("us"));
        check("users-eu-0", &["us", "eu"], Some("us"));
        check("control", &["us", "eu"], None);
    }

    /// One member of an older release is enough to keep the log's version down. Once all members can read the next
    /// version, a node of the older release gets an error that names the version.
    #[test]
    fn a_log_that_this_release_can_t_apply_is_refused() {
        let members = membership(&["eu", "eu"]);
        let with = |versions: [u32; 2]| {
            let nodes = members.nodes().zip(versions).map(|((id, member), version)| {
                let log_version = LogVersion::from_number(version);
                (*id, GroupMember { log_version, ..member.clone() })
            });
            Membership::new(vec![BTreeSet::from([1])], nodes.collect::<BTreeMap<_, _>>()).unwrap()
        };
        let check = build_membership_check("control".parse().unwrap(), LogVersion::HALTING);
        assert_eq!(check(&with([3, 0])), Ok(()));
        assert_eq!(check(&with([2, 7])), Ok(()));
        let refusal = check(&with([3, 4])).unwrap_err().to_string();
        assert!(refusal.contains("version 3") && refusal.contains("up to 2"), "{refusal}");
    }
}
