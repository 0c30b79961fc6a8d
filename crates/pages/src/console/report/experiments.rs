//! One experiment: the lift of the row over its control arm, for all users and for each group.

use bailiwick_core::report::{REACTIONS_MIN, TestArm, TestGoal};
use bailiwick_proto::v1::{ExperimentReport, ExperimentResult, Lift, ReportLine};
use maud::{Markup, html};

use super::ShownResults;
use super::numbers::{format_count, format_share, render_satisfaction};
use super::plots::{render_interval, render_shares};
use crate::console::parts::{render_panel, render_state, render_table};
use crate::console::products::label_goal;
use crate::console::text::reveal_controls;

fn render_lift(lift: Option<&Lift>) -> Markup {
    let percent = |share: f64| format!("{:+.1} %", 100.0 * share);
    html! { @if let Some(lift) = lift {
        b { (percent(lift.estimate)) } " " (render_state(&lift.verdict)) (render_interval(lift))
        small { (percent(lift.low)) " to " (percent(lift.high)) }
    } @else { span.muted { "needs " (REACTIONS_MIN) " in each arm" } } }
}

fn format_lists(result: &ExperimentResult) -> String {
    let [main, control] =
        [&result.main, &result.control].map(|arm| arm.as_ref().map_or(0, |arm| arm.lists));
    format!("{} and {}", format_count(main), format_count(control))
}

fn render_group(
    name: &str,
    result: &ExperimentResult,
    shown: ShownResults,
    guarded: &[String],
) -> Markup {
    html! { tr {
        th scope="row" {
            (name) (result.group())
            @if guarded.iter().any(|group| group == result.group()) { small { "gets the control" } }
        }
        td { (render_lift(result.clicks.as_ref())) }
        td { (render_lift(if shown.has_sales { &result.purchases } else { &result.finished }.as_ref())) }
        td { (format_lists(result)) }
    } }
}

/// Renders a measure of public value in both arms, once each has it.
fn render_arms(
    name: &str,
    result: &ExperimentResult,
    pick: fn(&ReportLine) -> Option<f64>,
) -> Markup {
    let shares = result.main.as_ref().and_then(pick).zip(result.control.as_ref().and_then(pick));
    html! { @if let Some((main, control)) = shares { div {
        dt { (name) }
        dd { b { (format_share(main)) } small { (format_share(control)) " in the control" } }
    } } }
}

fn render_measures(result: &ExperimentResult, shown: ShownResults) -> Markup {
    html! { dl.measures {
        div { dt { "Clicks per result" } dd { (render_lift(result.clicks.as_ref())) } }
        @if shown.has_plays {
            div { dt { "Plays per result" } dd { (render_lift(result.plays.as_ref())) } }
            div { dt { "Finished plays per result" } dd { (render_lift(result.finished.as_ref())) } }
        }
        @if shown.has_sales { div { dt { "Purchases per result" } dd { (render_lift(result.purchases.as_ref())) } } }
        @for lift in &result.revenue {
            div { dt { "Revenue per result, " (lift.currency()) } dd { (render_lift(Some(lift))) } }
        }
        @if result.dislikes.is_some() { div { dt { "Dislikes per result" } dd { (render_lift(result.dislikes.as_ref())) } } }
        @for (name, arm) in [("Found useful", &result.main), ("Found useful, control", &result.control)] {
            @if let Some(answers) = arm.as_ref().and_then(|arm| arm.satisfaction.as_ref()) {
                div { dt { (name) } dd { (render_satisfaction(answers)) } }
            }
        }
        (render_arms("Diversity", result, |arm| arm.diversity))
        (render_arms("Small creators", result, |arm| arm.small_creators))
        (render_arms("Misplaced attention", result, |arm| arm.misplaced_attention))
    } }
}

/// Renders where the traffic of a test with a goal goes, and why.
fn render_traffic(experiment: &ExperimentReport) -> Markup {
    let goal = experiment.goal().parse().ok();
    html! {
        @if let Some((goal, share)) = goal.zip(experiment.share) {
            p {
                "Goal: " (label_goal(goal).to_lowercase()) ". "
                @match experiment.winner.as_deref().and_then(|arm| arm.parse().ok()) {
                    Some(TestArm::Main) => b { "Your row has won, and gets the traffic." },
                    Some(TestArm::Control) => b { "The control has won, and gets all traffic." },
                    None => { "The control gets " b { (format_share(share)) } " of the users now." },
                }
                @if goal == TestGoal::Revenue && experiment.result.iter().all(|it| it.revenue.is_empty()) {
                    " The share moves once each arm has " (REACTIONS_MIN) " purchases with a price."
                }
            }
        }
        @if !experiment.guarded_groups.is_empty() {
            p.alert { "The row was worse for " (experiment.guarded_groups.join(", ")) ". So these users get the control." }
        }
        (render_shares(&experiment.shares))
    }
}

pub(super) fn render_experiment(
    experiment: &ExperimentReport,
    k_min: u32,
    shown: ShownResults,
) -> Markup {
    let goal = if shown.has_sales { "Purchases per result" } else { "Finished plays per result" };
    let columns = ["Users", "Clicks per result", goal, "Results, main and control"];
    let title = format!("A/B test on {}", reveal_controls(&experiment.row));
    render_panel(
        &title,
        html! {
            p.muted {
                (render_state(if experiment.is_running { "active" } else { "ended" }))
                @if experiment.is_running {
                    " The gain of " code { (experiment.main_kind()) } " over the control " code { (experiment.control_kind()) }
                } @else { " The gain of the row over its control" }
                @if let Some(from) = &experiment.from { ", " (from) " to " (experiment.until()) }
                ". Each 95 % interval is valid however often you look."
            }
            (render_traffic(experiment))
            @if let Some(result) = &experiment.result {
                (render_measures(result, shown))
                details {
                    summary { (format_lists(result)) " results, by jurisdiction and age" }
                    (render_table(&title, &columns, html! {
                        @for place in &experiment.places { (render_group("Jurisdiction ", place, shown, &experiment.guarded_groups)) }
                        @for age in &experiment.age_bands { (render_group("Age ", age, shown, &experiment.guarded_groups)) }
                    }))
                }
            } @else { p { "An arm has too few people so far. Each needs " (k_min) "." } }
        },
    )
}
