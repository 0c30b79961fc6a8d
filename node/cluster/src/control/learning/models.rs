//! The models of one domain: the active one, those before it, and one that waits for a person.

use bailiwick_proto::store::{ModelManifest, Models};

use super::ChangeResult;

/// The number of earlier models that are kept besides the served one.
const PREVIOUS_MODELS_MAX: usize = 2;

/// Lists all models whose files the domain keeps.
pub fn list_manifests(models: &Models) -> impl Iterator<Item = &ModelManifest> {
    models.active.iter().chain(&models.waiting).chain(&models.before)
}

pub(super) fn activate_model(models: &mut Models, manifest: ModelManifest) {
    models.before.extend(models.active.take());
    models.before.retain(|model| model.sha256 != manifest.sha256);
    let surplus = models.before.len().saturating_sub(PREVIOUS_MODELS_MAX);
    models.before.drain(..surplus);
    models.active = Some(manifest);
    models.waiting = None;
    models.notice.clear();
}

/// Serves the previous model again.
pub(super) fn roll_back_model(models: &mut Models, from: &[u8]) -> ChangeResult {
    if models.active.as_ref().is_none_or(|model| model.sha256 != from) {
        return Err("another model is served by now".into());
    }
    models.active = Some(models.before.pop().ok_or("there is no model before this one")?);
    Ok(())
}

/// Removes a model. If it is active, the one before takes its place.
pub fn remove_model(models: &mut Models, sha256: &[u8]) {
    models.before.retain(|model| model.sha256 != sha256);
    models.waiting.take_if(|model| model.sha256 == sha256);
    if models.active.take_if(|model| model.sha256 == sha256).is_some() {
        models.active = models.before.pop();
    }
}
