//! Uploads of many items or changes in one request. A bad line is reported, and the others are stored.

use bailiwick_core::ids::GroupId;
use bailiwick_node_cluster::replication::RaftGroup;
use bailiwick_node_ranking::catalog::{self, NewAttributeNames};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::catalog_command::Change;
use bailiwick_proto::store::{PatchItems, PutItems, StoredItem};
use bailiwick_proto::validate::AttributeAccess;
use bailiwick_proto::{v1, validate};
use bailiwick_raft::types::LogVersion;

use super::items::{CatalogGrant, CatalogService};

const LOST_LIMIT: &str =
    "the item lost an age limit, a bar, an end or a sensitive mark that it had";
const LOST_VECTOR: &str = "the item lost its vector; list items with `include=vector` to put them back whole, or use PATCH";
const LOST_FORMER_IDS: &str =
    "the item lost former ids, and with them their history; send them again, or use PATCH";
/// The unchanged lines of an upload stay out of the log if they are more than one in this many.
const UNCHANGED_DIVISOR: usize = 10;

impl CatalogService {
    /// Checks items, converts each to its row, and stores the valid ones. Errors name the item by its place, from 1.
    ///
    /// # Errors
    /// A failure if no item could be stored.
    pub async fn put_items(
        &self,
        items: Vec<v1::Item>,
        grant: &CatalogGrant,
    ) -> Result<v1::PutItemsResponse, Failure> {
        let mut upload = CheckedUpload::default();
        let mut names = NewAttributeNames::new(&self.catalog);
        let rows = upload.check_lines(items, |item| {
            self.check_exported_attributes(&item)?;
            let record = validate::validate_item(item)?;
            self.check_barred_places(&record)?;
            names.add_item(&record)?;
            Ok((record.list_warnings().collect(), catalog::item_to_stored(record)))
        });
        if let Some(version) = rows.iter().map(log_version_needed).max() {
            self.catalog_group()?.require_log_version(version)?;
        }
        self.store_upload(upload, Change::PutItems(PutItems { items: rows }), grant).await
    }

    /// Refuses a line of an export if visitors would see an attribute that was private in its own cluster.
    fn check_exported_attributes(&self, item: &v1::Item) -> Result<(), Failure> {
        if item.public_attributes.is_empty() {
            return Ok(());
        }
        let view = self.catalog.view();
        let mask = view.attribute_mask(AttributeAccess::Public);
        let of_skus = item.sku_details.values().flat_map(|sku| sku.attributes.keys());
        let mut names = item.attributes.keys().chain(item.typed_attributes.keys()).chain(of_skus);
        if names.any(|name| mask.is_visible(name) && !item.public_attributes.contains(name)) {
            let message = "public_attributes lacks an attribute that is not private here; \
                 send the file with `bailiwick import items`, which keeps it private";
            return Err(Failure::invalid_field("public_attributes", message));
        }
        Ok(())
    }

    pub(super) async fn patch_items(
        &self,
        patches: Vec<v1::PatchItemRequest>,
        grant: &CatalogGrant,
    ) -> Result<v1::PutItemsResponse, Failure> {
        self.catalog_group()?.require_log_version(LogVersion::ATTRIBUTES)?;
        let mut upload = CheckedUpload::default();
        let mut names = NewAttributeNames::new(&self.catalog);
        let patches = upload.check_lines(patches, |patch| {
            let patch = validate::validate_patch(patch)?;
            self.check_barred_places(&patch.values)?;
            names.add_item(&patch.values)?;
            Ok((patch.values.list_warnings().collect(), catalog::patch_to_command(patch)))
        });
        self.store_upload(upload, Change::PatchItems(PatchItems { patches }), grant).await
    }

