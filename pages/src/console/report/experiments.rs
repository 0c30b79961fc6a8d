//! One experiment: the lift of the row over its control arm, for all users and for each group.

use bailiwick_proto::v1::{ExperimentReport, ExperimentResult, Lift};
use maud::{Markup, html};

use super::plots::render_interval;
use crate::console::parts::{render_panel, render_state, render_table};
use crate::console::text::reveal_controls;

const COLUMNS: [&str; 4] =
    ["Users", "Lists, main and control", "Clicks a list", "Purchases a list"];

fn render_lift(lift: Option<&Lift>) -> Markup {
    let percent = |share: f64| format!("{:+.1} %", 100.0 * share);
    html! { td { @if let Some(lift) = lift {
        (render_interval(lift)) (percent(lift.estimate)) " " (render_state(&lift.verdict))
        small { (percent(lift.low)) " to " (percent(lift.high)) }
    } @else { span.muted { "too few" } } } }
}

fn render_result(name: &str, result: &ExperimentResult) -> Markup {
    let [main, control] =
        [&result.main, &result.control].map(|arm| arm.as_ref().map_or(0, |arm| arm.lists));
    html! { tr {
        th scope="row" { (name) (result.group()) }
        td { (main) " and " (control) }
        (render_lift(result.clicks.as_ref()))
        (render_lift(result.purchases.as_ref()))
    } }
}

pub(super) fn render_experiment(experiment: &ExperimentReport) -> Markup {
    let since = experiment.from.as_ref().map(|from| format!(", {from} to {}", experiment.until()));
    let title =
        format!("Experiment on {}{}", reveal_controls(&experiment.row), since.unwrap_or_default());
    render_panel(
        &title,
        html! {
            p.muted {
                (render_state(if experiment.is_running { "active" } else { "ended" }))
                " The gain of the row over its control arm. Each 95 % interval holds however often you look."
            }
            @if let Some(result) = &experiment.result {
                (render_table(&title, &COLUMNS, html! {
                    (render_result("All", result))
                    @for place in &experiment.places { (render_result("Place ", place)) }
                    @for age in &experiment.age_bands { (render_result("Age ", age)) }
                }))
            } @else { p { "An arm has too few people so far." } }
        },
    )
}
