//! `bailiwick cluster invite`: the line for one machine. It is made without the cluster.

use std::path::Path;
use std::time::Duration;

use bailiwick_base::clock::system_clock;
use bailiwick_core::ids::NodeName;
use bailiwick_ledger::OWNERS_FILE;
use bailiwick_net::certificates::CertificateDetails;
use bailiwick_net::pki::TRUST_DIR;
use bailiwick_net::{ProcessIdentity, ProcessRole};
use bailiwick_node::config::USERS_GROUPS_DEFAULT;
use bailiwick_proto::edge::{Founding, Invitation, KnownNode, RestoreOrder};

use super::args::{InviteArgs, InvitedRole};
use super::folder::SETTINGS_FILE;
use super::roster::{MachineRoster, RosterNode};
use super::{OperatorSession, RestoreOptions};
use crate::setup::invitation::{FORMAT, founding_issuer_hash, invitation_to_line};
use crate::setup::settings::{
    advertised_addresses, check_settings, find_backup_place, find_users_groups, set_users_groups,
};
use crate::setup::{JWKS_FILE, OperationError, read_or_empty};

/// The line of a first node holds the domain's secrets, and lets a machine found. So it ends soon.
const FOUNDING_MINUTES_MAX: u64 = 60;
/// The distance between the usual ports of a node and a router, 7000 and 8080.
const ROUTER_PORT_OFFSET: u16 = 1080;
/// It stands between a node's line and its router's. Neither line has this character.
const ROUTER_LINE_MARK: char = '+';

/// Returns the first invitation of a line, and the router's if `--role both` has made the line.
pub(crate) fn split_router_line(line: &str) -> (&str, Option<&str>) {
    match line.split_once(ROUTER_LINE_MARK) {
        Some((node, router)) => (node, Some(router)),
        None => (line, None),
    }
}

fn choose_name(args: &InviteArgs, roster: &MachineRoster) -> Result<NodeName, OperationError> {
    let middle = if args.role == InvitedRole::Router { "-router" } else { "" };
    let mut names = (1..).map(|number: u32| format!("{}{middle}-{number}", args.region));
    let free =
        names.find(|name| !roster.invited.contains(name) && !roster.nodes.contains_key(name));
    args.name
        .clone()
        .map_or_else(|| free.unwrap_or_default().parse().map_err(OperationError::refused), Ok)
}

/// Gives the domain's later invitations the number of groups that a restore is about to make.
fn plan_shard_split(settings: &Path, count: u32) -> Result<(), OperationError> {
    let present = find_users_groups(&read_or_empty(settings)?).map_err(OperationError::refused)?;
    let present = present.map_or(USERS_GROUPS_DEFAULT.into(), toml::Spanned::into_inner);
    if !count.is_multiple_of(present) {
        return Err(OperationError::refused(format!(
            "--groups must be a multiple of {present}, the `users_groups` of {}",
            settings.display()
        )));
    }
    eprintln!(
        "Copy the backup before the node joins. Keep the copy until `bailiwick backup now` has passed."
    );
    set_users_groups(settings, count)
}

pub(super) struct NewInvitation {
    pub(super) line: String,
    /// The words that tell the operator what to do with the line.
    advice: String,
}

impl OperatorSession {
    pub(super) async fn invite(&self, args: &InviteArgs) -> Result<String, OperationError> {
        let invitation = if args.role == InvitedRole::Both {
            self.invite_node_and_router(args).await?
        } else {
            self.create_invitation(args).await?
        };
        eprintln!("{}", invitation.advice);
        Ok(invitation.line)
    }

