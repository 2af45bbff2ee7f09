//! Starts a server from its configuration.

pub mod backup;
mod boot;
mod bootstrap_file;
mod catch_up;
mod files;
mod find;
mod first;
mod given;
mod join;
pub mod key;
mod log;
mod members_file;
pub mod messages;
mod modes;
pub mod notify;
pub mod progress;
mod room;
mod root;
mod rotation;
mod security;
mod server;
pub mod settings;
pub mod shell;
mod web;

pub use boot::check_data;
pub use first::OtherClusterError;
pub use given::{GivenFileError, reload_certificates};
pub use join::{JoinError, invitation};
pub use root::{RootAccess, RootError};
pub use server::{Server, StartError};
pub use settings::{ClusterSource, Join, JoinCredential, Settings, SettingsError, TokenKey};
pub use tenure_disk::{Counters, Counting, create_private_folder};
pub use tenure_host::{HostError, Status};
pub use tenure_http::ask;
pub use tenure_tcp::BootstrapError;