    async fn store_upload(
        &self,
        upload: CheckedUpload,
        mut change: Change,
        grant: &CatalogGrant,
    ) -> Result<v1::PutItemsResponse, Failure> {
        let CheckedUpload { mut answer, mut lines } = upload;
        let group = self.catalog_group()?;
        let unchanged = self.confirm_unchanged_lines(&group, &change, grant).await?;
        if unchanged.contains(&true) {
            answer.upserted = unchanged.iter().map(|is_unchanged| u32::from(*is_unchanged)).sum();
            let log_index = group.reader().applied_state().applied_index();
            answer.revision = self.revisions.mint(&GroupId::Catalog(0), log_index);
            drop_marked(&mut lines, &unchanged);
            match &mut change {
                Change::PutItems(put) => drop_marked(&mut put.items, &unchanged),
                Change::PatchItems(change) => drop_marked(&mut change.patches, &unchanged),
                _ => {}
            }
        }
        if lines.is_empty() {
            return Ok(answer);
        }
        let (committed, outcome) = self.change_catalog(change, grant).await?;
        let at_line = |position: u32, error| v1::LineError {
            line: lines.get(position as usize).copied().unwrap_or_default(),
            error,
        };
        answer.upserted += outcome.changed;
        answer
            .errors
            .extend(outcome.refusals.into_iter().map(|own| at_line(own.position, own.error)));
        for (positions, warning) in [
            (outcome.lost_limits, LOST_LIMIT),
            (outcome.lost_vectors, LOST_VECTOR),
            (outcome.lost_former_ids, LOST_FORMER_IDS),
        ] {
            answer.warnings.extend(positions.into_iter().map(|at| at_line(at, warning.into())));
        }
        answer.revision = self.revisions.mint(&GroupId::Catalog(0), committed.log_index);
        Ok(answer)
    }

    /// Returns for each line whether it equals what the group has committed, or nothing if all lines go into the log.
    async fn confirm_unchanged_lines(
        &self,
        group: &RaftGroup,
        change: &Change,
        grant: &CatalogGrant,
    ) -> Result<Vec<bool>, Failure> {
        let reader = group.reader();
        let version = reader.log_version();
        let compared_at = reader.applied_state().applied_index();
        let unchanged = catalog::find_unchanged_lines(change, self.context.now(), version, reader)
            .map_err(Failure::broken)?;
        // The barrier below can take a round trip to another continent, which a few lines are not worth.
        let count = unchanged.iter().filter(|is_unchanged| **is_unchanged).count();
        if count * UNCHANGED_DIVISOR <= unchanged.len() {
            return Ok(Vec::new());
        }

        // The barrier is an empty entry. Unlike a read, it also waits for an earlier write whose caller has given up.
        let (barrier, _) =
            self.change_catalog(Change::PutItems(PutItems::default()), grant).await?;
        if group
            .wait_applied(barrier.log_index, self.context.time_limits.write_timeout)
            .await
            .is_err()
        {
            return Ok(Vec::new());
        }
        if barrier.log_index == compared_at + 1 {
            return Ok(unchanged);
        }
        catalog::find_unchanged_lines(change, self.context.now(), version, reader)
            .map_err(Failure::broken)
    }
}

/// The answer to an upload so far, and the number of each line that passed the checks.
#[derive(Default)]
struct CheckedUpload {
    answer: v1::PutItemsResponse,
    lines: Vec<u32>,
}

impl CheckedUpload {
    /// Returns the good lines as `check` converts them. It also returns the warnings of a line.
    fn check_lines<L, R>(
        &mut self,
        lines: Vec<L>,
        check: impl FnMut(L) -> Result<(Vec<String>, R), Failure>,
    ) -> Vec<R> {
        let mut rows = Vec::with_capacity(lines.len());
        for (line, checked) in (1..).zip(lines.into_iter().map(check)) {
            match checked {
                Ok((warnings, row)) => {
                    self.answer
                        .warnings
                        .extend(warnings.into_iter().map(|error| v1::LineError { line, error }));
                    self.lines.push(line);
                    rows.push(row);
                }
                Err(failure) => {
                    self.answer.errors.push(v1::LineError { line, error: failure.message })
                }
            }
        }
        rows
    }
}

fn drop_marked<T>(values: &mut Vec<T>, marks: &[bool]) {
    let mut marks = marks.iter();
    values.retain(|_| marks.next() != Some(&true));
}

fn log_version_needed(row: &StoredItem) -> LogVersion {
    match row.sensitive.is_empty() {
        _ if !(row.skus.is_empty()
            && row.typed_attributes.is_empty()
            && row.description.is_empty()) =>
        {
            LogVersion::ATTRIBUTES
        }
        false => LogVersion::NEW_VECTOR_LENGTHS,
        true => LogVersion::FIRST,
    }
}
