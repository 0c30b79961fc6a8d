//! The faults of a cluster: each cause once, with its command, and before what follows from it. The console and
//! `bailiwick status` both show these findings.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::{DomainId, GroupId};
use bailiwick_core::time::DAY_SECONDS;
use bailiwick_proto::v1;

use super::review_layout;

const FIRST_AID: &str = "start each, check its UDP port (7000), or run `bailiwick doctor` there";
/// A router renews its lease each second, and counts as silent after this many.
pub const ROUTER_SILENCE_S_MAX: u64 = 5;
/// A note tells of an issuing key with fewer days left.
const ISSUER_DAYS_MIN: i64 = 120;
/// The members of a busy group are asked at different moments, so they seem to lag by some entries.
const HEALTHY_LAG_MAX: u64 = 1000;

/// One thing to mend.
#[derive(Debug)]
pub struct ClusterFault {
    /// The cause and its remedy.
    pub text: String,
    /// The people who are affected.
    effect: Option<String>,
    /// The time since it began.
    seconds: Option<u64>,
}

/// The facts that only an operator learns, by asking each domain itself. Nodes are named by domain and name.
#[derive(Debug, Default)]
pub struct DirectAnswers {
    /// The reasons why nodes can't start.
    pub start_failures: BTreeMap<(String, String), String>,
    /// The domains that answer their operator, but not the nodes of the reporting domain.
    pub cut_off: Vec<String>,
    /// The node that has the issuing key.
    pub issuer_holder: Option<(String, String)>,
}

fn find_home(group: &v1::GroupStatus) -> Option<DomainId> {
    group.group.parse::<GroupId>().ok()?.pinned_to().cloned()
}

/// Returns whether a group holds users of a domain.
pub fn is_group_of(group: &v1::GroupStatus, domain: &str) -> bool {
    find_home(group).is_some_and(|home| home.as_str() == domain)
}

/// Returns whether a member's node does not answer.
pub fn is_silent(status: &v1::ClusterStatus, member: &v1::MemberStatus) -> bool {
    let own = status.domains.iter().filter(|domain| domain.domain == member.domain());
    own.flat_map(|domain| &domain.nodes).any(|node| node.node == member.node && !node.reachable)
}

/// Returns whether too many of a group's voters are silent.
pub fn lacks_quorum(status: &v1::ClusterStatus, group: &v1::GroupStatus) -> bool {
    let voters = || group.members.iter().filter(|member| member.role == "voter");
    let silent_count = voters().filter(|member| is_silent(status, member)).count();
    silent_count * 2 >= voters().count() || silent_count > 0 && group.changing
}

/// Returns whether a group has a leader, and only members that answer and keep up.
pub fn is_healthy(status: &v1::ClusterStatus, group: &v1::GroupStatus) -> bool {
    let newest = group.members.iter().filter_map(|member| member.applied).max().unwrap_or_default();
    let is_current = |member: &v1::MemberStatus| {
        !is_silent(status, member)
            && member.applied.is_some_and(|it| newest - it <= HEALTHY_LAG_MAX)
    };
    group.leader.is_some() && !group.changing && group.members.iter().all(is_current)
}

/// Returns whether silent nodes cost a users group of the domain its quorum.
pub fn is_stalled(status: &v1::ClusterStatus, domain: &v1::DomainStatus) -> bool {
    domain.nodes.iter().any(|node| !node.reachable)
        && status
            .groups
            .iter()
            .any(|group| is_group_of(group, &domain.domain) && lacks_quorum(status, group))
}

/// Names groups in few words, such as `control, 12 user shards of eu`.
pub fn name_groups(groups: &[&v1::GroupStatus]) -> String {
    let mut by_home = BTreeMap::<_, Vec<&str>>::new();
    for group in groups {
        by_home.entry(find_home(group)).or_default().push(&group.group);
    }
    let parts = by_home.iter().map(|(home, names)| match home {
        Some(home) if names.len() > 2 => format!("{} user shards of {home}", names.len()),
        _ => names.join(", "),
    });
    parts.collect::<Vec<_>>().join(", ")
}

