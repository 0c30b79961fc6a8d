//! The sentence under the heading. It says what ranked the items, which may be less than the law allowed.

use bailiwick_core::policy::ReasonCode;
use bailiwick_languages::Language;
use bailiwick_proto::v1;

use super::aisle::{Aisle, ShopPage};
use super::ranking::{EdgeAnswer, has_reason, is_visit_only};

/// The reasons that come from a person's own data, besides those that begin with "you" or name an item.
const PERSONAL_REASONS: [&str; 8] = [
    "bought_before",
    "bought_often",
    "followed",
    "interests",
    "left_in_cart",
    "next_episode",
    "seen_before",
    "unfinished",
];

pub(super) fn summarize_answer(answer: &EdgeAnswer<'_>, aisle: &Aisle) -> String {
    let items = answer.rows.iter().flat_map(|row| &row.response.items);
    let is_personal = items.filter_map(|item| item.why.first()).any(|why| is_personal(why, aisle));
    summarize_decision(&answer.decision, is_personal)
}

/// Returns whether a reason comes from the person's data. The product in view and the cart are part of the request.
fn is_personal(why: &v1::Why, aisle: &Aisle) -> bool {
    let is_in_request = |item: &String| match &aisle.page {
        ShopPage::Home(_) => false,
        ShopPage::Product(product) => product == item,
        ShopPage::Cart => aisle.cart.contains(item),
    };
    why.key.starts_with("you")
        || PERSONAL_REASONS.contains(&why.key.as_str())
        || why.from.as_ref().is_some_and(|item| !is_in_request(item))
}

fn summarize_decision(decision: &v1::Decision, is_personal: bool) -> String {
    let variant = &decision.variant;
    if has_reason(decision, ReasonCode::HomeUnreachable) {
        find_text("row.home_unreachable").to_owned()
    } else if is_visit_only(decision) {
        let effect = if is_personal {
            "Ranked by what you did here."
        } else {
            "It brought none of these items."
        };
        format!("{} {effect}", find_text("row.visit_only"))
    } else if decision.profile_source == "home" && !is_personal {
        "Your profile was read, but it brought none of these items.".to_owned()
    } else if decision.profile_source == "none" && decision.profile_read != "no" {
        "The region that keeps your visit is cut off, so no profile was used.".to_owned()
    } else if variant == "session_only" {
        // The shop sends no session.
        find_text("variant.contextual").to_owned()
    } else {
        find_text(&format!("variant.{variant}")).to_owned()
    }
}

fn find_text(key: &str) -> &'static str {
    Language::ENGLISH.find_text(key).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_profile_that_may_be_read_is_named_only_if_it_ranked() {
        for (source, is_personal, expected) in [
            ("home", true, "Ranked by what you liked and did."),
            ("home", false, "Your profile was read, but"),
            ("none", false, "so no profile was used"),
            ("visitor_slice", true, "Only your visit counts here. Ranked by what you did here."),
            ("visitor_slice", false, "Only your visit counts here. It brought none"),
        ] {
            let decision = v1::Decision {
                variant: "profile_std".into(),
                profile_read: "edge".into(),
                profile_source: source.into(),
                ..v1::Decision::default()
            };
            let summary = summarize_decision(&decision, is_personal);
            assert!(summary.contains(expected), "{summary}");
        }
    }
}
