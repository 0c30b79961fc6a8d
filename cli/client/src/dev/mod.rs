//! The cluster of `bailiwick dev`, as a command sees it in its folder: routers, tokens and made-up staff.

mod layout;
mod router;
mod staff;
mod tokens;

pub use layout::StateLayout;
pub use router::DevRouter;
pub use staff::STAFF_SCOPES;
pub use staff::StaffMember;
pub use tokens::{AUDIENCE, CLIENTS, DevTokenMinter, ISSUER, TokenArgs};
