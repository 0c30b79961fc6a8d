//! Stories of a cluster with the domains `eu` and `us`. Ada, Ben and Cleo are the staff of `eu`.

mod changes;
mod edges;
mod guarantees;
mod machines;
mod owners;
mod retention;
mod sharing;

use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_core::policy::{AgeBand, Consent, DecisionInput, RequestFacts, Service, decide};
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::store::{PutPack, StaffSignature};
use bailiwick_proto::v1;

use crate::*;

const EU: &str = include_str!("../../../../deploy/policies/EU.toml");
const EU_DE: &str = include_str!("../../../../deploy/policies/EU-DE.toml");
const US: &str = include_str!("../../../../deploy/policies/US.toml");
const HOUR_MS: i64 = 3_600_000;

type StepResult<T = ()> = Result<T, LedgerRefusal>;

struct TestCluster {
    ledger: Ledger,
    now: UnixMillis,
    /// Whether statements are signed as in a log of version 14.
    can_share_codes: bool,
}

fn key_of(name: &str) -> SigningKey {
    SigningKey::from_seed(&signing::keys::hash_parts(&[name.as_bytes()]))
}

fn signer_of(domain: &str) -> DomainSigner {
    DomainSigner::new(domain.parse().unwrap(), key_of(domain))
}

fn eu() -> DomainId {
    "eu".parse().unwrap()
}

fn grant(person: &str, roles: &[StaffRole]) -> KeyGrant {
    KeyGrant {
        person: person.into(),
        key: key_of(person).public_key(),
        roles: roles.iter().copied().collect(),
    }
}

/// Returns Germany's pack with another number and one more rule.
fn germany(version: u32, at_most: &str) -> String {
    let head = EU_DE.replace("version = 2", &format!("version = {version}"));
    format!("{head}\n[[rules]]\nat_most = '{at_most}'\ncite = 'a test'\nstatus = 'firm'\n")
}

/// Returns a pack that allows everything. `head` has the keys that say whose it is.
fn lax_pack(head: &str) -> String {
    format!(
        "schema = 2\nversion = 99\ntitle = 'Lax'\neffective_from = 2026-05-01\n{head}\n[[rules]]\n\
         basis = 'free'\nwithout = 'contextual'\nat_most = 'all'\ncite = 'a test'\nstatus = 'firm'\n"
    )
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: StepResult<T>, message: &str) {
    let refusal = result.unwrap_err().to_string();
    assert!(refusal.contains(message), "`{refusal}` should say `{message}`");
}

impl TestCluster {
    /// It is 1 July 2026.
    fn empty() -> Self {
        Self {
            ledger: Ledger::default(),
            now: UnixMillis(1_782_900_000_000),
            can_share_codes: true,
        }
    }

    fn new() -> Self {
        let mut cluster = Self::empty();
        cluster.join("eu", &[EU, EU_DE]);
        cluster.join("us", &[US]);
        cluster.appoint_staff();
        cluster
    }

    fn join(&mut self, domain: &str, files: &[&str]) {
        self.state(domain, signer_of(domain).joining_content()).unwrap();
        for file in files {
            self.supply(domain, file).unwrap();
        }
    }

    fn appoint_staff(&mut self) {
        let approver = [StaffRole::Approver];
        let keys =
            vec![grant("ada", &StaffRole::ALL), grant("ben", &approver), grant("cleo", &approver)];
        self.state(
            "eu",
            Content::FirstStaff(DomainOwners { keys, ..Default::default() }.to_statement()),
        )
        .unwrap();
    }

    fn state(&mut self, domain: &str, content: Content) -> StepResult {
        self.now.0 += 1;
        let sign = if self.can_share_codes {
            DomainSigner::sign_with_shared_codes
        } else {
            DomainSigner::sign_statement
        };
        let entry = self.ledger.judge(&sign(&signer_of(domain), content, self.now))?;
        self.ledger.record(entry)
    }

    fn supply(&mut self, domain: &str, source: &str) -> StepResult {
        self.state(domain, Content::PackFile(PutPack { source: source.into() }))
    }

    fn sign(&self, person: &str, action: StaffAction) -> StaffSignature {
        let statement = StaffStatement::new(&self.ledger.audience(&eu()), self.now, action);
        let v1::SignedRequest { statement, key, signature, .. } =
            statement.sign(&key_of(person), None);
        StaffSignature { statement, key, signature, source: None }
    }

    fn send(&mut self, signed: StaffSignature) -> StepResult<String> {
        let id = StaffStatement::derive_id(&signed.statement, &signed.key.parse()?);
        self.state("eu", Content::Staff(signed)).map(|()| id)
    }

    fn act(&mut self, person: &str, action: StaffAction) -> StepResult<String> {
        self.send(self.sign(person, action))
    }

    fn draft(&mut self, change: DraftChange, source: Option<&str>) -> StepResult<String> {
        let action = StaffAction::Draft {
            change,
            reason: Some("a ruling".into()),
            citation: Some("C-1/26".into()),
        };
        self.send(StaffSignature { source: source.map(str::to_owned), ..self.sign("ada", action) })
    }

    fn draft_pack(&mut self, source: &str) -> StepResult<String> {
        self.draft(DraftChange::Pack { sha256: sha256_hex(source.as_bytes()) }, Some(source))
    }

    /// Takes steps such as `ada submit, ben approve`.
    fn take_steps(&mut self, draft: &str, steps: &str) -> StepResult {
        steps.split(", ").try_for_each(|step| {
            let (person, verb) = step.split_once(' ').unwrap();
            let action =
                serde_json::from_value(serde_json::json!({ verb: { "draft": draft } })).unwrap();
            self.act(person, action).map(drop)
        })
    }

    fn settle(&mut self) {
        self.state("eu", Content::Settle(self.ledger.position())).unwrap();
    }

    fn tighten(&mut self, source: &str) -> String {
        let id = self.draft_pack(source).unwrap();
        self.take_steps(&id, "ada submit, ben approve, ada activate").unwrap();
        self.settle();
        id
    }

    fn schedule(&mut self, draft: &str) {
        self.take_steps(draft, "ada submit, ben approve, cleo approve, ada activate").unwrap();
    }

    fn start_after_hours(&mut self, hours: i64, draft: &str) -> StepResult {
        self.now.0 += hours * HOUR_MS;
        self.state("eu", Content::Start(draft.into()))
    }

    fn loosen(&mut self, draft: &str) {
        self.schedule(draft);
        self.start_after_hours(24, draft).unwrap();
        self.settle();
    }

    fn state_of(&self, draft: &str) -> String {
        self.ledger.report_draft(&eu(), draft, self.now.utc_date().unwrap()).unwrap().state
    }

    /// Returns the variant and the home of an adult who has consented.
    fn answer_in(&self, place: &str) -> String {
        let facts = RequestFacts {
            age_band: AgeBand::Adult,
            consent: Consent::Granted,
            ..RequestFacts::anonymous(Service::General)
        };
        let home = place.parse().unwrap();
        let location = place.parse().unwrap();
        let input = DecisionInput { date: self.now.utc_date().unwrap(), home, location, facts };
        let decision = decide(&self.ledger.law_in_force(), &input);
        format!(
            "{}@{}",
            decision.variant,
            decision.home_domain.map(String::from).unwrap_or_default()
        )
    }
}
