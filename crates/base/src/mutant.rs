//! Injected bugs, which prove that the checks of `chaos/` would find real ones.
//!
//! Each bug is a branch in the product's code behind [`injected_bug!`](crate::injected_bug), and the environment
//! variable [`MUTANT_ENV_VAR`] switches one of them on. That works in test builds, which have debug assertions, and in
//! builds with the feature `mutants`. A release build of the product does not contain them.

/// Returns whether the named [`Mutant`] is switched on in this process. In a release build it is the constant `false`.
///
/// ```
/// # let is_stored = true;
/// let is_duplicate = is_stored && !bailiwick_base::injected_bug!(CountTwice);
/// ```
#[macro_export]
macro_rules! injected_bug {
    ($bug:ident) => {
        $crate::mutant::is_injected($crate::mutant::Mutant::$bug)
    };
}

/// A bug that can be injected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutant {
    /// The log acknowledges records that are not durable.
    SkipSync,
    /// Events are acknowledged when they are sent to the leader.
    AcknowledgeEarly,
    /// A node never reads a user's consent again.
    StaleConsent,
    /// An event that is sent twice is stored twice.
    CountTwice,
    /// A user's token reads and sets the marks of orders, as the shop does.
    BrowserIsShop,
    /// The decision grants everything.
    WidenPack,
    /// A user's row key becomes an item of the catalog, which all domains hold.
    TellAbroad,
    /// A member grants its vote to every candidate.
    GrantTwice,
    /// A replica sometimes reports a lower applied index than it has reached.
    AppliedFalls,
    /// Some replicas skip some commands.
    SkipApply,
    /// A read at home does not check that the replica is up to date.
    StaleRead,
    /// A replica that once failed to confirm its state does not try again.
    GiveUp,
    /// A leader that is slow, or has lost its quorum, goes on leading.
    KeepSlowLeader,
    /// A slate contains items that the app excludes.
    ShowExcluded,
    /// A slate ignores the minimums that the packs require.
    ForgetFloors,
    /// Rankings read counts that rest on one person.
    NoCountRelease,
    /// A log accepts a member that stands in another domain.
    AdmitAbroad,
    /// An event from before a user's erasure counts as new when it is sent again.
    ReviveErased,
    /// No leader sends the outbox, so a message gets only the attempt of its request.
    NoOutbox,
    /// A tombstone keeps neither refusals nor the time of a reset.
    NoChoiceRecord,
    /// Some replicas apply commands by the newest rules, before the log has that version.
    NewRulesEarly,
    /// A Raft message counts whoever sends it.
    BelieveSender,
    /// Replicas apply packs, nodes and edges that no domain has signed.
    BelieveLeader,
    /// A snapshot replaces the ledger unchecked.
    BelieveSnapshot,
    /// A change of the law is acknowledged before all nodes heed it.
    SettleEarly,
    /// A drained node goes on leading.
    LeadWhileDrained,
    /// A removed node keeps its vote.
    KeepRemoved,
    /// A node wraps keys under a new epoch before the others have it.
    EpochEarly,
    /// A running node goes on trusting a revoked certificate.
    TrustRevoked,
    /// The rewrite of the log drops the entries that no snapshot covers.
    RewriteLosesEntries,
    /// The conversion of a user's rows drops an event.
    ConvertLosesEvents,
    /// Expiry also takes events that are not due.
    ExpireEarly,
    /// A node returns to a group under the Raft id of its last stay.
    ReuseRaftId,
    /// The lease on a domain's law lasts longer than its staff wait.
    LongLease,
    /// The catalog keeps the keys of domains under the prefix of its SKUs.
    SharePrefix,
    /// A visitor's slice stands under the key of the resident with its id.
    ShareRows,
    /// An import links no renamed id.
    NoRenameLink,
    /// An import's refusal does not count after an erasure.
    ErasureBarsRefusal,
    /// Events that arrive after a login or a move do not follow it.
    DropLateEvents,
    /// A child's guest keeps its slices abroad.
    KeepChildSlices,
    /// An account's export has the decisions from before a guest's erasure.
    ShowErasedDecisions,
    /// A token from before an erasure stores data again.
    BelieveOldToken,
    /// The number of a domain's users orders equally popular items.
    ReorderTies,
    /// An import links any former person.
    LinkStrangers,
    /// A renamed id is a person of its own in the counts.
    CountIds,
    /// A domain shares its counts with one that its packs don't reach.
    ShareBeyondReach,
    /// A visitor's events feed shared counts, wherever the visitor's own pack reaches.
    CountAllVisitors,
    /// Each result and each reaction of one user counts as another person for shares, exposure and answers.
    SteerByOnePerson,
    /// A router ignores the location that the first router of a visit has signed.
    LoseLocation,
}

