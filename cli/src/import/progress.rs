//! Progress on a terminal. Elsewhere nothing is drawn.

use std::time::Duration;

use bailiwick_import::ReadProgress;
use indicatif::{HumanCount, ProgressBar, ProgressState, ProgressStyle};

use super::args::FileArgs;

const TICK: Duration = Duration::from_millis(200);

/// Shows the rows that `check` has read, while it runs.
pub(super) fn with_spinner<T>(args: &FileArgs, check: impl FnOnce(ReadProgress) -> T) -> T {
    if args.browser.is_some() {
        return check(ReadProgress::default());
    }
    let spinner = ProgressBar::new_spinner();
    let progress = ReadProgress::default();
    if let Ok(style) =
        ProgressStyle::with_template("{spinner} checking the file: {rows} rows [{elapsed}]")
    {
        let progress = progress.clone();
        spinner.set_style(style.with_key(
            "rows",
            move |_: &ProgressState, out: &mut dyn std::fmt::Write| {
                let _ = write!(out, "{}", HumanCount(progress.row_count()));
            },
        ));
    }
    spinner.enable_steady_tick(TICK);
    let result = check(progress);
    spinner.finish_and_clear();
    result
}

/// Creates the bar for the rows from `--from-line` on.
pub(super) fn create_bar(rows: u64, args: &FileArgs) -> ProgressBar {
    if let Some(browser) = &args.browser {
        browser.progress.set_length(rows);
        return browser.progress.clone();
    }
    let bar = ProgressBar::new(rows.saturating_sub(args.from_line.saturating_sub(1)));
    if let Ok(style) =
        ProgressStyle::with_template("{wide_bar} {human_pos} of {human_len} rows, {eta} left")
    {
        bar.set_style(style);
    }
    bar.enable_steady_tick(TICK);
    bar
}
