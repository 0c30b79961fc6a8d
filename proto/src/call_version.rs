//! The versions of calls from routers to nodes.
//!
//! A node skips the fields and claims that it does not know. If such a field restricts a call, an older node would do
//! more than it may. So such a call goes to a path with a version, for example `/v2/bailiwick.v1.Events/Record`. An
//! older node has no such path: it reads nothing, and the router asks the next node. This needs no list of releases,
//! which a restart could outdate.

/// The version that a node must know to take a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CallVersion(u32);

impl CallVersion {
    /// The calls of release 0.1.
    pub const FIRST: Self = Self(1);
    /// A guardian's token states the child's age, and a rollback names the model to leave.
    pub const SECOND: Self = Self(2);
    /// A list has a purpose, an age can be a guess, and an item can be sensitive.
    pub const THIRD: Self = Self(3);
    /// A training run stays inside its circle.
    pub const FOURTH: Self = Self(4);
    /// A request names its row, attributes, candidates and page, and an item has SKUs and typed attributes.
    pub const FIFTH: Self = Self(5);
    /// A row has an experiment.
    pub const SIXTH: Self = Self(6);
    /// An imported event has a former identity.
    pub const SEVENTH: Self = Self(7);
    /// A change of consent switches a purpose, a row has goals, a list has distinct values, and an item has a series.
    pub const EIGHTH: Self = Self(8);
    /// The release for a move names another id, events come in a batch, a row has `infer_language`, a goal or `ask`,
    /// an item has former ids, and an imported line has switches.
    pub const NINTH: Self = Self(9);
    /// A caller has other locations, an item can be hidden, and an import keeps new attributes private.
    pub const TENTH: Self = Self(10);
    /// The newest version that this release knows.
    pub const NEWEST: Self = Self::TENTH;

    /// Returns the path under which only nodes of this version or a later one serve a method.
    #[must_use]
    pub fn prefix_path(self, path: &str) -> String {
        match self {
            Self::FIRST => path.to_owned(),
            Self(version) => format!("/v{version}{path}"),
        }
    }

    /// Returns the method's own path, if `path` begins with a version that this release knows.
    #[must_use]
    pub fn strip_known_prefix(path: &str) -> Option<&str> {
        let rest = path.strip_prefix("/v")?;
        let (version, method) = rest.split_at(rest.find('/')?);
        (Self(version.parse().ok()?) <= Self::NEWEST).then_some(method)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_paths_of_known_versions_lead_to_a_method() {
        let path = "/bailiwick.v1.Events/Record";
        assert_eq!(CallVersion::FIRST.prefix_path(path), path);
        let known = CallVersion::NEWEST.prefix_path(path);
        assert_eq!(CallVersion::strip_known_prefix(&known), Some(path));
        let later = CallVersion(CallVersion::NEWEST.0 + 1).prefix_path(path);
        assert_eq!(CallVersion::strip_known_prefix(&later), None);
    }
}
