//! Checks whether a client may do what it asks for.
//!
//! Each request passes [`Node::authorize`] first, and no other place decides. Lists, histories and
//! watches need any right to read. Their answers contain only what [`Node::visible_locks`] reaches at
//! that moment.
//!
//! Rights are checked before the log, so that a refusal costs no round. A request that a change of
//! rights overtakes is checked again (`machine/access/lost_rights.rs`). A user gets the same answer for
//! hidden locks as for those that do not exist.

use super::Node;
use super::admission::{RejectReason, user_scoped_client};
use super::input::{Admin, ClientRequest, Query, Request, WatchTarget};
use super::output::{Failure, NotReady, Reply};
use crate::base::feature_level::Level;
use crate::base::ids::ZoneId;
use crate::config::{
    Change, Enforcement, GroupChange, Identity, MoveStep, PermittedLocks, Principal,
    Unauthenticated, User, Verb, check_zone_name, delegating_service_of,
};
use crate::machine::{ClaimRef, RequestState};
use crate::protocol::key::Key;
use crate::protocol::schema::schema;
use crate::protocol::tag_edit::TagEdit;
use crate::query::{LockView, Scope};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use bytes::Bytes;

pub use audit_log::{AuditReason, AuditRecord};
pub use forbidden::{DeniedTarget, Forbidden};
pub(super) use large_session_rights::CheckedSessions;
pub(super) use rate_limit::RateLimit;
pub use rate_limit::UserTooFast;
pub(super) use signed_keys::SignedKeys;

mod audit_log;
mod authentication;
mod forbidden;
mod guessed_ids;
mod large_session_rights;
mod rate_limit;
mod signed_keys;
mod visibility;
mod waiter_recheck;

const NO_SERVICE: &str = "only users with an API key or a certificate act on behalf of others";

/// The right that a request needs.
#[derive(Debug)]
enum RequiredRight<'a> {
    /// The client must be authenticated. The request carries its own secret as a proof, or needs
    /// none.
    Identity,
    /// A rule for each named lock, and for each lock of the claims that are found. If there are
    /// none, any rule of the zone is enough.
    Locks {
        verb: Verb,
        named: Vec<&'a Key>,
        found: Vec<ClaimRef>,
    },
    /// A rule for all locks of all zones.
    Everything(Verb),
    /// The cluster's secret.
    Secret,
    /// A credential that a signed key cannot replace. Otherwise its owner could keep access after it has ended.
    StoredCredential,
}

/// A refusal.
struct Denial {
    forbidden: Forbidden,
    /// The answer for a user who may not know that the locks exist.
    masked_reply: Option<Reply>,
}

fn right_for_locks<'a>(verb: Verb, named: impl IntoIterator<Item = &'a Key>) -> RequiredRight<'a> {
    right_for_targets(verb, named, [])
}

fn right_for_targets<'a>(
    verb: Verb,
    named: impl IntoIterator<Item = &'a Key>,
    found: impl IntoIterator<Item = ClaimRef>,
) -> RequiredRight<'a> {
    RequiredRight::Locks {
        verb,
        named: named.into_iter().collect(),
        found: found.into_iter().collect(),
    }
}

fn right_for_tag_edit(edit: &TagEdit) -> RequiredRight<'_> {
    let verb = edit.key.path_prefix().map_or(Verb::Lock, |_| Verb::Force);
    right_for_locks(verb, [&edit.key])
}

