//! `bailiwick policy key`.

use std::path::Path;

use bailiwick_cli_client::staff_key;
use bailiwick_ledger::{KeyGrant, PublicKey, StaffAction};
use bailiwick_proto::v1;
use serde_json::json;

use super::args::{KeyCommand, KeyHolder, LawClusterArgs};
use super::{ChangeError, CommandReport, LawClient};

pub(super) async fn execute(
    command: &KeyCommand,
    cluster: &LawClusterArgs,
) -> Result<CommandReport, ChangeError> {
    let action = match command {
        KeyCommand::New { file, domain, holder } => return create_key(file, domain, holder),
        KeyCommand::Show { file } => {
            let key = staff_key::read_key(file)?.public_key();
            return Ok(CommandReport::new(&json!({ "key": key }), vec![key.to_string()]));
        }
        KeyCommand::List => {
            let keys = LawClient::connect(cluster).await?.status.keys;
            let mut lines: Vec<_> = keys.iter().map(describe_key).collect();
            lines.sort();
            return Ok(CommandReport::new(&json!({ "keys": keys }), lines));
        }
        KeyCommand::Add { public_key, holder } => StaffAction::AddKey(holder.to_grant(*public_key)),
        KeyCommand::Revoke { public_key } => StaffAction::RevokeKey { key: *public_key },
        KeyCommand::SetRecovery { public_key } => StaffAction::SetRecoveryKey { key: *public_key },
        KeyCommand::Recover { public_key } => StaffAction::RecoverKey { key: *public_key },
    };
    let key: v1::PolicyKey = LawClient::connect(cluster).await?.sign_and_send(action, None).await?;
    let next = if key.revoked {
        "Next: `bailiwick policy status` shows the drafts that need a new approval."
    } else {
        "Next: its owner can sign with this key."
    };
    Ok(CommandReport::new(&key, vec![describe_key(&key), next.to_owned()]))
}

impl KeyHolder {
    fn to_grant(&self, key: PublicKey) -> KeyGrant {
        KeyGrant { person: self.person.clone(), key, roles: self.roles.iter().copied().collect() }
    }
}

fn create_key(file: &Path, domain: &str, holder: &KeyHolder) -> Result<CommandReport, ChangeError> {
    let grant = holder.to_grant(staff_key::create_key(file)?.public_key());
    let KeyGrant { person, key, roles } = &grant;
    let fields = toml::to_string(&grant).map_err(ChangeError::file_error(file))?;
    let snippet = format!("[[domains.{domain}.keys]]\n{fields}");
    let roles = roles.iter().map(|role| role.as_str()).collect::<Vec<_>>().join(",");
    let text = format!(
        "The private key is in {}. Give it to nobody.\nThe public key is {key}\n\n\
         Next, if your domain has no keys yet, its operator puts this into pki/trust/owners.toml, and runs `bailiwick cluster trust`:\n\n{snippet}\n\
         Otherwise a colleague with the role `keys` runs:\n\n\
         bailiwick policy key add {key} --person {person} --roles {roles}",
        file.display()
    );
    let lines = text.lines().map(str::to_owned).collect();
    Ok(CommandReport::new(&json!({ "key": key, "owners_toml": snippet }), lines))
}

fn describe_key(key: &v1::PolicyKey) -> String {
    let rights = if key.revoked { "revoked".to_owned() } else { key.roles.join(",") };
    let origin = key.added_by.as_deref().unwrap_or("owners.toml");
    let recovery = if key.recovery_key.is_some() { ", has a recovery key" } else { "" };
    format!("{:<12} {}  {rights:<21} added by {origin}{recovery}", key.person, key.key)
}

#[cfg(test)]
mod tests {
    use bailiwick_ledger::{OwnersFile, StaffRole};

    use super::*;

    #[test]
    fn the_printed_lines_are_an_owners_file() {
        let folder = tempfile::tempdir().unwrap();
        let holder = KeyHolder { person: "ada".into(), roles: StaffRole::ALL.into() };
        let report = create_key(&folder.path().join("key"), "eu", &holder).unwrap();
        OwnersFile::parse(report.json["owners_toml"].as_str().unwrap()).unwrap();
    }
}
