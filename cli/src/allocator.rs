//! The memory allocator of the program: mimalloc.
#![expect(unsafe_code, reason = "mimalloc's options can only be set through its C interface")]

use std::ffi::c_long;
use std::time::Duration;

use libmimalloc_sys::{
    mi_arenas_purge, mi_option_arena_purge_min_size, mi_option_purge_delay, mi_option_set_default,
};
use mimalloc::MiMalloc;

/// The system's allocator unmaps the large blocks of every training round, which stops all threads each time.
/// mimalloc keeps them for the next round. `docs/design/learning.md` has the measurements.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// The milliseconds after which mimalloc returns free memory to the system. Its default of one second holds much more
/// memory while a large catalog is trained, and saves little time. `docs/design/learning.md` has the figures.
const PURGE_DELAY_MS: c_long = 10;

/// The smallest range that is returned, in KiB. By default it is a whole huge page, which a single item keeps in use.
const PURGE_KIB_MIN: c_long = 64;
const PURGE_INTERVAL: Duration = Duration::from_secs(1);

/// Returns free memory to the system early. `MIMALLOC_PURGE_DELAY` overrides the delay.
pub(crate) fn configure_purge() {
    // SAFETY: the calls set numbers that mimalloc reads, and no other thread runs yet.
    unsafe {
        mi_option_set_default(mi_option_purge_delay, PURGE_DELAY_MS);
        mi_option_set_default(mi_option_arena_purge_min_size, PURGE_KIB_MIN);
    }
}

/// Returns all free memory once a second. mimalloc does that only while it is busy, so after a large build a quiet
/// node would keep hundreds of megabytes.
pub(crate) async fn purge_regularly() {
    loop {
        tokio::time::sleep(PURGE_INTERVAL).await;
        // SAFETY: any thread may call it at any time.
        let _ = tokio::task::spawn_blocking(|| unsafe { mi_arenas_purge() }).await;
    }
}
