//! Routing: finds the domains that may answer a request, in the order in which to ask them.
//!
//! The functions are pure. They take the decision for the most permissive consent, the domains of the request and
//! their health. Inside a domain the router picks a node by health and latency.

use std::collections::BTreeSet;
use std::iter;

use crate::ids::DomainId;
use crate::policy::{HomeStatus, ProfileRead};

/// The purpose of a request, as far as it decides where the request may be answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestPurpose {
    /// A recommendation.
    Recommend {
        /// The place where the stored profile is read, if the user has consented to all that the policy permits.
        read: ProfileRead,
    },
    /// Events of a user.
    Events {
        /// The place where the decision would store linked events.
        place: EventHome,
    },
    /// A user's access to the user's own data: consent, interests, export.
    UserData,
    /// A request without personal data: items, packs, the cluster's state.
    Shared,
}

/// The place where a linked event would be stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EventHome {
    /// At home. This also covers events that feed only counters, or nothing.
    Home,
    /// In the domain of the request's location, which it may not leave. A visitor's data there is called a slice.
    Location,
}

/// The domains of a request and their health.
#[derive(Debug, Clone, Copy)]
pub struct RoutingContext<'a> {
    /// The domain that this router runs in, as its certificate states it.
    pub local_domain: &'a DomainId,
    /// The domain of the user's home. `None` for an anonymous request, or if the home has no pack.
    pub home: Option<&'a DomainId>,
    /// The domain of the request's location, or `None` if the location has no pack.
    pub location: Option<&'a DomainId>,
    /// Other domains where the policies of both home and location allow processing the request, nearest first.
    pub processors: &'a [DomainId],
    /// Domains with at least one node that answers.
    pub reachable: &'a BTreeSet<DomainId>,
}

/// A domain to ask, and the state of the home domain that its node is given.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RouteTarget {
    pub domain: DomainId,
    /// The state of the home domain, as reported to the node.
    pub home_status: HomeStatus,
}

/// The route of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestRoute {
    /// Ask a node of the first domain. If it does not answer, ask a node of the next one. The list is never empty.
    Forward(Vec<RouteTarget>),
    /// Redirect the client to this domain's public router, before the body is read.
    Redirect(DomainId),
    /// No domain that may answer is reachable. Nothing was read or stored.
    Unavailable,
}

/// Chooses the route of a request.
pub fn route_request(purpose: RequestPurpose, context: &RoutingContext<'_>) -> RequestRoute {
    match purpose {
        RequestPurpose::Recommend { read } => route_recommendation(read, context),
        RequestPurpose::Events { place: EventHome::Location } => {
            pin_to(context.location.unwrap_or(context.local_domain), context)
        }
        // If the user's home has no domain, nothing is stored, and a local node can say so.
        RequestPurpose::Events { place: EventHome::Home } | RequestPurpose::UserData => {
            pin_to(context.home.unwrap_or(context.local_domain), context)
        }
        RequestPurpose::Shared => {
            forward_in_order(iter::once(context.local_domain).chain(context.processors), context)
        }
    }
}

/// Routes a recommendation. Home comes first if only a node there may read the profile. Otherwise the request stays
/// close to the user, and home is a fallback.
fn route_recommendation(read: ProfileRead, context: &RoutingContext<'_>) -> RequestRoute {
    let first_choice = match read {
        ProfileRead::Home => context.home,
        ProfileRead::Location | ProfileRead::Nowhere => None,
    };
    let order = first_choice
        .into_iter()
        .chain(context.location)
        .chain(iter::once(context.local_domain))
        .chain(context.home)
        .chain(context.processors);
    forward_in_order(order, context)
}

/// Routes a request to `target` alone.
///
/// INVARIANT: a request that stores personal data goes to one domain only, and never to a second choice.
fn pin_to(target: &DomainId, context: &RoutingContext<'_>) -> RequestRoute {
    if !context.reachable.contains(target) {
        RequestRoute::Unavailable
    } else if target == context.local_domain {
        forward_in_order(iter::once(target), context)
    } else {
        RequestRoute::Redirect(target.clone())
    }
}

