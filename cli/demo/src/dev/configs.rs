//! Writes the configurations of nodes and routers as text.

use std::path::Path;

use bailiwick_auth::{RawTokens, TokenSettings};
use bailiwick_cli_client::dev::{AUDIENCE, CLIENTS, ISSUER, StateLayout};

use super::plan::{ClusterPlan, DomainPlan, NodePlan, RouterPlan};
use super::{DevError, RunArgs};

/// Writes a path as a TOML string. Rust's own escapes, such as `\u{a0}`, are not valid in TOML.
fn quote_path(path: &Path) -> String {
    toml::Value::from(path.to_string_lossy().into_owned()).to_string()
}

fn format_tokens_section(layout: &StateLayout) -> String {
    let clients: Vec<String> =
        CLIENTS.iter().map(|(azp, service)| format!("{azp} = {service:?}")).collect();
    format!(
        "[tokens]\njwks = {}\nissuers = [{ISSUER:?}]\naudience = {AUDIENCE:?}\nclients = {{ {} }}\nscopes = {:?}\n",
        quote_path(&layout.jwks_file()),
        clients.join(", "),
        bailiwick_auth::TokenScope::ALL.map(bailiwick_auth::TokenScope::as_str)
    )
}

/// Writes and checks the settings for `--issuer`. Its users are those of `dev token`, so imported events are theirs.
pub(super) fn format_provider_section(args: &RunArgs) -> Result<String, DevError> {
    let Some(issuer) = args.issuer.as_deref() else { return Ok(String::new()) };
    let [issuer, audience] =
        [issuer, args.audience.as_deref().unwrap_or(AUDIENCE)].map(toml::Value::from);
    let mut settings = format!(
        "issuer = {issuer}\naudience = {audience}\ndefault_home = 'EU-DE'\n\
         default_scopes = ['recommend', 'events', 'person']\nusers_of = {ISSUER:?}\n"
    );
    if !args.scopes.is_empty() {
        settings += &format!("scopes = {}\n", toml::Value::from(args.scopes.clone()));
    }
    let raw: RawTokens =
        toml::from_str(&settings).map_err(|error| DevError::Config(error.to_string()))?;
    if let Some(found) = TokenSettings::try_from(&raw).err().into_iter().flatten().next() {
        let flag = found.field.replace("tokens.", "--");
        return Err(DevError::Config(format!("{flag}: {}", found.problem)));
    }
    Ok(format!("\n[[tokens.providers]]\n{settings}"))
}

pub(super) fn format_node_config(
    layout: &StateLayout,
    plan: &ClusterPlan,
    domain: &DomainPlan,
    node: &NodePlan,
    users_groups: u16,
) -> String {
    let seeds: String = plan
        .nodes()
        .filter(|other| other.name != node.name)
        .map(|other| {
            format!("[[seeds]]\nname = {:?}\npeers = \"{}\"\n", other.name, other.peer_address)
        })
        .collect();
    format!(
        "data_dir = {data}\nkeys_dir = {keys}\ncluster_key = {cluster}\n\
         credentials_dir = {identity}\ntrust_dir = {trust}\npolicies_dir = {policies}\n\
         users_groups = {users_groups}\nedge = {edge:?}\n\n\
         [listen]\npeers = \"{peers}\"\nedge = \"{listen}\"\nadmin = \"{admin}\"\n\n\
         [cluster]\nfinalize_upgrades = true\n\n{tokens}\n{seeds}",
        data = quote_path(&node.dir.join("data")),
        keys = quote_path(&layout.domain_keys_dir(&node.domain)),
        cluster = quote_path(&layout.cluster_key_file()),
        identity = quote_path(&node.dir.join("identity")),
        trust = quote_path(&layout.trust_dir()),
        policies = quote_path(&layout.policies_dir()),
        edge = domain.router.url(),
        peers = node.peer_address,
        listen = node.edge_address,
        admin = node.admin_address,
        tokens = format_tokens_section(layout) + &plan.provider_section,
    )
}

pub(super) fn format_storage_section(args: &RunArgs) -> String {
    let folder =
        args.backup.as_ref().map(|folder| std::path::absolute(folder).unwrap_or(folder.clone()));
    folder
        .map(|folder| format!("\n[storage]\nbackup = {}\n", quote_path(&folder)))
        .unwrap_or_default()
}

pub(super) fn format_router_config(
    layout: &StateLayout,
    plan: &ClusterPlan,
    router: &RouterPlan,
) -> String {
    // The nodes of the router's own domain come first, because they are the nearest.
    let (own, others): (Vec<_>, Vec<_>) = plan.nodes().partition(|n| n.domain == router.domain);
    let nodes: String = own
        .into_iter()
        .chain(others)
        .map(|node| {
            format!(
                "[[nodes]]\nname = {:?}\ndomain = {:?}\nregion = {:?}\naddress = \"{}\"\n",
                node.name, node.domain, node.region, node.edge_address
            )
        })
        .collect();
    let edges: String =
        plan.routers().map(|other| format!("{} = {:?}\n", other.domain, other.url())).collect();
    let consoles: String = plan
        .routers()
        .filter(|other| other.netns.is_none() && other.domain != router.domain)
        .map(|other| format!("others.{} = \"http://{}\"\n", other.domain, other.admin_address))
        .collect();
    // A browser signs only on localhost or behind TLS.
    let console = match router.netns {
        Some(_) => String::new(),
        None => format!(
            "[console]\nurl = \"http://{}\"\npublic_page = true\ndev_site = \"http://{}\"\n{consoles}\n",
            router.admin_address, plan.shop_address
        ),
    };
    format!(
        "listen = \"{}\"\nadmin_listen = \"{}\"\nlocation = {:?}\nidentity = {}\ntrust = {}\n\n\
         {}\n{console}[edges]\n{edges}\n{nodes}",
        router.listen_address,
        router.admin_address,
        router.location,
        quote_path(&router.dir.join("identity")),
        quote_path(&layout.trust_dir()),
        format_tokens_section(layout) + &plan.provider_section,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_path_can_stand_in_a_configuration() {
        for path in ["/a b/c", "/it's \"quoted\"", "/no\u{a0}break", "C:\\new"] {
            let text = format!("path = {}", quote_path(Path::new(path)));
            let table: toml::Table = text.parse().unwrap();
            assert_eq!(table["path"].as_str(), Some(path), "{text}");
        }
    }
}
