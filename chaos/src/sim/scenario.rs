//! The scenarios. Each determines which faults a run draws, and how many.

use bailiwick_raft::types::LogVersion;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

/// The kinds of faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultKind {
    /// A node loses its power, and all data that was not synced.
    PowerCut,
    /// A node loses its power in the middle of a write.
    PowerCutAtCall,
    /// All nodes lose their power at one moment.
    PowerCutOfAll,
    /// A node is stopped in order and started again.
    Restart,
    /// A node loses everything and comes back as a new member.
    Wipe,
    /// A node is cut off from all other processes.
    Isolate,
    /// A node can receive but can't send.
    OneWay,
    /// A node is cut off from the other nodes, and routers still reach it.
    Deaf,
    /// The leader of a users group is cut off from the other nodes while it takes writes.
    LeaderAlone,
    /// Some links are cut, each chosen at random.
    SomeWays,
    /// A domain is cut off from the others.
    DomainCut,
    /// A domain is cut off for longer than a lease. Meanwhile it may lose its power, drift in time, or replace its keys.
    LongCut,
    /// A leader's links, disk or process stay slow, or its links work one way.
    Lasting,
    /// Links delay and lose data, and connections break.
    Storm,
    /// Leaders are cut off while links are slow, so that several candidates stand for election at once.
    StormyElection,
    SlowDisk,
    /// A disk's syncs fail.
    FailingDisk,
    /// One sync of a disk fails, and later ones succeed.
    FailingSync,
    FullDisk,
    /// A disk has room for the log alone, also while a snapshot is written.
    NoRoomForSnapshots,
    /// A clock is wrong.
    Clock,
    /// A bit on a disk flips while its node is down.
    BitRot,
    /// A leader tries to add a node of another domain to its group.
    MemberAbroad,
    /// A node that runs an earlier release is stopped, and started with this one.
    Upgrade,
    /// A node with a true certificate and the keys of its domain tries to speak for another domain.
    RogueNode,
    /// A follower is cut off while a new member joins and becomes the leader.
    MissedMembers,
    /// An operator drains a leader for a while.
    Drain,
    /// An operator drains one or two of five nodes, so groups move. Meanwhile a node loses its power.
    MoveGroups,
    /// A node burns, is removed, and another takes its place.
    BurnNode,
    /// Two of three nodes are down for longer than a lease.
    LostQuorum,
    /// Two of three nodes burn, and an operator recovers their groups.
    BurnQuorum,
    /// The nodes of a domain get a new epoch key, one long before the others.
    NewEpoch,
    /// A domain replaces its receipt key, and may be cut off between the two steps.
    NewKeys,
    /// A leader's certificate is revoked, and the node later gets a new one.
    Revoke,
}

/// The scenarios, by the faults that they draw.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scenario {
    /// No faults.
    Calm,
    /// Power cuts and restarts.
    Power,
    /// Links that are cut.
    Partitions,
    /// Slow and lossy links.
    Weather,
    /// Slow, failing and full disks.
    Disks,
    /// Wrong clocks.
    Clocks,
    /// Members that are lost, replaced or from another domain.
    Members,
    /// A rolling upgrade: some nodes begin with the rules of the first release.
    Upgrade,
    /// The same from release 0.3, whose catalog keeps SKUs and the keys of domains together.
    LateUpgrade,
    /// A node of one domain attacks the others, and a follower misses a change of members.
    Authority,
    /// Staff change the law during cut links, restarts and wrong clocks.
    Law,
    /// Operators drain, replace and recover nodes, and replace keys.
    Operations,
    /// Users groups leave nodes and return, in a domain of five.
    Moves,
    /// A domain is alone, while staff change the law.
    Alone,
    /// A fault of one node lasts, and its domain must serve meanwhile.
    Lasting,
    /// Each of two domains is alone for three days.
    DaysOfTwo,
    /// The same with three domains.
    DaysOfThree,
    /// A domain has no quorum for longer than a lease.
    LostQuorum,
    /// A hundred nodes in twelve domains are idle, and then get a new law. It measures both.
    HundredNodes,
    /// Two clusters differ in one person, and no observer may tell them apart. Each has two domains of one node.
    Twins,
    /// The same with three nodes and two users groups in each domain, so that leaders change.
    LargeTwins,
    /// Twins whose person moves no released count, so that order and scores must be equal too. Both are restored once.
    RankedTwins,
    /// All kinds of faults.
    Everything,
}

impl Scenario {
    /// The scenarios that have steps of their own. They run only by their names.
    pub const LONG: [Self; 8] = [
        Self::LostQuorum,
        Self::Lasting,
        Self::DaysOfTwo,
        Self::DaysOfThree,
        Self::HundredNodes,
        Self::Twins,
        Self::LargeTwins,
        Self::RankedTwins,
    ];

    /// All other scenarios.
    pub const ALL: [Self; 15] = [
        Self::Calm,
        Self::Power,
        Self::Partitions,
        Self::Weather,
        Self::Disks,
        Self::Clocks,
        Self::Members,
        Self::Upgrade,
        Self::Authority,
        Self::Law,
        Self::Everything,
        Self::Operations,
        Self::Moves,
        Self::Alone,
        Self::LateUpgrade,
    ];