impl Mutant {
    /// All bugs.
    pub const ALL: [Self; 49] = [
        Self::SkipSync,
        Self::AcknowledgeEarly,
        Self::StaleConsent,
        Self::CountTwice,
        Self::BrowserIsShop,
        Self::WidenPack,
        Self::TellAbroad,
        Self::GrantTwice,
        Self::AppliedFalls,
        Self::SkipApply,
        Self::StaleRead,
        Self::GiveUp,
        Self::KeepSlowLeader,
        Self::ShowExcluded,
        Self::ForgetFloors,
        Self::NoCountRelease,
        Self::AdmitAbroad,
        Self::ReviveErased,
        Self::NoOutbox,
        Self::NoChoiceRecord,
        Self::NewRulesEarly,
        Self::BelieveSender,
        Self::BelieveLeader,
        Self::BelieveSnapshot,
        Self::SettleEarly,
        Self::LeadWhileDrained,
        Self::KeepRemoved,
        Self::EpochEarly,
        Self::TrustRevoked,
        Self::RewriteLosesEntries,
        Self::ConvertLosesEvents,
        Self::ExpireEarly,
        Self::ReuseRaftId,
        Self::LongLease,
        Self::SharePrefix,
        Self::ShareRows,
        Self::NoRenameLink,
        Self::ErasureBarsRefusal,
        Self::DropLateEvents,
        Self::KeepChildSlices,
        Self::ShowErasedDecisions,
        Self::BelieveOldToken,
        Self::ReorderTies,
        Self::LinkStrangers,
        Self::CountIds,
        Self::ShareBeyondReach,
        Self::CountAllVisitors,
        Self::SteerByOnePerson,
        Self::LoseLocation,
    ];

    /// Returns the bug's name, which is its value in [`MUTANT_ENV_VAR`].
    pub const fn name(self) -> &'static str {
        match self {
            Self::SkipSync => "skip-sync",
            Self::AcknowledgeEarly => "acknowledge-early",
            Self::StaleConsent => "stale-consent",
            Self::CountTwice => "count-twice",
            Self::BrowserIsShop => "browser-is-shop",
            Self::WidenPack => "widen-pack",
            Self::TellAbroad => "tell-abroad",
            Self::GrantTwice => "grant-twice",
            Self::AppliedFalls => "applied-falls",
            Self::SkipApply => "skip-apply",
            Self::StaleRead => "stale-read",
            Self::GiveUp => "give-up",
            Self::KeepSlowLeader => "keep-slow-leader",
            Self::ShowExcluded => "show-excluded",
            Self::ForgetFloors => "forget-floors",
            Self::NoCountRelease => "no-count-release",
            Self::AdmitAbroad => "admit-abroad",
            Self::ReviveErased => "revive-erased",
            Self::NoOutbox => "no-outbox",
            Self::NoChoiceRecord => "no-word-record",
            Self::NewRulesEarly => "new-rules-early",
            Self::BelieveSender => "believe-sender",
            Self::BelieveLeader => "believe-leader",
            Self::BelieveSnapshot => "believe-snapshot",
            Self::SettleEarly => "settle-early",
            Self::LeadWhileDrained => "lead-while-drained",
            Self::KeepRemoved => "keep-removed",
            Self::EpochEarly => "epoch-early",
            Self::TrustRevoked => "trust-revoked",
            Self::RewriteLosesEntries => "rewrite-loses-entries",
            Self::ConvertLosesEvents => "convert-loses-events",
            Self::ExpireEarly => "expire-early",
            Self::ReuseRaftId => "reuse-raft-id",
            Self::LongLease => "long-lease",
            Self::SharePrefix => "share-prefix",
            Self::ShareRows => "share-rows",
            Self::NoRenameLink => "no-rename-link",
            Self::ErasureBarsRefusal => "erasure-bars-refusal",
            Self::DropLateEvents => "drop-late-events",
            Self::KeepChildSlices => "keep-child-slices",
            Self::ShowErasedDecisions => "show-erased-decisions",
            Self::BelieveOldToken => "believe-old-token",
            Self::ReorderTies => "reorder-ties",
            Self::LinkStrangers => "link-strangers",
            Self::CountIds => "count-ids",
            Self::ShareBeyondReach => "share-beyond-reach",
            Self::CountAllVisitors => "count-all-visitors",
            Self::SteerByOnePerson => "steer-by-one-person",
            Self::LoseLocation => "lose-location",
        }
    }
}

/// The environment variable that names the bug to inject.
pub const MUTANT_ENV_VAR: &str = "BAILIWICK_MUTANT";

/// Returns whether the bug is switched on in this process. Call it through [`injected_bug!`](crate::injected_bug).
#[cfg(any(feature = "mutants", debug_assertions))]
pub fn is_injected(mutant: Mutant) -> bool {
    static INJECTED: std::sync::OnceLock<Option<String>> = std::sync::OnceLock::new();
    let injected = INJECTED.get_or_init(|| std::env::var(MUTANT_ENV_VAR).ok());
    injected.as_deref() == Some(mutant.name())
}

/// Whether this build can inject bugs.
pub const MUTANTS_ENABLED: bool = cfg!(any(feature = "mutants", debug_assertions));

/// Returns `false`, since this build can't inject bugs.
#[cfg(not(any(feature = "mutants", debug_assertions)))]
#[inline]
pub const fn is_injected(_: Mutant) -> bool {
    false
}
