//! `bailiwick cluster close`. The folder's own keys sign the domain's last statement, so a lost domain can close too.

use bailiwick_base::clock::system_clock;
use bailiwick_core::ids::DomainId;
use bailiwick_ledger::{DomainSigner, SigningKey};
use bailiwick_node_users::crypto::SecretKey;
use bailiwick_proto::edge::CloseOrder;
use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::store::MachineChange;
use bailiwick_proto::store::machine_change::Change;
use bailiwick_proto::store::statement_body::Content;
use prost::Message as _;

use super::OperatorSession;
use super::args::AccessArgs;
use super::folder::OperatorFolder;
use super::status::find_working_router;
use crate::setup::{OperationError, print_line};

/// Signs with each key, since only the ledger knows which one counts.
async fn sign_closing(folder: &OperatorFolder) -> Result<Vec<Vec<u8>>, OperationError> {
    let to_key = |seed: &[u8]| {
        SecretKey::from_slice(seed).map(|it| SigningKey::from_seed(it.expose_secret()))
    };
    let secrets = folder.key_folder().export_secrets().await?;
    let signer = DomainSigner::new(folder.domain.clone(), to_key(&secrets.receipt_key)?);
    for later in &secrets.later_receipt_keys {
        signer.add_key(later.number, to_key(&later.seed)?, later.root_signature.clone());
    }
    let content = Content::Machine(MachineChange { change: Some(Change::Close(true)) });
    let sign = |number| signer.sign_with_key(number, content.clone(), system_clock());
    Ok(signer.list_keys().iter().map(|key| sign(key.number()).encode_to_vec()).collect())
}

pub(super) async fn close_domain(
    access: &AccessArgs,
    through: Option<DomainId>,
    accepts_loss: bool,
) -> Result<(), OperationError> {
    if access.domain.is_none() {
        return Err(OperationError::refused("name the domain that closes with --domain"));
    }
    let folder = OperatorFolder::open(access)?;
    let domain = folder.domain.as_str();
    let session = OperatorSession::open(&AccessArgs {
        domain: through.or(access.domain.clone()),
        ..access.clone()
    })?;
    let survey = session.fetch_report().await.map_err(|error| {
        OperationError::refused(format!(
            "{error}; if all are lost, name a running domain with --through"
        ))
    })?;
    let mut order = CloseOrder { domain: domain.to_owned(), statements: Vec::new() };
    if accepts_loss {
        let own = survey.status.domains.iter().find(|own| own.domain == domain);
        if let Some(router) = own.and_then(find_working_router) {
            return Err(OperationError::refused(format!(
                "{router} still accepts requests: stop the routers of {domain}, and wait ten seconds"
            )));
        }
        order.statements = sign_closing(&folder).await?;
    }
    let losses =
        session.send(&survey.source, session.any_node(), Action::CloseDomain(order)).await?;
    for line in losses {
        print_line(line);
    }
    if !accepts_loss {
        return Err(OperationError::refused(
            "nothing was changed: let the users move or export, stop the domain's routers, then add --accept-loss",
        ));
    }
    session
        .wait_until(|survey| {
            let mut shared =
                survey.status.groups.iter().filter(|it| !it.group.starts_with("users-"));
            let held = shared.find(|it| it.members.iter().any(|member| member.domain() == domain));
            held.map(|it| format!("{domain} has members in {}, so stop no node yet", it.group))
        })
        .await?;
    folder.update_roster(|roster| roster.is_closed = true)?;
    print_line(format_args!(
        "Domain {domain} is closed. Wipe its disks and delete its backup: no erasure reaches them any more."
    ));
    Ok(())
}
