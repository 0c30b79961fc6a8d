//! Keeps a file's attributes from visitors, unless they are meant for them.
//!
//! INVARIANT: no value is sent before the cluster has said who sees its attribute.

use std::collections::BTreeSet;

use bailiwick_import::ItemFile;
use bailiwick_proto::v1;
use bailiwick_proto::validate::{has_attribute_name, normalize_text};

use super::args::ItemArgs;
use super::error::ImportError;
use super::retrying_client::RetryingClient;

/// The attributes to which a file gives values.
#[derive(Default)]
pub(super) struct FileAttributes {
    /// The names that are meant for visitors.
    shown: BTreeSet<String>,
    /// The other names.
    unmarked: BTreeSet<String>,
    /// Those of the other names that are private in the catalog.
    private: BTreeSet<String>,
    /// Those that it has in public.
    public: BTreeSet<String>,
}

fn describe_names<'a>(
    start: &str,
    names: impl IntoIterator<Item = &'a String>,
    advice: &str,
) -> Option<String> {
    let names: Vec<_> = names.into_iter().map(String::as_str).collect();
    (!names.is_empty()).then(|| format!("{start}: {}. {advice}", names.join(", ")))
}

impl FileAttributes {
    pub(super) fn add_item(
        &mut self,
        patch: &v1::PatchItemRequest,
        file: &ItemFile,
        flags: &ItemArgs,
    ) {
        let of_skus = patch.sku_details.values().flat_map(|sku| &sku.attributes);
        let attributes = patch.attributes.iter().chain(of_skus);
        for (name, _) in attributes.filter(|(_, value)| value.borrowed().is_some()) {
            let name = normalize_text(name.clone());
            if file.is_shown(&name) || has_attribute_name(&flags.public, &name) {
                self.shown.insert(name);
            } else {
                self.unmarked.insert(name);
            }
        }
    }

    /// Makes the unmarked attributes private that are new to the catalog: all of them, or none.
    pub(super) async fn protect_new(&mut self, router: &RetryingClient) -> Result<(), ImportError> {
        if self.unmarked.is_empty() {
            return Ok(());
        }
        let private_if_new = self.unmarked.iter().cloned().collect();
        let request = v1::ChangeAttributesRequest { private_if_new, publish: Vec::new() };
        let names = router.change_attributes(&request).await;
        let names = names.map_err(|error| ImportError::Unprotected(Box::new(error)))?;
        for name in &self.unmarked {
            if has_attribute_name(&names.private_attributes, name) {
                self.private.insert(name.clone());
            } else if has_attribute_name(&names.public_attributes, name) {
                self.public.insert(name.clone());
            }
        }
        Ok(())
    }

    /// Drops the values of attributes that can't be private, or that the file got after it was checked.
    pub(super) fn drop_unprotected(&self, patch: &mut v1::PatchItemRequest) {
        let of_skus = patch.sku_details.values_mut().map(|sku| &mut sku.attributes);
        for attributes in of_skus.chain([&mut patch.attributes]) {
            attributes.retain(|name, value| {
                value.borrowed().is_none() || self.is_settled(&normalize_text(name.clone()))
            });
        }
    }

    fn is_settled(&self, name: &str) -> bool {
        self.shown.contains(name) || self.private.contains(name) || self.public.contains(name)
    }

    /// Returns the sentences that tell who sees which attribute. A dry run does not know the catalog.
    pub(super) fn to_notes(&self, flags: &ItemArgs) -> Vec<String> {
        let advice = "To show one to visitors, name it with --public.";
        let absent = flags.public.iter().filter(|name| !has_attribute_name(&self.shown, name));
        let mut notes = vec![describe_names(
            "These names of --public are no attributes of the file",
            absent,
            "To keep a column as one, name it with --attribute.",
        )];
        if flags.common.dry_run {
            let start = "These attributes will be private, unless the catalog has them in public";
            notes.push(describe_names(start, &self.unmarked, advice));
        } else {
            notes.extend([
                describe_names("These attributes are private", &self.private, advice),
                describe_names(
                    "These attributes stay public, as the catalog had them",
                    &self.public,
                    "The console's page Shop can make them private.",
                ),
                describe_names(
                    "These attributes are left out, because the name of a field can't be private",
                    self.unmarked.iter().filter(|name| !self.is_settled(name)),
                    advice,
                ),
            ]);
        }
        notes.into_iter().flatten().collect()
    }
}

/// Publishes the attributes that `--public` names. This is an import's last step, so one that stops publishes none.
pub(super) async fn publish_attributes(
    router: &RetryingClient,
    flags: &ItemArgs,
) -> Result<(), ImportError> {
    if !flags.public.is_empty() {
        let request = v1::ChangeAttributesRequest {
            private_if_new: Vec::new(),
            publish: flags.public.clone(),
        };
        router.change_attributes(&request).await?;
    }
    Ok(())
}
