//! A visitor's place, by the address.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use serde_json::{Value, json};

use crate::config::AddressPlaces;
use crate::tests::fake_node::rig_with;

/// Encodes a value of the MMDB format. Texts and lists are shorter than 29.
fn encode(value: &Value) -> Vec<u8> {
    let begin = |kind: u8, length: usize| kind << 5 | u8::try_from(length).unwrap();
    match value {
        Value::String(text) => [&[begin(2, text.len())], text.as_bytes()].concat(),
        Value::Array(list) => {
            [begin(0, list.len()), 4].into_iter().chain(list.iter().flat_map(encode)).collect()
        }
        Value::Object(fields) => {
            let encode_field = |(name, value): (&String, &Value)| {
                let number =
                    value.as_u64().map(|number| u16::try_from(number).unwrap().to_be_bytes());
                let kind: &[u8] = match name.as_str() {
                    "node_count" => &[begin(6, 2)],
                    "build_epoch" => &[begin(0, 2), 2],
                    _ => &[begin(5, 2)],
                };
                let value = number.map_or_else(|| encode(value), |number| [kind, &number].concat());
                [encode(&name.as_str().into()), value].concat()
            };
            [begin(7, fields.len())]
                .into_iter()
                .chain(fields.iter().flat_map(encode_field))
                .collect()
        }
        other => panic!("{other}"),
    }
}

/// Returns a database with one record for each quarter of all IPv4 addresses but the last.
fn build_database(records: [Value; 3]) -> Vec<u8> {
    const NODES: usize = 3;
    let [first, second, third] = records.each_ref().map(encode);
    let [a, b, c] = [0, first.len(), first.len() + second.len()].map(|offset| NODES + 16 + offset);
    let tree =
        [1, 2, a, b, c, NODES].into_iter().flat_map(|to| u32::try_from(to).unwrap().to_be_bytes());
    let metadata = json!({
        "binary_format_major_version": 2, "binary_format_minor_version": 0, "build_epoch": 1, "database_type": "Test",
        "description": {}, "ip_version": 4, "languages": [], "node_count": NODES, "record_size": 32,
    });
    [
        tree.collect(),
        vec![0; 16],
        first,
        second,
        third,
        b"\xab\xcd\xefMaxMind.com".into(),
        encode(&metadata),
    ]
    .concat()
}

fn build_world() -> Vec<u8> {
    build_database([
        json!({"country": {"iso_code": "US", "names": {"en": "United States"}}, "subdivisions": [{"iso_code": "CA"}]}),
        json!({"country": "France", "country_code": "FR"}),
        json!({"continent": {"code": "EU"}}),
    ])
}

fn open(folder: &Path, content: &[u8]) -> Result<AddressPlaces, String> {
    std::fs::write(folder.join("places.mmdb"), content).unwrap();
    AddressPlaces::open(folder.join("places.mmdb"))
}

#[tokio::test]
async fn the_address_counts_and_only_a_proxy_may_name_another() {
    let folder = tempfile::tempdir().unwrap();
    for (proxies, headers, expected) in [
        // The peer is 127.0.0.1, in the second quarter.
        (None, &[("x-forwarded-for", "1.2.3.4"), ("x-client-address", "1.2.3.4")][..], "FR eu"),
        (
            Some("127.0.0.0/8"),
            &[("x-forwarded-for", "99.1.1.1, 1.2.3.4:5000, 127.0.0.9")],
            "US-CA us",
        ),
        (
            Some("127.0.0.0/8"),
            &[("x-forwarded-for", "::ffff:1.2.3.4"), ("x-client-address", "99.1.1.1")],
            "US-CA us",
        ),
        (Some("127.0.0.0/8"), &[("x-forwarded-for", "130.0.0.1")], "EU-DE eu"),
        (Some("127.0.0.0/8"), &[("x-forwarded-for", "2001:db8::1")], "EU-DE eu"),
        (Some("127.0.0.0/8"), &[], "EU-DE eu"),
    ] {
        let rig = rig_with("eu", "EU-DE", |config| {
            config.address_places = Some(Arc::new(open(folder.path(), &build_world()).unwrap()));
            config.trusted_proxies =
                proxies.map(|network| network.parse().unwrap()).into_iter().collect();
        })
        .await;
        rig.until_up("us", true).await;
        let (_, _, found) = rig.send("GET", "/v1/edges", headers, "").await;
        let found =
            [&found["location"], &found["edges"][0]["domain"]].map(|text| text.as_str().unwrap());
        assert_eq!(found.join(" "), expected, "{headers:?}");
        rig.end().await;
    }
}

#[test]
fn each_vendor_s_file_gives_the_state() {
    let db_ip = |country: &str, name: &str| json!({"country": {"iso_code": country}, "subdivisions": [{"names": {"en": name}}]});
    let ipinfo = |country: &str, name: &str, code: &str| json!({"country": "A name", "country_code": country, "region": name, "region_code": code});
    let flat = |country: &str, name: &str| json!({"country": country, "region": name});
    for records in [
        [db_ip("US", "California"), db_ip("CA", "Quebec"), db_ip("DE", "Bavaria")],
        [ipinfo("US", "California", "CA"), ipinfo("CA", "Quebec", "CA-QC"), ipinfo("DE", "", "")],
        [flat("US", "California"), flat("CA", "Québec"), flat("DE", "Bavaria")],
    ] {
        let folder = tempfile::tempdir().unwrap();
        let places = open(folder.path(), &build_database(records.clone())).unwrap();
        let found =
            [1, 65, 129].map(|first| places.find_place(Ipv4Addr::new(first, 0, 0, 1).into()));
        assert_eq!(
            found.map(|it| it.unwrap().to_string()),
            ["US-CA", "CA-QC", "DE"],
            "{records:?}"
        );
    }
}

#[test]
fn a_damaged_file_is_named_when_it_is_loaded() {
    let folder = tempfile::tempdir().unwrap();
    let world = build_world();
    let mut wrong_pointer = world.clone();
    wrong_pointer[8] = 0xff;
    let networks = build_database([(); 3].map(|()| json!({"organization": "Example"})));
    for (content, remedy) in [
        (&world[..world.len() / 2], "download it again"),
        (&wrong_pointer, "download it again"),
        (&[], "download it again"),
        (&networks, "names no countries"),
    ] {
        let problem = open(folder.path(), content).unwrap_err();
        assert!(problem.contains("places.mmdb") && problem.contains(remedy), "{problem}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_file_counts_unless_it_is_damaged() {
    let folder = tempfile::tempdir().unwrap();
    let places = Arc::new(open(folder.path(), &build_world()).unwrap());
    let replace = async |content: &[u8]| {
        std::fs::write(folder.path().join("places.mmdb"), content).unwrap();
        // Paused time stands still while a file is read.
        let _ = tokio::time::timeout(
            std::time::Duration::from_secs(60),
            Arc::clone(&places).follow_file(),
        )
        .await;
        places.find_place(Ipv4Addr::new(1, 2, 3, 4).into()).unwrap().to_string()
    };
    assert_eq!(replace(b"half a download").await, "US-CA");
    assert_eq!(replace(&build_database([(); 3].map(|()| json!({"country": "JP"})))).await, "JP");
}
