//! Requests for the audit log: refusals, what clients with the token key do, changes of users, and
//! backups.

use super::{Forbidden, RequiredRight, right_for_request};
use crate::base::ids::TraceId;
use crate::config::{Principal, Unauthenticated, Verb};
use crate::node::input::{Admin, ClientRequest, Query, Request};
use crate::node::output::OperatorEvent;
use crate::protocol::key::Key;
use alloc::boxed::Box;
use alloc::string::String;
use core::net::IpAddr;

/// A request that the host writes to the audit log.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct AuditRecord {
    /// The address of the client.
    pub from: Option<IpAddr>,
    /// The ID of the request in the logs.
    pub trace: TraceId,
    /// Why it is logged.
    pub finding: AuditReason,
}

/// Why a request is written to the audit log.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum AuditReason {
    /// No rule allows it.
    Refused(Forbidden),
    /// No rule allows it, but it was done, because rights only warn.
    Waived(Forbidden),
    /// The API key is unknown, or has ended. If it has ended, the name of its user follows.
    Unknown(Unauthenticated, Option<String>),
    /// It was allowed, and is logged because the client has the token key, or because it changes
    /// rights or makes a backup.
    Allowed {
        /// The name of the user.
        user: String,
        /// The right that the user needs for it.
        verb: Verb,
        /// The first lock that the request names.
        lock: Option<Key>,
        /// The name of the zone.
        zone: String,
    },
}

pub(super) fn audit_event(request: &Request, finding: AuditReason) -> OperatorEvent {
    OperatorEvent::Audited(Box::new(AuditRecord {
        from: request.from,
        trace: request.trace,
        finding,
    }))
}

/// Why an allowed request is logged, if it is: the client has the token key and does more than
/// read, or the request changes users or makes a backup. Reads change nothing and a release needs only its token, so
/// for those the line that the transport logs for each connection is enough.
pub(super) fn audit_reason_if_allowed(
    request: &Request,
    user: &str,
    zone: &str,
) -> Option<AuditReason> {
    let is_of_users = matches!(&request.body, ClientRequest::Admin(Admin::Configure(change)) if change.change.is_of_rights());
    let is_backup = matches!(request.body, ClientRequest::Read(Query::Snapshot));
    // A holder repeats these all the time.
    let is_everyday = matches!(
        request.body,
        ClientRequest::Renew { .. }
            | ClientRequest::KeepAlive { .. }
            | ClientRequest::Explain { .. }
    );
    if is_everyday || request.principal != Principal::Root && !is_of_users && !is_backup {
        return None;
    }
    let (verb, lock) = match right_for_request(&request.body) {
        RequiredRight::Identity => return None,
        RequiredRight::Locks { verb, named, .. } => (verb, named.first().map(|key| (*key).clone())),
        RequiredRight::Everything(verb) => (verb, None),
        RequiredRight::Secret | RequiredRight::StoredCredential => (Verb::Admin, None),
    };
    (verb != Verb::Read).then(|| AuditReason::Allowed {
        user: user.into(),
        verb,
        lock,
        zone: zone.into(),
    })
}
