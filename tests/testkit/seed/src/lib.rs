//! The seed from which tests draw keys, ids and the cases of properties. The product does not contain this crate.

pub mod properties;

use std::cell::Cell;
use std::sync::LazyLock;
use std::{env, panic};

use parking_lot::Mutex;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

const SEED_VARIABLE: &str = "BAILIWICK_TESTS_SEED";
const DEFAULT_SEED: u64 = 1;

/// The seed of this process. No failure before its first use can depend on it, so only later ones print it.
static SEED: LazyLock<u64> = LazyLock::new(|| {
    let seed = read_seed();
    print_seed_on_panic(seed);
    seed
});

// Each test has a thread of its own. So it draws the same, whichever tests run before it or beside it.
thread_local! {
    static STREAM_COUNT: Cell<u64> = const { Cell::new(0) };
    static HAS_PRINTED_SEED: Cell<bool> = const { Cell::new(false) };
}

#[allow(clippy::panic)] // a mistyped seed must not pass as the default
fn read_seed() -> u64 {
    let Some(text) = env::var_os(SEED_VARIABLE) else { return DEFAULT_SEED };
    let seed = text.to_str().and_then(|text| text.parse().ok());
    seed.unwrap_or_else(|| panic!("{SEED_VARIABLE} is {text:?}; give a whole number, such as 7"))
}

fn print_seed_on_panic(seed: u64) {
    let print_panic = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        print_panic(info);
        // A property panics many times while its case shrinks.
        if !HAS_PRINTED_SEED.replace(true) {
            eprintln!("the seed is {seed}: run the test again with {SEED_VARIABLE}={seed}");
        }
    }));
}

/// A stream of bytes that follows from the seed. It stands in for the system's randomness.
#[derive(Debug)]
pub struct SeededBytes(Mutex<ChaCha8Rng>);

impl SeededBytes {
    /// Returns the next stream of the test on this thread. It is unrelated to the earlier ones.
    pub fn next_stream() -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(*SEED);
        rng.set_stream(STREAM_COUNT.replace(STREAM_COUNT.get() + 1));
        Self(Mutex::new(rng))
    }

    /// Fills `out` with the next bytes.
    pub fn fill_bytes(&self, out: &mut [u8]) {
        self.0.lock().fill_bytes(out);
    }
}

/// Draws the next key of the test on this thread.
pub fn draw_key() -> [u8; 32] {
    let mut key = [0; 32];
    SeededBytes::next_stream().fill_bytes(&mut key);
    key
}

#[cfg(test)]
mod tests;