    /// Returns the node's line with the router's at its end.
    async fn invite_node_and_router(
        &self,
        args: &InviteArgs,
    ) -> Result<NewInvitation, OperationError> {
        let node = InviteArgs { role: InvitedRole::Node, ..args.clone() };
        let router = InviteArgs {
            role: InvitedRole::Router,
            name: None,
            port: args.port.map(|port| port.saturating_add(ROUTER_PORT_OFFSET)),
            first: false,
            restore: false,
            restore_options: RestoreOptions::default(),
            ..args.clone()
        };
        let mut invitation = self.create_invitation(&node).await?;
        invitation.line.push(ROUTER_LINE_MARK);
        invitation.line += &self.create_invitation(&router).await?.line;
        Ok(invitation)
    }

    pub(super) async fn create_invitation(
        &self,
        args: &InviteArgs,
    ) -> Result<NewInvitation, OperationError> {
        let folder = &self.folder;
        let home = self.folder.home();
        let is_first = self.check_first(args).await?;
        let roster =
            if is_first { MachineRoster::default() } else { folder.read_roster(&folder.domain)? };
        if let Some(count) = args.restore_options.groups {
            plan_shard_split(&home.join(SETTINGS_FILE), count.into())?;
        }
        let settings = read_or_empty(&home.join(SETTINGS_FILE))?;
        let jwks = read_or_empty(&home.join(JWKS_FILE))?;
        check_settings(&settings, !jwks.is_empty()).map_err(|error| {
            OperationError::refused(format!("{}: {error}", home.join(SETTINGS_FILE).display()))
        })?;
        let role = if args.role == InvitedRole::Node {
            ProcessRole::InvitedNode
        } else {
            ProcessRole::InvitedRouter
        };
        let cluster = folder.bundle.cluster.clone();
        let name = choose_name(args, &roster)?;
        let identity = ProcessIdentity {
            cluster,
            domain: folder.domain.clone(),
            region: args.region.clone(),
            role,
            name,
        };
        let minutes = if is_first {
            args.valid_minutes.min(FOUNDING_MINUTES_MAX)
        } else {
            args.valid_minutes
        };
        let contacts = self.list_contacts()?;
        let invitation = Invitation {
            format: FORMAT,
            credentials: Some(folder.load_root()?.create_credentials(
                &identity,
                &[],
                Duration::from_secs(minutes * 60),
            )?),
            domain: folder
                .bundle
                .to_entries()
                .into_iter()
                .find(|entry| entry.domain == folder.domain.as_str()),
            contacts: if is_first {
                Vec::new()
            } else {
                contacts.iter().map(ToString::to_string).collect()
            },
            settings,
            jwks,
            host: args.host.clone().unwrap_or_default(),
            port: args.port.unwrap_or_default().into(),
            location: args.location.as_ref().map(ToString::to_string).unwrap_or_default(),
            revocations: folder.read_roster(&folder.domain)?.revocations(),
            founding: if is_first { Some(self.prepare_founding(args).await?) } else { None },
        };
        self.record_invitation(&identity, &invitation)?;
        let secrets = if is_first {
            format!(
                " It holds the domain's keys.\n\
                 Copy {} to a safe place now, off the nodes. An older copy may not restore this cluster.",
                folder.dir.display()
            )
        } else {
            String::new()
        };
        let advice = format!(
            "Run `bailiwick join LINE` on the machine of {} within {minutes} minutes. Keep the line secret.{secrets}",
            identity.name
        );
        Ok(NewInvitation { line: invitation_to_line(&invitation), advice })
    }

    fn record_invitation(
        &self,
        invited: &ProcessIdentity,
        invitation: &Invitation,
    ) -> Result<(), OperationError> {
        let is_named_node = !invitation.host.is_empty() && invited.role == ProcessRole::InvitedNode;
        let addresses = is_named_node
            .then(|| advertised_addresses(&invitation.host, invitation.port))
            .transpose()?;
        let own = invitation
            .credentials
            .iter()
            .find_map(|own| CertificateDetails::from_der(own.chain.first()?));
        self.folder.update_roster(|roster| {
            if let Some(key) = founding_issuer_hash(invitation) {
                roster.nodes.clear();
                roster.invited.clear();
                roster.add_founding_issuer(&key);
            }
            if let Some(own) = own {
                roster.add_invitation(invited.name.as_str(), &own, system_clock());
            }
            if let Some([peers, edge]) = addresses.map(|both| both.map(|it| it.to_string())) {
                let region = invited.region.to_string();
                roster.nodes.insert(invited.name.to_string(), RosterNode { region, peers, edge });
            }
        })
    }

