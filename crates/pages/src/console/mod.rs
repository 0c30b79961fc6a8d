//! The console for staff, and the public page of the law.
//!
//! The pages only show. A form with `data-sign` names an action; the browser's script builds the statement and signs it.

mod audit;
mod change;
mod cluster;
mod desk;
pub mod diagnosis;
mod entrance;
mod frame;
mod law;
mod overview;
mod parts;
mod products;
mod regions;
mod report;
mod server_keys;
mod shop_form;
mod tabs;
#[cfg(test)]
mod tests;
mod text;
pub mod upload;
mod view;

pub use audit::{render_audit, render_audit_file};
pub use change::draft::render_draft;
pub use change::drafts::render_drafts;
pub use change::editor::{find_entry_problem, render_check, render_editor, render_first_editor};
pub use change::effect::{describe_expiring, render_effect};
pub use change::keys::render_keys;
pub use change::log::render_log;
pub use change::outline::{edit_pack, render_outline};
pub use change::rule_form::render_new_rule;
pub use change::suspensions::render_suspensions;
pub use cluster::render_cluster;
pub use desk::{describe_user, render_desk, render_user};
pub use entrance::{render_invitation, render_login, render_staff_choice};
pub use law::pack::render_pack;
pub use law::places::render_places;
pub use law::public::{render_public_draft, render_public_law, render_public_pack};
pub use law::trial::render_trial;
pub use overview::{
    LIST_TIME_BOUNDS_MS, ListTraffic, OverviewPart, OverviewParts, render_overview,
};
pub use products::render_products;
pub use regions::{LayoutReview, RegionSummary, review_layout};
pub use report::quality::render_quality;
pub use report::render_report;
pub use server_keys::render_server_keys;
pub use shop_form::render_shop_form;
pub use text::{format_time, reveal_controls};
pub use view::{LawView, PageQuery, StaffLogin, StaffView, find_base_version};
