//! The guarantees of each place. They stand apart from the packs, so a laxer pack can't take its guarantee along.

use std::collections::BTreeSet;

use jiff::civil::{Date, date};

use super::Guarantee;
use super::guarantee::GuaranteeKind::{
    self, MinorAdvertising, MinorBehavior, OptIn, ParentBelow, Refusal, SensitiveAdvertising,
    SwitchOff,
};
use crate::policy::{PackFile, PackSet};

/// The first day of India's DPDP Act.
const DPDP_START: Option<Date> = Some(date(2027, 5, 13));

/// Returns the guarantees of all places. Each root of `packs` has two that rest on no single law.
pub fn list_guarantees(packs: &PackSet) -> Vec<Guarantee> {
    let mut list = Vec::new();
    let mut add =
        |place: &str, kind: GuaranteeKind, citation: &'static str, since: Option<Date>| {
            list.extend(place.parse().map(|place| Guarantee { place, citation, kind, since }));
        };
    add("AE", OptIn, "Federal Decree-Law 45/2021 Art. 4-6", None);
    add("AE", ParentBelow(13), "Federal Decree-Law 26/2025 Art. 7", None);
    add("BR", ParentBelow(12), "LGPD Art. 14 s.1", None);
    add("BR", MinorAdvertising, "Lei 15.211/2025 Art. 22", None);
    add("CA", ParentBelow(13), "Privacy Commissioner's guidelines on consent", None);
    add("CA-QC", OptIn, "CQLR P-39.1 s.8.1", None);
    add("CA-QC", ParentBelow(14), "CQLR P-39.1 s.4.1, 14", None);
    add("CN", OptIn, "PIPL Art. 13, 14", None);
    add("CN", ParentBelow(14), "PIPL Art. 31", None);
    add("CN", MinorAdvertising, "Regulations on Minors in Cyberspace Art. 24", None);
    add("EU", OptIn, "GDPR Art. 6(1)(a), 7", None);
    add("EU", ParentBelow(13), "GDPR Art. 8(1)", None);
    add("EU", MinorBehavior, "DSA Art. 28(1)", None);
    add("EU", MinorAdvertising, "DSA Art. 28(2)", None);
    add("EU", SensitiveAdvertising, "DSA Art. 26(3)", None);
    add("EU-DE", ParentBelow(16), "GDPR Art. 8(1)", None);
    add("EU-FR", ParentBelow(15), "Loi 78-17 Art. 45", None);
    add("EU-NL", ParentBelow(16), "UAVG Art. 5", None);
    add("IN", OptIn, "DPDP Act 2023 s.4-7", DPDP_START);
    add("IN", ParentBelow(18), "DPDP Act 2023 s.9(1)", DPDP_START);
    add("IN", MinorBehavior, "DPDP Act 2023 s.9(3)", DPDP_START);
    add("IN", MinorAdvertising, "DPDP Act 2023 s.9(3)", DPDP_START);
    add("KR", ParentBelow(14), "PIPA Art. 22-2", None);
    add("RU", OptIn, "152-FZ Art. 6, 9", None);
    add("RU", ParentBelow(14), "152-FZ Art. 9", None);
    add("SA", OptIn, "PDPL Art. 5", None);
    add("SA", ParentBelow(18), "PDPL", None);
    add("SG", ParentBelow(13), "PDPC guidelines on children's data, 2024", None);
    add("TR", OptIn, "KVKK Art. 5", None);
    add("UK", ParentBelow(13), "UK GDPR Art. 8(1)", None);
    add("US", ParentBelow(13), "COPPA, 16 CFR 312.5", None);
    add("VN", OptIn, "Law 91/2025/QH15 Art. 9", None);
    add("VN", ParentBelow(16), "Law 91/2025/QH15 Art. 24", None);
    add("ZA", ParentBelow(18), "POPIA s.34-35", None);

    let roots = packs.packs().filter(|file| file.parent().is_none());
    for root in BTreeSet::from_iter(roots.map(PackFile::pack)) {
        for kind in [Refusal, SwitchOff] {
            add(root.as_str(), kind, "The operator's own promise", None);
        }
    }
    list
}
