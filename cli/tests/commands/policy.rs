//! Tests of the policy commands as compliance staff run them: the real program on plain files.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

const HEADER: &str = "case_id,as_of,home,location,service,age_band,consent,toggle,gpc,sensitive_consent,home_reachable";
const OUT: &str = "case_id,variant,profile_read,event_store,third_party_data,reason_codes";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn packs() -> PathBuf {
    root().join("deploy/policies")
}

fn run(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_bailiwick")).arg("policy").args(args).output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

/// Decides a table. Returns the exit code, standard output and standard error.
fn decide(packs: &Path, table: &[u8]) -> (i32, String, String) {
    let scratch = tempfile::tempdir().unwrap();
    let cases = scratch.path().join("cases.csv");
    fs::write(&cases, table).unwrap();
    let done =
        run(&["decide", "--packs", packs.to_str().unwrap(), "--cases", cases.to_str().unwrap()]);
    (done.status.code().unwrap(), text(&done.stdout), text(&done.stderr))
}

#[test]
fn the_default_packs_pass_and_warnings_are_told() {
    let done = run(&["check", packs().to_str().unwrap()]);
    assert_eq!(done.status.code(), Some(0), "{}", text(&done.stderr));
    assert!(text(&done.stdout).contains("42 packs, 0 errors"), "{}", text(&done.stdout));
    let warnings = text(&done.stderr);
    assert!(warnings.contains("EU.toml"));
    assert_eq!(warnings.matches("has no review_by").count(), 1, "{warnings}");
}

#[test]
fn the_worked_cases_come_out_as_expected() {
    let table = fs::read(root().join("deploy/policies/cases.csv")).unwrap();
    let (code, out, err) = decide(&packs(), &table);
    assert_eq!((code, err.as_str()), (0, ""));
    let mut rows = csv::Reader::from_reader(&table[..]);
    let expected: Vec<String> = rows
        .records()
        .map(|row| {
            let row = row.unwrap();
            let cells: Vec<&str> = row.iter().skip(14).take(5).collect();
            format!("{},{}", &row[0], cells.join(","))
        })
        .collect();
    let found: Vec<&str> = out.lines().collect();
    assert_eq!(found[0], OUT);
    assert_eq!(found[1..], expected);
}

#[test]
fn a_bad_row_is_told_by_number_and_the_others_are_answered() {
    let good = "2026-11-22,JP,JP,general,18+,none,unset,0,na,1";
    let bad = [
        "2026-11-22,JP,JP,general,17,maybe,unset,0,na,1",
        "2026-11-22,JP,JP,general,18+,none,unset,true,na,1",
        "2026-11-22,JP,JP,general,18+,none,unset,0,na,",
        "2026-11-22,,E U,general,18+,none,unset,0,na,1",
        "22.11.2026,JP,JP,general,18+,none,unset,0,na,1",
        "2026-11-22,JP,JP,general",
        "2026-11-22,JP,JP,general,18+,none,unset,0,na,1,more",
    ];
    let mut table = format!("{HEADER}\n");
    for (i, row) in bad.iter().enumerate() {
        table += &format!("B{i},{row}\nG{i},{good}\n");
    }
    let (code, out, err) = decide(&packs(), table.as_bytes());
    assert_eq!(code, 1);
    assert_eq!(out.lines().count(), 1 + bad.len(), "{out}");
    assert!(out.lines().skip(1).all(|line| line.starts_with('G')));
    for expected in [
        "row 1 (line 2): age_band is `17`, allowed: 0-11, 12, 13, 14, 15, 16-17, 18+, unknown; consent is `maybe`, allowed: none, granted, refused, withdrawn, parental",
        "row 3 (line 4): gpc is `true`, allowed: 0, 1",
        "row 5 (line 6): home_reachable is ``, allowed: 0, 1",
        "row 7 (line 8): home is ``, allowed: an id like EU-DE",
        "location is `E U`",
        "row 9 (line 10): as_of is `22.11.2026`, allowed: a date like 2026-11-22",
        "row 11 (line 12): age_band is missing",
        "row 13 (line 14): has 12 fields, the header has 11",
    ] {
        assert!(err.contains(expected), "expected {expected}\nfound {err}");
    }
}

#[test]
fn columns_in_any_order_with_bom_quotes_and_carriage_returns() {
    let table = "\u{feff}note,home,location,service,age_band,consent,toggle,gpc,sensitive_consent,home_reachable,as_of,case_id\r\n\"a, \"\"b\"\"\",\"JP\",JP,general,18+,none,unset,0,na,1,2026-11-22,\"C,1\"\r\n";
    let (code, out, err) = decide(&packs(), table.as_bytes());
    assert_eq!((code, err.as_str()), (0, ""));
    assert_eq!(out, format!("{OUT}\n\"C,1\",profile_std,edge,linked@jp,no,BASIS_FREE\n"));
}

#[test]
fn missing_columns_are_named() {
    let table = HEADER.replace(",toggle", "").replace(",gpc", "");
    let (code, out, err) = decide(&packs(), table.as_bytes());
    assert_eq!((code, out.as_str()), (1, ""));
    assert!(err.contains("missing columns: toggle, gpc"), "{err}");
}

#[test]
fn a_pack_that_can_not_be_read_is_strict_and_the_rest_is_answered() {
    let scratch = tempfile::tempdir().unwrap();
    for entry in fs::read_dir(packs()).unwrap() {
        let path = entry.unwrap().path();
        fs::copy(&path, scratch.path().join(path.file_name().unwrap())).unwrap();
    }
    fs::write(scratch.path().join("EU-DE.toml"), "not a pack").unwrap();
    let table = format!(
        "{HEADER}\nA,2026-11-22,EU-DE,EU-DE,general,18+,granted,unset,0,na,1\nB,2026-11-22,EU-FR,EU-FR,general,18+,granted,unset,0,na,1\n"
    );
    let (code, out, err) = decide(scratch.path(), table.as_bytes());
    assert_eq!(code, 1, "the fault is told");
    assert!(err.contains("EU-DE counts as STRICT"), "{err}");
    assert!(out.contains("A,editorial,no,none,no,CONSENT_NO_EFFECT;JUR_UNKNOWN"), "{out}");
    assert!(out.contains("B,profile_std,edge,linked@eu,no,BASIS_CONSENT"), "{out}");
    let checked = run(&["check", scratch.path().to_str().unwrap()]);
    assert_eq!(checked.status.code(), Some(1));
}

#[test]
fn an_explanation_names_packs_rules_and_citations() {
    let dir = packs();
    let done = run(&[
        "explain",
        "--packs",
        dir.to_str().unwrap(),
        "--home",
        "EU-DE",
        "--location",
        "US-NY",
        "--service",
        "general",
        "--age",
        "18+",
        "--consent",
        "granted",
        "--as-of",
        "2026-11-22",
    ]);
    let out = text(&done.stdout);
    assert_eq!(done.status.code(), Some(0));
    for expected in [
        "home: EU-DE version 2 <- EU version 2, domain eu",
        "reason_codes      BASIS_CONSENT;JUR_STRICTEST;SCORED_AT_HOME",
        "EU line 12: For everybody: a profile needs consent",
        "US line 10: For everybody: a profile may be used without asking",
        "k_min = 20",
        "GDPR Art. 45",
    ] {
        assert!(out.contains(expected), "expected {expected}\nfound {out}");
    }
}

#[test]
fn a_diff_says_what_kind_of_change_each_field_is() {
    let dir = packs();
    let file = |name: &str| dir.join(name).to_str().unwrap().to_owned();
    let done = run(&["diff", &file("US-CA.2026.toml"), &file("US-CA.2027.toml")]);
    let out = text(&done.stdout);
    assert!(out.starts_with("US-CA version 3 -> US-CA version 4: tightening\n"), "{out}");
    assert!(out.contains("tightening    basis: free -> parental_opt_in"), "{out}");
    let done = run(&["diff", &file("EU-DE.toml"), &file("EU-FR.toml")]);
    let out = text(&done.stdout);
    assert!(
        out.contains(
            "loosening     basis: parental_opt_in -> opt_in (such as general feed, age 15"
        ),
        "{out}"
    );
    let all = dir.to_str().unwrap();
    assert!(text(&run(&["diff", all, all]).stdout).ends_with("all packs: same\n"));
}

/// Runs a command with `--json` in a folder. Returns the exit code and the object.
fn run_json(dir: &Path, args: &[&str]) -> (i32, serde_json::Value) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_bailiwick"));
    let done = command.current_dir(dir).arg("policy").args(args).arg("--json").output().unwrap();
    (done.status.code().unwrap(), serde_json::from_slice(&done.stdout).unwrap())
}

