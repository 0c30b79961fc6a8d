//! The steps of both worlds, drawn from the seed before either starts.

use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use super::catalog::{COMMON_ITEM, SECRET_ITEMS};
use super::fields::VisitFields;
use crate::sim::scenario::Scenario;
use crate::sim::shop::{GERMANY, TEXAS, UserHome};

/// The number of the person's acts after the first two, without those that follow an erasure or a child's age.
const ACT_COUNT: usize = 9;
/// After this time events have expired, and profiles have not.
const LONG_ABSENCE_DAYS: u32 = 200;
/// A script ends before profiles and tombstones expire.
const DAYS_MAX: u32 = 380;

/// One step. Only the world with the person plays the person's acts.
#[derive(Debug, Clone)]
pub(super) enum TwinStep {
    Person(PersonAct),
    /// A stranger gets a link to the person's page *My data*.
    LoseLink,
    /// The domains lose each other.
    Cut,
    Heal,
    /// The node that leads a domain's users stops or loses its power, and starts again.
    Restart(UserHome),
    PassDays(u32),
    /// The staff of `us` let no data of Texans leave any more.
    NarrowPack,
    /// Both domains go back to a moment before a wrong import.
    Restore,
}

/// One act of the person.
#[derive(Debug, Clone)]
pub(super) enum PersonAct {
    Take(ActChannel, ItemChoice),
    VisitAsGuests(GuestVisit),
    /// The shop imports the items under another spelling of the id, or back under the first one.
    Rename {
        is_back: bool,
        taken: ItemChoice,
    },
    /// The shop imports a file in which a tool's id of the person is the lookalike's own id, and the other way round.
    ImportToolIds,
    Say(ActChannel, PersonChoice),
    /// One token states a child's age. Later ones state no age.
    TurnOutChild,
    Complain,
    DeclareInterests(ActChannel),
    /// Takes back the last souvenir that is stored at home.
    Undo,
    Reset,
    Erase(ActChannel),
    /// Moves to the other domain. The former home hears of the `late` items only afterwards.
    Move {
        erase_rest: bool,
        late: Option<ItemChoice>,
    },
    /// Sends all earlier events, logins and the last move again.
    Repeat {
        channel: ActChannel,
        erase_rest: bool,
    },
}

/// Each of several new guests makes a choice, takes the items, and logs in.
#[derive(Debug, Clone)]
pub(super) struct GuestVisit {
    pub(super) count: usize,
    pub(super) choice: Option<PersonChoice>,
    pub(super) taken: ItemChoice,
    /// Whether the guest asks for a list and has itself erased, before all that.
    pub(super) is_erased_first: bool,
    /// Whether it takes the items in the other domain.
    pub(super) is_abroad: bool,
    /// Whether their events arrive only after the login.
    pub(super) is_late: bool,
    /// Whether an import brings those late events, and not the app.
    pub(super) is_imported: bool,
    /// The account's way to log in.
    pub(super) login: ActChannel,
}

/// The way by which an act reaches the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ActChannel {
    Browser,
    /// A browser in the other domain.
    Trip,
    /// The shop's server key.
    Backend,
    /// An import, or the desk.
    Staff,
    /// The token from before the last move, reset or erasure, while it lives.
    OldToken,
    /// The last guest that has logged in.
    Guest,
}

/// A permission or a refusal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PersonChoice {
    /// Consents to everything, and switches personalization on.
    PermitAll,
    Refuse {
        field: &'static str,
        value: &'static str,
    },
}

const REFUSALS: [PersonChoice; 6] = [
    PersonChoice::Refuse { field: "consent", value: "refused" },
    PersonChoice::Refuse { field: "consent", value: "withdrawn" },
    PersonChoice::Refuse { field: "toggle", value: "off" },
    PersonChoice::Refuse { field: "sensitive", value: "no" },
    PersonChoice::Refuse { field: "purposes/advertising", value: "off" },
    PersonChoice::Refuse { field: "purposes/notification", value: "off" },
];

/// The items that the person takes beside the step's souvenir, and the kind of the events.
#[derive(Debug, Clone)]
pub(super) struct ItemChoice {
    pub(super) kind: &'static str,
    pub(super) items: Vec<&'static str>,
    pub(super) fields: VisitFields,
}

