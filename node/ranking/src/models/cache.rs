//! One copy of each model for all nodes of a process, as in a trial cluster. Models never change, so nodes can share
//! them.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::ServedModel;

static SHARED_MODELS: Mutex<BTreeMap<Vec<u8>, Weak<ServedModel>>> = Mutex::new(BTreeMap::new());

/// Loads the model with this hash. `take` gets the copy that another node of this process has, or `None`, and returns
/// the model. Only one model is loaded at a time, since loading needs more memory than the model. So this may block
/// for that long.
///
/// # Errors
/// The errors of `take`.
pub fn load_shared_model<E>(
    sha256: &[u8],
    take: impl FnOnce(Option<Arc<ServedModel>>) -> Result<Option<Arc<ServedModel>>, E>,
) -> Result<Option<Arc<ServedModel>>, E> {
    let mut shared = SHARED_MODELS.lock();
    let taken = take(shared.get(sha256).and_then(Weak::upgrade))?;
    shared.retain(|_, model| model.strong_count() > 0);
    shared.extend(taken.iter().map(|model| (sha256.to_vec(), Arc::downgrade(model))));
    Ok(taken)
}
