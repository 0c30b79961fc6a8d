//! A person, as far as the cluster has acknowledged their calls.

use std::collections::BTreeSet;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::AgeBand;

/// A domain, and a home in it.
pub type Home = (&'static str, &'static str);

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Act {
    Choose(&'static str),
    Switch,
    View,
    BufferedView,
    Erase,
    Import(&'static str, AgeBand),
    Move,
    /// A new guest without an age consents, views an item, and is merged.
    LogIn,
    /// The device of the last login goes on under its guest's id.
    GuestChoose(&'static str),
    GuestView,
    /// A view with the token of the last erasure.
    OldTokenView,
    /// A view that a backend sends to a former home.
    OldAddressView(Home),
    /// An advertisement by a mailing list that calls everybody an adult.
    Mail(Home),
}

/// An act with the token and the time that it had at the edge.
#[derive(Debug, Clone, Copy)]
pub struct Call {
    pub act: Act,
    pub home: Home,
    pub age: AgeBand,
    pub at: UnixMillis,
    pub is_edge_ahead: bool,
    /// True if the shop's server key names the user.
    pub is_by_key: bool,
}

#[derive(Default)]
pub struct PersonModel {
    /// The consents with their times. An erasure counts as `none`, and an import's is older than all.
    choices: Vec<(UnixMillis, &'static str)>,
    /// The number of choices that the home can't know before the next move.
    unknown_choices: usize,
    /// The former homes that no move has told yet.
    pub untold: BTreeSet<&'static str>,
    /// The former homes that had the user when a move told them.
    pub told: BTreeSet<&'static str>,
    /// The time at which the home last heard that the user is a child.
    pub child_since: Option<UnixMillis>,
    /// The guests that were merged since the user came to this home.
    pub guests: Vec<String>,
    /// The guests of earlier homes, each with its domain.
    pub former_guests: Vec<(&'static str, String)>,
    has_erased_here: bool,
}

impl PersonModel {
    /// Notes that a domain has heard something of which the home knows nothing.
    fn lose_track(&mut self, domain: &'static str) {
        self.untold.insert(domain);
        self.unknown_choices = self.choices.len();
        self.child_since = None;
    }

    pub fn change_home(&mut self, former: &'static str, new: &'static str) {
        self.lose_track(former);
        self.told.remove(new);
        self.former_guests.retain(|(domain, _)| *domain != new);
        self.former_guests.extend(self.guests.drain(..).map(|guest| (former, guest)));
        self.has_erased_here = false;
    }

    fn last_choice(&self) -> Option<&'static str> {
        let known = self.choices[self.unknown_choices..].iter();
        known.max_by_key(|(at, choice)| (*at, *choice != "granted")).map(|(_, choice)| *choice)
    }

    pub fn refuses(&self) -> bool {
        !matches!(self.last_choice(), None | Some("granted" | "none"))
    }

    pub fn is_erased(&self) -> bool {
        self.has_erased_here && self.last_choice() == Some("none")
    }

    /// Germany needs a consent. Elsewhere it is enough that the user does not object.
    pub fn allows_profile(&self, domain: &str) -> bool {
        match self.last_choice() {
            Some("granted") => true,
            Some("none") => domain != "eu",
            Some(_) => false,
            None => domain != "eu" || !self.untold.is_empty(),
        }
    }

    /// Notes that the rows in a domain were unused for too long. Only refusals and departures outlast that.
    pub fn expire(&mut self, domain: &'static str, home: Home) {
        self.former_guests.retain(|(own, _)| *own != domain);
        if home.0 == domain {
            self.guests = Vec::new();
            self.child_since = None;
            if self.last_choice() == Some("granted") {
                self.choices = Vec::new();
                self.unknown_choices = 0;
            }
        }
    }

    /// An erasure that comes too late for the account may still have reached its guests.
    pub fn note_erasure_sent(&mut self) {
        self.guests.clear();
        self.former_guests.clear();
    }

    pub fn note_acknowledged(&mut self, call: &Call, home: Home) {
        match call.act {
            Act::Choose(choice) | Act::GuestChoose(choice @ "withdrawn") => {
                self.choices.push((call.at, choice))
            }
            Act::Erase => self.choices.push((call.at, "none")),
            Act::Import(choice @ "granted", _) => self.choices.push((UnixMillis(1), choice)),
            Act::Import(choice @ "refused", _) if self.untold.is_empty() => {
                self.choices.push((UnixMillis(1), choice));
            }
            Act::Move => (self.unknown_choices, self.untold) = (0, BTreeSet::new()),
            _ => {}
        }
        if call.home != home {
            // A call that was held up has reached a former home.
            self.told.retain(|domain| *domain != call.home.0 || call.act != Act::Choose("granted"));
            return self.lose_track(call.home.0);
        }
        self.has_erased_here |= call.act == Act::Erase;
        match (call.age, call.act) {
            (_, Act::Erase) => self.child_since = None,
            (
                _,
                Act::Import(..)
                | Act::GuestChoose(_)
                | Act::GuestView
                | Act::OldAddressView(_)
                | Act::Mail(_),
            ) => {}
            (AgeBand::Adult, _) => self.child_since = self.child_since.filter(|at| *at > call.at),
            (_, Act::View) => self.child_since = self.child_since.max(Some(call.at)),
            _ => {}
        }
    }
}
