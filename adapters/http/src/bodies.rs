//! The bodies of answers that the command line reads, from servers of any version.

pub use crate::handlers::cluster::{ClusterBody, NodeBody};
pub use crate::handlers::config::change::MarkBody;
pub use crate::handlers::config::login::{LoginBody, ProviderBody, ProvidersBody, SignedKeyBody};
pub use crate::handlers::config::trust_rules::{NewTrustRuleBody, SignOutBody, TrustRuleBody};
pub use crate::handlers::config::{
    ConfigBody, InviteBody, MemberBody, MembersBody, NextBody, ZoneBody, ZoneSettingsBody,
    ZonesBody,
};
pub use crate::handlers::events::history::PastEventBody;
pub use crate::handlers::events::history::closures::ClosureBody;
pub use crate::handlers::events::history::deletion::DeletionBody;
pub use crate::handlers::events::history::grants::PastGrantBody;
pub use crate::handlers::events::history::reader::{
    AskedPeriodBody, CoverageBody, KeptPeriodBody, PeriodBody,
};
pub use crate::handlers::events::history::statistics::{
    IntervalsBody, LockWaitsBody, PercentilesBody, RefusalGroupBody, StatisticsBody, StepBody,
};
pub use crate::handlers::events::history::waits::PastWaitBody;
pub use crate::handlers::groups::{GroupBody, GroupsBody, MoveBody};
pub use crate::handlers::lock_bodies::{HolderBody, LockBody, LocksBody};
pub use crate::handlers::locks::verify::VerifiedBody;
pub use crate::handlers::members::{InvitedBody, NewBody};
pub use crate::handlers::server_status::{ServerBody, ServerErrorKind, StatusBody};
pub use crate::handlers::sessions::SessionBody;
pub use crate::handlers::tickets::BlockedBody;
pub use crate::handlers::users::{
    BoundBody, KeyBody, MeBody, NewKeyBody, RightBody, UserBody, UsersBody,
};
pub use crate::handlers::work_queues::{QueueBody, QueuesBody};
pub use crate::response::json_document::{ModeBody, none_if_unreadable};
pub use crate::response::limit_bodies::LimitBody;
