//! Extra weight for small domains and origins, so that large ones do not drown them.

use std::collections::BTreeMap;

use crate::GROUP_USERS_MIN;

/// Largest weight of a domain. The smallest one is its inverse.
const WEIGHT_MAX: f64 = 4.0;

/// Extra weight of small domains. At 0 every user has the same weight. At 1 every domain has the same weight, as far
/// as the bound on weights allows.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd, Default)]
pub struct DomainBalancing(f64);

impl DomainBalancing {
    /// Creates a balancing with this exponent. `None` outside 0 to 1.
    pub fn new(exponent: f64) -> Option<Self> {
        (0.0..=1.0).contains(&exponent).then_some(Self(exponent))
    }

    /// The weight of the update of a domain with `own` of `total` users, where `domains` take part. It is
    /// `(total / (domains * own))^balance`, from 1/4 to 4.
    pub fn domain_weight(self, own: u64, total: u64, domains: usize) -> f64 {
        let level = total as f64 / (domains.max(1) as f64 * own.max(1) as f64);
        level.powf(self.0).clamp(1.0 / WEIGHT_MAX, WEIGHT_MAX)
    }

    /// The weight of each user inside a domain, from 1/4 to 4, by the origin of most of the user's items. Origins are
    /// levelled like domains.
    pub fn user_weights(self, origins: &[Option<&str>]) -> Vec<f32> {
        let by_origin = self.level_groups(origins.iter().copied());
        let weights = origins.iter().map(|origin| origin.and_then(|name| by_origin.get(name)));
        weights.map(|weight| weight.map_or(1.0, |weight| *weight as f32)).collect()
    }

    /// Tiny groups get no weight of their own: it would make single users stand out in the model.
    fn level_groups<'a>(
        self,
        members: impl Iterator<Item = Option<&'a str>>,
    ) -> BTreeMap<&'a str, f64> {
        let mut sizes: BTreeMap<&str, u64> = BTreeMap::new();
        for group in members.flatten() {
            *sizes.entry(group).or_default() += 1;
        }
        sizes.retain(|_, size| *size >= GROUP_USERS_MIN as u64);
        let total = sizes.values().sum();
        sizes
            .iter()
            .map(|(group, size)| (*group, self.domain_weight(*size, total, sizes.len())))
            .collect()
    }

    /// The largest weight that a domain can get.
    pub fn weight_max(self) -> f64 {
        if self.0 > 0.0 { WEIGHT_MAX } else { 1.0 }
    }

    /// The exponent, 0 to 1.
    pub fn exponent(self) -> f64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_domains_weigh_more_within_bounds() {
        let [none, half, whole] =
            [0.0, 0.5, 1.0].map(|exponent| DomainBalancing::new(exponent).unwrap());
        assert_eq!(none.domain_weight(10, 900, 3).to_bits(), 1.0_f64.to_bits());
        assert!((half.domain_weight(75, 900, 3) - 2.0).abs() < 1e-12);
        assert!((whole.domain_weight(600, 900, 3) - 0.5).abs() < 1e-12);
        assert!((whole.domain_weight(1, 900, 3) - WEIGHT_MAX).abs() < 1e-12);
        assert!(
            (whole.domain_weight(0, 0, 3) - 1.0 / WEIGHT_MAX).abs() < 1e-12,
            "no users must not cause a division by zero"
        );
        assert!(DomainBalancing::new(1.1).is_none() && DomainBalancing::new(f64::NAN).is_none());
    }

    #[test]
    fn origins_weigh_alike_but_a_handful_of_users_does_not_stand_out() {
        let users = [vec![Some("DE"); 160], vec![Some("MT"); 40], vec![Some("VA"); 3]].concat();
        let weights = DomainBalancing::new(1.0).unwrap().user_weights(&users);
        assert_eq!([weights[0] * 160.0, weights[160] * 40.0, weights[200]], [100.0, 100.0, 1.0]);
        assert_eq!(DomainBalancing::default().user_weights(&users), [1.0; 203]);
    }
}
