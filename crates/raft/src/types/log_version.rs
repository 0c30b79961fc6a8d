//! The version of a group's log.
//!
//! Each member of a group says in the membership up to which version its build can apply the log. The log has the
//! lowest of these versions. So a membership entry changes the version, at the same position for all replicas, and only
//! once every member can read what may follow. Commands and rules that a version adds are used from that entry on.

use std::fmt;

use super::Membership;

/// The version of a group's log: the commands that it may hold, and the rules by which they are applied.
///
/// Each constant is named after what its version brings. A version that brings several things has several names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogVersion(u32);

impl LogVersion {
    /// The version of release 0.1. Its members state no version.
    pub const FIRST: Self = Self(1);

    /// A replica stops at a command that it can't read, and does not refuse it.
    pub const HALTING: Self = Self(2);
    /// A second erasure of a user keeps the marks of the first one.
    pub const REPEATED_ERASURES: Self = Self(2);

    /// The event kinds `cart` and `unblock`, instructions without a profile, and a command that hides an item. A dislike
    /// blocks its item. A replica also stops at an unknown change inside a sealed body.
    pub const INSTRUCTIONS: Self = Self(3);

    /// The ledger, and proofs of commands.
    pub const LEDGER: Self = Self(4);
    /// The rows of policy model 2.
    pub const POLICY_MODEL_2: Self = Self(4);
    /// A new length of vectors.
    pub const NEW_VECTOR_LENGTHS: Self = Self(4);
    /// Erasures that wait for a former home.
    pub const FORMER_HOMES: Self = Self(4);

    /// Learning circles: each domain has its own run, models and privacy ledger.
    pub const CIRCLES: Self = Self(5);

    /// Host names, and statements about machines: drained and removed nodes, invitations, revocations.
    pub const MACHINES: Self = Self(6);

    /// The pairs of aggregate orders, and the day of aggregate events.
    pub const ORDER_PAIRS: Self = Self(7);
    /// The time at which an item was added.
    pub const ADDED_TIMES: Self = Self(7);
    /// Packs with supports.
    pub const SUPPORTS: Self = Self(7);
    /// Automatic runs, which another run replaces.
    pub const AUTOMATIC_RUNS: Self = Self(7);

    /// Typed attributes, descriptions, SKUs, and partial changes of items.
    pub const ATTRIBUTES: Self = Self(8);
    /// Named rows.
    pub const NAMED_ROWS: Self = Self(8);
    /// All kinds of an item's events in a profile.
    pub const PROFILE_KINDS: Self = Self(8);

    /// The times of a user's answers and facts, and rows that a move left behind.
    pub const ANSWER_TIMES: Self = Self(9);
    /// The cause and the predecessor of an erasure.
    pub const ERASURE_CAUSES: Self = Self(9);
    /// Hosted places.
    pub const HOSTED_PLACES: Self = Self(9);

    /// A user's head and buckets of events, the command `Expire`, and the deadline of an erasure.
    pub const EXPIRY: Self = Self(10);
    /// The event kind `undo`.
    pub const UNDO: Self = Self(10);

    /// Server keys.
    pub const SERVER_KEYS: Self = Self(11);
    /// Merged users.
    pub const MERGES: Self = Self(11);
    /// The tallies of the report, and rows with an experiment.
    pub const REPORT: Self = Self(11);
    /// The last version of release 0.3.
    pub const RELEASE_0_3: Self = Self(11);

    /// A users group stands on three nodes. A member has a new Raft id for each incarnation on its node.
    pub const GROUP_MOVES: Self = Self(12);
    /// Each domain orders its own law, and learns while it is alone.
    pub const DOMAIN_ORDER: Self = Self(12);
    /// The desk's cases, complaints, resets, the heads of decision logs, and the cells of the regulator's report.
    pub const RIGHTS: Self = Self(12);

    /// The domains' keys in the catalog have a kind of row of their own. Before, they stood among the SKUs.
    pub const DOMAIN_KEY_ROWS: Self = Self(13);
    /// The roles of merged users, departures, and linked erasures.
    pub const PERSONS: Self = Self(13);
    /// The marks of orders, revenue, the kinds of bought items, purposes of lists, and the bound on reactions.
    pub const SALES: Self = Self(13);
    /// A named row's last change, its `fill`, and pins for one product.
    pub const ROW_CHANGES: Self = Self(13);
    /// The counts of both reports in one command.
    pub const REPORT_CELLS: Self = Self(13);
    /// A complaint follows a guest to its account.
    pub const MOVED_CASES: Self = Self(13);
    /// Later receipt keys of a domain, and new data keys of its users.
    pub const NEW_KEYS: Self = Self(13);
    /// Users groups that a restore has divided.
    pub const SHARD_SPLIT: Self = Self(13);

