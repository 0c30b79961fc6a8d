//! The runs and models of a domain that is alone. Its first users group has them until `control` is back.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_node_cluster::control::apply_alone;
use bailiwick_node_users::schema::FORMAT;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::circle_command::Action;
use bailiwick_proto::store::{CircleCommand, HomeLearning, control_command, users_command};

use super::DomainOrder;

impl DomainOrder {
    /// Changes this domain's run or models. `allowed_by` goes into the proof.
    pub(crate) async fn commit_action(
        &self,
        action: Action,
        allowed_by: &str,
    ) -> Result<(), Failure> {
        if !self.leases.is_alone() {
            self.pass_learning().await?;
            return self.commit_in_control(action, allowed_by).await;
        }
        self.commit_change(|_| {
            let view = self.control.view();
            let learning = apply_alone(
                view.learning_of(&self.node.domain),
                &self.node,
                &action,
                (self.clock)().0,
            );
            let learning = Some(learning.map_err(|why| Failure::new(ErrorKind::Refused, why))?);
            Ok(Some(users_command::Change::HomeLearning(HomeLearning { format: FORMAT, learning })))
        })
        .await
    }

    async fn commit_in_control(&self, action: Action, allowed_by: &str) -> Result<(), Failure> {
        let command = CircleCommand { node: self.node.to_string(), action: Some(action) };
        self.client.commit(control_command::Change::Circle(command), allowed_by).await
    }

    pub(super) async fn pass_learning(&self) -> Result<(), Failure> {
        let find_waiting = || self.control.view().waiting_learning().cloned();
        if find_waiting().is_none() {
            return Ok(());
        }
        self.require_control()?;
        self.read_order().await?;
        match find_waiting() {
            Some(learning) => {
                self.commit_in_control(Action::Resume(learning), "the end of a cut").await
            }
            None => Ok(()),
        }
    }
}
