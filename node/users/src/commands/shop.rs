//! Replaces the domain's shop. Only the domain's own nodes hold this group, so no other domain can change it.

use bailiwick_core::hash::sha256_of;
use bailiwick_proto::store::ShopRow;
use bailiwick_proto::v1;
use prost::Message as _;

use crate::rows::command_batch::CommandBatch;
use crate::rows::outcome::{ApplyError, CommandOutcome};
use crate::rows::schema::{FORMAT, UsersRowKind};

pub(super) fn replace_shop(
    batch: &mut CommandBatch<'_, '_>,
    shop: &v1::Shop,
) -> Result<CommandOutcome, ApplyError> {
    let sha256 = sha256_of(&shop.encode_to_vec());
    let to_row = |part| ShopRow { format: FORMAT, part: Some(part), sha256: sha256.to_vec() };
    batch.delete_prefix(&UsersRowKind::Shop.prefix());
    batch.put_plain(UsersRowKind::Shop.prefix(), &to_row(shop.select_languages(&|_| false)))?;
    for (language, texts) in &shop.texts {
        let mut part = v1::Shop::default();
        part.texts.insert(language.clone(), texts.clone());
        batch.put_plain(UsersRowKind::Shop.named_key(language), &to_row(part))?;
    }
    Ok(CommandOutcome::default())
}
