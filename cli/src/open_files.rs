//! The limit of open files. A macOS shell allows 256, and a development cluster of nine nodes needs more.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The highest limit that is asked for. It is the default ceiling of Linux.
const OPEN_FILES_MAX: u64 = 1 << 20;

/// Raises the soft limit toward the hard one. Child processes inherit it.
pub(crate) fn raise_limit() {
    raise_limit_with(getrlimit(Resource::Nofile), |raised| {
        setrlimit(Resource::Nofile, raised).is_ok()
    });
}

/// macOS may report no hard limit, and still refuse more than `kern.maxfilesperproc`. So a refused limit is halved.
fn raise_limit_with(limit: Rlimit, mut try_set: impl FnMut(Rlimit) -> bool) {
    let Some(current) = limit.current else { return };
    let mut wanted = limit.maximum.unwrap_or(u64::MAX).min(OPEN_FILES_MAX);
    while wanted > current && !try_set(Rlimit { current: Some(wanted), maximum: limit.maximum }) {
        wanted /= 2;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the new soft limit under a kernel that allows 10,240 files.
    fn raise_from(current: u64, maximum: Option<u64>) -> Option<u64> {
        let mut soft = Some(current);
        raise_limit_with(Rlimit { current: soft, maximum }, |raised| {
            assert_eq!(raised.maximum, maximum);
            let is_allowed = raised.current.unwrap() <= 10_240;
            if is_allowed {
                soft = raised.current;
            }
            is_allowed
        });
        soft
    }

    #[test]
    fn the_limit_rises_within_what_the_kernel_allows_and_never_falls() {
        assert_eq!(raise_from(256, Some(5000)), Some(5000));
        assert_eq!(raise_from(256, None), Some(8192));
        assert_eq!(raise_from(10_000, None), Some(10_000));
    }
}
