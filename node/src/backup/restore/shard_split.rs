//! The numbers of user shards in a restore, and the split of the backup's groups into more.

use std::sync::Arc;

use bailiwick_core::ids::{DomainId, GroupId};
use bailiwick_ledger::Ledger;
use bailiwick_node_users::RecordCipher;
use bailiwick_node_users::crypto::{DomainSecret, KeyRing};
use bailiwick_node_users::schema::FORMAT;
use bailiwick_node_users::shard_split::ShardSplit;
use bailiwick_proto::store::LineageRecord;
use bailiwick_raft::store::StateStore;
use bailiwick_raft::store::group::AppliedUpdate;
use bailiwick_raft::store::machine::StateView;

use super::RestoreRejection;
use crate::backup::BackupError;

/// The number of user shards in a backup, and in the node that is restored from it.
pub(super) struct GroupLayout {
    domain: DomainId,
    stored: u16,
    wanted: u16,
    /// True if the operator has asked for `wanted`. Otherwise it is only the node's setting.
    may_divide: bool,
}

impl GroupLayout {
    pub(super) fn new(
        domain: &DomainId,
        stored: &[GroupId],
        configured: u16,
        ordered: Option<u32>,
    ) -> Self {
        let ends = stored.iter().filter_map(|group| match group {
            GroupId::Users { number, .. } => Some(number.saturating_add(1)),
            _ => None,
        });
        Self {
            domain: domain.clone(),
            stored: ends.max().unwrap_or(1),
            wanted: ordered.map_or(configured, |count| count.try_into().unwrap_or_default()),
            may_divide: ordered.is_some(),
        }
    }

    pub(super) fn is_shard_split(&self) -> bool {
        self.stored != self.wanted
    }

    pub(super) fn list_stored(&self) -> Vec<GroupId> {
        (0..self.stored).map(|number| self.name_group(number)).collect()
    }

    fn name_group(&self, number: u16) -> GroupId {
        GroupId::Users { domain: self.domain.clone(), number }
    }

    /// Checks that no folder is missing by the backup's own ledger, and that the wanted number can be made.
    pub(super) fn check_counts(&self, ledger: &Ledger) -> Result<(), BackupError> {
        let Self { stored, wanted, .. } = *self;
        let stated = ledger.domains().get(&self.domain).map_or(0, |domain| domain.users_groups);
        // A divided domain may have been lost before the first backup of any users group.
        let former = ledger.list_former_groups(&self.domain);
        if stated > stored && former.iter().all(|former| former.count != stored) {
            return Err(self.name_missing_group());
        }
        if stated > stored && !wanted.is_multiple_of(stated) {
            return Err(RestoreRejection::SplitSinceBackup(stated).into());
        }

        let is_multiple = wanted > 0 && wanted.is_multiple_of(stored);
        if is_multiple && (self.may_divide || stored == wanted) {
            return Ok(());
        }

        let remedy = if self.may_divide {
            format!("--groups must be a multiple of {stored}")
        } else if is_multiple {
            format!("set `users_groups` as it was, or add --groups {wanted}")
        } else {
            "set `users_groups` as it was".to_owned()
        };
        Err(RestoreRejection::ShardCount { stored, wanted, remedy }.into())
    }

    /// Checks that a restored group is of the same split as the backup's first one. Groups are copied one by one, so
    /// a backup that ended during a split has parents that lack users, or that have too many.
    pub(super) fn check_lineage(
        &self,
        first: Option<&LineageRecord>,
        own: Option<&LineageRecord>,
    ) -> Result<(), BackupError> {
        let shards = first.map(|lineage| lineage.groups);
        if shards != own.map(|lineage| lineage.groups) {
            return Err(RestoreRejection::UnfinishedSplit.into());
        }
        if shards.is_some_and(|count| count != u32::from(self.stored)) {
            return Err(self.name_missing_group());
        }
        Ok(())
    }

    fn name_missing_group(&self) -> BackupError {
        BackupError::damaged(&format!("{}/manifest", self.name_group(self.stored)), "is missing")
    }

