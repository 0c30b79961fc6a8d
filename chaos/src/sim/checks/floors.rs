//! Checks the floors of the packs. A floor is a minimum, here for the share of local items in a finished slate. A
//! slate that does not keep a floor must report it as unmet. A slate that keeps it must not.

use bailiwick_proto::v1;

/// The pack whose floor is checked, and the place of its local items.
const PLACE: &str = "EU";
/// The share of local items that the pack requires.
const LOCAL_RATIO_MIN: f64 = 0.3;

/// Returns how a slate breaks the floor. `local` says whether an item is from the place.
pub fn check(slate: &v1::RecommendResponse, local: impl Fn(&str) -> bool) -> Option<String> {
    let decision = slate.decision.as_ref()?;
    if !decision.packs.iter().any(|pack| pack.pack == PLACE) {
        return None;
    }
    let found = count_to_f64(slate.items.iter().filter(|item| local(&item.item)).count());
    let items = count_to_f64(slate.items.len());
    let kept = found >= (LOCAL_RATIO_MIN * items).ceil();
    let floor = format!("local_share {PLACE}");
    let reported = decision.floors_unmet.iter().any(|unmet| unmet.floor == floor);
    let message = match (kept, reported) {
        (false, false) => "and this is not reported",
        (true, true) => "and the floor is reported as unmet",
        _ => return None,
    };
    Some(format!("{found} of {items} items are from {PLACE}, {message}"))
}

fn count_to_f64(count: usize) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slate_is_judged() {
        let check = |items: &[&str], pack: &str, reported: bool, fine: bool| {
            let item = |item: &&str| v1::RankedItem { item: (*item).into(), ..Default::default() };
            let pack = v1::PackRef { pack: pack.into(), ..Default::default() };
            let unmet = v1::FloorUnmet { floor: "local_share EU".into(), ..Default::default() };
            let slate = v1::RecommendResponse {
                items: items.iter().map(item).collect(),
                decision: Some(v1::Decision {
                    packs: vec![pack],
                    floors_unmet: if reported { vec![unmet] } else { Vec::new() },
                    ..Default::default()
                }),
                ..Default::default()
            };
            let found = super::check(&slate, |item| item.starts_with("local"));
            assert_eq!(found.is_none(), fine, "{items:?}: {found:?}");
        };
        check(&["local-1", "local-2", "a", "b"], "EU", false, true);
        check(&["local-1", "a", "b", "c"], "EU", false, false);
        check(&["local-1", "a", "b", "c"], "EU", true, true);
        check(&["local-1", "local-2", "a", "b"], "EU", true, false);
        check(&["a", "b"], "US", false, true);
        check(&[], "EU", false, true);
    }

    #[test]
    fn the_pack_asks_for_so_much() {
        let pack = include_str!("../../../../deploy/policies/EU.toml");
        assert!(pack.contains(&format!("local_share = {{ {PLACE} = {LOCAL_RATIO_MIN} }}")));
    }
}
