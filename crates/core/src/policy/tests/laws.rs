//! Properties of the meet and of decisions, on seeded random packs. They are written as files, like real ones.

use jiff::civil::{Date, date};

use super::*;
use crate::rng::SplitMix64;

const TODAY: Date = date(2026, 11, 22);
const SOURCE: &str = "cite = 'law'\nstatus = 'firm'\n";

struct CaseGenerator(SplitMix64);

impl CaseGenerator {
    fn pick<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.0.next_index(values.len())]
    }

    fn draw_entries(&mut self) -> String {
        let mut text = String::new();
        for _ in 0..self.0.next_below(4) {
            let cap = self.pick(AlgorithmVariant::ALL);
            let lines = [
                self.pick(&["", "service = ['social']", "service = ['vod', 'general']"]),
                if cap == AlgorithmVariant::Silent {
                    "purpose = ['notification']"
                } else {
                    self.pick(&["", "purpose = ['feed']"])
                },
                self.pick(&[
                    "",
                    "below = 13",
                    "below = 'consent_age'",
                    "below = 18\nproof_needed = 'estimated'",
                ]),
                self.pick(&["", "", "hours = [22, 6]", "hours = [3, 15]"]),
                self.pick(&[
                    "",
                    "basis = 'opt_out'",
                    "basis = 'opt_in'",
                    "basis = 'parental_opt_in'",
                ]),
                self.pick(&[
                    "",
                    "",
                    "diversity_floor = 0.3",
                    "local_share = { AA = 0.2 }",
                    "duties = ['d']",
                ]),
                self.pick(&["without", "at_most"]),
            ];
            text += &format!("[[rules]]\n{} = '{cap}'\n{SOURCE}", lines.join("\n"));
        }
        let to = self.pick(&[
            "'all'",
            "[]",
            "['bb']",
            "{ all_except = ['aa'] }",
            "'all'\nuntil = 2026-11-21",
        ]);
        let limit =
            self.pick(&["k_min = 50", "k_min = 5", "events_days = 9", "dp_epsilon_max = 2"]);
        text + &format!("[[transfers]]\nto = {to}\n{SOURCE}[[limits]]\n{limit}\n{SOURCE}")
    }

    fn draw_files(&mut self, version: u32, from: &str) -> [PackFile; 3] {
        let root = |domain| {
            format!(
                "domain = '{domain}'\n[consent_age]\nyears = 15\n{SOURCE}[[rules]]\nbasis = 'free'\nwithout = 'explicit_only'\nat_most = 'all'\n{SOURCE}"
            )
        };
        [("AA", root("aa")), ("BB", root("bb")), ("AA-1", "inherits = 'AA'\n".to_owned())].map(|(id, rest)| {
            let head = format!("schema = 2\npack = '{id}'\nversion = {version}\ntitle = 't'\neffective_from = {from}\n");
            PackFile::parse(&(head + &rest + &self.draw_entries())).unwrap()
        })
    }

    fn draw_inputs(&mut self, places: &[&str]) -> Vec<DecisionInput> {
        let mut draw = || DecisionInput {
            date: TODAY,
            home: self.pick(places).parse().unwrap(),
            location: self.pick(places).parse().unwrap(),
            facts: RequestFacts {
                service: self.pick(Service::ALL),
                purpose: self.pick(ListPurpose::ALL),
                local_hour: self.pick(&LocalHour::all().collect::<Vec<_>>()),
                age_band: std::cmp::max(self.pick(AgeBand::ALL), self.pick(AgeBand::ALL)),
                age_assurance: self.pick(AgeAssurance::ALL),
                consent: self.pick(Consent::ALL),
                toggle: self.pick(PersonalizationToggle::ALL),
                gpc: self.pick(&[GlobalPrivacyControl::Absent, GlobalPrivacyControl::Sent]),
                sensitive_consent: self.pick(SensitiveConsent::ALL),
                home_status: self.pick(&[HomeStatus::Reachable, HomeStatus::Unreachable]),
            },
        };
        (0..40).map(|_| draw()).collect()
    }
}

fn for_each_seed(mut test: impl FnMut(&mut CaseGenerator, PackSet, Vec<DecisionInput>)) {
    for seed in 0..200 {
        println!("seed {seed}");
        let mut generator = CaseGenerator(SplitMix64::new(seed));
        let packs = PackSet::compile(generator.draw_files(1, "2020-01-01")).unwrap();
        let inputs = generator.draw_inputs(&["AA", "AA-1", "AA-1", "BB", "BB", "AA-2", "ZZ"]);
        test(&mut generator, packs, inputs);
    }
}

#[track_caller]
fn assert_no_more(less: &Decision, more: &Decision) {
    assert!(less.granted_signals.is_subset(more.granted_signals) && less.variant >= more.variant);
    assert!(less.trace.storable_signals.is_subset(more.trace.storable_signals));
    assert!(less.profile_read >= more.profile_read && less.k_min() >= more.k_min());
    assert!(
        less.diversity_floor() >= more.diversity_floor()
            && less.duties().is_superset(&more.duties())
    );
}

