//! The pure core of Bailiwick: it takes values and returns values.
//!
//! The core does no IO and reads no clock and no random source. Time, seeds and topology are arguments. So the router
//! and the node decide the same way, and a decision can be replayed from a log.
//!
//! | module | job |
//! |---|---|
//! | `policy` | `decide` has the steps of a decision, and `signal` the signals and variants. `limits` has a pack's defaults |
//! | `policy::file` | reads and writes a pack; `schema` says what each field means |
//! | `policy::set` | all packs together: the law of a request, their dates, their faults, and suspensions |
//! | `policy::cases` | tables of cases, and the proof of a guarantee over all requests |
//! | `policy::wording` | English for rules, decisions and reason codes |
//! | `ranking` | `pipeline` runs the stages. `filter` drops items, also sold-out ones. `blend` weighs, `slate` chooses |
//! | `report` | the arithmetic of reports: counts, the floor under each cell, the lift and the shares of an A/B test, the debts to creators |
//! | `routing`, `placement` | the domains that may answer a request; the nodes that may be members of a group |
//! | `distance` | the time that a call across a border gets for its way |
//! | `pinned` | the type of values that may not leave their domain |
//! | `places`, `place_code` | countries and regions in free text, and the spellings of a place |
//! | `spelling` | the spellings of one user id, which an import may link |
//! | `ids`, `limits`, `error_kind` | checked ids, the bounds that crates share, and the nine kinds of errors |
//! | `math`, `simd`, `rng` | arithmetic and random numbers with the same bits on every processor |

pub mod circles;
pub mod distance;
pub mod error_kind;
pub mod hash;
pub mod ids;
pub mod limits;
pub mod math;
pub mod pinned;
mod place_code;
pub mod placement;
pub mod places;
pub mod policy;
pub mod ranking;
pub mod report;
pub mod rng;
pub mod routing;
pub mod simd;
pub mod spelling;
mod statistics;
pub mod time;