    /// Returns the scenario's name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Calm => "calm",
            Self::Power => "power",
            Self::Partitions => "partitions",
            Self::Weather => "weather",
            Self::Disks => "disks",
            Self::Clocks => "clocks",
            Self::Members => "members",
            Self::Upgrade => "upgrade",
            Self::LateUpgrade => "late-upgrade",
            Self::Authority => "authority",
            Self::Law => "law",
            Self::Operations => "operations",
            Self::Moves => "moves",
            Self::Alone => "alone",
            Self::Lasting => "lasting",
            Self::DaysOfTwo => "days-of-two",
            Self::DaysOfThree => "days-of-three",
            Self::LostQuorum => "lost-quorum",
            Self::HundredNodes => "hundred-nodes",
            Self::Twins => "twins",
            Self::LargeTwins => "large-twins",
            Self::RankedTwins => "ranked-twins",
            Self::Everything => "everything",
        }
    }

    /// Returns the scenario with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().chain(Self::LONG).find(|scenario| scenario.name() == name)
    }

    /// Returns the scenario that a seed chooses if all are requested.
    pub fn from_seed(seed: u64) -> Self {
        let at = usize::try_from(seed % Self::ALL.len() as u64).unwrap_or_default();
        Self::ALL.get(at).copied().unwrap_or(Self::Everything)
    }

    /// Returns whether the scenario compares twin worlds.
    pub fn has_twins(self) -> bool {
        matches!(self, Self::Twins | Self::LargeTwins | Self::RankedTwins)
    }

    /// Returns the log version with which every second node begins.
    pub fn first_log_version(self) -> LogVersion {
        match self {
            Self::Upgrade => LogVersion::FIRST,
            Self::LateUpgrade => LogVersion::RELEASE_0_3,
            _ => LogVersion::NEWEST,
        }
    }

    const fn fault_kinds(self) -> &'static [FaultKind] {
        use FaultKind as K;
        match self {
            Self::Calm
            | Self::DaysOfTwo
            | Self::DaysOfThree
            | Self::HundredNodes
            | Self::Twins
            | Self::LargeTwins
            | Self::RankedTwins => &[],
            Self::Power => &[K::PowerCut, K::PowerCutAtCall, K::PowerCutOfAll, K::Restart],
            Self::Partitions => {
                &[K::Isolate, K::OneWay, K::Deaf, K::LeaderAlone, K::SomeWays, K::DomainCut]
            }
            Self::Weather => &[K::Storm, K::StormyElection],
            Self::Disks => &[
                K::SlowDisk,
                K::FailingDisk,
                K::FailingSync,
                K::FullDisk,
                K::NoRoomForSnapshots,
                K::BitRot,
            ],
            Self::LostQuorum => &[K::LostQuorum],
            Self::Clocks => &[K::Clock],
            Self::Members => &[K::Wipe, K::Restart, K::Isolate, K::MemberAbroad],
            Self::Upgrade | Self::LateUpgrade => {
                &[K::Upgrade, K::Upgrade, K::Upgrade, K::PowerCut, K::Isolate, K::DomainCut]
            }
            Self::Authority => &[K::RogueNode, K::MissedMembers],
            Self::Law => &[K::DomainCut, K::Deaf, K::SomeWays, K::PowerCut, K::Restart, K::Clock],
            Self::Operations => &[
                K::Drain,
                K::BurnNode,
                K::BurnQuorum,
                K::NewEpoch,
                K::NewKeys,
                K::Revoke,
                K::PowerCut,
            ],
            Self::Moves => &[
                K::MoveGroups,
                K::MoveGroups,
                K::MoveGroups,
                K::Wipe,
                K::Isolate,
                K::LeaderAlone,
                K::PowerCutOfAll,
            ],
            Self::Alone => &[K::LongCut],
            Self::Lasting => &[K::Lasting],
            Self::Everything => &[
                K::PowerCut,
                K::PowerCutAtCall,
                K::PowerCutOfAll,
                K::Restart,
                K::Wipe,
                K::Isolate,
                K::OneWay,
                K::Deaf,
                K::LeaderAlone,
                K::SomeWays,
                K::DomainCut,
                K::Storm,
                K::StormyElection,
                K::SlowDisk,
                K::FailingDisk,
                K::FailingSync,
                K::FullDisk,
                K::NoRoomForSnapshots,
                K::Clock,
                K::BitRot,
                K::MemberAbroad,
            ],
        }
    }

    /// Draws the number of faults in a run.
    pub fn draw_fault_count(self, dice: &mut ChaCha8Rng) -> u64 {
        match self {
            Self::Upgrade | Self::LateUpgrade => dice.random_range(5..9),
            Self::Authority | Self::Operations => 2,
            Self::Alone | Self::LostQuorum | Self::Lasting => 1,
            _ => dice.random_range(2..5),
        }
    }

    /// Draws the next fault. `None` if the scenario has no faults.
    pub fn draw_fault(self, dice: &mut ChaCha8Rng) -> Option<FaultKind> {
        let kinds = self.fault_kinds();
        if kinds.is_empty() {
            return None;
        }
        kinds.get(dice.random_range(0..kinds.len())).copied()
    }
}
