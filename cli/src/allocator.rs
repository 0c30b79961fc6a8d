//! The memory allocator of the program: mimalloc.
#![expect(unsafe_code, reason = "mimalloc's options can only be set through its C interface")]

use std::ffi::c_long;

use libmimalloc_sys::{mi_option_purge_delay, mi_option_set_default};
use mimalloc::MiMalloc;

/// The system's allocator unmaps the large blocks of every training round, which stops all threads each time.
/// mimalloc keeps them for the next round. `docs/design/learning.md` has the measurements.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// The milliseconds after which mimalloc returns free memory to the system. Its default of one second holds much more
/// memory while a large catalog is trained, and saves little time. `docs/design/learning.md` has the figures.
const PURGE_DELAY_MS: c_long = 10;

/// Returns free memory to the system early. `MIMALLOC_PURGE_DELAY` overrides the delay.
pub(crate) fn configure_purge() {
    // SAFETY: the call sets a number that mimalloc reads, and no other thread runs yet.
    unsafe { mi_option_set_default(mi_option_purge_delay, PURGE_DELAY_MS) };
}
