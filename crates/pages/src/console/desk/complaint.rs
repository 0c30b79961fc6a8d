//! The card that a complaint contests, in the built-in English words of its reason.

use bailiwick_languages::TextCatalog;
use bailiwick_proto::v1;
use maud::{Markup, html};

use crate::console::text::{capitalize, reveal_controls};

pub(super) fn render_contested_card(complaint: &v1::Complaint) -> Markup {
    let Some(item) = &complaint.item else { return Markup::default() };
    let cause = complaint.reason_title.as_deref().or(complaint.reason_item.as_deref());
    let reason = TextCatalog::default().format_reason(complaint.reason(), cause);
    html! { small {
        @match &complaint.item_title {
            Some(title) => { "About " b { bdi { (reveal_controls(title)) } } " (" (reveal_controls(item)) "). " }
            None => { "About the item " (reveal_controls(item)) ", which has no title in the catalog. " }
        }
        @match reason {
            Some(reason) => { "The reason on its card: “" (reveal_controls(&capitalize(&reason))) "”." }
            None => { "No reason was recorded." }
        }
    } }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bailiwick_proto::validate::ReasonKey;

    use super::*;

    #[test]
    fn an_impression_can_bring_each_reason_that_has_a_text() {
        let texts = TextCatalog::default().collect_sections(|section| section == "reason");
        let storable = ReasonKey::list_all().map(|key| format!("reason.{}", key.as_str()));
        assert_eq!(storable.collect::<BTreeSet<_>>(), texts.into_keys().collect::<BTreeSet<_>>());
    }

    #[test]
    fn the_officer_reads_the_reason_or_that_there_is_none() {
        let mut complaint = v1::Complaint { item: Some("stove".into()), ..Default::default() };
        assert!(render_contested_card(&complaint).0.contains("No reason was recorded."));
        complaint.reason = Some("you_viewed".into());
        complaint.reason_title = Some("<i>Tent".into());
        assert!(render_contested_card(&complaint).0.contains("Because you viewed &lt;i&gt;Tent"));
    }
}
