//! Announces a cluster that is ready: one address for people, all addresses and some tokens for programs.

use std::io::IsTerminal as _;
use std::time::Duration;

use bailiwick_cli_client::dev::{DevTokenMinter, StateLayout};
use bailiwick_core::policy::AgeBand;

use super::dataset_summary::{DatasetSummary, ExampleUser};
use super::error::DevError;
use super::plan::{ClusterPlan, RouterPlan};
use super::print_line;

/// The number of example users that are printed with a whole curl command.
const CURL_EXAMPLES_MAX: usize = 3;

pub(super) fn print_banner(
    layout: &StateLayout,
    plan: &ClusterPlan,
    tokens: &DevTokenMinter,
    console_link: Option<&str>,
    elapsed: Duration,
) -> Result<(), DevError> {
    let summary = DatasetSummary::read(layout).unwrap_or_default();
    let shop = format!("http://{}/", plan.shop_address);
    if std::io::stdout().is_terminal() {
        print_line(&format!("\nBailiwick is ready. Open\n\n    {shop}\n"));
        if let Some(link) = console_link {
            print_line(&format!("This link opens the console for staff, once:\n\n    {link}\n"));
        }
        if let Some(source) = summary.describe_source() {
            print_line(&format!("Data: {source}."));
        }
        print_line(&format!(
            "Ctrl-C stops the cluster. Its state stays in {}.",
            layout.root().display()
        ));
        return Ok(());
    }
    print_line(&format!("\nready after {:.1} s", elapsed.as_secs_f64()));
    for router in plan.routers() {
        let location = &router.location;
        let url = router.url();
        print_line(&format!("  {location:<6} {url}   admin http://{}", router.admin_address));
    }
    if let Some(source) = summary.describe_source() {
        print_line(&format!("\ndata: {source}"));
        for text in &summary.made_up {
            print_line(&format!("  {text}"));
        }
    }
    for (index, example) in summary.examples.iter().enumerate() {
        print_example(plan, tokens, example, index < CURL_EXAMPLES_MAX)?;
    }
    print_line(
        "\nmore tokens: bailiwick dev token --sub alice --home EU-DE; Ctrl-C stops the cluster",
    );
    // Programs read standard output, so its lines stay as they were released.
    if let Some(link) = console_link {
        eprintln!("console: {link}");
    }
    eprintln!("shop: {shop}");
    Ok(())
}

fn print_example(
    plan: &ClusterPlan,
    tokens: &DevTokenMinter,
    example: &ExampleUser,
    command: bool,
) -> Result<(), DevError> {
    let age = example.age_band.parse::<AgeBand>().unwrap_or(AgeBand::Unknown);
    let token = tokens.mint_user_token(&example.subject, &example.home, age)?;
    print_line(&format!("\n# {} ({})", example.who, example.home));
    match find_nearest_router(plan, example) {
        Some(router) if command => {
            let gpc = if example.home.as_str() == "US-CA" { " -H 'Sec-GPC: 1'" } else { "" };
            print_line(&format!(
                "curl -s {}/v1/recommendations{gpc} -H 'Authorization: Bearer {token}' -d '{{\"limit\": 5}}'",
                router.url()
            ));
        }
        _ => print_line(&token),
    }
    Ok(())
}

/// Returns the first router that shares a country or union, such as `EU`, with the example's home.
fn find_nearest_router<'a>(plan: &'a ClusterPlan, example: &ExampleUser) -> Option<&'a RouterPlan> {
    let shares = |router: &&RouterPlan| {
        example.home.prefixes().any(|place| {
            router.location == place || router.location.starts_with(&format!("{place}-"))
        })
    };
    plan.routers().find(shares)
}
