//! Tests that an encoded list reads as a decoded one.

use super::*;

/// Names each field of an item and of a reason, so that a new one fails to compile here.
fn build_list() -> v1::RecommendResponse {
    let reason = v1::Why {
        signal: "expl".into(),
        text: "weil Ihnen \"千と千尋\"\n gefiel \\ ".repeat(9),
        from: Some(String::new()),
        key: "liked".into(),
        values: [("title".into(), "</b>\u{1}".into()), (String::new(), String::new())].into(),
    };
    let item = v1::RankedItem {
        item: "7".into(),
        score: -1e-7,
        title: "Amélie".into(),
        why: vec![reason, v1::Why::default()],
        attributes: serde_json::from_str(r#"{"price": 9.5, "tags": ["a"]}"#).unwrap(),
    };
    let items = vec![item, v1::RankedItem::default()];
    v1::RecommendResponse { items, row: "for_you".into(), ..Default::default() }
}

#[test]
fn an_encoded_list_gives_the_bytes_and_the_json_of_a_decoded_one() {
    for list in [build_list(), v1::RecommendResponse::default()] {
        let encoded = EncodedList::from_protobuf(list.to_protobuf()).unwrap();
        assert_eq!(encoded.rest, v1::RecommendResponse { items: Vec::new(), ..list.clone() });
        assert_eq!(encoded.to_protobuf(), list.to_protobuf());
        assert_eq!(encoded.transcode_to_json(), Some(list.to_json().unwrap()));
    }
}

#[test]
fn with_any_bit_changed_a_list_reads_or_fails_as_a_decoded_one() {
    let original = build_list().encode_to_vec();
    let read_json = |answer: &dyn AnyAnswer| {
        Some(serde_json::from_slice::<serde_json::Value>(&answer.to_json().ok()?).unwrap())
    };
    for bit in 0..original.len() * 8 {
        let mut changed = original.clone();
        changed[bit / 8] ^= 1 << (bit % 8);
        let decoded = v1::RecommendResponse::decode(&*changed).ok();
        let encoded = EncodedList::from_protobuf(changed.into()).ok();
        let expected = decoded.and_then(|list| read_json(&list));
        assert_eq!(encoded.and_then(|list| read_json(&list)), expected, "bit {bit}");
    }
}
