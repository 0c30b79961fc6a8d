//! Starts and stops the nodes, the routers and the shop.

pub(super) mod in_process;
mod loopback;
pub(super) mod processes;
mod switches;
pub(super) mod wait;

use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_router::FileImporter;

use super::shop::Shop;
use super::{ClusterPlan, DevError, DomainPlan, RunArgs};
pub(super) use switches::RegionSwitches;

/// The nodes of a region that is cut off stop within this time.
const CUT_TIMEOUT: Duration = Duration::from_secs(4);

pub(super) struct RunningCluster {
    members: ClusterMembers,
    /// The tasks of the ports that `dev` serves itself.
    port_tasks: TaskSupervisor,
}

pub(super) enum ClusterMembers {
    InProcess(in_process::InProcessCluster),
    ChildProcesses(processes::ChildProcesses),
}

impl RunningCluster {
    pub(super) async fn start(
        plan: &ClusterPlan,
        args: &RunArgs,
        shop: &Arc<Shop>,
        importer: FileImporter,
    ) -> Result<Self, DevError> {
        let port_tasks = TaskSupervisor::new();
        let members = if args.processes {
            let address = plan.shop_address;
            let served = shop.serve_alone(address, &port_tasks).await;
            served.map_err(|source| DevError::PortUnusable { address, source })?;
            loopback::forward_ipv6(address, &port_tasks).await;
            ClusterMembers::ChildProcesses(processes::start(plan, args.no_restart)?)
        } else {
            let cluster =
                in_process::start(plan, Some(shop.build_routes()), Some(importer)).await?;
            ClusterMembers::InProcess(cluster)
        };
        for router in plan.routers() {
            loopback::forward_ipv6(router.listen_address, &port_tasks).await;
        }
        Ok(Self { members, port_tasks })
    }

    /// Stops and starts the nodes of each domain as its switch says. Returns only when a node has failed for good.
    pub(super) async fn follow_switches(
        &mut self,
        plan: &ClusterPlan,
        switches: &RegionSwitches,
    ) -> Result<!, DevError> {
        loop {
            let change = tokio::select! {
                change = switches.wait_for_change() => change,
                reason = self.members.wait_fatal_error() => return Err(DevError::Ended(reason)),
            };
            for domain in plan.domains.iter().filter(|it| it.router.domain == change.domain) {
                if change.is_cut {
                    self.members.stop_nodes(domain).await;
                } else {
                    self.members.restart_nodes(domain).await?;
                }
            }
            switches.confirm_change(&change);
        }
    }

    pub(super) async fn stop(self, grace: Duration) {
        self.port_tasks.shutdown(grace).await;
        self.members.stop(grace).await;
    }
}

impl ClusterMembers {
    /// Waits until a node in this process has failed for good. One in a process of its own is started again.
    async fn wait_fatal_error(&self) -> String {
        match self {
            Self::InProcess(cluster) => cluster.tasks.wait_fatal_error().await.to_string(),
            Self::ChildProcesses(_) => std::future::pending().await,
        }
    }

    async fn stop_nodes(&mut self, domain: &DomainPlan) {
        match self {
            Self::InProcess(cluster) => cluster.stop_nodes(domain, CUT_TIMEOUT).await,
            Self::ChildProcesses(processes) => processes.stop_nodes(domain, CUT_TIMEOUT).await,
        }
    }

    async fn restart_nodes(&mut self, domain: &DomainPlan) -> Result<(), DevError> {
        match self {
            Self::InProcess(cluster) => cluster.restart_nodes(domain).await,
            Self::ChildProcesses(processes) => processes.start_nodes(domain),
        }
    }

    pub(super) async fn stop(self, grace: Duration) {
        match self {
            Self::InProcess(cluster) => cluster.stop(grace).await,
            Self::ChildProcesses(processes) => processes.stop(grace).await,
        }
    }
}
