//! Turns a click into a request to the cluster, and the answer into a sentence.

use bailiwick_pages::shop::AuditResult;
use bailiwick_proto::v1;

use super::form::FormFields;
use super::ranking::{CarriedState, rank_page};
use super::visit::ShopVisit;
use super::wording::{name_domain, name_place};
use super::{ShopEdge, ShopError, audit, regions};

#[derive(Default)]
pub(super) struct ClickOutcome {
    /// Empty if nothing was clicked.
    pub(super) sentence: String,
    /// The revision of the write, which the next list must include.
    pub(super) revision: Option<String>,
    pub(super) audit: Option<AuditResult>,
    /// True if the sentence is the whole notice. Otherwise the notice also says how the list has changed.
    pub(super) is_whole_notice: bool,
}

impl ClickOutcome {
    fn from_sentence(sentence: String) -> Self {
        Self { sentence, ..Self::default() }
    }

    /// The outcome of a write whose region is cut off. No other region may take it instead.
    fn from_cut(edge: &ShopEdge) -> Self {
        let region = name_domain(&edge.domain);
        let sentence =
            format!("Nothing was stored, because this belongs in {region}, which is cut off.");
        Self { sentence, is_whole_notice: true, ..Self::default() }
    }
}

pub(super) async fn apply_click(
    visit: &ShopVisit<'_>,
    form: &FormFields,
) -> Result<ClickOutcome, ShopError> {
    for (field, is_cut) in [("cut", true), ("restore", false)] {
        if let Some(domain) = form.get(field) {
            let sentence = regions::set_switch(visit.shop, domain, is_cut).await?;
            return Ok(ClickOutcome::from_sentence(sentence));
        }
    }
    if form.get("audit").is_some() {
        let audit = audit::run_audit(visit.shop).await?;
        let verdict = if audit.is_passed { "has passed" } else { "has not passed" };
        return Ok(ClickOutcome {
            sentence: format!("The residency audit {verdict}."),
            revision: None,
            audit: Some(audit),
            is_whole_notice: true,
        });
    }
    if !visit.is_customer {
        for kind in ["like", "block", "unblock", "cart", "undo"] {
            if let Some(item) = form.get(kind) {
                return record_event(visit, kind, item, form.get("receipt")).await;
            }
        }
        if form.get("consent").or(form.get("toggle")).is_some() {
            return change_consent(visit, form).await;
        }
    }
    let sentence = match (form.get("person").or(form.get("place")), form.get("gpc")) {
        (Some(_), _) => {
            format!("You are {}, in {}.", visit.person.name, name_place(&visit.edge.location))
        }
        (None, Some("on")) => "You object to the sharing of your data.".to_owned(),
        (None, Some(_)) => "You no longer send the Global Privacy Control.".to_owned(),
        (None, None) => String::new(),
    };
    Ok(ClickOutcome::from_sentence(sentence))
}

async fn record_event(
    visit: &ShopVisit<'_>,
    kind: &str,
    item: &str,
    receipt: Option<&str>,
) -> Result<ClickOutcome, ShopError> {
    let event = v1::Event {
        id: format!("shop-{}", jiff::Timestamp::now().as_nanosecond()),
        item: item.to_owned(),
        kind: kind.to_owned(),
        of: (kind == "undo").then(|| "cart".to_owned()),
        ..v1::Event::default()
    };
    let request =
        v1::RecordEventsRequest { events: vec![event], receipt: receipt.map(str::to_owned) };
    let answer: v1::RecordEventsResponse = match visit.post("/v1/events", &request).await?.answer {
        Some((_, answer)) => answer,
        // A block is a privacy choice, so home takes it while the region of the visit is down.
        None if matches!(kind, "block" | "unblock") && !visit.shop.is_cut(visit.home_edge) => {
            visit.connect_edge(visit.home_edge)?.post("/v1/events", &request).await?
        }
        None => return explain_lost_event(visit).await,
    };
    let title = visit.fetch_item(item).await.title;
    Ok(ClickOutcome {
        sentence: describe_event(kind, &title, &answer.stored),
        revision: answer.revision,
        audit: None,
        is_whole_notice: matches!(kind, "cart" | "undo"),
    })
}

/// Asks the cluster where the event belongs that no edge has taken.
async fn explain_lost_event(visit: &ShopVisit<'_>) -> Result<ClickOutcome, ShopError> {
    let ranking = rank_page(visit, CarriedState::default()).await?;
    Ok(match ranking.answer.and_then(|answer| answer.event_edge) {
        Some(edge) if visit.shop.is_cut(edge) => ClickOutcome::from_cut(edge),
        _ => ClickOutcome {
            is_whole_notice: true,
            ..ClickOutcome::from_sentence("No region that may store this has answered.".to_owned())
        },
    })
}

fn describe_event(kind: &str, title: &str, stored: &str) -> String {
    let (class, domain) = stored.split_once('@').unwrap_or((stored, ""));
    match (kind, class) {
        ("cart", _) => format!("“{title}” is in your cart."),
        ("undo", _) => format!("“{title}” has left your cart."),
        (_, "buffer") => {
            format!("Your {kind} of “{title}” waits, encrypted, until home can store it.")
        }
        ("block", _) => format!("“{title}” is blocked, wherever you are."),
        ("unblock", _) => format!("“{title}” may appear again."),
        (_, "linked") => format!("Your like of “{title}” is stored in {}.", name_domain(domain)),
        (_, "aggregate") => format!("Your like of “{title}” is only counted, without your name."),
        _ => format!("Your like of “{title}” may not be stored."),
    }
}

async fn change_consent(
    visit: &ShopVisit<'_>,
    form: &FormFields,
) -> Result<ClickOutcome, ShopError> {
    if visit.shop.is_cut(visit.home_edge) {
        return Ok(ClickOutcome::from_cut(visit.home_edge));
    }

    let consent = form.get("consent");
    let toggle = form.get("toggle");
    let mut client = visit.connect_edge(visit.home_edge)?;
    if consent == Some("parental") {
        let child = &visit.person;
        client = client
            .with_token(&visit.shop.tokens.mint_guardian_token(&child.subject, &child.home)?)?;
    }
    let request = v1::PutConsentRequest {
        consent: consent.map(str::to_owned),
        toggle: toggle.map(str::to_owned),
        ..v1::PutConsentRequest::default()
    };
    let answer: v1::Consent = client.put("/v1/me/consent", &request).await?;
    let sentence = match consent.or(toggle) {
        Some("granted") => "You consented.",
        Some("parental") => "Your guardian consented.",
        Some("refused") => "You refused.",
        Some("on") => "Personalization is on.",
        Some("off") => "Personalization is off.",
        _ => "You took your answer back.",
    };
    Ok(ClickOutcome {
        revision: answer.revision,
        ..ClickOutcome::from_sentence(sentence.to_owned())
    })
}