#[test]
fn the_meet_is_a_meet() {
    for_each_seed(|_, packs, inputs| {
        let [a, b, child] = ["AA", "BB", "AA-1"]
            .map(|id| id.parse().unwrap())
            .map(|id| packs.resolve_policy(&id, &id, TODAY).policy);
        assert_eq!(a.meet(&b), b.meet(&a));
        assert_eq!(a.meet(&b).meet(&child), a.meet(&b.meet(&child)));
        assert_eq!((&a.meet(&a), &a.meet(&EffectivePolicy::default())), (&*a, &*a));
        assert!(child.is_at_least_as_strict_as(&a));
        for input in inputs {
            let [met, strict] = [a.meet(&EffectivePolicy::strict()), EffectivePolicy::strict()]
                .map(|policy| policy.combine_terms(&input.facts));
            assert_eq!((met.at_most, met.without), (strict.at_most, strict.without));
        }
    });
}

fn check_decision(packs: &PackSet, input: &DecisionInput) {
    let law = packs.resolve_policy(&input.home, &input.location, input.date);
    let facts = input.facts;
    let full = decide(packs, input);
    let is_about_basis = |code: &ReasonCode| {
        ["BASIS", "CONSENT", "PARENTAL"].iter().any(|start| code.as_str().starts_with(start))
    };
    assert_eq!(full.reasons.iter().filter(is_about_basis).count(), 1);
    assert_eq!(full.variant.reads_profile(), full.profile_read != ProfileRead::Nowhere);
    assert!(facts.purpose != ListPurpose::Feed || full.variant != AlgorithmVariant::Silent);
    assert_no_more(&full, &decide_with(&law, &facts.most_permissive()));
    let head = RequestFacts { purpose: ListPurpose::Feed, local_hour: LocalHour::UNKNOWN, ..facts };
    assert!(
        [ProfileRead::Nowhere, find_possible_profile_read(&law, &head)]
            .contains(&full.profile_read)
    );
    let mut stricter = vec![
        RequestFacts { toggle: PersonalizationToggle::Off, ..facts },
        RequestFacts { gpc: GlobalPrivacyControl::Sent, ..facts },
        RequestFacts { consent: Consent::Refused, ..facts },
        RequestFacts { consent: Consent::Withdrawn, ..facts },
        RequestFacts { sensitive_consent: SensitiveConsent::No, ..facts },
        RequestFacts { home_status: HomeStatus::Unreachable, ..facts },
        RequestFacts { local_hour: LocalHour::UNKNOWN, ..facts },
    ];
    stricter.extend(
        AgeAssurance::ALL
            .iter()
            .map(|lower| RequestFacts { age_assurance: facts.age_assurance.min(*lower), ..facts }),
    );
    let younger = AgeBand::ALL.iter().filter(|band| {
        facts.age_band == AgeBand::Adult
            || **band < facts.age_band && facts.age_band != AgeBand::Unknown
    });
    stricter.extend(younger.map(|band| RequestFacts { age_band: *band, ..facts }));
    for facts in &stricter {
        assert_no_more(&decide_with(&law, facts), &full);
    }
}

#[test]
fn no_objection_and_no_doubt_adds_a_signal() {
    let defaults = default_packs();
    let places: Vec<_> = defaults.packs().map(|file| file.pack().as_str()).collect();
    for_each_seed(|generator, packs, inputs| {
        for input in &inputs {
            check_decision(&packs, input);
        }
        for input in &generator.draw_inputs(&places) {
            check_decision(&defaults, input);
        }
    });
}

#[test]
fn old_and_new_hold_together_on_the_day_before_and_in_a_roll_out() {
    for_each_seed(|generator, old, inputs| {
        let next = generator.draw_files(2, "2026-11-23");
        let files: Vec<_> = old.packs().chain(&next).cloned().collect();
        let [both, reversed] = [files.clone(), files.into_iter().rev().collect()]
            .map(|files| PackSet::compile(files).unwrap());
        let new = PackSet::compile(next).unwrap();
        for today in inputs {
            let [yesterday, tomorrow] = [date(2026, 11, 21), date(2026, 11, 23)]
                .map(|date| DecisionInput { date, ..today.clone() });
            assert_eq!(decide(&both, &yesterday), decide(&old, &yesterday));
            assert_eq!(decide(&both, &tomorrow), decide(&new, &tomorrow));
            let eve = decide(&both, &today);
            assert_eq!(eve, decide(&reversed, &today), "the order of arrival does not count");
            for (one, other) in [(&old, &new), (&new, &old)] {
                assert_no_more(&eve, &decide(one, &tomorrow));
                assert_eq!(
                    outputs(&eve),
                    outputs(&decide(&PackSet::for_rollout(one, other), &tomorrow))
                );
            }
        }
    });
}

#[test]
fn a_tightening_makes_no_answer_laxer() {
    let mut tightenings = 0;
    for_each_seed(|generator, old, inputs| {
        for file in generator.draw_files(2, "2020-01-01") {
            let new = PackSet::compile(old.packs().cloned().chain([file])).unwrap();
            if compare_sets(&old, &new, TODAY) <= StrictnessChange::Tightening {
                tightenings += 1;
                for input in &inputs {
                    assert_no_more(&decide(&new, input), &decide(&old, input));
                }
            }
        }
    });
    assert!(tightenings > 20, "{tightenings}");
}
