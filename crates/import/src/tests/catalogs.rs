//! Catalogs that are no shop's: jobs, blogs, podcasts, and dumps with users.

use super::*;

fn read_with_attributes(file: &str, choices: &[String]) -> Result<Vec<ItemRow>, ReadError> {
    let attributes = choices.iter().map(|text| text.parse().unwrap()).collect();
    let options = ReadOptions { attributes, ..ReadOptions::default() };
    with_file(file, |path| read_items_with(path, &options)).map(|(items, _)| items)
}

#[test]
fn any_column_can_become_an_attribute() {
    let feed = "<source><publisher>Jobs</publisher><job><title>Baker</title><referencenumber>j1</referencenumber>\
        <city>Graz</city><postalcode>08010</postalcode><salary>2400,5</salary></job></source>";
    let choices = ["city", "zip=postalcode", "salary"].map(String::from);
    let items = read_with_attributes(feed, &choices).unwrap();
    assert_eq!(
        serde_json::to_value(&items[0]).unwrap()["attributes"],
        serde_json::json!({"city": "Graz", "zip": "08010", "salary": 2400.5})
    );
    let twice = read_with_attributes(feed, &["a=city".into(), "a=salary".into()]).unwrap_err();
    assert!(twice.to_string().contains("NAME=COLUMN"), "{twice}");
}

#[test]
fn five_hundred_attributes_are_refused_before_anything_is_stored() {
    let names: Vec<_> = (0..500).map(|number| format!("c{number}")).collect();
    let file = format!("id,title,{}\na,Mug{}", names.join(","), ",x".repeat(500));
    let refusal = read_with_attributes(&file, &names).unwrap_err().to_string();
    assert!(refusal.contains("500") && refusal.contains("at most 112"), "{refusal}");
    assert_eq!(read_with_attributes(&file, &names[..112]).unwrap()[0].attributes.len(), 112);
}

#[test]
fn an_attribute_of_xml_is_not_the_value_of_its_element() {
    let post = r#"<rss><channel><item><guid>p1</guid><title>Soup</title><category domain="topics">Cooking</category>
        <category domain="post_tag">quick</category></item></channel></rss>"#;
    assert_eq!(show_items(post), "p1 Soup [Cooking]");
}

#[test]
fn a_child_page_is_an_item_of_its_own() {
    let page = |id, parent| {
        format!(
            "<item><title>Page</title><wp:post_id>{id}</wp:post_id><wp:post_parent>{parent}</wp:post_parent>\
            <wp:post_type>page</wp:post_type></item>"
        )
    };
    assert_eq!(
        show_items(format!("<rss>{}{}</rss>", page(1, 0), page(2, 1))),
        "1 Page []; 2 Page []"
    );
}

#[test]
fn a_channel_speaks_for_its_entries_and_no_address_gets_public() {
    let feed = r#"<rss><channel><title>Show</title><language>de</language><itunes:author>Radio</itunes:author>
        <itunes:category text="News"/>
        <item><guid>a</guid><title>One</title></item>
        <item><guid>b</guid><title>Two</title><author>jo@example.org (Jo Doe)</author><itunes:block>Yes</itunes:block></item>
        <item><guid>c</guid><title>Three</title><author>jo@example.org</author><language>fr</language></item>
        <itunes:explicit>yes</itunes:explicit></channel></rss>"#;
    assert_eq!(show_items(feed), "a One [News]; b Two [News] off; c Three [News]");
    let (items, _) = with_file(feed, read_items).unwrap();
    let facts: Vec<_> = items
        .iter()
        .map(|it| (it.creator.as_deref(), it.language.as_deref(), it.min_age))
        .collect();
    let expected = [("Radio", "de"), ("Jo Doe", "de"), ("Radio", "fr")];
    assert_eq!(facts, expected.map(|(creator, language)| (Some(creator), Some(language), 18)));
}

#[test]
fn no_user_enters_the_catalog() {
    let ann = r#""id":"u1","name":"Ann Example, who has a long name""#;
    for file in [
        format!("{{\"type\":\"item\",\"id\":\"a\",\"name\":\"Mug\"}}\n{{\"type\":\"user\",{ann}}}"),
        format!(
            "{{\"id\":\"a\",\"name\":\"Mug\",\"price\":3}}\n{{{ann},\"email\":\"a@example.org\"}}"
        ),
        "entity,id,name\nproduct,a,Mug\nCustomer,u1,Ann\nreview,r1,Fine".to_owned(),
        format!(r#"{{"users":[{{{ann}}}],"mugs":[{{"id":"a","name":"Mug"}}]}}"#),
        "<dump><user><id>u1</id><name>Ann</name></user><user><id>u2</id><name>Ben</name></user>\
            <mug><id>a</id><name>Mug</name></mug></dump>"
            .to_owned(),
    ] {
        let items = with_file(&file, read_items).unwrap().0;
        assert_eq!(items.iter().map(show_item).collect::<Vec<_>>(), ["a Mug []"], "{file}");
    }
    assert_eq!(show_items("id,title,type\na,Concert,event"), "a Concert []");
}

#[test]
fn a_name_that_only_sounds_like_a_limit_refuses_no_file() {
    for (name, cell) in [
        ("Average Rating", "4.5"),
        ("Average Rating", "4"),
        ("Stock photo", "yes"),
        ("Adult size", "M"),
        ("Active ingredient", "Ibuprofen"),
        ("Schalterstellung", "oben"),
        ("Age of the tree", "300"),
    ] {
        assert_eq!(show_items(format!("id,title,{name}\n1,Lamp,{cell}")), "1 Lamp []", "{name}");
    }
}

#[test]
fn an_id_that_a_spreadsheet_wrote_as_a_number_is_the_same_id() {
    let read = |fraction: &str| {
        let file = format!(
            "order_id;customer_id;sku;quantity\n1001{fraction};14276{fraction};17{fraction};1"
        );
        with_file(file, |path| read_events(path, "")).unwrap().0.remove(0)
    };
    let plain = read("");
    assert!(plain.former.is_none() && read(".0").former.is_none());
    for fraction in [",0", ",00", ".00"] {
        let event = read(fraction);
        assert_eq!(show_event(&event), "14276 17 purchase");
        assert_eq!((&event.id, &event.order), (&plain.id, &plain.order));
        let former = event.former.unwrap();
        assert_eq!(former.person, Some(format!("14276{fraction}")));
        assert_eq!(former.ids.len(), 1);
    }
    assert_eq!(show_items("id;title;parent;sku\n1,0;Tee;;\n2,0;Red;1,0;5,0"), "1 Tee []");
}
