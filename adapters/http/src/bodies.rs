//! The bodies of answers that the command line reads, from servers of any version.

pub use crate::handlers::cluster::{ClusterBody, NodeBody};
pub use crate::handlers::config::login::{LoginBody, ProviderBody, ProvidersBody, SignedKeyBody};
pub use crate::handlers::config::trust_rules::{SignOutBody, TrustRuleBody};
pub use crate::handlers::config::{ConfigBody, MemberBody, NextBody, ZoneBody, ZoneSettingsBody};
pub use crate::handlers::lock_bodies::{HolderBody, LockBody, LocksBody};
pub use crate::handlers::server_status::{ServerBody, StatusBody};
pub use crate::handlers::users::{BoundBody, KeyBody, MeBody, RightBody, UserBody, UsersBody};
pub use crate::handlers::work_queues::QueueBody;
pub use crate::response::limit_bodies::LimitBody;
