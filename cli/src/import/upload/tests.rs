//! Uploads from a browser whose files are in memory, to a cluster that takes every row.

use std::collections::BTreeMap;
use std::io::{self, Read as _, Write as _};

use bailiwick_pages::console::upload::render_upload_report;
use bailiwick_router::UploadProgress;
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::*;

const ORDERS: &str = "order_id,customer_id,product_id,title,quantity,country\n\
    1,anna,tent,<b>Tent</b>,1,DE\n2,joe,tent,Tent,1,US\n3,bert,mug,=CMD();@SUM(1),-1,DE\n";

#[derive(Default)]
struct MemoryHost {
    files: Mutex<BTreeMap<String, Vec<u8>>>,
    /// The bodies of all calls.
    sent: Mutex<String>,
}

impl UploadHost for MemoryHost {
    fn read_block(&self, file: &str, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        assert!(length <= bailiwick_core::limits::BODY_BYTES_MAX);
        let files = self.files.lock();
        let rest = &files[file][offset as usize..];
        Ok(rest[..length.min(rest.len())].to_vec())
    }

    fn append_block(&self, file: &str, bytes: &[u8]) -> io::Result<()> {
        self.files.lock().entry(file.to_owned()).or_default().write_all(bytes)
    }

    fn call_api(
        &self,
        request: http::Request<Bytes>,
    ) -> BoxFuture<'_, io::Result<http::Response<Bytes>>> {
        let body = str::from_utf8(request.body()).unwrap();
        self.sent.lock().push_str(body);
        let answer = match request.uri().path() {
            "/v1/import/homes" => {
                json!({"domain": "eu", "homes": {"DE": "eu", "EU-DE": "eu", "US": "us"}})
            }
            _ => json!({"counted": body.lines().count()}),
        };
        Box::pin(async move { Ok(http::Response::new(answer.to_string().into())) })
    }

    fn set_progress(&self, _progress: UploadProgress) {}
}

/// Uploads orders with the fields of `changes` in the request. Returns the report, and all that reached the cluster.
async fn upload_orders(file: &[u8], changes: Value) -> (UploadReport, String) {
    let mut request = json!({
        "kind": "orders", "name": "orders.csv", "size_bytes": file.len(), "skus_bytes": 0, "options": [], "stores": true,
    });
    request.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    let request: UploadRequest = serde_json::from_value(request).unwrap();
    let host = Arc::new(MemoryHost::default());
    host.append_block("upload", file).unwrap();
    let upload = move || {
        let report = import_upload(UploadKind::Orders, &request, host.clone());
        (report, host.sent.lock().clone())
    };
    tokio::task::spawn_blocking(upload).await.unwrap()
}