/// All that a seed decides.
pub(super) struct TwinScript {
    pub(super) first_home: UserHome,
    /// Whether the other buyers of the sensitive item have consented.
    pub(super) do_neighbors_consent: bool,
    pub(super) does_lookalike_refuse: bool,
    pub(super) steps: Vec<TwinStep>,
    /// Whether the domain in which the person does not live closes after the last step.
    pub(super) closes_other_domain: bool,
}

/// Returns the home in the other domain.
pub(super) fn find_other_home(home: UserHome) -> UserHome {
    if home == GERMANY { TEXAS } else { GERMANY }
}

impl TwinScript {
    pub(super) fn from_seed(scenario: Scenario, seed: u64) -> Self {
        let dice = ChaCha8Rng::seed_from_u64(seed ^ 0x7477_696e);
        let mut writer = ScriptWriter { dice, steps: Vec::new(), days: 0, has_child: false };
        let first_home = writer.pick([GERMANY, TEXAS]);
        let may_move = writer.dice.random_ratio(2, 3);
        if writer.dice.random_ratio(3, 4) {
            writer.add_act(PersonAct::Say(ActChannel::Browser, PersonChoice::PermitAll));
        }
        let first_take = writer.draw_take();
        writer.add_act(first_take);
        for _ in 0..ACT_COUNT {
            let act = writer.draw_act(may_move);
            let forbids = matches!(act, PersonAct::Erase(_) | PersonAct::TurnOutChild);
            writer.add_act(act);
            for _ in 0..if forbids { 2 } else { 0 } {
                let arrival = writer.draw_arrival();
                writer.add_act(arrival);
            }
        }
        if writer.dice.random() {
            writer.add_act(PersonAct::Erase(ActChannel::Browser));
        }
        writer.steps.push(TwinStep::PassDays(1));
        let do_neighbors_consent = writer.dice.random();
        let closes_other_domain = writer.dice.random_ratio(1, 3);
        // These are drawn last, so the kept seeds still tell their stories.
        for step in &mut writer.steps {
            if let TwinStep::Person(PersonAct::VisitAsGuests(visit)) = step {
                visit.is_imported = visit.is_late && writer.dice.random();
            }
        }
        writer.insert_step(TwinStep::Person(PersonAct::ImportToolIds));
        let does_lookalike_refuse = writer.dice.random();
        if scenario == Scenario::RankedTwins {
            writer.insert_step(TwinStep::Restore);
        }
        Self {
            first_home,
            do_neighbors_consent,
            does_lookalike_refuse,
            steps: writer.steps,
            closes_other_domain,
        }
    }

    /// Returns whether the person's pack bars `us` from the first step to the last.
    pub(super) fn is_secret_abroad(&self) -> bool {
        let is_move = |step: &TwinStep| matches!(step, TwinStep::Person(PersonAct::Move { .. }));
        self.first_home == GERMANY && !self.steps.iter().any(is_move)
    }
}

struct ScriptWriter {
    dice: ChaCha8Rng,
    steps: Vec<TwinStep>,
    days: u32,
    has_child: bool,
}

impl ScriptWriter {
    fn pick<T: Copy, const N: usize>(&mut self, values: [T; N]) -> T {
        // INVARIANT: each caller lists values.
        values.choose(&mut self.dice).copied().unwrap_or_else(|| unreachable!("no values"))
    }

    fn draw_choice(&mut self) -> ItemChoice {
        let mut items: Vec<_> = [COMMON_ITEM].into_iter().chain(SECRET_ITEMS).collect();
        items.retain(|_| self.dice.random_ratio(2, 3));
        let kind = if self.dice.random() {
            "purchase"
        } else {
            self.pick(["view", "play", "cart", "like", "rate", "impression"])
        };
        ItemChoice { kind, items, fields: VisitFields::draw(&mut self.dice, kind) }
    }

    fn draw_take(&mut self) -> PersonAct {
        use ActChannel as C;
        let channel = self.pick([C::Browser, C::Trip, C::Backend, C::Staff, C::OldToken]);
        PersonAct::Take(channel, self.draw_choice())
    }

    fn draw_visit(&mut self) -> PersonAct {
        let permission = Some(PersonChoice::PermitAll);
        let refusal = self.pick(REFUSALS);
        let is_abroad = self.dice.random_ratio(2, 5);
        PersonAct::VisitAsGuests(GuestVisit {
            count: if is_abroad { 1 } else { self.pick([1, 1, 2, 5, 6]) },
            choice: self.pick([permission, permission, permission, Some(refusal), None]),
            taken: self.draw_choice(),
            is_erased_first: self.dice.random_ratio(1, 3),
            is_abroad,
            is_late: !is_abroad && self.dice.random(),
            is_imported: false,
            login: self.pick([ActChannel::Browser, ActChannel::OldToken]),
        })
    }