/// Returns the seconds since each router of a domain last called any of its nodes.
pub fn list_routers(domain: &v1::DomainStatus) -> BTreeMap<&str, u64> {
    let mut routers = BTreeMap::new();
    for (name, &silence) in domain.nodes.iter().flat_map(|node| &node.routers) {
        let least = routers.entry(name.as_str()).or_insert(silence);
        *least = silence.min(*least);
    }
    routers
}

/// Returns a router that has just called a node of its domain.
pub fn find_working_router(domain: &v1::DomainStatus) -> Option<&str> {
    let mut routers = list_routers(domain).into_iter();
    routers.find(|(_, silence)| *silence <= ROUTER_SILENCE_S_MAX).map(|(name, _)| name)
}

/// Returns the age of a domain's last good backup, in seconds.
pub fn find_backup_age(domain: &v1::DomainStatus) -> Option<i64> {
    domain.nodes.iter().filter_map(|node| node.backup_age_seconds).max()
}

/// Returns the warning of a `trial` or a `copy`.
pub fn describe_copy(kind: &str) -> String {
    format!(
        "This is a {kind}. Nothing that you do here reaches the real cluster, so it signs no erasure and no report."
    )
}

/// Returns a length of time in its largest unit of which it has two.
pub fn format_age(seconds: u64) -> String {
    match seconds {
        ..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..172_800 => format!("{} hours", seconds / 3600),
        _ => format!("{} days", seconds / 86_400),
    }
}

impl ClusterFault {
    /// Creates a fault whose effect is not known.
    pub fn new(text: String) -> Self {
        Self { text, effect: None, seconds: None }
    }

    fn from_silence<'a>(
        text: String,
        effect: String,
        nodes: impl IntoIterator<Item = &'a v1::NodeStatus>,
    ) -> Self {
        let seconds = nodes.into_iter().filter_map(|node| node.silent_seconds).min();
        Self { text, effect: Some(effect), seconds }
    }

    /// Says who is affected, and since when.
    pub fn describe_effect(&self) -> Option<String> {
        let since = self.seconds.map(|seconds| format!(" It began {} ago.", format_age(seconds)));
        Some(format!("{}.{}", self.effect.as_ref()?, since.unwrap_or_default()))
    }
}

fn describe_outage(domain: &str) -> String {
    format!(
        "The users of domain {domain} get no personal recommendations, and can't change, export or erase their data"
    )
}

