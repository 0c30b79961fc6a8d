//! Checks a sample at the end of a day: that day's events are stored, and expired and erased ones are gone.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_proto::v1;
use http::Method;

use super::RETENTION_DAYS;
use super::server::BACKUP_DAYS;
use super::traffic::{DayTraffic, ShopBackend};
use crate::ChaosError;

/// Returns the violations after the last of `days`.
pub(super) async fn find_violations(
    shop: &ShopBackend,
    days: &[DayTraffic],
) -> Result<Vec<String>, ChaosError> {
    let Some(today) = days.last() else { return Ok(Vec::new()) };
    let find_earlier = |age: u32| days.iter().find(|traffic| traffic.day + age == today.day);
    let mut violations = Vec::new();

    let lost = today.linked_events.len() - count_exported(shop, today).await?;
    if lost > 0 {
        let sampled = today.linked_events.len();
        violations.push(format!("{lost} of {sampled} acknowledged events are in no export"));
    }
    violations.extend(resend_batches(shop, today).await?);

    if let Some(expired) = find_earlier(RETENTION_DAYS) {
        let kept = count_exported(shop, expired).await?;
        if kept > 0 {
            violations.push(format!("{kept} events of day {} have not expired", expired.day));
        }
    }

    for erasure in &today.erasures {
        let export = fetch_export(shop, &erasure.user).await?;
        if !export.events.is_empty() || !export.profile.is_empty() {
            violations.push(format!("the erased user {} has a history", erasure.user));
        }
    }
    // An erasure is done once the backups with its user have expired.
    for erasure in find_earlier(BACKUP_DAYS + 1).iter().flat_map(|traffic| &traffic.erasures) {
        let path = format!("/v1/erasures/{}", erasure.receipt_id);
        let progress: v1::Erasure = shop.call(&erasure.user, Method::GET, &path, None).await?;
        if !progress.done {
            violations.push(format!("the erasure of {} is not done", erasure.user));
        }
    }
    Ok(violations)
}

async fn fetch_export(shop: &ShopBackend, user: &str) -> Result<v1::ExportResponse, ChaosError> {
    shop.call(user, Method::GET, "/v1/me/export", None).await
}

/// Counts the sampled events of a day that are in their users' exports.
async fn count_exported(shop: &ShopBackend, traffic: &DayTraffic) -> Result<usize, ChaosError> {
    let mut ids_by_user: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for event in &traffic.linked_events {
        ids_by_user.entry(&event.user).or_default().insert(&event.id);
    }
    let mut count = 0;
    for (user, ids) in ids_by_user {
        let export = fetch_export(shop, user).await?;
        let exported = export.events.iter().map(|event| event.id.as_str()).collect();
        count += ids.intersection(&exported).count();
    }
    Ok(count)
}

/// Sends the sampled batches again. No export has the events without consent, but each must now be a duplicate.
async fn resend_batches(
    shop: &ShopBackend,
    traffic: &DayTraffic,
) -> Result<Option<String>, ChaosError> {
    let mut duplicates = 0;
    let mut lost = 0;
    for batch in &traffic.batches {
        for answer in shop.send_batch(batch.clone()).await? {
            // The buffer of a busy node takes events without looking them up.
            if !answer.stored.starts_with("buffer@") {
                duplicates += answer.duplicates;
                lost += answer.accepted;
            }
        }
    }
    Ok((lost > 0 || duplicates == 0).then(|| {
        format!("of the events that were sent again, {lost} were new and {duplicates} duplicates")
    }))
}
