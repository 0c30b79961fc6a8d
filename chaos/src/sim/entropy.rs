//! Replaces the system's randomness and clock on the threads of a simulation, so that the same seed gives the same
//! run.
//!
//! Hash maps, the polling order of `select!` and openraft's election timeouts get their randomness from the system.
//! This binary has a symbol `getrandom`, which takes precedence over the one in libc. On a simulation thread it draws
//! from the thread's seed. On other threads it asks the system as usual. `ring` asks through `syscall`, so that symbol
//! is replaced too. The ids and masks of training come that way.
//!
//! The symbol `clock_gettime` always returns the same time on a simulation thread. The product does not need it: it
//! reads its own clock and tokio's, which is paused. But hyper writes the time of day into every answer, and h2
//! forgets streams after a second of real time.

use std::cell::RefCell;

use bailiwick_node_users::crypto::{EntropySource, SealError};
use parking_lot::Mutex;
use rand::{Rng as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

/// The time of day on a simulation thread, in seconds since 1970.
const FIXED_TIME_S: i64 = super::node::BEGIN_MS / 1000;

thread_local! {
    static SEEDED: RefCell<Option<ChaCha8Rng>> = const { RefCell::new(None) };
}

/// Seeds the randomness of this thread. The thread must be new, because it keeps what it drew before.
pub fn seed_thread(seed: u64) {
    SEEDED.with(|seeded| *seeded.borrow_mut() = Some(ChaCha8Rng::seed_from_u64(seed)));
}

/// Fills `bytes` from the thread's seed. Returns false if the thread has none.
fn fill_seeded(bytes: &mut [u8]) -> bool {
    let filled = SEEDED.try_with(|seeded| {
        let mut seeded = seeded.try_borrow_mut().ok()?;
        seeded.as_mut().map(|rng| rng.fill_bytes(bytes))
    });
    matches!(filled, Ok(Some(())))
}

fn is_seeded() -> bool {
    SEEDED.try_with(|seeded| seeded.try_borrow().is_ok_and(|rng| rng.is_some())).unwrap_or(false)
}

#[allow(unsafe_code)] // the only place that replaces functions of libc
mod kernel {
    use std::ffi::{c_int, c_long, c_uint, c_void};
    use std::sync::atomic::{AtomicPtr, Ordering};

    use rustix::time::ClockId;

    /// A system call has at most six arguments. On Linux, a variadic call passes them as this signature does.
    type SystemCall =
        unsafe extern "C" fn(c_long, usize, usize, usize, usize, usize, usize) -> c_long;

    /// Returns libc's own `syscall`. A lock here would call that function.
    fn find_system_call() -> SystemCall {
        static FOUND: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
        if FOUND.load(Ordering::Relaxed).is_null() {
            // SAFETY: the name ends with a zero.
            FOUND.store(
                unsafe { libc::dlsym(libc::RTLD_NEXT, c"syscall".as_ptr()) },
                Ordering::Relaxed,
            );
        }
        // SAFETY: libc has this symbol, and it is that function.
        unsafe { std::mem::transmute::<*mut c_void, SystemCall>(FOUND.load(Ordering::Relaxed)) }
    }

    /// Replaces libc's function of the same name.
    #[unsafe(no_mangle)]
    extern "C" fn syscall(
        number: c_long,
        first: usize,
        second: usize,
        third: usize,
        fourth: usize,
        fifth: usize,
        sixth: usize,
    ) -> c_long {
        if number == libc::SYS_getrandom && second > 0 {
            // SAFETY: the contract of getrandom(2): the caller owns `second` writable bytes at `first`. They are plain
            // bytes, and nothing else borrows them during the call.
            let bytes = unsafe { std::slice::from_raw_parts_mut(first as *mut u8, second) };
            if super::fill_seeded(bytes) {
                return c_long::try_from(second).unwrap_or(c_long::MAX);
            }
        }
        // SAFETY: the replaced function, with the caller's own arguments.
        unsafe { find_system_call()(number, first, second, third, fourth, fifth, sixth) }
    }

    /// Replaces libc's function of the same name, which would not call [`syscall`].
    #[unsafe(no_mangle)]
    extern "C" fn getrandom(buffer: *mut c_void, length: usize, flags: c_uint) -> isize {
        // SAFETY: the system call that the replaced function makes, with the caller's own arguments.
        let got = unsafe { libc::syscall(libc::SYS_getrandom, buffer, length, flags) };
        isize::try_from(got).unwrap_or(-1)
    }

    /// Replaces libc's function of the same name.
    #[unsafe(no_mangle)]
    extern "C" fn clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> c_int {
        let still = clock == libc::CLOCK_REALTIME || clock == libc::CLOCK_MONOTONIC;
        if still && super::is_seeded() {
            // SAFETY: the contract of clock_gettime(2): the caller owns the structure at `time`. It may hold anything
            // before it is written.
            unsafe { time.write(libc::timespec { tv_sec: super::FIXED_TIME_S, tv_nsec: 0 }) };
            return 0;
        }
        // Real clusters run in this program too. They read these clocks often, so without a system call, as libc does.
        if still {
            let id =
                if clock == libc::CLOCK_REALTIME { ClockId::Realtime } else { ClockId::Monotonic };
            let now = rustix::time::clock_gettime(id);
            // SAFETY: as above.
            unsafe { time.write(libc::timespec { tv_sec: now.tv_sec, tv_nsec: now.tv_nsec }) };
            return 0;
        }
        // SAFETY: the system call that the replaced function makes, with the caller's own arguments.
        let done = unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) };
        c_int::try_from(done).unwrap_or(-1)
    }
}

/// The seeded randomness for the keys and nonces of one node.
pub struct SeededEntropy(Mutex<ChaCha8Rng>);

impl SeededEntropy {
    /// Creates a stream of random bytes from a seed.
    pub fn new(seed: u64) -> Self {
        Self(Mutex::new(ChaCha8Rng::seed_from_u64(seed)))
    }
}

impl EntropySource for SeededEntropy {
    fn fill(&self, out: &mut [u8]) -> Result<(), SealError> {
        self.0.lock().fill_bytes(out);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what a new thread draws from the system's generator, from the keys of a hash map, and from `ring`.
    fn drawn(seed: Option<u64>) -> (u64, u64, Option<(String, Vec<u8>)>) {
        let thread = std::thread::spawn(move || {
            if let Some(seed) = seed {
                seed_thread(seed);
            }
            use std::hash::BuildHasher as _;
            let key = bailiwick_auth::generate_server_key(&"eu".parse().unwrap());
            (rand::random(), std::hash::RandomState::new().hash_one(1), key)
        });
        thread.join().unwrap()
    }

    #[test]
    fn a_seeded_thread_draws_what_its_seed_says_and_others_do_not() {
        assert_eq!(drawn(Some(7)), drawn(Some(7)));
        assert_ne!(drawn(Some(7)), drawn(Some(8)));
        let one = drawn(None);
        let other = drawn(None);
        assert!(one.0 != other.0 && one.1 != other.1 && one.2 != other.2);
    }
}
