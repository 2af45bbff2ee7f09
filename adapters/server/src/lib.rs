//! Starts a server from its configuration.

pub mod backup;
pub mod console;
mod data_dir;
mod first_start;
mod history_gaps;
mod http_thread;
mod join;
mod moved_member_discovery;
pub mod notify;
mod root_access;
mod security;
mod server;
pub mod settings;
mod system;
pub mod token_key;

pub use data_dir::open::verify_data_dir;
pub use first_start::{
    OtherClusterError, check_data_fits_member_list, is_lone_founder, rehearse_restore,
};
pub use join::{JoinError, read_invitation};
pub use root_access::{RootAccess, RootError};
pub use security::cert_folder::{CertFileError, reload_certificates};
pub use server::peer_silence_metric::SILENCE_METRIC;
pub use server::{Server, StartError, StoppedServer};
pub use settings::{
    ClusterSource, Join, JoinCredential, Restore, Settings, SettingsError, TokenKeyLocation,
};
pub use tenure_disk::{CounterReader, Counters, create_private_folder};
pub use tenure_host::{HostError, Status};
pub use tenure_http::{RotationStage, bodies, client, generate_api_key, typed_time};
pub use tenure_tcp::BootstrapError;
