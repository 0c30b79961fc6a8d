//! The program `bailiwick-chaos`, which attacks whole clusters.

use std::process::ExitCode;

#[cfg(target_os = "linux")]
fn main() -> ExitCode {
    bailiwick_chaos::command::main()
}

#[cfg(not(target_os = "linux"))]
fn main() -> ExitCode {
    eprintln!("bailiwick-chaos runs only on Linux");
    ExitCode::FAILURE
}
