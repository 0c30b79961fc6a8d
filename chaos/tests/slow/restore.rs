//! The shop of the simulation on a real cluster, which is then lost and restored from its backup.

use std::time::Duration;

use bailiwick_chaos::invariants::replicas_agree;
use bailiwick_chaos::sim::client::SimResponse;
use bailiwick_chaos::sim::shop::{Shop, ShopHost, ShopTask};
use bailiwick_cli_client::dev::{StaffMember, TokenArgs};
use bailiwick_core::ids::UnixMillis;
use bailiwick_ledger::SigningKey;
use bailiwick_tests::cluster::Cluster;
use bailiwick_tests::wait::eventually;

const BINARY: &str = env!("CARGO_BIN_EXE_bailiwick-chaos");
const ROUNDS: u64 = 3;
const WAIT_TIMEOUT: Duration = Duration::from_secs(120);

struct RealHost(Cluster);

impl RealHost {
    /// Runs an operator's command. Returns the last line that it prints, or its complaint.
    async fn operate(&self, arguments: &str) -> Result<String, String> {
        let mut command = tokio::process::Command::new(BINARY);
        let output = command
            .args(arguments.split(' '))
            .arg("--dir")
            .arg(self.0.state_dir())
            .output()
            .await
            .unwrap();
        let last_line =
            |text| String::from_utf8(text).unwrap().lines().last().unwrap_or_default().to_owned();
        if output.status.success() {
            Ok(last_line(output.stdout))
        } else {
            Err(last_line(output.stderr))
        }
    }
}

impl ShopHost for RealHost {
    const TAKES_VECTORS: bool = true;

    async fn send(&self, edge: &str, request: http::Request<String>) -> SimResponse {
        let (head, body) = request.into_parts();
        let client =
            head.headers.iter().fold(self.0.anonymous_client(edge), |client, (name, value)| {
                client.with_header(name.clone(), value.clone())
            });
        match client.send(head.method, head.uri.path(), body.into()).await {
            Ok(answer) => SimResponse { status: answer.status, body: answer.body },
            Err(_) => SimResponse::unreachable(),
        }
    }

    fn mint_token(&self, subject: &str, home: &str, scopes: &str) -> String {
        // A real cluster merges only marked guests.
        let guest = subject.contains("guest-");
        self.0.mint_token(&TokenArgs {
            scope: scopes.into(),
            guest,
            ..self.0.token_args(subject, home)
        })
    }

    async fn create_key(&self, name: &str) -> Option<String> {
        self.operate(&format!("key create {name} --domain eu")).await.ok()
    }

    async fn revoke_key(&self, name: &str) -> bool {
        self.operate(&format!("key revoke {name} --domain eu")).await.is_ok()
    }

    fn staff_keys(&self) -> [SigningKey; 3] {
        ["ada", "ben", "cleo"].map(|name| {
            let file = name.parse::<StaffMember>().unwrap().key_file(&self.0.layout());
            bailiwick_cli_client::staff_key::read_key(&file).unwrap()
        })
    }

    fn now(&self) -> UnixMillis {
        bailiwick_base::clock::system_clock()
    }
}

#[tokio::test]
async fn after_the_whole_workload_a_restored_cluster_has_all_that_the_lost_one_had() {
    let backup = tempfile::tempdir().unwrap();
    let folder = backup.path().to_str().unwrap();
    let cluster = Cluster::start_with_flags(BINARY, &["--backup", folder]);
    let seed = u64::from_be_bytes(*bailiwick_testseed::draw_key().first_chunk().unwrap());
    let mut shop = Shop::new(RealHost(cluster), seed);
    shop.close();
    shop.run(&[ShopTask::OF_APPS.as_slice(), &ShopTask::OF_STAFF].concat(), ROUNDS).await;
    assert_eq!(shop.list_wrong_refusals(), []);
    assert_eq!(shop.find_lost_writes().await, []);
    // Erasures and buffered events may still be under way, so the data must be the same on both sides of the backup.
    let (stored, _) = eventually("a backup of settled data", WAIT_TIMEOUT, || async {
        let before = shop.describe_stored_data().await?;
        for domain in ["eu", "us", "in"] {
            shop.host.operate(&format!("backup now --domain {domain}")).await?;
        }
        (shop.describe_stored_data().await? == before)
            .then_some(before)
            .ok_or("they change".to_owned())
    })
    .await;
    assert!(stored["list_items at eu"].to_string().contains("-sku"), "{stored:?}");

    // The second restore divides the groups, and spreads them so that no node of eu has all.
    for more in [&[][..], &["--groups", "6", "--nodes", "4"]] {
        shop.host.0.stop();
        let flags = [&["--restore", folder], more].concat();
        shop.host = RealHost(Cluster::start_with_flags(BINARY, &flags));
        assert_eq!(replicas_agree::check(&shop.host.0).await, Vec::<String>::new());
        assert_eq!(shop.find_lost_writes().await, []);
        let restored = shop.describe_stored_data().await.unwrap();
        for (place, value) in &stored {
            assert_eq!(&restored[place], value, "{place} {more:?}");
        }
    }
    // The divided groups take merges, moves, imports and erasures like any others.
    shop.run(&ShopTask::OF_APPS, ROUNDS).await;
    assert_eq!(shop.list_wrong_refusals(), []);
    assert_eq!(shop.find_lost_writes().await, []);
}
