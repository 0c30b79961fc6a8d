mod changes;
mod files;
mod first_packs;
mod first_schema;
mod guarantees;
mod laws;
mod sets;
mod translation;
mod worked;

use std::path::Path;

use super::*;

/// Reads the default packs from `deploy/policies`.
fn default_files() -> Vec<PackFile> {
    read_files("../../deploy/policies")
}

/// Returns the default pack with this id, after some texts are replaced.
fn edit_pack(id: &str, changes: &[(&str, &str)]) -> PackFile {
    let path = format!("{}/../../deploy/policies/{id}.toml", env!("CARGO_MANIFEST_DIR"));
    PackFile::parse(&edit_text(&std::fs::read_to_string(path).unwrap(), changes)).unwrap()
}

fn edit_text(text: &str, changes: &[(&str, &str)]) -> String {
    changes.iter().fold(text.to_owned(), |text, (from, to)| {
        assert!(text.contains(from), "{from}");
        text.replacen(from, to, 1)
    })
}

fn read_files(dir: &str) -> Vec<PackFile> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join(dir);
    let mut paths: Vec<_> = std::fs::read_dir(dir).unwrap().map(|e| e.unwrap().path()).collect();
    paths.retain(|path| path.extension().unwrap() == "toml");
    paths.sort();
    let read = |path: &std::path::PathBuf| {
        let text = std::fs::read_to_string(path).unwrap();
        PackFile::parse(&text).unwrap_or_else(|e| panic!("{}:\n{e}", path.display()))
    };
    paths.iter().map(read).collect()
}

fn default_packs() -> PackSet {
    PackSet::compile(default_files()).unwrap()
}

const TODAY: jiff::civil::Date = jiff::civil::date(2027, 1, 1);

/// Returns a first pack that starts today.
fn write_child(id: &str, parent: &str, more: &str) -> PackFile {
    let head =
        format!("schema = 2\npack = '{id}'\nversion = 1\ntitle = 't'\ninherits = '{parent}'");
    PackFile::parse(&format!("{head}\neffective_from = {TODAY}\n{more}")).unwrap()
}

fn add_pack(packs: &PackSet, file: PackFile) -> PackSet {
    PackSet::compile(packs.packs().cloned().chain([file])).unwrap()
}

/// Parses `date home location service age consent toggle gpc sensitive reachable`, separated by spaces.
fn inputs(text: &str) -> DecisionInput {
    let fields: Vec<&str> = text.split_whitespace().collect();
    let [date, home, location, service, age, consent, toggle, gpc, sensitive, reachable] =
        fields[..]
    else {
        panic!("ten inputs: {text}");
    };
    let facts = RequestFacts {
        age_band: age.parse().unwrap(),
        consent: consent.parse().unwrap(),
        toggle: toggle.parse().unwrap(),
        gpc: if gpc == "1" { GlobalPrivacyControl::Sent } else { GlobalPrivacyControl::Absent },
        sensitive_consent: sensitive.parse().unwrap(),
        home_status: if reachable == "1" { HomeStatus::Reachable } else { HomeStatus::Unreachable },
        ..RequestFacts::anonymous(service.parse().unwrap())
    };
    let home = home.parse().unwrap();
    let location = location.parse().unwrap();
    DecisionInput { date: date.parse().unwrap(), home, location, facts }
}

/// Formats a decision as `variant read event third-party reasons`, separated by spaces.
fn outputs(decision: &Decision) -> String {
    decision_to_cells(decision).join(" ")
}

/// Compares the decision of one case with the expected line.
fn check(packs: &PackSet, case: &str, expected: &str) -> Result<(), String> {
    let found = outputs(&decide(packs, &inputs(case)));
    if found == expected {
        Ok(())
    } else {
        Err(format!("{case}\n  expected {expected}\n  found    {found}"))
    }
}

fn check_all(packs: &PackSet, cases: &[(&str, &str)]) {
    let wrong: Vec<String> =
        cases.iter().filter_map(|(case, expected)| check(packs, case, expected).err()).collect();
    assert!(wrong.is_empty(), "{} of {} differ\n{}", wrong.len(), cases.len(), wrong.join("\n"));
}
