//! The terms of schema 1.

use crate::policy::closed_enum::{EnumSet, closed_enum};

closed_enum! {
    /// The basis that the use of stored data needs (`age_rules.basis`), from strict to lax.
    pub(super) FirstBasis, "basis" {
        /// No use is allowed.
        Forbidden = "forbidden",
        /// Use needs a guardian's consent.
        ParentalOptIn = "parental_opt_in",
        /// Use needs consent.
        OptIn = "opt_in",
        /// Use is allowed unless the user objects.
        OptOut = "opt_out",
        /// Use is allowed without asking. The user's switch still works.
        Free = "free",
    }
}
closed_enum! {
    /// The kind of service that sends the request.
    pub(super) FirstService, "service" {
        /// Any other service.
        General = "general",
        /// A social network.
        Social = "social",
        /// A very large online platform.
        VeryLargePlatform = "vlop",
    }
}
closed_enum! {
    /// The allowed use of an event, from strict to lax.
    pub(super) EventClass, "event class" {
        /// The event may not be used.
        None = "none",
        /// The event may feed counters, without a link to the user. They are released only from `k_min` users on.
        Aggregate = "aggregate",
        /// The event may feed the user's profile and the learning of vectors and lists.
        Linked = "linked",
    }
}
closed_enum! {
    /// The age group that a user of unknown age counts as, from strict to lax.
    pub(super) UnknownAge, "unknown_age" {
        /// The user counts as 13 years old.
        Minor = "minor",
        /// The user counts as 18 years old.
        Adult = "adult",
    }
}
closed_enum! {
    /// The basis that the use of sensitive attributes needs, from strict to lax.
    pub(super) SensitiveBasis, "sensitive.basis" {
        /// They are never used.
        Excluded = "excluded",
        /// Use needs explicit consent.
        Explicit = "explicit",
        /// Use is allowed unless the user refuses.
        OptOut = "opt_out",
    }
}
closed_enum! {
    /// The connecting factor: the reason why a pack applies to a request.
    pub(super) ConnectingFactor, "applies" {
        /// The user lives in the jurisdiction.
        Resident = "resident",
        /// The request is made in the jurisdiction.
        Present = "present",
    }
}
closed_enum! {
    /// The legal ground for sending data to another domain.
    pub(super) TransferMechanismKind, "mechanism" {
        /// The destination is recognized as protecting data well enough.
        Adequacy = "adequacy",
        /// Standard contractual clauses.
        StandardClauses = "scc",
        /// The United Kingdom's transfer agreement or addendum.
        UkTransferAgreement = "idta",
        /// Binding corporate rules.
        BindingRules = "binding_rules",
        /// Another contract that binds the receiver.
        Contract = "contract",
        /// A certified receiver.
        Certification = "certification",
        /// The sender stays accountable.
        Accountability = "accountability",
        /// The law sets no condition for these destinations.
        Unrestricted = "unrestricted",
    }
}
closed_enum! {
    /// The information and options that users must get.
    pub(super) Transparency, "transparency" {
        /// A notice of purposes and of the kinds of data used.
        PurposeNotice = "purpose_notice",
        /// The main parameters of the ranking, and their relative weight.
        MainParameters = "main_parameters",
        /// An option that is not based on profiling.
        NonProfiledOption = "non_profiled_option",
        /// A switch that can be reached directly from the slate, and that stays as it was set.
        SwitchInReach = "switch_in_reach",
        /// A notice that recommendation technology is in use.
        RecommendationNotice = "recommendation_notice",
        /// Published rules: principles, sources of data, mechanism, contact.
        PublishedRules = "published_rules",
        /// A notice that profiling functions exist, and how to turn them on.
        ProfilingNotice = "profiling_notice",
        /// The data, reasons and main factors of a decision, on request.
        DecisionExplanation = "decision_explanation",
        /// A summary of the data held and of its receivers, on request.
        DataSummary = "data_summary",
        /// A way to see and delete the tags that make up a profile.
        TagControl = "tag_control",
        /// A display that shows whether an opt-out signal was honored.
        SignalDisplay = "signal_display",
        /// The time for which each kind of data is kept.
        RetentionNotice = "retention_notice",
    }
}
closed_enum! {
    /// The operator's duties towards the authorities.
    pub(super) Oversight, "oversight" {
        /// Records of processing.
        Records = "records",
        /// An assessment of the impact on people.
        ImpactAssessment = "impact_assessment",
        /// An assessment of systemic risks, and their mitigation.
        SystemicRisk = "systemic_risk",
        /// An audit by someone independent, at set intervals.
        IndependentAudit = "independent_audit",
        /// Access for vetted researchers and the regulator.
        ResearcherAccess = "researcher_access",
        /// An officer or function for compliance.
        ComplianceOfficer = "compliance_officer",
        /// A person who reviews a contested decision.
        HumanReview = "human_review",
        /// A risk assessment for children.
        ChildRisk = "child_risk",
        /// Filing of the algorithm with the regulator.
        AlgorithmFiling = "algorithm_filing",
        /// Logs of processing kept apart, for at least a year.
        ProcessingLogs = "processing_logs",
        /// A register of incidents.
        IncidentRegister = "incident_register",
        /// An assessment before data leaves.
        TransferAssessment = "transfer_assessment",
        /// Records of transfers and of disclosures.
        TransferRecords = "transfer_records",
        /// A notice to the regulator before data leaves.
        TransferNotice = "transfer_notice",
        /// Records of destruction.
        DestructionRecords = "destruction_records",
        /// Records of users' requests.
        RequestRecords = "request_records",
        /// A written security program.
        SecurityProgram = "security_programme",
        /// A way to complain, with records of it.
        Complaints = "complaints",
        /// Entry in the regulator's registry.
        Registration = "registration",
    }
}
closed_enum! {
    /// A kind of data that a ranking may read.
    pub(super) FirstSignal, "signal" {
        /// Counts over at least `k_min` users.
        Aggregate = "agg",
        /// Data of this request: the item in view, query, language, approximate place and device class. It is not
        /// stored.
        Context = "ctx",
        /// Behavior in this session, in memory only.
        Session = "ses",
        /// Stored explicit choices: follows, declared interests, ratings, blocks.
        Explicit = "exp",
        /// Stored behavior, and interests inferred from it.
        Behavior = "beh",
        /// Third-party or cross-context data.
        ThirdParty = "xpt",
        /// Sensitive attributes.
        Sensitive = "sen",
    }
}

pub(super) type FirstServiceSet = EnumSet<FirstService>;
pub(super) type FirstSignalSet = EnumSet<FirstSignal>;