fn right_for_request(request: &ClientRequest) -> RequiredRight<'_> {
    schema!(needs [match request] {
        ClientRequest::Acquire(acquire) => right_for_locks(Verb::Lock, acquire.parts.iter().map(|part| &part.key)),
        ClientRequest::Convert(convert) => {
            let keys = convert.parts.iter().map(|part| &part.key);
            right_for_targets(Verb::Lock, keys, [ClaimRef::Grant(convert.fence)])
        }
        ClientRequest::Write { write, .. } => right_for_locks(Verb::Lock, [&write.key]),
        ClientRequest::Force(force) => right_for_targets(Verb::Force, [&force.key], [ClaimRef::Grant(force.fence)]),
        ClientRequest::Kill(kill) => right_for_targets(Verb::Force, [], [ClaimRef::Session(kill.session)]),
        ClientRequest::Admin(Admin::Configure(configure)) => right_for_change(&configure.change),
        ClientRequest::Admin(Admin::HandOver { .. } | Admin::Unheard(_)) => {
            RequiredRight::Everything(Verb::Admin)
        }
        ClientRequest::Read(query) | ClientRequest::Stale(query) => right_for_query(query),
        ClientRequest::Watch(watch) => right_for_watch(&watch.what),
        ClientRequest::Explain { body: request, .. } | ClientRequest::Elsewhere { body: request, .. } => right_for_request(request),
        ClientRequest::ReportFailure { .. } => RequiredRight::Identity,
        // A session is proved by its secret.
        ClientRequest::Resume { .. } | ClientRequest::Servers | ClientRequest::Me => RequiredRight::Identity,
    })
}

/// The lock of a request that changes nothing but its taints. For that, `force` is as good as `lock`.
fn lock_of_taint_change(request: &ClientRequest) -> Option<&Key> {
    if let ClientRequest::Write { write, .. } = request {
        (write.value.is_none() && write.labels.is_none()).then_some(&write.key)
    } else if let ClientRequest::EditTags { edit } = request {
        edit.is_of_taints.then_some(&edit.key)
    } else {
        None
    }
}

fn right_for_query(query: &Query) -> RequiredRight<'_> {
    match query {
        Query::Config => RequiredRight::Everything(Verb::Read),
        Query::Snapshot => RequiredRight::Everything(Verb::Backup),
        Query::PausedZones => RequiredRight::Everything(Verb::Admin),
        Query::Inspect { key } | Query::WaiterNames { key } => right_for_locks(Verb::Read, [key]),
        Query::Verify(verify) => right_for_locks(Verb::Read, [&verify.key]),
        Query::OwnedGrant { key, .. } => right_for_locks(Verb::Lock, [key]),
        Query::Pool(_) | Query::RequestState(_) => right_for_locks(Verb::Lock, []),
        Query::Holder { .. } => right_for_locks(Verb::Read, []),
        Query::Events(query) => right_for_scope(&query.of),
        Query::History(query) => right_for_scope(&query.of),
        Query::Position { ticket } | Query::BarePosition { ticket } => {
            right_for_targets(Verb::Read, [], [ClaimRef::Ticket(*ticket)])
        }
        Query::List(_) | Query::Search(_) | Query::Sessions(_) | Query::Waiting(_) => {
            right_for_locks(Verb::Read, [])
        }
        Query::Limits(_) | Query::Items(_) | Query::Queues(_) => right_for_locks(Verb::Read, []),
        // Proved by the secret of the session.
        Query::SessionContents { .. } => RequiredRight::Identity,
        // Made by servers for a request that has passed this check already.
        Query::Explain(_) => RequiredRight::Everything(Verb::Admin),
    }
}

fn right_for_watch(target: &WatchTarget) -> RequiredRight<'_> {
    match target {
        WatchTarget::Locks(query) => right_for_scope(&query.of),
        WatchTarget::Position { ticket, .. } => {
            right_for_targets(Verb::Read, [], [ClaimRef::Ticket(*ticket)])
        }
    }
}

fn right_for_scope(scope: &Scope) -> RequiredRight<'_> {
    match scope {
        Scope::Lock(key) => right_for_locks(Verb::Read, [key]),
        Scope::Locks { .. } => right_for_locks(Verb::Read, []),
    }
}

