//! The switches for the lists of single purposes, such as advertising.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{
    ClosedEnum as _, ListPurpose, ParseEnumError, PersonalizationToggle as Toggle,
};
use bailiwick_proto::store::PurposeSwitch;

/// A switch, with the time at which the user set it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DatedToggle {
    pub(crate) toggle: Toggle,
    pub(crate) at: UnixMillis,
}

impl DatedToggle {
    pub(crate) const UNSET: Self = Self { toggle: Toggle::Unset, at: UnixMillis(0) };
}

/// The switches that a user has set, or that a change sets. Feeds have no switch here.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PurposeSwitches {
    advertising: Option<DatedToggle>,
    notification: Option<DatedToggle>,
}

impl PurposeSwitches {
    /// The purposes that have a switch.
    pub(crate) const PURPOSES: [ListPurpose; 2] =
        [ListPurpose::Advertising, ListPurpose::Notification];

    /// Returns the switches that a request sets at this time.
    pub fn new(advertising: Option<Toggle>, notification: Option<Toggle>, at: UnixMillis) -> Self {
        Self {
            advertising: advertising.map(|toggle| DatedToggle { toggle, at }),
            notification: notification.map(|toggle| DatedToggle { toggle, at }),
        }
    }

    pub(crate) fn get(self, purpose: ListPurpose) -> Option<DatedToggle> {
        match purpose {
            ListPurpose::Advertising => self.advertising,
            ListPurpose::Notification => self.notification,
            ListPurpose::Feed => None,
        }
    }

    pub(crate) fn set(&mut self, purpose: ListPurpose, switch: DatedToggle) {
        match purpose {
            ListPurpose::Advertising => self.advertising = Some(switch),
            ListPurpose::Notification => self.notification = Some(switch),
            ListPurpose::Feed => {}
        }
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = (ListPurpose, DatedToggle)> {
        Self::PURPOSES.into_iter().filter_map(move |purpose| Some((purpose, self.get(purpose)?)))
    }

    /// Returns the switches that `is_kept` accepts.
    pub(crate) fn select(self, is_kept: impl Fn(ListPurpose, DatedToggle) -> bool) -> Self {
        let mut kept = Self::default();
        for (purpose, switch) in self.iter().filter(|(purpose, it)| is_kept(*purpose, *it)) {
            kept.set(purpose, switch);
        }
        kept
    }

    pub(crate) fn select_off(self) -> Self {
        self.select(|_, switch| switch.toggle == Toggle::Off)
    }

    /// Returns the names of the purposes that are off, for a receipt or a notice.
    pub fn name_off(self) -> Vec<String> {
        self.select_off().iter().map(|(purpose, _)| purpose.to_string()).collect()
    }

    /// Reads such names. One that this release does not know names no list that it could serve.
    pub(crate) fn from_names_off(names: &[String], at: UnixMillis) -> Self {
        let mut switches = Self::default();
        for purpose in names.iter().filter_map(|name| name.parse().ok()) {
            switches.set(purpose, DatedToggle { toggle: Toggle::Off, at });
        }
        switches
    }

    pub(crate) fn from_rows(rows: &[PurposeSwitch]) -> Result<Self, ParseEnumError> {
        let mut switches = Self::default();
        for row in rows {
            let switch =
                DatedToggle { toggle: row.toggle.parse()?, at: UnixMillis(row.answered_ms) };
            switches.set(row.purpose.parse()?, switch);
        }
        Ok(switches)
    }

    pub(crate) fn to_rows(self) -> Vec<PurposeSwitch> {
        self.iter()
            .map(|(purpose, switch)| PurposeSwitch {
                purpose: purpose.as_str().to_owned(),
                toggle: switch.toggle.as_str().to_owned(),
                answered_ms: switch.at.0,
            })
            .collect()
    }
}
