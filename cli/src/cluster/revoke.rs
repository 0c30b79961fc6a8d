//! `bailiwick cluster revoke`.

use std::collections::BTreeSet;

use bailiwick_base::clock::system_clock;
use bailiwick_core::ids::NodeName;
use bailiwick_net::certificates::CertificateDetails;
use bailiwick_proto::edge::Revocation;
use bailiwick_proto::edge::operation::Action;

use super::OperatorSession;
use super::args::RevokeArgs;
use super::invite::split_router_line;
use super::members::ROUTER_DELAY;
use crate::setup::invitation::{founding_issuer_hash, line_to_invitation};
use crate::setup::{OperationError, print_line};

impl OperatorSession {
    pub(super) async fn revoke(&self, args: &RevokeArgs) -> Result<(), OperationError> {
        let revoked = match (&args.name, &args.certificate, &args.invitation) {
            (Some(name), ..) => self.revoke_name(name).await,
            (_, Some(file), _) => {
                self.revoke_key(CertificateDetails::from_file(file)?.key_hash()).await
            }
            (.., Some(line)) => {
                let (line, router_line) = split_router_line(line);
                if let Some(router_line) = router_line {
                    self.revoke_invitation(router_line).await?;
                }
                self.revoke_invitation(line).await
            }
            _ => self.revoke_former_issuers().await,
        };
        revoked?;
        self.back_up_ledger().await;
        Ok(())
    }

    async fn revoke_key(&self, key: Vec<u8>) -> Result<(), OperationError> {
        self.state(Action::RevokeKey(key)).await?;
        print_line(format_args!("The key is revoked in domain {}.", self.domain()));
        Ok(())
    }

    async fn revoke_invitation(&self, line: &str) -> Result<(), OperationError> {
        let (invitation, invited) = line_to_invitation(line)?;
        self.revoke_key(invited.details().first().map(|own| own.key_hash()).unwrap_or_default())
            .await?;
        let Some(key) = founding_issuer_hash(&invitation) else { return Ok(()) };
        if self.fetch_report().await?.report.issuer.is_some_and(|issuer| issuer.key == key) {
            return Err(OperationError::refused(
                "the line also holds the issuing key in use: run `bailiwick cluster issuer NODE`, then this command again",
            ));
        }
        self.state(Action::RevokeKey(key)).await?;
        print_line(
            "Its issuing key is revoked too. The domain's keys in the invitation can't be taken back.",
        );
        Ok(())
    }

    /// Ends the certificates of a name, and the invitations that this folder has made for it.
    pub(super) async fn end_name(&self, name: &NodeName) -> Result<(), OperationError> {
        let roster = self.folder.read_roster(&self.folder.domain)?;
        // In this order, an invitation can't be traded for a certificate in between.
        for key in roster.invitation_keys(name.as_str(), system_clock()) {
            self.state(Action::RevokeKey(key)).await?;
        }
        self.state(Action::RevokeName(name.to_string())).await
    }

    pub(super) async fn revoke_name(&self, name: &NodeName) -> Result<(), OperationError> {
        // The stolen node itself must not take the order, since it could drop it.
        let domain = self.domain().to_owned();
        let at_ms = system_clock().0;
        self.verifier.add_revocations(&[Revocation {
            domain,
            name: name.to_string(),
            at_ms,
            ..Revocation::default()
        }]);
        let survey = self.fetch_report().await?;
        // A node that is cut off would buffer the events that routers still send, and could never deliver them.
        // Nothing here waits for the node itself, and a refused drain does not hold the revocation up.
        let is_working = survey
            .statuses_in(self.domain())
            .any(|node| node.node == name.as_str() && node.reachable && !node.draining);
        let is_drained = is_working && self.state(Action::Drain(name.to_string())).await.is_ok();
        if is_drained {
            tokio::time::sleep(ROUTER_DELAY).await;
        }
        self.end_name(name).await?;
        if is_drained {
            self.state(Action::Resume(name.to_string())).await?;
        }
        print_line(format_args!("The certificates that {name} has so far are revoked."));
        if self.find_node(&survey, name).is_ok() {
            print_line(format_args!(
                "It is still a member: invite it again, or run `bailiwick cluster remove {name}`."
            ));
            print_line("If it was stolen, then run `bailiwick cluster new-keys` and `new-epoch`.");
        } else if !self.folder.read_roster(&self.folder.domain)?.invited.contains(name.as_str()) {
            print_line(
                "No node and no invitation of this folder has that name. Check its spelling.",
            );
        }
        self.hand_issuer_on(&survey, std::slice::from_ref(name)).await.map_err(|error| {
            OperationError::refused(format!(
                "its issuing key still counts ({error}): run `bailiwick cluster issuer NODE`, then `revoke --former-issuers`"
            ))
        })
    }

    async fn revoke_former_issuers(&self) -> Result<(), OperationError> {
        let report = self.fetch_report().await?.report;
        let mut keys: BTreeSet<_> = report.former_issuer_keys.into_iter().collect();
        // Without a current one, the first node has yet to tell the ledger of its key.
        if let Some(current) = report.issuer {
            let is_live = |key: &Vec<u8>| !report.revocations.iter().any(|it| it.key == *key);
            let roster = self.folder.read_roster(&self.folder.domain)?;
            keys.extend(
                roster.founding_issuers().filter(|key| *key != current.key && is_live(key)),
            );
        }
        for key in &keys {
            self.state(Action::RevokeKey(key.clone())).await?;
        }
        print_line(format_args!(
            "Former issuing keys revoked: {}. The machines that have joined {} go on.",
            keys.len(),
            self.domain()
        ));
        Ok(())
    }
}
