//! The answer to a request for access. Its sections are those of GDPR Art. 15, and the export is attached.

use std::collections::BTreeSet;

use bailiwick_proto::v1;
use bailiwick_proto::validate::LETTER_ITEMS_MAX;
use data_encoding::BASE64;
use maud::{Markup, PreEscaped, html};

use super::LetterHead;
use super::locale::name_home;
use crate::console::reveal_controls;

/// The lines of each of the three lists: events, profile and blocks. The attachment has the rest.
const LINES_MAX: usize = LETTER_ITEMS_MAX / 3;

/// One line of a list of items.
#[derive(Default)]
struct ItemLine<'a> {
    item: &'a str,
    kind: &'a str,
    at: &'a str,
}

/// The first lines of a list, under the key of its heading.
struct ItemList<'a> {
    key: &'static str,
    lines: Vec<ItemLine<'a>>,
    count: usize,
}

/// A user's export, as a letter needs it.
pub struct AccessLetter {
    /// The data of the user and the guests together.
    export: v1::ExportResponse,
    interests: BTreeSet<String>,
    /// The export as it came, in Base64.
    attachment: String,
}

impl AccessLetter {
    /// Reads a whole export.
    ///
    /// # Errors
    /// The parser's error, for example if the export broke off.
    pub fn from_json(json: &[u8]) -> Result<Self, serde_json::Error> {
        let mut export: v1::ExportResponse = serde_json::from_slice(json)?;
        let mut declared: Vec<_> = export.interests.take().into_iter().collect();
        for guest in &mut export.guests {
            export.events.append(&mut guest.events);
            export.profile.append(&mut guest.profile);
            export.blocked.append(&mut guest.blocked);
            export.complaints.append(&mut guest.complaints);
            export.visitor_slices.append(&mut guest.visitor_slices);
            declared.extend(guest.interests.take());
        }
        // Impressions come last, or they would crowd out what the person did.
        let is_impression = |event: &v1::Event| event.kind == "impression";
        export.events.sort_unstable_by(|one, other| {
            is_impression(one).cmp(&is_impression(other)).then_with(|| other.at.cmp(&one.at))
        });
        let mut interests = BTreeSet::new();
        for own in declared {
            interests.extend([own.categories, own.creators, own.languages].concat());
        }
        Ok(Self { export, interests, attachment: BASE64.encode(json) })
    }

    fn build_lists(&self) -> [ItemList<'_>; 3] {
        let v1::ExportResponse { events, profile, blocked, .. } = &self.export;
        let of_events =
            events.iter().map(|it| ItemLine { item: &it.item, kind: &it.kind, at: it.at() });
        let of_profile =
            profile.iter().map(|it| ItemLine { item: &it.item, kind: it.kind(), at: it.at() });
        let of_blocks = blocked.iter().map(|item| ItemLine { item, ..ItemLine::default() });
        [
            ItemList {
                key: "letter.events",
                lines: of_events.take(LINES_MAX).collect(),
                count: events.len(),
            },
            ItemList {
                key: "letter.profile",
                lines: of_profile.take(LINES_MAX).collect(),
                count: profile.len(),
            },
            ItemList {
                key: "letter.blocked",
                lines: of_blocks.take(LINES_MAX).collect(),
                count: blocked.len(),
            },
        ]
    }

    /// Returns the home that the person's app has stated.
    pub fn stored_home(&self) -> Option<&str> {
        self.export.facts.as_ref().map(|facts| facts.home.as_str())
    }

    /// Returns the request for the facts of this letter. The stored home comes before the one that staff have typed.
    pub fn build_facts_request(&self, typed_home: &str) -> v1::LetterFactsRequest {
        let lines = self.build_lists().into_iter().flat_map(|list| list.lines);
        v1::LetterFactsRequest {
            home: self.stored_home().unwrap_or(typed_home).to_owned(),
            items: lines.map(|line| line.item.to_owned()).collect(),
        }
    }

    /// Renders the letter as one HTML file. For an unknown id, it says that no data are stored.
    pub fn render_file(&self, head: &LetterHead, facts: &v1::LetterFacts) -> String {
        let texts = &head.texts;
        let is_found = self.export.found != Some(false);
        let has_gaps =
            self.export.decisions_since.is_some() || !self.export.missing_nodes.is_empty();
        let content = html! {
            p.lead { (texts.find_text(if is_found { "letter.found" } else { "letter.not_found" })) }
            dl { (head.render_request_fields(None)) }
            @if has_gaps { p { (texts.find_text("letter.log_gaps")) } }
            @if is_found {
                (self.render_purposes(head, facts))
                (self.render_kinds(head))
                (self.render_recipients(head, facts))
                (render_times(head, facts))
                (self.render_logic(head))
            }
            h2 { (texts.find_text("letter.rights_title")) }
            p { (texts.find_text("letter.rights")) }
            @if let Some(authority) = &head.shop.authority {
                dl { dt { (texts.find_text("letter.authority")) } dd { bdi { (authority) } } }
            }
            @if is_found {
                h2 { (texts.find_text("letter.copy_title")) }
                p {
                    (texts.find_text("letter.attachment")) " "
                    a download="export.json" href={ "data:application/json;base64," (PreEscaped(&self.attachment)) } { bdi { "export.json" } }
                }
                @for list in self.build_lists() { (render_items(head, facts, &list)) }
            }
        };
        head.render_around("letter.title", &content)
    }

