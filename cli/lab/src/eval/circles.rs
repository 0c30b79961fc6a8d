//! The names of an evaluation's domains, and the circles in which they learn.

use std::collections::BTreeMap;

use bailiwick_core::ids::DomainId;

use super::args::DOMAINS_DEFAULT;
use super::{EvalArgs, EvalError};

/// The first domains have the names of those of `bailiwick dev`, in the order of its routers.
const DEV_DOMAINS: [&str; 3] = ["eu", "us", "in"];
/// The circles that the default packs allow for these domains.
const DEV_CIRCLES: [&[usize]; 2] = [&[0], &[1, 2]];

pub(super) fn name_domain(domain: usize) -> String {
    DEV_DOMAINS.get(domain).map_or_else(|| format!("domain-{domain}"), |name| (*name).to_owned())
}

/// Returns a circle as `--circles` spells it.
pub(super) fn name_circle(circle: &[usize]) -> String {
    circle.iter().map(|domain| name_domain(*domain)).collect::<Vec<_>>().join("+")
}

/// Returns the domains of each circle, by number.
pub(super) fn plan_circles(args: &EvalArgs) -> Result<Vec<Vec<usize>>, EvalError> {
    let count = args.domain_count();
    let Some(named) = &args.circles else {
        return Ok(if count == usize::from(DOMAINS_DEFAULT) {
            DEV_CIRCLES.map(<[usize]>::to_vec).to_vec()
        } else {
            vec![(0..count).collect()]
        });
    };
    let ids: Vec<DomainId> = (0..count).filter_map(|at| name_domain(at).parse().ok()).collect();
    let mut wanted = named.as_slice().iter().flat_map(|circle| circle.domains());
    if let Some(unknown) = wanted.find(|domain| !ids.contains(domain)) {
        let known: Vec<_> = ids.iter().map(DomainId::as_str).collect();
        return Err(EvalError::UnknownDomain { found: unknown.clone(), known: known.join(", ") });
    }
    let mut circles: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (at, id) in ids.iter().enumerate() {
        circles.entry(named.circle_of(id)).or_default().push(at);
    }
    Ok(circles.into_values().collect())
}