/// The right for a change of the configuration. To let a server in gives it the cluster's secret,
/// so it needs that secret.
const fn right_for_change(change: &Change) -> RequiredRight<'_> {
    match change {
        Change::Group(GroupChange::Move(_, MoveStep::Cancel)) => {
            RequiredRight::Everything(Verb::Admin)
        }
        Change::Add(_)
        | Change::Replace { .. }
        | Change::Invite { .. }
        | Change::Approve { .. }
        | Change::Join { .. }
        | Change::Group(
            GroupChange::Invite { .. }
            | GroupChange::Join { .. }
            | GroupChange::Start(_)
            | GroupChange::Servers(..)
            | GroupChange::Copy { .. }
            | GroupChange::Move(..)
            | GroupChange::Restore(..)
            | GroupChange::Upgrade,
        ) => RequiredRight::Secret,
        Change::Group(
            GroupChange::Zone { .. } | GroupChange::PlanMove(_) | GroupChange::Forget(_),
        )
        | Change::Member(_)
        | Change::Zone { .. }
        | Change::RemoveZone(..)
        | Change::Policy(_)
        | Change::Role { .. }
        | Change::Remove { .. }
        | Change::Uninvite { .. }
        | Change::Epoch(_)
        | Change::Drain { .. }
        | Change::Access { .. }
        | Change::Rate { .. }
        | Change::Enforce(_)
        | Change::ApiKey { .. }
        | Change::SetApiKey { .. }
        | Change::RemoveApiKey { .. }
        | Change::Trust(_)
        | Change::Untrust(_)
        | Change::SignOut(_)
        | Change::AllowSignIns(_)
        | Change::Allow(_)
        | Change::Disallow(_)
        | Change::RemoveUser(_)
        | Change::ElectionTimeout(_)
        | Change::Tunnel(_)
        | Change::Retention(_) => RequiredRight::Everything(Verb::Admin),
    }
}

/// The user whose rights decide about a request. What keeps a lock needs only the right of the
/// service, also if that has limits: a limit refuses new claims and ends no lock.
fn effective_user<'a>(user: &'a str, request: &ClientRequest) -> &'a str {
    let keeps = matches!(
        request.inner(),
        ClientRequest::Renew { .. } | ClientRequest::KeepAlive { .. }
    );
    if keeps {
        delegating_service_of(user)
    } else {
        user
    }
}

impl Request {
    /// Whether the request is allowed by an API key or a rule, which an admin can remove.
    pub(super) fn depends_on_rights(&self) -> bool {
        self.is_from_user()
            && !self.body.is_read()
            && !matches!(right_for_request(&self.body), RequiredRight::Identity)
    }

    const fn is_from_user(&self) -> bool {
        matches!(
            self.principal,
            Principal::Key(_) | Principal::Signed(_) | Principal::Certificate(_)
        )
    }
}

/// Whether a trial without enforcement waives the rights for a request. Rights that were given, or the
/// cluster's secret, outlast the trial, so these are always enforced.
fn can_waive_rights(request: &ClientRequest) -> bool {
    matches!(
        right_for_request(request),
        RequiredRight::Identity
            | RequiredRight::Locks { .. }
            | RequiredRight::Everything(Verb::Read)
    )
}

impl Node {
    fn refuse_credentials(&mut self, request: &Request, reason: Unauthenticated) -> RejectReason {
        // A client that sent no proof is not worth a line in the audit log.
        if reason != Unauthenticated::Nothing {
            let user = self.user_of_expired_key(request, reason);
            self.report_operator_event(audit_log::audit_event(
                request,
                AuditReason::Unknown(reason, user),
            ));
        }
        Failure::Unauthenticated(reason).into()
    }

