use bailiwick_core::policy::{PackFile, PackSet};
use bailiwick_proto::v1;
use serde_json::json;

use super::*;

const MARKUP: &str = r#""></textarea><marquee>"#;

fn write_pack(version: u32, at_most: &str) -> String {
    format!(
        "schema = 2\npack = 'MX'\nversion = {version}\ntitle = '{MARKUP}'\ndomain = 'eu'\neffective_from = 2020-01-01\n\
         [[rules]]\nbasis = 'opt_in'\nwithout = 'contextual'\nat_most = '{at_most}'\ncite = '{MARKUP}'\nstatus = 'firm'\n"
    )
}

fn build_view() -> StaffView {
    let step = json!({"person": "zelda"});
    let status: v1::LawStatus = serde_json::from_value(json!({
        "domain": "eu",
        "position": 5,
        "packs": [
            {"pack": "MX", "version": 1, "owner": "eu", "position": 5, "effective_from": "2020-01-01"},
            {"pack": "MX", "version": 2, "state": "withdrawn", "effective_from": "2020-01-01"},
            {"pack": "MX", "version": 3, "effective_from": "2030-01-01"},
        ],
        "drafts": [{"id": "1", "state": "draft", "author": step, "reason": MARKUP, "source": write_pack(4, "all")}],
        "suspensions": [{"reason": MARKUP, "by": step}],
        "nodes": [{"node": "slow", "position": 4}],
    }))
    .unwrap();
    let law = LawView {
        packs: PackSet::compile(PackFile::parse(&write_pack(1, "profile_std"))).unwrap(),
        suspensions: status.suspensions.clone(),
        today: jiff::civil::date(2027, 1, 1),
        location: "MX".parse().unwrap(),
    };
    StaffView {
        law,
        status,
        waiting_keys: Vec::new(),
        login: StaffLogin::default(),
        is_feed: false,
    }
}

/// Checks a file at a time when its start has not passed.
fn check_in_2019(source: &str) -> String {
    let today = jiff::civil::date(2019, 1, 1);
    render_check(&LawView { today, ..build_view().law }, source)
}

#[test]
fn the_check_refuses_a_past_start_and_a_code_that_names_no_place() {
    assert!(
        render_check(&build_view().law, &write_pack(4, "all")).contains("2020-01-01 has passed")
    );
    for (code, is_place) in [
        ("US-XX", false),
        ("US-DL", false),
        ("EU-XX", false),
        ("IN-XX", false),
        ("US-DE", true),
        ("CA-ON", true),
        ("EU-DE-BY", true),
        ("UK", true),
    ] {
        let part = check_in_2019(&write_pack(1, "all").replace("MX", code));
        assert_eq!(!part.contains("names no jurisdiction"), is_place, "{code}: {part}");
    }
}

#[test]
fn a_login_sees_only_the_tabs_that_it_can_use_and_a_trial_says_so() {
    let mut view = build_view();
    view.login.scopes = [bailiwick_proto::token_scope::TokenScope::AuditRead].into();
    view.status.copy = Some("trial".into());
    let page = render_drafts(&view);
    assert!(page.contains("/console/audit") && page.contains("This is a trial"), "{page}");
    assert!(!page.contains("/console/cluster") && !page.contains("Selling"), "{page}");
}

#[test]
fn the_text_of_staff_stays_text() {
    let view = build_view();
    let query = PageQuery::from([("home".into(), MARKUP.into())]);
    let file = view.law.find_current("MX");
    for page in [
        render_places(&view, &query),
        render_pack(&view, file.unwrap(), None),
        render_editor(&view, file),
        render_draft(&view, &view.status.drafts[0], file, None),
        render_suspensions(&view, &query),
        render_trial(&view, &query),
        check_in_2019(&write_pack(4, "all")),
        render_outline(&write_pack(4, "all")),
    ] {
        assert!(!page.contains("<marquee") && page.contains("&lt;marquee"), "{page}");
    }
    assert_eq!(reveal_controls("§\u{1b}[2K\u{202e}\r"), r"§\u{1b}[2K\u{202e}\r");
}

#[test]
fn the_public_pages_name_no_person() {
    let StaffView { law, status, .. } = build_view();
    assert!(!render_public_law(&law, &status.drafts, &PageQuery::new()).contains("zelda"));
    assert!(!render_public_draft(&law, &status.drafts[0], None).contains("zelda"));
}

#[test]
fn a_new_place_gets_a_tile_and_a_slow_node_is_named() {
    let page = render_places(&build_view(), &PageQuery::new());
    assert!(page.contains("MX</text>") && page.contains("lacks MX version 1"));
}

