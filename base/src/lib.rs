//! The services of the operating system that every process needs: tasks, time, signals, settings and durable files.

pub mod backoff;
pub mod clock;
pub mod config_file;
pub mod durable;
pub mod marker_watch;
pub mod secret;
pub mod signal;
pub mod stagger;
pub mod supervisor;

pub use supervisor::TaskSupervisor;