/// Returns the faults, each with its remedy. `own` is the domain that has reported `status`.
pub fn list_faults(
    status: &v1::ClusterStatus,
    own: &str,
    direct: &DirectAnswers,
) -> Vec<ClusterFault> {
    let mut faults: Vec<_> =
        status.placement_violations.iter().cloned().map(ClusterFault::new).collect();
    let failures = direct.start_failures.iter();
    faults.extend(failures.map(|((_, name), why)| ClusterFault::new(format!("{name}: {why}"))));
    let has_start_failure = |domain: &str, node: &v1::NodeStatus| {
        direct.start_failures.contains_key(&(domain.to_owned(), node.node.clone()))
    };
    let lost_quorums = describe_lost_quorums(status, own);
    // `replace` refuses without a quorum.
    let can_replace = lost_quorums.is_empty();
    let (silent, answering): (Vec<_>, Vec<_>) = status
        .domains
        .iter()
        .partition(|it| !it.nodes.is_empty() && it.nodes.iter().all(|node| !node.reachable));
    for v1::DomainStatus { domain, nodes, .. } in silent {
        if nodes.iter().all(|node| has_start_failure(domain, node)) {
            continue;
        }
        let text = format!(
            "no node of {domain} answers: {FIRST_AID}; if all are lost, restore the domain, or see `bailiwick cluster close --domain {domain} --through {own}`"
        );
        let effect = format!("{}, unless only its link is cut", describe_outage(domain));
        faults.push(ClusterFault::from_silence(text, effect, nodes));
    }
    faults.extend(direct.cut_off.iter().map(|domain| ClusterFault::new(
        format!("domain {domain} runs, but {own} does not reach it: check the link, and open the UDP ports (7000) both ways")
    )));
    faults.extend(lost_quorums);
    for domain in answering {
        let name = &domain.domain;
        let nodes = domain.nodes.iter().filter(|node| !has_start_failure(name, node));
        let (reachable, silent): (Vec<_>, Vec<_>) = nodes.partition(|node| node.reachable);
        for node in silent.into_iter().filter(|_| can_replace) {
            let has_issuer = direct
                .issuer_holder
                .as_ref()
                .is_some_and(|it| *it == (name.clone(), node.node.clone()));
            let text = describe_silence(status, name, &node.node, has_issuer);
            let effect = format!("The users of {name} are still served, with fewer replicas");
            faults.push(ClusterFault::from_silence(text, effect, [node]));
        }
        let problems = describe_problems(&reachable, is_stalled(status, domain));
        faults.extend(problems.into_iter().map(ClusterFault::new));
        let routers = list_routers(domain);
        if !routers.is_empty() && find_working_router(domain).is_none() {
            faults.push(ClusterFault {
                text: format!("no router of {name} calls its nodes: start one, or run `bailiwick doctor` on its machine"),
                effect: Some(format!("Apps can't reach {name} at its own addresses")),
                seconds: routers.into_values().min(),
            });
        }
    }
    faults.extend(review_layout(status).faults.into_iter().map(ClusterFault::new));
    faults
}

fn describe_missing_backup(domain: &v1::DomainStatus) -> Option<String> {
    let state = if domain.nodes.iter().any(|node| node.makes_backup) {
        "has yet to finish a backup; `bailiwick backup now` tries at once"
    } else {
        "has no backup; `backup` in its nodes' table `[storage]` says where to store one"
    };
    find_backup_age(domain).is_none().then(|| format!("domain {} {state}", domain.domain))
}

/// Returns what is worth knowing, although nothing is broken.
pub fn list_notes(status: &v1::ClusterStatus) -> Vec<String> {
    let mut notes = [review_layout(status).notes, status.warnings.clone()].concat();
    for domain in &status.domains {
        if domain.nodes.len() < 3 {
            notes.push(format!(
                "domain {} has fewer than three nodes, so the loss of one can stop it",
                domain.domain
            ));
        }
        if domain.nodes.iter().all(|node| !node.reachable) {
            continue;
        }
        notes.extend(describe_missing_backup(domain));
        let issuer_days =
            domain.nodes.iter().filter_map(|node| Some(node.issuer_seconds_left? / DAY_SECONDS));
        if let Some(days) = issuer_days.max().filter(|days| *days < ISSUER_DAYS_MIN) {
            notes.push(format!("the issuing key ends in {days} days: `bailiwick cluster issuer` makes one for three years, with --domain {}", domain.domain));
        }
        if list_routers(domain).is_empty() {
            notes
                .push(format!("no router of {} has called, so apps can't reach it", domain.domain));
        }
        if domain.nodes.iter().any(|node| node.holds_upgrade) {
            notes.push(format!("domain {} keeps the former release's rules until `bailiwick cluster finalize-upgrade`", domain.domain));
        }
    }
    notes
}

/// In a folder of several domains, a command must name one.
pub fn format_domain_flag(status: &v1::ClusterStatus, domain: &str) -> String {
    if status.domains.len() > 1 { format!(" --domain {domain}") } else { String::new() }
}

