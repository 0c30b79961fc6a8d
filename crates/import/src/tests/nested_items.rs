//! Items in JSON and XML.

use super::platforms::show_offer;
use super::*;

#[test]
fn each_role_has_its_own_field() {
    for file in [
        r#"{"id":"a","title":"Lamp","description":"Bright light","artist":"Ida","url":"/a"}"#,
        r#"[{"id":"a","name":"Lamp","description":{"text":"Bright light"},"author":{"name":"Ida"},"link":"/a",
            "attributes":[{"id":6,"name":"Color"}]}]"#,
        "<all><item id='a' name='Lamp' description='Bright light' brand='Ida' url='/a'/></all>",
        "<feed><entry><id>a</id><title type='text'>Lamp</title><source><id>b</id><title>News</title></source>
            <summary><div><p>Bright</p><p>light</p></div></summary><author><name>Ida</name></author>
            <link rel='edit' href='/edit'/><link href='/a'/></entry></feed>",
    ] {
        let item = with_file(file, read_items).unwrap().0.remove(0);
        assert_eq!(show_item(&item), "a Lamp []", "{file}");
        assert_eq!(item.description.as_deref(), Some("Bright light"), "{file}");
        assert_eq!(item.creator.as_deref(), Some("Ida"), "{file}");
        assert_eq!(item.attributes["link"], Some(ItemValue::Text("/a".into())), "{file}");
    }
}

#[test]
fn a_yml_feed_keeps_its_age_limits_categories_and_currency() {
    let feed = r#"<yml_catalog><shop><categories><category id="3">Films</category>
        <category id="4" parentId="3">Cartoons</category></categories><offers>
        <offer id="night"><name>Film</name><price>9</price><currencyId>EUR</currencyId>
            <categoryId>3</categoryId><age unit="year">18</age></offer>
        <offer id="baby"><model>Ducks</model><categoryId>4</categoryId><age unit="month">12</age><count>0</count></offer>
        <offer id="teen"><name>Race</name><param name="Возраст">16+</param><param name="Цвет">Red</param></offer>
        </offers></shop></yml_catalog>"#;
    assert_eq!(
        show_items(feed),
        "night Film [Films]; baby Ducks [Films|Cartoons] off; teen Race []"
    );
    let (items, _) = with_file(feed, read_items).unwrap();
    assert_eq!(items.iter().map(|item| item.min_age).collect::<Vec<_>>(), [18, 1, 16]);
    assert_eq!(show_offer(&items[0]), "night [] {currency:EUR,price:9.0}");
    assert_eq!(show_offer(&items[2]), "teen [] {color:[Red]}");
}

#[test]
fn a_record_that_the_public_may_not_see_is_no_item() {
    let write_post = |id, kind, status, password| {
        format!(
            "<item><title>Post</title><wp:post_id>{id}</wp:post_id><wp:post_type>{kind}</wp:post_type>\
            <wp:status>{status}</wp:status><wp:post_password>{password}</wp:post_password></item>\n"
        )
    };
    let posts = [
        write_post(1, "post", "publish", ""),
        write_post(2, "post", "private", ""),
        write_post(3, "post", "publish", "secret"),
        write_post(4, "nav_menu_item", "publish", ""),
    ];
    assert_eq!(show_items(format!("<rss>{}</rss>", posts.concat())), "1 Post []; !2; !3; !4");
    for field in
        [r#""private":true"#, r#""is_public":false"#, r#""status":{"privacyStatus":"private"}"#]
    {
        assert_eq!(show_items(format!(r#"{{"id":1,"title":"Plan",{field}}}"#)), "!1", "{field}");
    }
    let sizes = "id,item_group_id,title,private\ns,tee,Sample,1\nm,tee,Tee,0";
    assert_eq!(show_items(sizes), "tee Tee []");
}

#[test]
fn an_age_limit_can_stand_in_a_channel_or_in_a_list_of_parameters() {
    for file in [
        "<rss><itunes:explicit>yes</itunes:explicit><item><guid>a</guid><title>Gin</title></item></rss>",
        r#"{"id":"a","title":{"en":"Gin"},"attributes":[{"id":6,"name":"FSK","visible":false,"options":["18"]}]}"#,
        r#"[{"id":"a","name":"Gin","meta_data":[{"id":3,"key":"_min_age","value":"18"}]}]"#,
    ] {
        assert_eq!(show_items(file), "a Gin []", "{file}");
        assert_eq!(with_file(file, read_items).unwrap().0[0].min_age, 18, "{file}");
    }
}

#[test]
fn a_shopify_product_without_a_time_of_publication_is_hidden() {
    let product = |id: u8, published_at: &str| {
        format!(
            r#"{{"id":{id},"title":"Tee","handle":"tee-{id}","status":"active","published_at":{published_at},
                "variants":[{{"sku":"S-{id}","price":"9.00"}},{{"sku":"M-{id}","price":"9.00"}}]}}"#
        )
    };
    let list_available = |file: String| {
        with_file(file, read_items).unwrap().0.iter().map(|item| item.available).collect::<Vec<_>>()
    };
    let shown = product(1, r#""2020-01-01T00:00:00Z""#);
    let hidden = product(2, "null");
    assert_eq!(list_available(format!(r#"{{"products":[{shown},{hidden}]}}"#)), [true, false]);
    assert_eq!(list_available(format!("[{hidden}]")), [false]);
    assert_eq!(list_available(r#"{"id":"a","title":"Lamp","published_at":null}"#.into()), [true]);
}

#[test]
fn what_a_cluster_lists_is_read_back_whole() {
    let listed = r#"{"item":"tent","title":"Tent <2 kg>","category":["A > B"],"min_age":0,"barred_in":[],"available":true,
        "vector":[0.5,1.0],"attributes":{"poles":3,"zip":"01067","colors":["red"]},"sensitive":[],"skus":["s","m"],
        "sku_details":{"s":{"available":false,"attributes":{"price":9.5}},"m":{"available":true,"attributes":{}}}}"#;
    for file in [listed.to_owned(), format!(r#"{{"items":[{listed}],"next":"tent"}}"#)] {
        let (items, summary) = with_file(&file, read_items).unwrap();
        let [item] = &items[..] else { panic!("{summary:?}") };
        assert_eq!(item.title, "Tent <2 kg>");
        assert_eq!((&item.category, &item.vector), (&vec!["A > B".to_owned()], &vec![0.5, 1.0]));
        let attributes = serde_json::json!({"poles": 3.0, "zip": "01067", "colors": ["red"]});
        assert_eq!(serde_json::json!(item.attributes), attributes);
        assert_eq!([item.skus["s"].available, item.skus["m"].available], [Some(false), Some(true)]);
        assert_eq!(item.skus["s"].attributes["price"], Some(ItemValue::Number(9.5)));
    }
}