#[test]
fn the_shipped_tables_pass_and_the_shipped_packs_are_formatted() {
    for (table, rows) in [("cases.csv", 86), ("minors-advertising.csv", 8)] {
        let (code, found) = run_json(&packs(), &["test", table]);
        assert_eq!((code, &found["passed"]), (0, &rows.into()), "{found}");
    }
    let (code, found) = run_json(&root(), &["fmt", "--check"]);
    assert_eq!(code, 0, "{found}");
}

#[test]
fn a_table_from_excel_is_tested_outside_a_checkout() {
    let dir = tempfile::tempdir().unwrap();
    let header = HEADER.replace("case_id", "Case_ID");
    let table = format!(
        "\u{feff}Our cases\r\n{header},Expected Variant\r\nA,2026-11-22,DE,DE,*,18+,none,*,*,*,*,contextual\r\nB,2026-11-22,DE,DE,*,*,granted,on,0,na,1,profile_std\r\nC,*,*,*,*,*,*,*,*,*,*,\r\n"
    );
    for separator in [";", "\t", ", "] {
        let bytes: Vec<u8> =
            table.replace(',', separator).encode_utf16().flat_map(u16::to_le_bytes).collect();
        fs::write(dir.path().join("t.csv"), bytes).unwrap();
        let (code, found) = run_json(dir.path(), &["test", "t.csv"]);
        assert_eq!(
            (code, &found["passed"], &found["errors"][0]["row"]),
            (1, &1.into(), &2.into()),
            "{found}"
        );
        assert!(found["errors"][0].to_string().contains("--age 0-11"), "{found}");
        assert!(found["errors"][1].to_string().contains("expects nothing"), "{found}");
    }
    assert_eq!(
        run_json(dir.path(), &["explain", "--home", "gb"]).1["steps"].as_array().unwrap().len(),
        8
    );
    assert_eq!(
        run_json(dir.path(), &["schema"]).1["properties"]["limits"]["items"]["properties"]["k_min"]
            ["minimum"],
        1
    );
}