    /// The times of an item's earlier purchases in a profile.
    pub const PURCHASE_TIMES: Self = Self(14);
    /// Refusals and resets in tombstones, profiles and undos that move, and all departures from training.
    pub const CHOICE_RECORD: Self = Self(14);
    /// The outbox of a users group.
    pub const OUTBOX: Self = Self(14);
    /// A domain's shop.
    pub const SHOP: Self = Self(14);
    /// The catalog's private attributes. A node of an earlier version would show them.
    pub const PRIVATE_ATTRIBUTES: Self = Self(14);
    /// An impression keeps the reason of its card.
    pub const CARD_REASONS: Self = Self(14);
    /// A built-in row can have a definition.
    pub const BUILT_IN_ROWS: Self = Self(14);
    /// A pack takes a code from its ancestor.
    pub const SHARED_CODES: Self = Self(14);
    /// The reference and note of a case, and its deadline in an erasure.
    pub const OPEN_REQUESTS: Self = Self(14);
    /// A domain can close.
    pub const CLOSED_DOMAINS: Self = Self(14);
    /// A purchase keeps the line of its order, a browser only claims a line, and revenue has no buyers.
    pub const ORDER_CLAIMS: Self = Self(14);
    /// The mark of an order's line says whether the line came with a former identity.
    pub const RENUMBERED_ORDERS: Self = Self(14);
    /// Sealed baskets in place of counters of pairs, and orders without a customer.
    pub const BASKETS: Self = Self(14);
    /// Counters have sealed names, tell a browser's claim from the shop's confirmation, and leave out merged guests.
    pub const COUNT_RELEASE: Self = Self(14);
    /// A domain hosts places before it has policy keys.
    pub const HOSTS_WITHOUT_STAFF: Self = Self(14);

    /// A router has a public address of its own.
    pub const ROUTER_EDGES: Self = Self(15);
    /// With three or more domains, none has a majority of the voters of a group that spans them.
    pub const SPREAD_VOTERS: Self = Self(15);
    /// A change of the shop names who made it.
    pub const SHOP_HISTORY: Self = Self(15);
    /// A visitor's slice has a key of its own. Renamed ids are linked, late events follow their person, and a purpose has a
    /// switch.
    pub const RECORD_OWNERS: Self = Self(15);
    /// An event counts for popularity on its own day, and half after 10 days.
    pub const EVENT_DAYS: Self = Self(15);
    /// An item's vector has more than 2,048 values.
    pub const LONG_VECTORS: Self = Self(15);
    /// A run of learning ends once held-out items gain no more.
    pub const EARLY_STOP: Self = Self(15);
    /// The progress of plays.
    pub const PLAY_PROGRESS: Self = Self(15);
    /// A profile keeps the last showings of items.
    pub const SHOWINGS: Self = Self(15);
    /// A row has its own objectives, exploration, fatigue and `distinct`.
    pub const ROW_GOALS: Self = Self(15);
    /// Episodes of series, and the row `continue` with its reasons.
    pub const SERIES: Self = Self(15);
    /// The report counts plays, and sums the public value of an experiment's lists.
    pub const PLAY_TALLIES: Self = Self(15);

    /// The last version of release 0.6.
    pub const RELEASE_0_6: Self = Self(15);

    /// An aggregate command deletes only a few expired hashes, and leaves the rest to the daily scan.
    pub const SMALL_DELETIONS: Self = Self(16);
    /// A renamed id counts under its newest one, and a group notes that it has no link between two people.
    pub const CHECKED_LINKS: Self = Self(16);
    /// A release for a move has a time and may name another id, and a new home notes who has arrived.
    pub const CHECKED_MOVES: Self = Self(16);
    /// One command holds the events of many users.
    pub const SHARED_COMMANDS: Self = Self(16);
    /// A long profile has a row of its own, which an event leaves unchanged.
    pub const LONG_PROFILES: Self = Self(16);
    /// A row has `infer_language`, and a training run holds back test events of each language.
    pub const LANGUAGES: Self = Self(16);
    /// Domains share their counts and models. Counters and baskets tell the aggregate events that may be shared.
    pub const SHARING: Self = Self(16);
    /// Tests have goals, and rows ask for feedback. The report counts dislikes, answers and exposure.
    pub const FEEDBACK: Self = Self(16);
    /// An item has former ids.
    pub const FORMER_IDS: Self = Self(16);
    /// Staff name recovery keys, and replace lost keys with them.
    pub const RECOVERY_KEYS: Self = Self(16);
    /// An idle group's manifest in a bucket keeps its time, and a heartbeat tells that it is current.
    pub const BACKUP_HEARTBEATS: Self = Self(16);

    /// The last version of release 0.7.
    pub const RELEASE_0_7: Self = Self(16);

    /// A stored time in the future stops no refusal, erasure or undo.
    pub const FUTURE_TIMES: Self = Self(17);
    /// A user's choices remember the last answers of imports.
    pub const IMPORTED_ANSWERS: Self = Self(17);
    /// An import adds private attributes, which no new list removes.
    pub const IMPORTED_ATTRIBUTES: Self = Self(17);
    /// An item has a field for Hide. An item that is replaced keeps that field, and its vector.
    pub const HIDDEN_ITEMS: Self = Self(17);
    /// The SKUs of a large item have rows of their own, and the lines about one item's SKUs are stored together.
    pub const LARGE_ITEMS: Self = Self(17);
    /// One command of `control` can have several statements.
    pub const STATEMENT_BATCHES: Self = Self(17);

    /// The newest version that this build applies.
    pub const NEWEST: Self = Self(17);

    /// Returns the version with this number. A member that states 0 is of the first version.
    pub fn from_number(number: u32) -> Self {
        Self(number.max(Self::FIRST.0))
    }

    /// Returns the version's number.
    pub fn number(self) -> u32 {
        self.0
    }

    /// Returns the version that a log has after an entry with this membership.
    pub fn of_membership(membership: &Membership) -> Self {
        membership.nodes().map(|(_, member)| member.log_version).min().unwrap_or(Self::FIRST)
    }
}

impl fmt::Display for LogVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
