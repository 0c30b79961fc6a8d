//! A problem of a node, and its severity.

/// The severity of a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Severity {
    /// The node is not ready.
    Blocking,
    /// The node works, but the operator should act.
    Warning,
}

/// Something that is wrong with a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeProblem {
    /// The kind of problem. It stays the same while the numbers in the text change.
    pub topic: &'static str,
    /// The problem and its remedy.
    pub text: String,
    pub severity: Severity,
}

impl NodeProblem {
    /// Returns whether the lack of a quorum can cause this problem.
    pub(crate) fn is_symptom(&self) -> bool {
        matches!(
            self.topic,
            "peers"
                | "groups"
                | "registry"
                | "packs"
                | "lease"
                | "cut"
                | "backup"
                | "rewrite"
                | "outbox"
        )
    }

    /// Returns whether this problem tells of users. No other domain may learn of it.
    pub(crate) fn is_about_users(&self) -> bool {
        matches!(self.topic, "requests" | "erasures" | "outbox" | "rows" | "public value")
    }

    pub(crate) fn blocking(topic: &'static str, text: impl Into<String>) -> Self {
        Self { topic, text: text.into(), severity: Severity::Blocking }
    }

    pub(crate) fn warning(topic: &'static str, text: impl Into<String>) -> Self {
        Self { topic, text: text.into(), severity: Severity::Warning }
    }
}