/// Routes a request to the reachable domains of `order`, each at its first occurrence.
fn forward_in_order<'a>(
    order: impl Iterator<Item = &'a DomainId>,
    context: &RoutingContext<'_>,
) -> RequestRoute {
    let mut seen = BTreeSet::new();
    let mut is_after_home = false;
    let mut targets = Vec::new();
    for domain in order {
        if !context.reachable.contains(domain) || !seen.insert(domain) {
            continue;
        }
        targets.push(RouteTarget {
            domain: domain.clone(),
            home_status: home_status(domain, is_after_home, context),
        });
        if context.home == Some(domain) {
            is_after_home = true;
        }
    }

    if targets.is_empty() { RequestRoute::Unavailable } else { RequestRoute::Forward(targets) }
}

/// Returns what a node in `domain` is told about the user's home. A target that comes after home in the route is only
/// called if home didn't answer, so for that target home is unreachable.
fn home_status(domain: &DomainId, is_after_home: bool, context: &RoutingContext<'_>) -> HomeStatus {
    match context.home {
        Some(home) if home != domain && (is_after_home || !context.reachable.contains(home)) => {
            HomeStatus::Unreachable
        }
        _ => HomeStatus::Reachable,
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;

    fn domain(text: &str) -> DomainId {
        text.parse().unwrap()
    }

    fn set(text: &str) -> BTreeSet<DomainId> {
        text.split_whitespace().map(domain).collect()
    }

    fn optional_domain(text: &str) -> Option<DomainId> {
        if text == "-" { None } else { Some(domain(text)) }
    }

    /// Checks one route. `places` are the local domain, home, location (`-`: none), processors and reachable domains.
    fn check(purpose: RequestPurpose, places: [&str; 5], expected: &str) {
        let [local, home, location, processors, up] = places;
        let home = optional_domain(home);
        let location = optional_domain(location);
        let processors: Vec<_> = processors.split_whitespace().map(domain).collect();
        let found = route_request(
            purpose,
            &RoutingContext {
                local_domain: &domain(local),
                home: home.as_ref(),
                location: location.as_ref(),
                processors: &processors,
                reachable: &set(up),
            },
        );
        assert_eq!(show(&found), expected, "{purpose:?} {places:?}");
    }

    fn show(route: &RequestRoute) -> String {
        match route {
            RequestRoute::Forward(targets) => {
                targets.iter().map(show_target).collect::<Vec<_>>().join(" ")
            }
            RequestRoute::Redirect(to) => format!("-> {to}"),
            RequestRoute::Unavailable => "unavailable".to_owned(),
        }
    }

    fn show_target(target: &RouteTarget) -> String {
        match target.home_status {
            HomeStatus::Reachable => target.domain.to_string(),
            HomeStatus::Unreachable => format!("{}!", target.domain),
        }
    }

    const fn recommend(read: ProfileRead) -> RequestPurpose {
        RequestPurpose::Recommend { read }
    }

    #[test]
    fn a_list_is_made_where_the_profile_may_be_read() {
        let all = "eu us in";
        check(recommend(ProfileRead::Location), ["eu", "eu", "eu", "", all], "eu");
        check(recommend(ProfileRead::Home), ["us", "eu", "us", "", all], "eu us!");
        check(recommend(ProfileRead::Location), ["us", "eu", "us", "", all], "us eu");
        check(recommend(ProfileRead::Nowhere), ["us", "eu", "us", "in", all], "us eu in!");
        check(recommend(ProfileRead::Nowhere), ["us", "-", "us", "in", all], "us in");
        check(recommend(ProfileRead::Nowhere), ["us", "-", "-", "", all], "us");
    }

    #[test]
    fn a_lost_home_is_not_waited_for_and_the_node_is_told() {
        check(recommend(ProfileRead::Home), ["us", "eu", "us", "", "us in"], "us!");
        check(recommend(ProfileRead::Location), ["eu", "eu", "eu", "us", "us in"], "us!");
        check(recommend(ProfileRead::Location), ["eu", "eu", "eu", "", "us in"], "unavailable");
    }

    #[test]
    fn what_keeps_personal_data_goes_to_one_domain_or_nowhere() {
        let home = RequestPurpose::Events { place: EventHome::Home };
        let slice = RequestPurpose::Events { place: EventHome::Location };
        check(home, ["eu", "eu", "us", "us", "eu us"], "eu");
        check(home, ["us", "eu", "us", "", "eu us"], "-> eu");
        check(home, ["us", "eu", "us", "", "us"], "unavailable");
        check(home, ["us", "cn", "us", "", "cn us"], "-> cn");
        check(slice, ["us", "eu", "us", "", "eu us"], "us");
        check(slice, ["us", "eu", "in", "", "eu us in"], "-> in");
        check(RequestPurpose::UserData, ["us", "eu", "us", "", "eu us"], "-> eu");
        check(RequestPurpose::UserData, ["us", "-", "us", "", "eu us"], "us");
        check(RequestPurpose::Shared, ["us", "-", "-", "eu in", "eu in"], "eu in");
    }

    fn some_domain() -> impl Strategy<Value = DomainId> {
        prop::sample::select(vec!["eu", "us", "in", "cn"]).prop_map(domain)
    }

    fn purpose() -> impl Strategy<Value = RequestPurpose> {
        prop_oneof![
            prop::sample::select(vec![
                ProfileRead::Location,
                ProfileRead::Home,
                ProfileRead::Nowhere
            ])
            .prop_map(recommend),
            prop::sample::select(vec![EventHome::Home, EventHome::Location])
                .prop_map(|place| RequestPurpose::Events { place }),
            Just(RequestPurpose::UserData),
            Just(RequestPurpose::Shared),
        ]
    }

    proptest! {
        #[test]
        fn only_lawful_and_living_domains_are_asked(
            purpose in purpose(),
            local in some_domain(),
            home in prop::option::of(some_domain()),
            location in prop::option::of(some_domain()),
            processors in prop::collection::vec(some_domain(), 0..3),
            up in prop::collection::btree_set(some_domain(), 0..5),
        ) {
            let context = RoutingContext {
                local_domain: &local, home: home.as_ref(), location: location.as_ref(),
                processors: &processors, reachable: &up,
            };
            let keeps = matches!(purpose, RequestPurpose::Events { .. } | RequestPurpose::UserData);
            match route_request(purpose, &context) {
                RequestRoute::Forward(targets) => {
                    prop_assert!(!targets.is_empty());
                    prop_assert!(!keeps || targets.len() == 1 && targets[0].domain == local);
                    let unique: BTreeSet<_> = targets.iter().map(|s| &s.domain).collect();
                    prop_assert_eq!(unique.len(), targets.len());
                    for target in &targets {
                        prop_assert!(up.contains(&target.domain));
                        let allowed = [Some(&local), home.as_ref(), location.as_ref()];
                        prop_assert!(
                            allowed.contains(&Some(&target.domain))
                                || processors.contains(&target.domain)
                        );
                        if let Some(home) = home.as_ref().filter(|h| !up.contains(*h)) {
                            prop_assert!(
                                target.domain == *home
                                    || target.home_status == HomeStatus::Unreachable
                            );
                        }
                    }
                }
                RequestRoute::Redirect(to) => {
                    prop_assert!(
                        keeps && to != local && up.contains(&to)
                    );
                }
                RequestRoute::Unavailable => {
                    let answers = !keeps && up.contains(&local);
                    prop_assert!(!answers, "a living domain here can always make a list");
                }
            }
        }
    }
}
