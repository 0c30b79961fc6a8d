//! Joins the choices that a user made at a former home with those at the new one.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{
    Consent, ParseEnumError, PersonalizationToggle as Toggle, SensitiveConsent as Sensitive,
};
use bailiwick_proto::peer::Handover;

use crate::users::{ConsentPatch, ConsentState};

/// Returns the change at the new home, if there is one. A refusal comes along unless the user has answered the same
/// question there since. A permission only fills a gap, and only if the user has chosen nothing there since.
pub(super) fn merge_choices(
    former: &Handover,
    here: &ConsentState,
) -> Result<Option<ConsentPatch>, ParseEnumError> {
    let is_newer = former.asked_ms >= here.asked_at.0;
    let is_taken = |is_refusal: bool, is_open: bool| {
        if is_refusal { is_open || is_newer } else { is_open && is_newer }
    };
    let is_unset = |sensitive| matches!(sensitive, Sensitive::Unset | Sensitive::NotApplicable);
    let consent = Some(former.consent.parse()?).filter(|&old| {
        old != here.consent
            && is_taken(
                matches!(old, Consent::Refused | Consent::Withdrawn),
                here.consent == Consent::None,
            )
    });
    let sensitive = Some(former.sensitive.parse()?)
        .filter(|&old| !is_unset(old) && is_taken(old == Sensitive::No, is_unset(here.sensitive)));
    let toggle = Some(former.toggle.parse()?).filter(|&old| {
        old != here.toggle && is_taken(old == Toggle::Off, here.toggle == Toggle::Unset)
    });
    let patch = ConsentPatch { consent, sensitive, toggle, ..ConsentPatch::default() };
    // With this time, the group refuses the change if the user makes a choice meanwhile.
    let asked_at = UnixMillis(former.asked_ms.max(here.asked_at.0).max(1));
    Ok((patch != ConsentPatch::default()).then_some(ConsentPatch { asked_at, ..patch }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_answer_of_the_user_replaces_a_refusal() {
        for (old, asked_ms, new, expected) in [
            ("refused", 1, "none", "refused"),
            ("withdrawn", 9, "granted", "withdrawn"),
            ("refused", 1, "granted", "granted"),
            ("granted", 9, "refused", "refused"),
            ("none", 9, "refused", "refused"),
            ("granted", 9, "none", "granted"),
            ("granted", 1, "none", "none"),
        ] {
            let [consent, sensitive, toggle] = [old, "na", "off"].map(String::from);
            let former = Handover { consent, sensitive, toggle, asked_ms, ..Handover::default() };
            let here = ConsentState {
                consent: new.parse().unwrap(),
                asked_at: UnixMillis(5),
                ..ConsentState::default()
            };
            let patch = merge_choices(&former, &here).unwrap().unwrap();
            assert_eq!(patch.consent.unwrap_or(here.consent).to_string(), expected, "{old} {new}");
            assert_eq!((patch.toggle, patch.sensitive), (Some(Toggle::Off), None));
        }
    }
}
