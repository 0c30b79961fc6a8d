//! An operator replaces a domain's receipt key, as `bailiwick cluster new-keys` does.

use bailiwick_proto::edge::operation::Action;
use rand::RngExt as _;

use super::operations::{comes_true, give_order};
use super::{FaultInjector, SimCluster, SimError, cut_off_domain};

/// Gives an order to each running node of a domain.
pub(super) async fn order_all(
    cluster: &SimCluster,
    domain: &str,
    action: Action,
) -> Result<(), SimError> {
    for core in cluster.nodes_in(domain).filter_map(|node| node.core()) {
        give_order(core, action.clone()).await?;
    }
    Ok(())
}

impl FaultInjector {
    /// Gives the nodes of a domain their next key. Returns its number.
    pub(super) async fn spread_key(
        &mut self,
        cluster: &SimCluster,
        domain: &str,
    ) -> Result<u32, SimError> {
        let number = u32::try_from(self.count).map_err(SimError::from_error)?;
        let key = cluster
            .roots
            .make_key(domain, number, self.dice.random())
            .map_err(SimError::from_error)?;
        cluster.trace.add_line(format_args!("  {domain} gets key {number}"));
        order_all(cluster, domain, Action::AddReceiptKey(key)).await.map(|()| number)
    }

    pub(super) async fn replace_keys(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        let number = self.spread_key(cluster, "eu").await?;
        if self.dice.random() {
            let alone = if self.dice.random() { "eu" } else { "us" };
            cut_off_domain(&cluster.links, &cluster.list_processes(), alone);
        }
        order_all(cluster, "eu", Action::UseReceiptKey(number)).await?;
        self.power_cut(cluster).await?;
        cluster.links.heal();
        let eu = "eu".parse().map_err(SimError::from_error)?;
        let is_known = comes_true(|| {
            let mut cores = cluster.nodes.values().filter_map(|node| node.core());
            cores.all(|core| {
                core.components().control.view().shared_ledger.key_number(&eu) == number
            })
        });
        self.demand(is_known.await, format!("eu has key {number}, and some node does not know it"));
        Ok(())
    }
}
