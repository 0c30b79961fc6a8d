//! Keeps a command's secrets from the other users of its machine, who can read its arguments and most new files.

use std::env;
use std::ffi::OsString;
use std::fs::{File, Permissions};
use std::os::fd::AsFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use crate::setup::invitation;

/// Stands among the arguments for one that is in the environment.
const HIDDEN_WORD: &str = "<hidden>";

fn name_variable(position: usize) -> String {
    format!("BAILIWICK_ARGUMENT_{position}")
}

/// Returns whether an argument is a token, an invitation, or a URL with more than a host, such as that of a feed.
fn is_secret(before: &str, word: &str) -> bool {
    (before == "--token" && word != "-")
        || word.starts_with("--token=")
        || word.contains(invitation::PREFIX)
        || word.split_once("://").is_some_and(|(_, rest)| rest.contains(['@', '/', '?']))
}

/// Returns the process's arguments, with the hidden ones.
pub(crate) fn read_arguments() -> impl Iterator<Item = OsString> {
    env::args_os().enumerate().map(|(position, word)| {
        env::var_os(name_variable(position)).filter(|_| word == HIDDEN_WORD).unwrap_or(word)
    })
}

/// If an argument is secret, restarts this process with that one in its environment.
pub(crate) fn hide_arguments() {
    let words: Vec<_> = env::args_os().collect();
    let (Some(name), Ok(program)) = (words.first(), env::current_exe()) else { return };
    let mut command = Command::new(program);
    for (position, [before, word]) in (1..).zip(words.array_windows()) {
        if word != HIDDEN_WORD && is_secret(&before.to_string_lossy(), &word.to_string_lossy()) {
            command.arg(HIDDEN_WORD).env(name_variable(position), word);
        } else {
            command.arg(word);
        }
    }
    if command.get_envs().len() > 0 {
        let error = command.arg0(name).exec();
        eprintln!("warning: other users of this machine can read a secret argument: {error}");
    }
}

/// If the output goes to a new file, as with `>`, lets only its owner read it.
pub(crate) fn close_output() {
    let Ok(file) = std::io::stdout().as_fd().try_clone_to_owned().map(File::from) else { return };
    if file.metadata().is_ok_and(|it| it.is_file() && it.len() == 0) {
        // Some file systems have no modes.
        drop(file.set_permissions(Permissions::from_mode(0o600)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_invitations_and_urls_with_credentials_are_secret() {
        for (before, word, is_hidden) in [
            ("--token", "bwk_eu_1", true),
            ("items", "--token=bwk_eu_1", true),
            ("--invitation", "bailiwick-invitation-abc", true),
            ("items", "https://ann:pw@shop.example/feed.xml", true),
            ("items", "https://shop.example/feed.xml?signature=1", true),
            ("items", "https://shop.example/feed/0f3a.xml", true),
            ("--router", "https://edge.example", false),
            ("--token-file", "eu.key", false),
        ] {
            assert_eq!(is_secret(before, word), is_hidden, "{word}");
        }
    }
}