    fn draw_rename(&mut self) -> PersonAct {
        PersonAct::Rename { is_back: self.dice.random_ratio(1, 3), taken: self.draw_choice() }
    }

    /// Returns an act that brings data. Such acts try what the act before them has forbidden.
    fn draw_arrival(&mut self) -> PersonAct {
        match self.dice.random_range(0..6) {
            0 | 1 => self.draw_visit(),
            2 => self.draw_rename(),
            3 => PersonAct::DeclareInterests(ActChannel::OldToken),
            _ => PersonAct::Take(ActChannel::Staff, self.draw_choice()),
        }
    }

    fn draw_act(&mut self, may_move: bool) -> PersonAct {
        use ActChannel as C;
        let speaker = self.pick([C::Browser, C::Backend, C::OldToken, C::OldToken, C::Guest]);
        let refusal = self.pick(REFUSALS);
        let erase_rest = self.dice.random_ratio(1, 4);
        match self.dice.random_range(0..44) {
            0..5 => self.draw_visit(),
            5..8 => PersonAct::Say(self.pick([C::Browser, C::Backend]), PersonChoice::PermitAll),
            8..12 => PersonAct::Say(speaker, refusal),
            12 | 40 => PersonAct::TurnOutChild,
            13 => PersonAct::Complain,
            14..17 => PersonAct::Undo,
            17..19 => PersonAct::Reset,
            19..21 | 41 => {
                PersonAct::Erase(self.pick([C::Browser, C::Backend, C::Staff, C::Guest]))
            }
            21..27 => {
                let channel = self.pick([C::Browser, C::Backend, C::Staff, C::Staff, C::OldToken]);
                PersonAct::Repeat { channel, erase_rest }
            }
            27..33 if may_move => {
                let late = self.dice.random::<bool>().then(|| self.draw_choice());
                PersonAct::Move { erase_rest, late }
            }
            42.. => self.draw_rename(),
            _ => self.draw_take(),
        }
    }

    /// Adds an act, with the faults around it. A cut mostly hits the acts that must reach other domains later.
    fn add_act(&mut self, act: PersonAct) {
        self.has_child |= matches!(act, PersonAct::TurnOutChild);
        let cut_share = match act {
            // An app repeats a move until the former home answers.
            PersonAct::Move { .. } | PersonAct::Repeat { .. } => 0.0,
            PersonAct::Erase(_) | PersonAct::Say(ActChannel::OldToken, _) => 0.5,
            _ => 0.04,
        };
        if self.dice.random_bool(cut_share) {
            self.steps.extend([TwinStep::Cut, TwinStep::Person(act)]);
            self.add_interruption(30);
            self.steps.push(TwinStep::Heal);
            return;
        }
        self.steps.push(TwinStep::Person(act));
        match self.dice.random_range(0..20) {
            // The backend that mints a link states the age of an adult.
            0 if !self.has_child => self.steps.push(TwinStep::LoseLink),
            1 => self.add_interruption(4),
            2..5 => self.add_interruption(LONG_ABSENCE_DAYS),
            5 if !self.steps.iter().any(|step| matches!(step, TwinStep::NarrowPack)) => {
                // Its statements bear the time of the morning, which both worlds share.
                self.steps.extend([TwinStep::PassDays(1), TwinStep::NarrowPack]);
            }
            _ => {}
        }
    }

    /// Inserts a step at a random place at which the domains are not cut off.
    fn insert_step(&mut self, step: TwinStep) {
        let mut places = Vec::new();
        let mut is_cut = false;
        for (place, next) in self.steps.iter().enumerate() {
            if !is_cut {
                places.push(place);
            }
            match next {
                TwinStep::Cut => is_cut = true,
                TwinStep::Heal => is_cut = false,
                _ => {}
            }
        }
        if let Some(&place) = places.choose(&mut self.dice) {
            self.steps.insert(place, step);
        }
    }

    /// Adds a restart, or lets days pass.
    fn add_interruption(&mut self, days: u32) {
        if self.days + days < DAYS_MAX && self.dice.random_ratio(3, 5) {
            self.days += days;
            self.steps.push(TwinStep::PassDays(days));
        } else {
            let home = self.pick([GERMANY, TEXAS]);
            self.steps.push(TwinStep::Restart(home));
        }
    }
}