    /// Returns the user's name for the log, or the answer that refuses the request.
    pub(super) fn authorize(&mut self, request: &Request) -> Result<Bytes, RejectReason> {
        self.check_session_rights(request)?;
        let is_of_users = request.is_from_user();
        let is_stale = matches!(request.body, ClientRequest::Stale(_));
        if is_of_users && self.must_wait_for_first_copy(request) {
            return Err(Failure::NotReady(NotReady::NoFirstCopy).into());
        }
        if is_of_users && !is_stale && !self.was_user_list_current() {
            return Err(Failure::NoQuorum.into());
        }
        let rights = self.machine.shared_config().rights();
        let enforcement = rights.enforcement();
        let user = match self.authenticate(request.principal) {
            Ok(user) => user,
            Err(reason) => return Err(self.refuse_credentials(request, reason)),
        };
        if request.on_behalf_of.is_some() && !is_of_users {
            return Err(Failure::Invalid(NO_SERVICE).into());
        }
        // No zone has such a name, and it must not get into messages.
        if matches!(&request.body, ClientRequest::Elsewhere { zone, .. } if check_zone_name(zone).is_err())
        {
            return Err(Failure::NoSuchZone.into());
        }
        let (name, is_done) = match user {
            User::Named(name) => (
                name,
                enforcement != Enforcement::On && can_waive_rights(&request.body),
            ),
            User::Local if enforcement == Enforcement::Warn => ("anonymous", true),
            User::Local | User::Itself => return Ok(Bytes::new()),
        };
        let identity = request.identity();
        let delegation = identity.check_delegation(name, rights);
        delegation.map_err(Failure::Invalid)?;
        let name = identity.effective_name(name);
        let logged = Bytes::copy_from_slice(identity.effective_name(user.name()).as_bytes());
        let verdict = self.check_rights(&name, &identity, request);
        let zone = self.machine.shared_config().zones().get(&request.zone);
        let (finding, result) = match verdict {
            Ok(())
                if !is_done && self.may_name_unapplied_id(&name, request.zone, &request.body) =>
            {
                return Err(RejectReason::UnappliedId(Box::new(request.clone())));
            }
            Ok(()) => {
                let zone = zone.map_or("", |zone| &zone.name);
                let finding = audit_log::audit_reason_if_allowed(request, &name, zone);
                (finding, Ok(logged))
            }
            Err(no) if is_done => {
                let is_audited = enforcement == Enforcement::Warn;
                (
                    is_audited.then_some(AuditReason::Waived(no.forbidden)),
                    Ok(logged),
                )
            }
            Err(no) => {
                let finding = AuditReason::Refused(no.forbidden.clone());
                let rejection = match no.masked_reply {
                    Some(reply) => RejectReason::Answered(Box::new(reply)),
                    None => Failure::Forbidden(Box::new(no.forbidden)).into(),
                };
                (Some(finding), Err(rejection))
            }
        };
        if let Some(finding) = finding {
            self.report_operator_event(audit_log::audit_event(request, finding));
        }
        self.watch_signed_key_expiry(request);
        result
    }

    /// A new or restored group would refuse valid keys. Only its status and metrics are open to known ones.
    fn must_wait_for_first_copy(&self, request: &Request) -> bool {
        let is_status = matches!(request.body, ClientRequest::Stale(Query::Config));
        let has_copy = self.machine.shared_config().directory().has_first_copy();
        !(has_copy || is_status && self.authenticate(request.principal).is_ok())
    }

    /// Whether this server follows the log, or did until it lost the leader a moment ago. After a start
    /// or a network failure it would accept removed users. A request that the known rights allow waits for
    /// the next leader. If the rights have changed meanwhile, the log refuses the request.
    fn was_user_list_current(&self) -> bool {
        self.had_leader_recently()
            && self.machine.applied() >= self.readiness.decided_slot_at_boot()
            && !self
                .readiness
                .has_newer_config(self.now, self.machine.shared_config())
    }