    /// Returns the lineage of a group's child shards, whose logs begin at `first_index`.
    pub(super) fn extend_lineage(
        &self,
        own: Option<LineageRecord>,
        first_index: u64,
    ) -> LineageRecord {
        let mut former_groups = own.unwrap_or_default().former_groups;
        former_groups.push(self.stored.into());
        LineageRecord { format: FORMAT, groups: self.wanted.into(), former_groups, first_index }
    }

    /// Moves the records of a restored group to its child shards, and returns these. Blocks on the disk.
    pub(super) fn split_shard(
        &self,
        store: &StateStore,
        ring: &Arc<dyn KeyRing>,
        secret: &DomainSecret,
        parent: &GroupId,
        lineage: LineageRecord,
    ) -> Result<Vec<GroupId>, BackupError> {
        let cipher = RecordCipher::new(parent.clone(), Arc::clone(ring), secret)
            .map_err(BackupError::in_group("decrypt", parent))?;
        let mut shard_split = ShardSplit::new(&cipher, secret, lineage);
        while shard_split.is_unfinished() {
            for (number, records) in
                edit_records(store, parent, |view| shard_split.take_page(view))?
            {
                let child = self.name_group(number);
                let child_cipher = RecordCipher::new(child.clone(), Arc::clone(ring), secret)
                    .map_err(BackupError::in_group("encrypt", &child))?;
                edit_records(store, &child, |view| {
                    shard_split.give_records(records, &child_cipher, view)
                })?;
            }
        }
        Ok(shard_split.list_child_shards().map(|number| self.name_group(number)).collect())
    }
}

/// Changes a group's records without an entry in its log. The snapshot at the end of the restore makes that durable.
fn edit_records<T: Default>(
    store: &StateStore,
    group: &GroupId,
    edit: impl FnOnce(&mut StateView<'_>) -> T,
) -> Result<T, BackupError> {
    let mut result = T::default();
    let state = store.open_group(group).map_err(BackupError::in_group("open", group))?;
    state
        .apply(|view: &mut StateView<'_>| {
            result = edit(view);
            AppliedUpdate::default()
        })
        .map_err(BackupError::in_group("divide", group))?;

    Ok(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan_layout(stored: u16, configured: u16, ordered: Option<u32>) -> GroupLayout {
        let last = format!("users-eu-{}", stored - 1).parse().unwrap();
        GroupLayout::new(&"eu".parse().unwrap(), &[GroupId::Control, last], configured, ordered)
    }

    #[test]
    fn groups_are_divided_only_on_order_and_only_into_a_multiple() {
        let check = |counts: GroupLayout| {
            counts
                .check_counts(&Ledger::default())
                .err()
                .map(|it| it.to_string())
                .unwrap_or_default()
        };
        for fitting in
            [plan_layout(2, 2, None), plan_layout(2, 2, Some(12)), plan_layout(12, 2, Some(12))]
        {
            assert_eq!(check(fitting), "");
        }
        assert!(check(plan_layout(2, 12, None)).ends_with("or add --groups 12"));
        assert!(check(plan_layout(12, 2, None)).ends_with("set `users_groups` as it was"));
        for wrong in [5, 1, 0] {
            assert!(check(plan_layout(2, 2, Some(wrong))).ends_with("a multiple of 2"));
        }
    }

    #[test]
    fn a_backup_that_ended_during_a_division_is_never_taken_for_a_whole_one() {
        let divided = plan_layout(2, 2, Some(12)).extend_lineage(None, 9);
        let divided = Some(&divided);
        assert!(plan_layout(12, 12, None).check_lineage(divided, divided).is_ok());
        assert!(plan_layout(2, 2, None).check_lineage(None, None).is_ok());
        assert!(plan_layout(12, 12, None).check_lineage(divided, None).is_err());
        assert!(plan_layout(12, 12, None).check_lineage(None, divided).is_err());
        let without_child_shards =
            plan_layout(2, 2, None).check_lineage(divided, divided).unwrap_err();
        assert!(without_child_shards.to_string().starts_with("users-eu-2/manifest"));
    }
}
