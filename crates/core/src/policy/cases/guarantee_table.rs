//! The guarantees of each place. They stand apart from the packs, so a laxer pack can't take its guarantee along.

use std::collections::BTreeSet;

use jiff::civil::{Date, date};

use super::PolicyGuarantee;
use super::guarantee::GuaranteeKind::{
    self, MinorAdvertising, MinorBehavior, OptIn, ParentBelow, Refusal, SensitiveAdvertising,
    SwitchOff,
};
use crate::policy::{PackFile, PackSet};

/// The first day of India's DPDP Act.
const DPDP_START: Date = date(2027, 5, 13);

/// The guarantees of one place, each with its citation.
struct PlaceGuarantees<'a> {
    place: &'a str,
    claims: &'static [(GuaranteeKind, &'static str)],
    since: Option<Date>,
}

impl<'a> PlaceGuarantees<'a> {
    const fn new(place: &'a str, claims: &'static [(GuaranteeKind, &'static str)]) -> Self {
        Self { place, claims, since: None }
    }

    const fn with_start(self, day: Date) -> Self {
        Self { since: Some(day), ..self }
    }
}

const LEGAL_GUARANTEES: &[PlaceGuarantees<'static>] = &[
    PlaceGuarantees::new(
        "AE",
        &[
            (OptIn, "Federal Decree-Law 45/2021 Art. 4-6"),
            (ParentBelow(13), "Federal Decree-Law 26/2025 Art. 7"),
        ],
    ),
    PlaceGuarantees::new(
        "BR",
        &[(ParentBelow(12), "LGPD Art. 14 s.1"), (MinorAdvertising, "Lei 15.211/2025 Art. 22")],
    ),
    PlaceGuarantees::new(
        "CA",
        &[(ParentBelow(13), "Privacy Commissioner's guidelines on consent")],
    ),
    PlaceGuarantees::new(
        "CA-QC",
        &[(OptIn, "CQLR P-39.1 s.8.1"), (ParentBelow(14), "CQLR P-39.1 s.4.1, 14")],
    ),
    PlaceGuarantees::new(
        "CN",
        &[
            (OptIn, "PIPL Art. 13, 14"),
            (ParentBelow(14), "PIPL Art. 31"),
            (MinorAdvertising, "Regulations on Minors in Cyberspace Art. 24"),
        ],
    ),
    PlaceGuarantees::new(
        "EU",
        &[
            (OptIn, "GDPR Art. 6(1)(a), 7"),
            (ParentBelow(13), "GDPR Art. 8(1)"),
            (MinorBehavior, "DSA Art. 28(1)"),
            (MinorAdvertising, "DSA Art. 28(2)"),
            (SensitiveAdvertising, "DSA Art. 26(3)"),
        ],
    ),
    PlaceGuarantees::new("EU-DE", &[(ParentBelow(16), "GDPR Art. 8(1)")]),
    PlaceGuarantees::new("EU-FR", &[(ParentBelow(15), "Loi 78-17 Art. 45")]),
    PlaceGuarantees::new("EU-NL", &[(ParentBelow(16), "UAVG Art. 5")]),
    PlaceGuarantees::new(
        "IN",
        &[
            (OptIn, "DPDP Act 2023 s.4-7"),
            (ParentBelow(18), "DPDP Act 2023 s.9(1)"),
            (MinorBehavior, "DPDP Act 2023 s.9(3)"),
            (MinorAdvertising, "DPDP Act 2023 s.9(3)"),
        ],
    )
    .with_start(DPDP_START),
    PlaceGuarantees::new("KR", &[(ParentBelow(14), "PIPA Art. 22-2")]),
    PlaceGuarantees::new("RU", &[(OptIn, "152-FZ Art. 6, 9"), (ParentBelow(14), "152-FZ Art. 9")]),
    PlaceGuarantees::new("SA", &[(OptIn, "PDPL Art. 5"), (ParentBelow(18), "PDPL")]),
    PlaceGuarantees::new("SG", &[(ParentBelow(13), "PDPC guidelines on children's data, 2024")]),
    PlaceGuarantees::new("TR", &[(OptIn, "KVKK Art. 5")]),
    PlaceGuarantees::new("UK", &[(ParentBelow(13), "UK GDPR Art. 8(1)")]),
    PlaceGuarantees::new("US", &[(ParentBelow(13), "COPPA, 16 CFR 312.5")]),
    PlaceGuarantees::new(
        "VN",
        &[(OptIn, "Law 91/2025/QH15 Art. 9"), (ParentBelow(16), "Law 91/2025/QH15 Art. 24")],
    ),
    PlaceGuarantees::new("ZA", &[(ParentBelow(18), "POPIA s.34-35")]),
];

const OWN_PROMISE: &str = "The operator's own promise";

/// Returns the guarantees of all places. Each root of `packs` has two that rest on no single law.
pub fn list_guarantees(packs: &PackSet) -> Vec<PolicyGuarantee> {
    let mut list = Vec::new();
    let mut add_place = |own: &PlaceGuarantees<'_>| {
        let since = own.since;
        for &(kind, citation) in own.claims {
            list.extend(own.place.parse().map(|place| PolicyGuarantee {
                place,
                citation,
                kind,
                since,
            }));
        }
    };
    for guarantee in LEGAL_GUARANTEES {
        add_place(guarantee);
    }
    let roots = packs.packs().filter(|file| file.parent().is_none());
    for root in roots.map(PackFile::pack).collect::<BTreeSet<_>>() {
        add_place(&PlaceGuarantees::new(
            root.as_str(),
            &[(Refusal, OWN_PROMISE), (SwitchOff, OWN_PROMISE)],
        ));
    }
    list
}