    fn check_rights(
        &self,
        user: &str,
        identity: &Identity,
        whole: &Request,
    ) -> Result<(), Box<Denial>> {
        let request = &whole.body;
        let shared = self.machine.shared_config();
        let (zone, zone_name) = if let ClientRequest::Elsewhere { zone, .. } = request {
            // For a zone that does not exist, only rules for all zones count.
            (shared.zone_named(zone), zone.clone())
        } else {
            (Some(whole.zone), self.zone_name(whole.zone))
        };
        let no = |verb, target, masked_reply| {
            let forbidden = Forbidden {
                user: user.into(),
                verb,
                target,
                zone: zone_name.clone(),
                likely_zones: Vec::new(),
            };
            Err(Box::new(Denial {
                forbidden: forbidden.with_likely_zones(
                    shared.rights(),
                    shared.zone_named(&zone_name),
                    |id| Some(&shared.zones().get(&id)?.name),
                ),
                masked_reply,
            }))
        };
        let (verb, named, found) = match self.required_right(user, identity, zone, request) {
            RequiredRight::Identity => return Ok(()),
            RequiredRight::Secret if identity.principal == Principal::Root => return Ok(()),
            RequiredRight::StoredCredential => return no(Verb::Admin, DeniedTarget::Users, None),
            RequiredRight::Secret => return no(Verb::Admin, DeniedTarget::LetIn, None),
            RequiredRight::Everything(verb) => {
                let may = shared
                    .rights()
                    .permitted_locks(user, verb, None)
                    .contains_all();
                return if may {
                    Ok(())
                } else {
                    no(verb, DeniedTarget::Cluster, None)
                };
            }
            RequiredRight::Locks { verb, named, found } => (verb, named, found),
        };
        let reach = shared
            .rights()
            .permitted_locks(effective_user(user, request), verb, zone);
        let is_barred = |key: &&Key| {
            !reach.contains(key.as_bytes())
                || request.inner().is_rate_limited()
                    && key.is_private_for(user, shared.rights(), &reach)
        };
        if let Some(key) = named.into_iter().find(is_barred)
            && !self.is_retry_for_permitted_devices(user, whole, &reach)
        {
            return no(verb, DeniedTarget::Lock(key.clone()), None);
        }
        if reach.is_empty() {
            return no(verb, DeniedTarget::AnyLock, None);
        }
        let Some(zone) = zone.filter(|_| !reach.contains_all()) else {
            return Ok(());
        };
        match self.find_denied_target(user, identity, zone, &reach, found, request) {
            Some((target, masked_reply)) => no(verb, target, masked_reply),
            None => Ok(()),
        }
    }

    /// Whether a request repeats a claim for a pool that has done without the devices that its user has lost. A native
    /// client repeats its first candidates.
    fn is_retry_for_permitted_devices(
        &self,
        user: &str,
        request: &Request,
        reach: &PermittedLocks<'_>,
    ) -> bool {
        let client = user_scoped_client(user.as_bytes(), request.client);
        matches!(&request.body, ClientRequest::Acquire(claim) if claim.pool.is_some() && claim.has_room_for_pool())
            && self.machine.level() >= Level::VERSION_0_6
            && matches!(
                self.machine.request_state(request.zone, client),
                RequestState::Live(keys) if keys.iter().all(|key| reach.contains(key.as_bytes()))
            )
    }

    /// What a request would affect outside of `reach`, by the claims and sessions that it names. With
    /// it comes the answer for a user who may not know of that.
    fn find_denied_target(
        &self,
        user: &str,
        identity: &Identity,
        zone: ZoneId,
        reach: &PermittedLocks<'_>,
        found: Vec<ClaimRef>,
        request: &ClientRequest,
    ) -> Option<(DeniedTarget, Option<Reply>)> {
        let (found, lock) = found.into_iter().find_map(|found| {
            let lock = self.find_lock_out_of_scope(reach, zone, found);
            let is_beyond = lock.is_some() || self.is_idle_session(zone, found);
            (is_beyond && self.has_grant_proof(identity, zone, found, request))
                .then_some((found, lock))
        })?;
        let rights = self.machine.shared_config().rights();
        let sees = rights.permitted_locks(user, Verb::Read, Some(zone));
        Some(match lock {
            Some(lock) if sees.contains(lock.as_bytes()) => (DeniedTarget::Lock(lock), None),
            None if sees.contains_all() => (DeniedTarget::OtherLock, None),
            Some(_) | None => (
                DeniedTarget::OtherLock,
                self.not_found_reply(found, request),
            ),
        })
    }