    async fn check_restore(&self, args: &InviteArgs) -> Result<(), OperationError> {
        if args.role != InvitedRole::Node {
            return Err(OperationError::refused("--restore: only a node can restore"));
        }
        // A node whose certificate has ended still has newer data than the backup.
        self.accept_ended_certificates();
        if !args.restore_options.is_trial && self.fetch_report().await.is_ok() {
            return Err(OperationError::refused(
                "a node of the domain answers: use `cluster recover` or `cluster revive`, or stop all its nodes. `serve --restore --trial` tries a restore beside it",
            ));
        }
        let settings = self.folder.home().join(SETTINGS_FILE);
        if find_backup_place(&read_or_empty(&settings)?)?.is_none() {
            return Err(OperationError::refused(format!(
                "--restore: {} names no backup: set `backup` in its table `[storage]`",
                settings.display()
            )));
        }
        Ok(())
    }

    /// Returns whether the invitation founds the domain. For a domain that has answered, only a restore does.
    async fn check_first(&self, args: &InviteArgs) -> Result<bool, OperationError> {
        if args.restore {
            return self.check_restore(args).await.map(|()| true);
        }
        if args.restore_options.to_order(None) != RestoreOrder::default() {
            return Err(OperationError::refused(
                "--until, --whole-cluster, --skip-damaged and --groups need --restore",
            ));
        }
        if args.first {
            // An answer is noted in the roster.
            let _ = self.fetch_report().await;
        }
        let roster = self.folder.read_roster(&self.folder.domain)?;
        let domain = &self.folder.domain;
        match (args.first || self.list_contacts()?.is_empty(), roster.is_founded) {
            (false, _) => Ok(false),
            (true, true) => Err(OperationError::refused(format!(
                "domain {domain} exists: invite without --first"
            ))),
            (true, false) if args.host.is_none() || args.role != InvitedRole::Node => {
                Err(OperationError::refused(format!(
                    "no node of {domain} is known: invite the first one with --host, or name a running one with --node"
                )))
            }
            (true, false) => Ok(true),
        }
    }

    async fn prepare_founding(&self, args: &InviteArgs) -> Result<Founding, OperationError> {
        let folder = &self.folder;
        let mut nodes = Vec::new();
        for domain in folder.bundle.domains.keys().filter(|domain| **domain != folder.domain) {
            nodes.extend(folder.read_roster(domain)?.nodes.into_iter().map(|(name, node)| {
                KnownNode {
                    name,
                    domain: domain.to_string(),
                    peer_address: node.peers,
                    ..KnownNode::default()
                }
            }));
        }
        let is_unknown =
            |domain: &&bailiwick_core::ids::DomainId| !folder.dir.join(domain.as_str()).is_dir();
        if let Some(other) = folder.bundle.domains.keys().find(is_unknown)
            && nodes.is_empty()
            && !args.restore_options.is_trial
        {
            return Err(OperationError::refused(format!(
                "this node would found a cluster beside that of {other}: copy {other}/roster.toml from its operator into the folder"
            )));
        }
        if args.restore_options.is_trial {
            nodes.clear();
        }
        Ok(Founding {
            issuer: Some(self.create_issuer()?),
            secrets: Some(folder.key_folder().export_secrets().await?),
            domains: folder
                .bundle
                .to_entries()
                .into_iter()
                .filter(|entry| entry.domain != folder.domain.as_str())
                .collect(),
            nodes,
            restore: args.restore.then(|| args.restore_options.to_order(Some(system_clock().0))),
            owners: read_or_empty(&folder.dir.join(TRUST_DIR).join(OWNERS_FILE))?,
        })
    }
}