#[tokio::test]
async fn a_check_sends_no_row_and_shows_no_markup_or_formula() {
    let (report, sent) = upload_orders(ORDERS.as_bytes(), json!({"stores": false})).await;
    assert_eq!(report.problem, None);
    assert!(!sent.contains("anna"), "{sent}");
    assert_eq!(report.first_rows[0][1], "anna");
    assert!(!render_upload_report(&report, &BTreeMap::new()).contains("<b>Tent"));
    let rejected = report.rejected_csv.unwrap();
    assert!(rejected.contains(r#""mug","'=CMD();'@SUM(1)","-1""#), "{rejected}");
}

#[tokio::test]
async fn rows_of_another_domain_are_counted_and_reach_no_node() {
    let (report, sent) = upload_orders(ORDERS.as_bytes(), json!({})).await;
    assert!(sent.contains("anna") && !sent.contains("joe"), "{sent}");
    let consoles = BTreeMap::from([("us".to_owned(), Some("https://us.example".to_owned()))]);
    let page = render_upload_report(&report, &consoles);
    assert!(page.contains("<b>us</b>: 1.") && page.contains("https://us.example/console/upload"));
    assert!(!page.contains("--"), "{page}");
}

#[tokio::test]
async fn a_withdrawal_in_a_row_that_is_left_out_goes_to_its_person_s_home() {
    for file in [
        "user,item,country,consent\nanna,tent,DE,granted\nanna,mug,,withdrawn\n",
        "user,item,country,consent\nanna,tent,DE,granted\nanna,mug,Atlantis,withdrawn\n",
        "user,item,country,consent,is_minor\nanna,mug,DE,withdrawn,yes\nbert,mug,DE,,no\n",
    ] {
        let (_, sent) = upload_orders(file.as_bytes(), json!({})).await;
        let rows = serde_json::Deserializer::from_str(&sent).into_iter::<Value>();
        let rows: Vec<_> = rows.flatten().filter(|row| row["person"] == "anna").collect();
        assert!(!rows.is_empty(), "{file}");
        for row in rows {
            assert_eq!([&row["home"], &row["consent"]], ["DE", "withdrawn"], "{file}");
            assert_ne!(row["item"], "mug", "{file}");
        }
    }
}

#[tokio::test]
async fn a_withdrawal_without_one_home_goes_nowhere_and_fails_the_import() {
    for (rows, lines) in
        [("anna,tent,,withdrawn\n", "line 3"), ("anna,tent,DE,\nanna,mug,US,withdrawn\n", "line 4")]
    {
        let file = format!("user,item,country,consent\nbert,mug,DE,granted\n{rows}");
        let (report, sent) = upload_orders(file.as_bytes(), json!({})).await;
        assert!(sent.contains("bert") && !sent.contains("anna"), "{sent}");
        let problem = report.problem.unwrap();
        assert!(problem.contains("some refusals are not") && problem.contains(lines), "{problem}");
    }
}

#[tokio::test]
async fn an_unknown_word_for_a_choice_fails_the_import_and_the_known_ones_count() {
    for (choices, expected, problem) in [
        ("Opted out,on", r#""consent":"withdrawn""#, None),
        ("nope!!x,off", r#""toggle":"off""#, Some("the consent is not understood")),
        ("revoked,sometimes", r#""consent":"withdrawn""#, Some("write on or off")),
    ] {
        let file = format!(
            "user,item,country,consent,toggle\nbert,mug,DE,granted,on\nanna,mug,DE,{choices}\n"
        );
        let (report, sent) = upload_orders(file.as_bytes(), json!({})).await;
        assert!(sent.contains(expected), "{sent}");
        assert_eq!(report.problem.is_some(), problem.is_some(), "{:?}", report.problem);
        assert!(report.problem.unwrap_or_default().contains(problem.unwrap_or_default()));
    }
}

#[tokio::test]
async fn a_refusal_offers_the_columns_and_a_choice_answers_it() {
    let file = b"customer_id,quantity,zork\nanna,1,tent\n";
    let (report, _) = upload_orders(file, json!({})).await;
    assert!(report.problem.unwrap().contains("no column that names the item"));
    assert_eq!(report.columns[2].first_value, "tent");
    let choice = json!({"options": [{"flag": "column", "value": "item=3"}]});
    assert!(upload_orders(file, choice).await.1.contains(r#""item":"tent""#));
}

#[tokio::test]
async fn a_workbook_is_read_without_a_copy() {
    let file = include_bytes!("../../../../crates/import/tests/files/orders.xlsx");
    let (report, _) = upload_orders(file, json!({"stores": false})).await;
    assert_eq!(report.problem, None);
    assert!(report.format.contains("workbook") && !report.first_rows.is_empty());
}

#[tokio::test]
async fn an_upload_opens_no_file_of_the_server() {
    let other = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(other.path(), ORDERS.replace("anna", "zoe")).unwrap();
    let (_, sent) = upload_orders(ORDERS.as_bytes(), json!({"name": other.path()})).await;
    assert!(sent.contains("anna") && !sent.contains("zoe"));
    let flag = json!({"options": [{"flag": "items", "value": other.path()}]});
    let (report, _) = upload_orders(ORDERS.as_bytes(), flag).await;
    assert!(report.problem.unwrap().contains("no such option"));
}

#[tokio::test]
async fn a_cut_file_or_a_bad_option_stores_nothing() {
    let bad_home = json!({"options": [{"flag": "home", "value": "?"}]});
    for (changes, advice) in [
        (json!({"size_bytes": 999}), "has changed"),
        (bad_home, "--home can't be used: write a code"),
    ] {
        let (report, sent) = upload_orders(ORDERS.as_bytes(), changes).await;
        assert!(report.problem.unwrap().contains(advice), "{advice}");
        assert_eq!(sent, "");
    }
}

#[test]
fn a_part_of_many_blocks_returns_from_the_browser_unchanged() {
    let browser = UploadBrowser {
        host: Arc::new(MemoryHost::default()),
        size_bytes: 0,
        size_bytes_max: 0,
        skus_bytes: 0,
        progress: ProgressBar::hidden(),
    };
    let bytes = (0..251_u8).collect::<Vec<_>>().repeat(15_000);
    let mut part = browser.create_part(1, 20);
    for chunk in bytes.chunks(1000) {
        part.write_all(chunk).unwrap();
    }
    let mut returned = Vec::new();
    part.into_reader().unwrap().read_to_end(&mut returned).unwrap();
    assert!(returned == bytes);
}