    /// Whether this is a session that has no lock and waits for none. Only a right for all locks
    /// covers it.
    fn is_idle_session(&self, zone: ZoneId, found: ClaimRef) -> bool {
        let ClaimRef::Session(id) = found else {
            return false;
        };
        self.machine
            .find_unmatched_lock(zone, found, |_| false)
            .is_none()
            && (self.machine.session_view(zone, id, self.machine.stamp())).is_some()
    }

    /// The right that a request of this user needs. Users may cancel their own claims without any
    /// right. To cancel the claim of another client, they need the right to take locks from others.
    fn required_right<'a>(
        &self,
        user: &str,
        identity: &Identity,
        zone: Option<ZoneId>,
        request: &'a ClientRequest,
    ) -> RequiredRight<'a> {
        if let ClientRequest::Admin(Admin::Configure(configure)) = request.inner()
            && let Change::Role { node, .. } = configure.change
            && self.machine.shared_config().awaits_approval(node)
        {
            return RequiredRight::Secret; // below level 3 this admits the server
        }
        if let ClientRequest::Admin(Admin::Configure(configure)) = request.inner()
            && configure.change.affects_rights()
            && matches!(identity.principal, Principal::Signed(_))
        {
            return RequiredRight::StoredCredential;
        }
        let rights = self.machine.shared_config().rights();
        if let Some(key) = lock_of_taint_change(request.inner())
            && rights
                .permitted_locks(user, Verb::Force, zone)
                .contains(key.as_bytes())
        {
            return right_for_locks(Verb::Force, [key]);
        }
        let mut need = right_for_request(request);
        let (ClientRequest::Cancel { ticket } | ClientRequest::SkipWait { ticket, .. }, Some(zone)) =
            (request.inner(), zone)
        else {
            return need;
        };
        // The log knows only whose grant is converted, and not which user asked for the conversion.
        if self.machine.waiting_user(zone, *ticket) == Some(user.as_bytes())
            || self.pending.has_waiter_with_identity(*ticket, identity)
        {
            return RequiredRight::Identity;
        }
        if let RequiredRight::Locks { verb, .. } = &mut need
            && self.machine.ticket_view(zone, *ticket).is_some()
            // A claim on hidden locks gets the same answer as one that never existed.
            && !self.is_ticket_hidden(identity, zone, *ticket)
        {
            *verb = Verb::Force;
        }
        need
    }

    /// The name of a zone. Empty if the zone does not exist.
    fn zone_name(&self, zone: ZoneId) -> String {
        let zone = self.machine.shared_config().zones().get(&zone);
        zone.map(|zone| zone.name.clone()).unwrap_or_default()
    }

    /// Whether a request that names a grant has its token and one of its locks. For a client that
    /// guesses, the grant of another client looks like none. The request is refused later for its
    /// wrong proof.
    fn has_grant_proof(
        &self,
        identity: &Identity,
        zone: ZoneId,
        found: ClaimRef,
        request: &ClientRequest,
    ) -> bool {
        let request = request.inner();
        let is_of_named = || match right_for_request(request) {
            RequiredRight::Locks { named, .. } => {
                let mut named = named.into_iter();
                named.any(|key| self.machine.is_grant_holding_lock(zone, found, key))
            }
            RequiredRight::Identity
            | RequiredRight::Everything(_)
            | RequiredRight::Secret
            | RequiredRight::StoredCredential => false,
        };
        let is_grant = matches!(found, ClaimRef::Grant(_));
        (!is_grant || is_of_named()) && self.plan_request(identity, zone, request.clone()).is_ok()
    }
}

/// Removes from a lock's view what the reader may not see, which are the other locks of its
/// holders.
pub(super) fn redact_lock_view(view: &mut LockView, visible: &PermittedLocks<'_>) {
    for holder in &mut view.holders {
        holder.others.retain(|key| visible.contains(key.as_bytes()));
    }
}