    fn render_purposes(&self, head: &LetterHead, facts: &v1::LetterFacts) -> Markup {
        let texts = &head.texts;
        let has_purpose =
            |purpose: &str| self.export.decisions.iter().any(|it| it.purpose == purpose);
        html! {
            h2 { (texts.find_text("letter.purposes_title")) }
            p {
                (texts.find_text("letter.purposes")) " "
                @if has_purpose("notification") { (texts.find_text("letter.notification")) " " }
                @if has_purpose("advertising") { (texts.find_text("letter.advertising")) " " }
                (texts.find_text(if facts.needs_consent { "letter.opt_in" } else { "letter.opt_out" }))
                @for key in self.list_switch_keys() { " " (texts.find_text(key)) }
            }
        }
    }

    /// Returns the key of the person's answer. An account that gave none has that of its last guest.
    fn find_consent_key(&self) -> &'static str {
        let of_guests = self.export.guests.iter().rev().filter_map(|guest| guest.consent.as_ref());
        let mut answers = self.export.consent.iter().chain(of_guests).map(|it| it.consent.as_str());
        match answers.find(|answer| *answer != "none") {
            None => "letter.consent_none",
            Some("granted" | "parental") => "letter.consent_given",
            Some(_) => "letter.consent_refused",
        }
    }

    /// Returns the keys of the sentences about the switches that the person has turned off.
    fn list_switch_keys(&self) -> Vec<&'static str> {
        let choices = self.export.consent.clone().unwrap_or_default();
        let purposes = choices.purposes.unwrap_or_default();
        let switches = [
            (choices.toggle.as_str(), "data.is_off"),
            (purposes.advertising(), "data.advertising_is_off"),
            (purposes.notification(), "data.notification_is_off"),
        ];
        switches.into_iter().filter(|(switch, _)| *switch == "off").map(|(_, key)| key).collect()
    }

    fn render_kinds(&self, head: &LetterHead) -> Markup {
        let texts = &head.texts;
        let interests: Vec<_> = self.interests.iter().map(String::as_str).collect();
        html! {
            h2 { (texts.find_text("letter.kinds_title")) }
            p { (texts.find_text("letter.sources")) }
            dl {
                dt { (texts.find_text("letter.consent")) } dd { (texts.find_text(self.find_consent_key())) }
                @if let Some(facts) = &self.export.facts {
                    (head.render_field("letter.home", &name_home(&facts.home, texts.language())))
                    @if facts.age_band != "unknown" { (head.render_field("letter.age", &facts.age_band)) }
                }
                (head.render_field("letter.interests", &interests.join(texts.find_text("letter.comma"))))
                @for list in self.build_lists() { (head.render_field(list.key, &list.count.to_string())) }
                (head.render_field("letter.complaints", &self.export.complaints.len().to_string()))
                (head.render_field("letter.decisions", &self.export.decisions.len().to_string()))
            }
        }
    }

    fn render_recipients(&self, head: &LetterHead, facts: &v1::LetterFacts) -> Markup {
        let texts = &head.texts;
        // After its colon, a citation has the pack's own remarks in English.
        let laws = facts.transfer_citations.iter().filter_map(|cite| cite.split(':').next());
        let laws = laws.collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>().join("; ");
        html! {
            h2 { (texts.find_text("letter.recipients_title")) }
            p { (texts.find_text("letter.recipients")) }
            p {
                (head.format_places("letter.stored_in", std::slice::from_ref(&facts.domain)).unwrap_or_default()) " "
                @match head.format_places("letter.transfers", &facts.may_go_to) {
                    Some(transfers) => { (transfers) }
                    None => { (texts.find_text("letter.no_transfers")) }
                }
            }
            @if !laws.is_empty() { dl { (head.render_field("letter.transfer_law", &laws)) } }
            @if let Some(slices) = head.format_places("letter.slices", &self.export.visitor_slices) { p { (slices) } }
        }
    }

    fn render_logic(&self, head: &LetterHead) -> Markup {
        let texts = &head.texts;
        let last_list = self.export.decisions.iter().rfind(|it| it.operation == "recommend");
        html! {
            h2 { (texts.find_text("letter.logic_title")) }
            p { (texts.find_text("letter.logic")) }
            @if let Some(variant) = last_list.and_then(|it| texts.find_in_section("variant", &it.variant)) {
                dl { dt { (texts.find_text("letter.last_list")) } dd { (variant) } }
            }
        }
    }
}

fn render_times(head: &LetterHead, facts: &v1::LetterFacts) -> Markup {
    let texts = &head.texts;
    let render_days = |key: &str, days: u32| {
        html! { dt { (texts.find_text(key)) } dd { (texts.format_count("letter.days", days.into(), &[])) } }
    };
    html! {
        h2 { (texts.find_text("letter.times_title")) }
        dl {
            (render_days("letter.events", facts.events_days))
            (render_days("letter.unused_profile", facts.profile_days))
            (render_days("letter.decisions", facts.log_days))
            @if facts.log_days_max > facts.log_days { (render_days("letter.decisions_abroad", facts.log_days_max)) }
            (render_days("letter.cases", facts.case_days))
        }
        p { (texts.find_text("letter.refusal_stays")) }
    }
}

fn render_items(head: &LetterHead, facts: &v1::LetterFacts, list: &ItemList<'_>) -> Markup {
    let texts = &head.texts;
    let rest = list.count - list.lines.len();
    html! { @if list.count > 0 {
        h3 { (texts.find_text(list.key)) }
        table { tbody { @for line in &list.lines { tr {
            th scope="row" { @match facts.titles.get(line.item) {
                Some(title) => { bdi { (reveal_controls(if title.is_empty() { line.item } else { title })) } }
                None => { (texts.find_text("data.deleted_item")) " (" bdi { (reveal_controls(line.item)) } ")" }
            } }
            td { (texts.find_in_section("letter", &format!("kind_{}", line.kind)).unwrap_or(line.kind)) }
            td.day { (head.format_day(line.at)) }
        } } } }
        @if rest > 0 { p { (texts.format_text("letter.more", &[("number", &rest.to_string())])) } }
    } }
}