#[test]
fn converted_packs_are_sound_and_overwrite_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let old = root().join("crates/core/tests/first_release/packs");
    let convert = ["convert", old.to_str().unwrap(), "--out", "new"];
    for args in [&convert[..], &["check", "new"], &["fmt", "--check", "new"]] {
        let (code, found) = run_json(dir.path(), args);
        assert_eq!(code, 0, "{found}");
    }
    assert!(
        fs::read_to_string(dir.path().join("new/UK.toml")).unwrap().contains("codes = [\"GB\"]")
    );
    assert_eq!(run_json(dir.path(), &convert).0, 1);
    assert!(text(&run(&["check", convert[1]]).stderr).contains("US-CA.2026.toml:8"));
}

#[test]
fn formatting_orders_keys_and_keeps_comments() {
    let dir = tempfile::tempdir().unwrap();
    let messy = "\u{feff}# top\r\npack='A-B' # id\r\nschema=2\nversion=0x1\ninherits='A'\ntitle='No #1'\neffective_from=2020-01-01\n# rule\n[[ rules ]] # head\nstatus='firm'\ncite='c'\nduties=[\n 'a', # inner\n]\n[rules.local_share]\nA=0.30\n# end";
    let tidy = "# top\nschema = 2\npack = \"A-B\"  # id\nversion = 1\ntitle = \"No #1\"\ninherits = \"A\"\neffective_from = 2020-01-01\n\n# rule\n[[rules]]  # head\nlocal_share = { A = 0.3 }\n# inner\nduties = [\"a\"]\ncite = \"c\"\nstatus = \"firm\"\n# end\n";
    let file = dir.path().join("A.toml");
    fs::write(&file, messy).unwrap();
    for (args, code, content) in [
        (&["fmt", ".", "--check"][..], 1, messy),
        (&["fmt", "."], 0, tidy),
        (&["fmt", ".", "--check"], 0, tidy),
    ] {
        assert_eq!(run_json(dir.path(), args).0, code);
        assert_eq!(fs::read_to_string(&file).unwrap(), content);
    }
}
