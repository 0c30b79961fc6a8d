//! `bailiwick console`: a link that opens the console once.

use bailiwick_cli_client::{ClientError, RouterArgs};
use http::StatusCode;

use crate::setup::print_secret;

/// The console answers with a page, so only its status tells the cause.
fn explain_refusal(error: ClientError) -> ClientError {
    let ClientError::Failed { status, .. } = &error else { return error };
    ClientError::Usage(match *status {
        StatusCode::NOT_FOUND => {
            "no console gives links there: set `links = true` in the router's [console], and name its `url`"
        }
        StatusCode::UNAUTHORIZED => {
            "the key or token is unknown, or has ended: see `bailiwick key list`"
        }
        StatusCode::FORBIDDEN => {
            "the key or token lacks the scope `policy:read`, or --router is not the console's `url`"
        }
        _ => return error,
    })
}

pub(crate) async fn print_link(args: RouterArgs) -> Result<(), ClientError> {
    let console = args.connect_console()?;
    let link = args.connect(None)?.fetch_console_link(&console).await.map_err(explain_refusal)?;
    eprintln!("This link opens the console once, within 15 minutes.");
    print_secret(link);
    Ok(())
}
