//! The names of the catalog's attributes, and who sees them.

use bailiwick_auth::TokenScope;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ranking::ItemMetadata;
use bailiwick_node_ranking::catalog::{FORMAT, read};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::catalog_command::Change;
use bailiwick_proto::store::{ChangePrivateAttributes, PrivateAttributesRecord};
use bailiwick_proto::v1;
use bailiwick_proto::validate::{
    AttributeAccess, AttributeChange, PUBLIC_FIELDS, has_attribute_name,
};
use bailiwick_raft::types::LogVersion;

use super::caller::VerifiedCaller;
use super::latest_read::LatestRead;
use super::{CatalogGrant, CatalogService};

impl CatalogService {
    pub(super) async fn list_private_attributes(
        &self,
        caller: &VerifiedCaller,
    ) -> Result<LatestRead<Vec<String>>, Failure> {
        if caller.attribute_access() == AttributeAccess::Public {
            return Ok(LatestRead { value: Vec::new(), is_unconfirmed: None });
        }
        self.read_latest(caller, |rows| Ok(read::read_private_attributes(rows)?.names)).await
    }

    pub(super) async fn put_private_attributes(
        &self,
        names: Vec<String>,
        grant: &CatalogGrant,
    ) -> Result<(), Failure> {
        self.catalog_group()?.require_log_version(LogVersion::PRIVATE_ATTRIBUTES)?;
        let list = PrivateAttributesRecord { format: FORMAT, names, ..Default::default() };
        self.apply_change(Change::PutPrivateAttributes(list), grant).await
    }

    /// Returns the names as this node's catalog has them at one moment.
    pub(super) fn list_attribute_names(&self) -> v1::AttributeNames {
        let catalog = self.catalog.view();
        let public = catalog.attribute_names(AttributeAccess::Public);
        v1::AttributeNames {
            private_attributes: catalog.private_attributes().to_vec(),
            public_attributes: public
                .filter(|name| !ItemMetadata::FIELD_NAMES.contains(name))
                .map(str::to_owned)
                .collect(),
            is_unconfirmed: None,
        }
    }

    /// Makes the attributes private that are new to the catalog, and publishes others. An attribute with the name of a
    /// field can't be private, so the answer has it in neither list while no item has it.
    pub(super) async fn change_attribute_names(
        &self,
        change: AttributeChange,
        caller: &VerifiedCaller,
    ) -> Result<v1::AttributeNames, Failure> {
        let grant = CatalogGrant::from_caller(caller, TokenScope::CatalogWrite)?;
        let list = self.read_latest(caller, read::read_private_attributes).await?;
        if list.is_unconfirmed.is_some() {
            let message = "no leader of the catalog confirmed in time which attributes are new, and nothing was changed";
            return Err(Failure::unavailable(message));
        }

        let names = self.list_attribute_names();
        let PrivateAttributesRecord { names: listed, imported, listed_before, .. } = &list.value;
        let can_add =
            self.catalog_group()?.require_log_version(LogVersion::IMPORTED_ATTRIBUTES).is_ok();
        // A name that staff have listed is added too, so that no stale list removes it.
        let is_new = |name: &String| {
            !(if can_add { imported } else { listed }.contains(name)
                || has_attribute_name(&names.public_attributes, name)
                || has_attribute_name(PUBLIC_FIELDS, name))
        };
        let is_private = |name: &String| has_attribute_name(&names.private_attributes, name);
        let add: Vec<_> = change.private_if_new.into_iter().filter(is_new).collect();
        let remove: Vec<_> = change.publish.into_iter().filter(is_private).collect();
        if add.is_empty() && remove.is_empty() {
            return Ok(names);
        }

        let mut listed_by_staff =
            listed.iter().filter(|name| !imported.contains(name)).chain(listed_before);
        if listed_by_staff.any(|name| has_attribute_name(&remove, name)) {
            caller.require_scope(TokenScope::ItemsWrite)?;
        }
        // An earlier log can only replace the whole list, and a stale one would then publish these names.
        if !can_add {
            let message = "the catalog still has the format of release 0.7; run `bailiwick cluster finalize-upgrade` in each domain, or list the private attributes with PUT /v1/shop";
            return Err(Failure::new(ErrorKind::Invalid, message));
        }
        let change = ChangePrivateAttributes { add, remove };
        self.apply_change(Change::ChangePrivateAttributes(change), &grant).await?;
        Ok(self.list_attribute_names())
    }

    /// Commits a change, and waits until this node has applied it.
    async fn apply_change(&self, change: Change, grant: &CatalogGrant) -> Result<(), Failure> {
        let (committed, _) = self.change_catalog(change, grant).await?;
        let within = self.context.time_limits.write_timeout;
        self.catalog_group()?.wait_applied(committed.log_index, within).await?;
        Ok(())
    }
}
