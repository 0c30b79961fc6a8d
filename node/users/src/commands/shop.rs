//! Replaces the domain's shop. Only the domain's own nodes hold this group, so no other domain can change it.

use std::collections::BTreeSet;

use bailiwick_core::hash::sha256_of;
use bailiwick_proto::store::ShopRecord;
use bailiwick_proto::v1;
use prost::Message as _;

use crate::records::command_batch::CommandBatch;
use crate::records::outcome::{ApplyError, CommandOutcome, skip_damaged};
use crate::records::record_cipher::decode_record;
use crate::records::schema::{FORMAT, UsersRecordKind, shop_history_key};

/// The history keeps this many changes.
const CHANGES_MAX: usize = 20;

/// The command's `history` has the time and the author of this change, from log version 15 on.
pub(super) fn replace_shop(
    batch: &mut CommandBatch<'_, '_>,
    shop: &v1::Shop,
) -> Result<CommandOutcome, ApplyError> {
    let mut shop = shop.clone();
    let change = shop.history.take().and_then(|mut history| history.changes.pop());
    let history = change.map(|change| extend_history(batch, &shop, change)).transpose()?;
    let sha256 = sha256_of(&shop.encode_to_vec());
    let to_record = |part| ShopRecord { format: FORMAT, part: Some(part), sha256: sha256.to_vec() };
    batch.delete_prefix(&UsersRecordKind::Shop.prefix());
    batch
        .put_plain(UsersRecordKind::Shop.prefix(), &to_record(shop.select_languages(&|_| false)))?;
    for (language, texts) in &shop.texts {
        let mut part = v1::Shop::default();
        part.texts.insert(language.clone(), texts.clone());
        batch.put_plain(UsersRecordKind::Shop.named_key(language), &to_record(part))?;
    }
    if history.is_some() {
        batch.put_plain(
            shop_history_key(),
            &to_record(v1::Shop { history, ..Default::default() }),
        )?;
    }
    Ok(CommandOutcome::default())
}

/// Puts a change before the stored ones, unless it leaves the shop as it is.
fn extend_history(
    batch: &CommandBatch<'_, '_>,
    new: &v1::Shop,
    mut change: v1::ShopChange,
) -> Result<v1::ShopHistory, ApplyError> {
    let first = skip_damaged(batch.get_plain::<ShopRecord>(&UsersRecordKind::Shop.prefix()))?;
    let mut old = first.flatten().and_then(|row| row.part).unwrap_or_default();
    let mut history = v1::ShopHistory::default();
    for row in batch.stored_records(&UsersRecordKind::Shop.prefix()) {
        // A new shop also mends a damaged one.
        let Ok(ShopRecord { part: Some(part), .. }) = decode_record(&row.value) else { continue };
        old.texts.extend(part.texts);
        history.changes.extend(part.history.unwrap_or_default().changes);
    }
    change.fields.extend(list_changed_fields(&old, new));
    if !change.fields.is_empty() {
        history.changes.insert(0, change);
        history.changes.truncate(CHANGES_MAX);
    }
    Ok(history)
}

fn list_changed_fields(old: &v1::Shop, new: &v1::Shop) -> Vec<String> {
    let mut fields = Vec::new();
    for (field, is_same) in [
        ("name", old.name == new.name),
        ("logo", old.logo == new.logo),
        ("link", old.link == new.link),
        ("privacy_notice", old.privacy_notice == new.privacy_notice),
        ("contact", old.contact == new.contact),
        ("authority", old.authority == new.authority),
    ] {
        if !is_same {
            fields.push(field.to_owned());
        }
    }
    let languages: BTreeSet<_> = old.texts.keys().chain(new.texts.keys()).collect();
    for language in languages {
        if old.texts.get(language) != new.texts.get(language) {
            fields.push(format!("texts.{language}"));
        }
    }
    fields
}
