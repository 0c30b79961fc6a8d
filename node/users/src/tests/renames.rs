//! A person with two spellings of an id is one person in every count.

use bailiwick_core::pinned::LocalDomain;
use bailiwick_core::policy::{AgeBand, PrivacyThresholds};
use bailiwick_learning::ItemNumbering;
use bailiwick_proto::store::MergedRecord;

use super::baskets::read_group;
use super::training::whole_group;
use super::*;
use crate::training::{DomainHistories, TrainingPermission};

const ITEM: &str = "tent";

fn buy(replica: &mut UsersReplica, id: &str) {
    replica.record_at_age(id, AgeBand::Adult, &[test_event("1", ITEM, "purchase")]);
}

/// Returns a replica whose people have bought the item, and were renamed afterwards.
fn rename_buyers(count: u32) -> UsersReplica {
    let mut replica = UsersReplica::new();
    for number in 0..count {
        let former = format!("Anna{number}@x");
        buy(&mut replica, &former);
        let link = MergedRecord {
            account: Some(test_user_key(&former.to_lowercase()).as_bytes().into()),
            is_renamed: true,
            replaces_links: true,
            ..MergedRecord::default()
        };
        let command = replica.builder.record_merge(
            &replica.reader(),
            &test_user_key(&former),
            link,
            NOW.into(),
        );
        replica.apply(command.unwrap()).unwrap();
    }
    replica
}

/// Returns the number of histories, and the item's released number of users with its weight.
fn release_item(replica: &UsersReplica, is_sensitive: bool) -> (usize, Option<(u32, f64)>) {
    let numbering = ItemNumbering::new(vec![ITEM.parse().unwrap()]);
    let histories = DomainHistories::read_group(
        whole_group(&replica.reader(), &replica.cipher),
        &LocalDomain::from_certificate("eu".parse().unwrap()),
        &numbering,
        &|_| TrainingPermission::Granted,
        &|_, _| true,
        None,
    );
    let mut users = histories.unwrap().into_users(None);
    let catalog = [ListedItem {
        id: ITEM.parse().unwrap(),
        date: None,
        kind: None,
        language: None,
        is_sensitive,
    }];
    let release = CountRelease::new(
        &catalog,
        &numbering,
        &[read_group(replica)],
        &mut users,
        PrivacyThresholds::default(),
    );
    let lists = release.build_lists(&[], &[]).unwrap();
    (users.len(), lists.popular.find(0).map(|item| (item.users, item.weight)))
}

#[test]
fn renamed_buyers_count_once_whether_or_not_they_buy_again() {
    for (count, is_sensitive, is_released) in
        [(4, false, false), (5, false, true), (19, true, false), (20, true, true)]
    {
        let mut plain = UsersReplica::new();
        for number in 0..count {
            buy(&mut plain, &number.to_string());
        }
        let expected = release_item(&plain, is_sensitive);
        assert_eq!(expected.1.is_some(), is_released, "{count}");

        let mut renamed = rename_buyers(count);
        assert_eq!(release_item(&renamed, is_sensitive), expected, "{count}");
        for number in 0..count {
            buy(&mut renamed, &format!("anna{number}@x"));
        }
        assert_eq!(release_item(&renamed, is_sensitive), expected, "{count} again");
    }
}