/// Returns one fault for each domain that has to recover groups.
fn describe_lost_quorums(status: &v1::ClusterStatus, own: &str) -> Vec<ClusterFault> {
    let stalled = status.groups.iter().filter(|group| lacks_quorum(status, group));
    let (unheld, stalled): (Vec<_>, Vec<_>) = stalled.partition(|it| it.members.is_empty());
    if !unheld.is_empty() {
        let groups = name_groups(&unheld);
        let text = format!(
            "no node that answers has a replica of {groups}: start the silent nodes; if all are lost, restore the domain"
        );
        return vec![describe_stall(status, text, &unheld)];
    }
    let first_home = stalled.iter().find_map(|group| find_home(group));
    let mut by_domain = BTreeMap::<_, Vec<_>>::new();
    for group in stalled {
        let home = find_home(group).or(first_home.clone());
        by_domain.entry(home.map_or(own.to_owned(), |it| it.to_string())).or_default().push(group);
    }
    let to_fault = |(domain, groups): (String, Vec<_>)| {
        describe_stall(status, describe_recovery(status, &domain, &groups), &groups)
    };
    by_domain.into_iter().map(to_fault).collect()
}

/// Adds to a fault whom these groups without a quorum affect.
fn describe_stall(
    status: &v1::ClusterStatus,
    text: String,
    groups: &[&v1::GroupStatus],
) -> ClusterFault {
    let effect = match groups.iter().find_map(|group| find_home(group)) {
        Some(home) => {
            format!("{}, as far as these shards hold them", describe_outage(home.as_str()))
        }
        None => "The catalog and the cluster's machines can't be changed".to_owned(),
    };
    ClusterFault::from_silence(text, effect, status.domains.iter().flat_map(|domain| &domain.nodes))
}

fn describe_recovery(
    status: &v1::ClusterStatus,
    domain: &str,
    groups: &[&v1::GroupStatus],
) -> String {
    let silent = groups.iter().flat_map(|group| &group.members).filter(|it| is_silent(status, it));
    let names: BTreeSet<_> = silent
        .map(|member| {
            if member.domain() == domain {
                member.node.clone()
            } else {
                format!("{}/{}", member.domain(), member.node)
            }
        })
        .collect();
    let names: Vec<_> = names.into_iter().collect();
    format!(
        "there is no quorum without {}: {FIRST_AID}; if they are lost for good, `bailiwick cluster recover --lost {}{}`",
        names.join(", "),
        names.join(","),
        format_domain_flag(status, domain)
    )
}

fn describe_silence(
    status: &v1::ClusterStatus,
    domain: &str,
    name: &str,
    has_issuer: bool,
) -> String {
    let flag = format_domain_flag(status, domain);
    let mut text = format!(
        "{name} does not answer its peers: start it, check its UDP port (7000), or run `bailiwick doctor` there; if it is lost, `bailiwick cluster replace {name}{flag}`"
    );
    if has_issuer {
        text += &format!(
            "; it has the issuing key: if it stays away, run `bailiwick cluster issuer`; if it ran `serve` and is lost, use `bailiwick cluster remove {name} --first-machine{flag}` instead"
        );
    }
    text
}

/// One problem, and the nodes that tell it.
struct SharedProblem<'a> {
    text: &'a String,
    is_symptom: bool,
    nodes: Vec<&'a str>,
}

fn describe_problems(nodes: &[&v1::NodeStatus], hides_symptoms: bool) -> Vec<String> {
    let mut problems: Vec<SharedProblem<'_>> = Vec::new();
    for node in nodes {
        for text in node.pending.iter().chain(&node.warnings) {
            let is_symptom = node.symptoms.contains(text);
            match problems.iter_mut().find(|known| known.text == text) {
                Some(known) => known.nodes.push(&node.node),
                None if is_symptom && hides_symptoms => {}
                None => problems.push(SharedProblem { text, is_symptom, nodes: vec![&node.node] }),
            }
        }
    }
    problems.sort_by_key(|problem| problem.is_symptom);
    problems.iter().map(|it| format!("{}: {}", it.nodes.join(", "), it.text)).collect()
}
