//! Pinned data: values that may not leave their home domain.

use std::fmt;

use crate::ids::DomainId;

/// An attempt to send or read a pinned value outside its home domain.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("data pinned to {home} may not go to {destination}")]
pub struct PinnedError {
    /// The domain that the value is pinned to.
    pub home: DomainId,
    /// The domain where the value was to be sent or read.
    pub destination: DomainId,
}

/// A value that may not leave its `home` domain. It has no `Serialize`, `Clone` or `Deref`, and its `Debug` is
/// redacted.
///
/// Reading the value takes a [`LocalDomain`], the proof of the domain that this process runs in. The value leaves the
/// process only as [`Cleared`].
///
/// ```
/// use bailiwick_core::ids::DomainId;
/// use bailiwick_core::pinned::{PeerDomain, Pinned, clear_for_peer};
/// let eu = DomainId::new("eu").unwrap();
/// let value = Pinned::new(eu.clone(), vec![1_u8]);
/// assert!(clear_for_peer(&value, &PeerDomain::new(eu)).is_ok());
/// assert!(clear_for_peer(&value, &PeerDomain::new(DomainId::new("us").unwrap())).is_err());
/// assert!(format!("{value:?}").contains("redacted"));
/// ```
/// It can't be serialized:
/// ```compile_fail,E0277
/// use bailiwick_core::{ids::DomainId, pinned::Pinned};
/// fn ship<T: serde::Serialize>(_: &T) {}
/// ship(&Pinned::new(DomainId::new("eu").unwrap(), 1_u8));
/// ```
/// It can't be copied either. The same code with a plain value, below it, compiles:
/// ```compile_fail,E0599
/// use bailiwick_core::{ids::DomainId, pinned::Pinned};
/// let value = Pinned::new(DomainId::new("eu").unwrap(), 1_u8);
/// let _second = value.clone();
/// ```
/// ```
/// let value = 1_u8;
/// let _second = value.clone();
/// ```
/// A closure that captures variables could carry the value out, so `map` takes a `fn` pointer:
/// ```compile_fail,E0308
/// use bailiwick_core::{ids::DomainId, pinned::Pinned};
/// let mut leak = None;
/// let value = Pinned::new(DomainId::new("eu").unwrap(), 7_u8);
/// let _ = value.map(|v| { leak = Some(v); v });
/// ```
/// ```
/// use bailiwick_core::{ids::DomainId, pinned::Pinned};
/// let value = Pinned::new(DomainId::new("eu").unwrap(), 7_u8);
/// let _ = value.map(|v| v + 1);
/// ```
pub struct Pinned<T> {
    home: DomainId,
    value: T,
}

impl<T> Pinned<T> {
    /// Pins `value` to `home`.
    pub fn new(home: DomainId, value: T) -> Self {
        Self { home, value }
    }

    /// Returns the domain that the value is pinned to.
    pub fn home(&self) -> &DomainId {
        &self.home
    }

    /// Replaces the value with a result computed from it. The result stays pinned to the same domain.
    pub fn map<U>(self, compute: fn(T) -> U) -> Pinned<U> {
        Pinned { home: self.home, value: compute(self.value) }
    }

    /// Joins two values that have the same home.
    ///
    /// # Errors
    /// [`PinnedError`] if their homes differ.
    pub fn zip<U>(self, other: Pinned<U>) -> Result<Pinned<(T, U)>, PinnedError> {
        if self.home == other.home {
            Ok(Pinned { home: self.home, value: (self.value, other.value) })
        } else {
            Err(PinnedError { home: self.home, destination: other.home })
        }
    }

    /// Returns a reference to the value, if this process runs in its home domain.
    ///
    /// # Errors
    /// [`PinnedError`] if `local` is another domain.
    pub fn get_local(&self, local: &LocalDomain) -> Result<&T, PinnedError> {
        local.check_home(&self.home).map(|()| &self.value)
    }

    /// Takes the value out, if this process runs in its home domain.
    ///
    /// # Errors
    /// [`PinnedError`] if `local` is another domain.
    pub fn into_local(self, local: &LocalDomain) -> Result<T, PinnedError> {
        local.check_home(&self.home)?;
        Ok(self.value)
    }
}

impl<T> fmt::Debug for Pinned<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Pinned({}, [redacted])", self.home)
    }
}

/// The domain that this process runs in, as its certificate states it. It is made once, at the start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalDomain {
    domain: DomainId,
}

impl LocalDomain {
    /// Returns the domain of a process whose *certificate* names `domain`. Never pass text from the configuration.
    pub fn from_certificate(domain: DomainId) -> Self {
        Self { domain }
    }

    pub fn domain(&self) -> &DomainId {
        &self.domain
    }

    fn check_home(&self, home: &DomainId) -> Result<(), PinnedError> {
        if *home == self.domain {
            Ok(())
        } else {
            Err(PinnedError { home: home.clone(), destination: self.domain.clone() })
        }
    }
}

/// The domain of a peer that a value is to be sent to, as the peer's certificate states it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerDomain {
    domain: DomainId,
}

impl PeerDomain {
    /// Returns the domain of a peer in `domain`.
    pub fn new(domain: DomainId) -> Self {
        Self { domain }
    }
}

/// The proof that a pinned value may go to one destination. Only [`clear_for_peer`] creates it.
///
/// ```compile_fail,E0423
/// use bailiwick_core::{ids::DomainId, pinned::{Cleared, Pinned}};
/// let value = Pinned::new(DomainId::new("eu").unwrap(), 1_u8);
/// let _ = Cleared(&value);
/// ```
#[derive(Debug)]
pub struct Cleared<'a, T>(&'a Pinned<T>);

impl<'a, T> Cleared<'a, T> {
    /// Returns the value, for the encoder of a link inside the home domain.
    pub fn value(&self) -> &'a T {
        &self.0.value
    }

    /// Returns the domain that the value may go to.
    pub fn home(&self) -> &'a DomainId {
        &self.0.home
    }
}

/// Returns the proof that `value` may go to `destination`.
///
/// # Errors
/// [`PinnedError`] if the destination is not the value's home.
pub fn clear_for_peer<'a, T>(
    value: &'a Pinned<T>,
    destination: &PeerDomain,
) -> Result<Cleared<'a, T>, PinnedError> {
    if value.home == destination.domain {
        Ok(Cleared(value))
    } else {
        Err(PinnedError { home: value.home.clone(), destination: destination.domain.clone() })
    }
}