#[test]
fn the_check_tells_the_kind_of_change_or_the_line() {
    for (version, at_most, message) in [
        (4, "profile_std", "changes no answer"),
        (4, "following", "A tightening"),
        (4, "all", "two approvers"),
        (4, "everything", "Line 10"),
        (1, "all", "be used yet"),
    ] {
        let part = check_in_2019(&write_pack(version, at_most));
        assert!(part.contains(message), "{part}");
    }
}

#[test]
fn withdrawn_and_later_versions_use_up_a_number_but_are_no_base() {
    let view = build_view();
    assert!(render_editor(&view, view.law.find_current("MX")).contains("version = 4\n"));
    assert_eq!(
        find_base_version(&view.status.packs, &PackFile::parse(&write_pack(4, "all")).unwrap()),
        Some(1)
    );
}

#[test]
fn the_check_names_a_version_that_would_end_the_change() {
    let earlier = write_pack(4, "following").replace("2020", "2019");
    assert!(check_in_2019(&earlier).contains("Version 1 replaces this one"));
}

#[test]
fn ids_and_complaints_stay_text_on_the_desk() {
    let case =
        json!({"kind": "complaint", "by": MARKUP, "complaint": {"text": MARKUP, "item": MARKUP}});
    let asked = json!({"kind": "access", "reference": MARKUP, "note": MARKUP});
    let cases =
        serde_json::from_value(json!({"open": [case, asked], "answered": [case, asked]})).unwrap();
    let summary = serde_json::from_value(json!({"erasure": {}, "cases": [case]})).unwrap();
    let request = v1::DeskRequest { user: MARKUP.into(), ..Default::default() };
    let report = json!({
        "law": [{"person": "ada", "summary": MARKUP}], "counterfactuals": [{"value": MARKUP}],
        "changes": [{"title": MARKUP, "added": [MARKUP]}],
    });
    for page in [
        render_desk(&build_view(), &cases, None),
        render_user(&request, &summary),
        render_audit_file(&serde_json::from_value(report).unwrap()),
    ] {
        assert!(!page.contains("<marquee") && page.contains("&lt;marquee"), "{page}");
    }
}

#[test]
fn the_form_reads_its_rule_back_and_a_citation_adds_no_key() {
    let read_back = |fields: &[(&str, &str)]| {
        render_new_rule(
            &fields.iter().map(|(name, text)| ((*name).into(), (*text).into())).collect(),
        )
    };
    let cite = "Act \"7\"\\";
    let part = read_back(&[
        ("below", "16"),
        ("purpose.feed", "on"),
        ("status", "firm"),
        ("at_most", "contextual"),
        ("cite", cite),
    ]);
    assert!(
        part.contains(
            "For people below 16, in feeds: </b>recommendations may use the context only."
        ),
        "{part}"
    );
    assert!(part.contains("<cite>Act &quot;7&quot;\\</cite>"), "{part}");
    assert!(read_back(&[("below", "16")]).contains("no rule yet"));
}

fn build_overview(report: OverviewPart<v1::Report>, answered: Vec<u64>) -> OverviewParts {
    OverviewParts {
        cluster: OverviewPart::Shown(v1::ClusterStatus::default()),
        report,
        cases: OverviewPart::Barred,
        traffic: ListTraffic { answered, ..ListTraffic::default() },
    }
}

#[test]
fn the_overview_compares_two_whole_weeks_and_tells_the_latency() {
    let days = [("01", 7), ("02", 40), ("09", 20), ("15", 30), ("16", 900)]
        .map(|(day, clicks)| json!({"day": format!("2027-01-{day}"), "clicks": clicks}));
    let report = serde_json::from_value(json!({"until": "2027-01-16", "days": days})).unwrap();
    let page = render_overview(
        &build_view(),
        &build_overview(OverviewPart::Shown(report), vec![10, 80, 8, 2]),
    );
    for part in ["50 <small>+25 % on 40 in", "≤ 2 ms</strong>half", "≤ 10 ms</strong>99", "Submit "]
    {
        assert!(page.contains(part), "{part}: {page}");
    }
    assert!(page.contains("<small>40</small><small>20</small><small>0</small>"), "the scale");
}

#[test]
fn the_overview_of_a_cluster_without_traffic_says_so_and_hides_what_is_barred() {
    let mut parts = build_overview(OverviewPart::Shown(v1::Report::default()), vec![0; 12]);
    let page = render_overview(&build_view(), &parts);
    assert!(page.contains("No app has asked") && page.contains("no results yet"), "{page}");
    parts.cluster = OverviewPart::Barred;
    parts.report = OverviewPart::Barred;
    let page = render_overview(&build_view(), &parts);
    assert!(!page.contains("this router") && !page.contains("whole days"), "{page}");
}
