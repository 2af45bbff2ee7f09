//! Writes the log target `audit`: refusals, what clients with the token key did, and changes of users.

use crate::log_rate_limit::LogRateLimiter;
use tenure_core::base::ids::{ChangeId, TraceId};
use tenure_core::base::time::HostTime;
use tenure_core::config::{AppliedChange, Change, GroupChange, Right, SharedConfig, Verb};
use tenure_core::node::output::{AuditReason, AuditRecord, DeniedTarget, Forbidden};
use tenure_core::protocol::key::{Key, format_pattern};
use tracing::field::display;
use tracing::{Level, enabled};

/// Limits the lines of the log target `audit`: ten refusals a second, and ten others. A client with
/// the token key can take thousands of locks a second, and their lines would push all others out of
/// the log's buffer. The lines for changes of users have no limit.
#[derive(Debug, Default)]
pub(super) struct AuditLog {
    refusals: LogRateLimiter,
    /// For requests that were allowed, so that refusals push none of them out.
    others: LogRateLimiter,
    /// The last change of the shared configuration that was told of.
    last_logged: Option<ChangeId>,
}

impl AuditLog {
    pub(super) fn log(&self, audited: &AuditRecord, now: HostTime) {
        let lines = match audited.finding {
            AuditReason::Refused(_) | AuditReason::Waived(_) | AuditReason::Unknown(..) => {
                &self.refusals
            }
            // The log's level omits these lines, so none of them counts as left out.
            AuditReason::Allowed { .. } if !enabled!(target: "audit", Level::INFO) => return,
            AuditReason::Allowed { .. } => &self.others,
        };
        if let Some(untold) = lines.try_admit_line(now) {
            log_suppressed_count(untold);
            log_audit_line(audited);
        }
    }

    /// Tells of the changes of users since the last time.
    pub(super) fn log_changes(&mut self, shared: &SharedConfig) {
        for past in self.take_unlogged_changes(shared) {
            log_user_change(shared, past);
            if let Change::Group(step @ (GroupChange::PlanMove(_) | GroupChange::Move(..))) =
                &past.change
            {
                tracing::info!(step = step.summary(), "a move of zones has made a step");
            }
        }
    }

    /// The changes since the last time: one step of the node may apply several. At first only the newest, since those before it
    /// were told when they were made.
    fn take_unlogged_changes<'a>(
        &mut self,
        shared: &'a SharedConfig,
    ) -> impl Iterator<Item = &'a AppliedChange> + use<'a> {
        let newest = shared.version().change;
        let last_logged = self.last_logged.replace(newest);
        shared.history().filter(move |past| match last_logged {
            Some(last_logged) => past.config_version.change > last_logged,
            None => past.config_version.change == newest,
        })
    }

    /// Tells how many lines were left out, as soon as their second is over.
    pub(super) fn flush_suppressed_count(&self, now: HostTime) {
        log_suppressed_count(
            self.refusals.take_suppressed_count(now) + self.others.take_suppressed_count(now),
        );
    }
}

fn log_suppressed_count(untold: u64) {
    if untold > 0 {
        tracing::warn!(target: "audit", untold, "more lines like these were omitted");
    }
}

fn log_audit_line(audited: &AuditRecord) {
    let from = audited.from.map(display);
    let request = (audited.trace != TraceId::default()).then(|| display(audited.trace));
    let (user, verb, lock, zone) = match &audited.finding {
        AuditReason::Refused(denied) | AuditReason::Waived(denied) => (
            Some(&denied.user),
            Some(&denied.verb),
            refused_lock_key(denied),
            Some(&denied.zone),
        ),
        AuditReason::Unknown(_, user) => (user.as_ref(), None, None, None),
        AuditReason::Allowed {
            user,
            verb,
            lock,
            zone,
        } => (Some(user), Some(verb), lock.as_ref(), Some(zone)),
    };
    let verb = verb.map(|verb| verb.name());
    let lock = lock.map(Key::to_string);
    let message = match &audited.finding {
        AuditReason::Refused(forbidden) => format!("refused: {forbidden}"),
        AuditReason::Waived(forbidden) if forbidden.user == "anonymous" => {
            "allowed without an API key, which a port with TLS requires".to_owned()
        }
        AuditReason::Waived(reason) => format!("allowed, but refused once rights are on: {reason}"),
        AuditReason::Unknown(reason, _) => format!("refused: {reason}"),
        AuditReason::Allowed { .. } => {
            return tracing::info!(target: "audit", user, from, verb, lock, zone, request, "allowed");
        }
    };
    tracing::warn!(target: "audit", user, from, verb, lock, zone, request, "{message}");
}

const fn refused_lock_key(forbidden: &Forbidden) -> Option<&Key> {
    match &forbidden.target {
        DeniedTarget::Lock(key) => Some(key),
        DeniedTarget::AnyLock
        | DeniedTarget::OtherLock
        | DeniedTarget::Cluster
        | DeniedTarget::LetIn
        | DeniedTarget::Users => None,
    }
}

/// Logs a change of users. Every server does so.
fn log_user_change(shared: &SharedConfig, past: &AppliedChange) {
    let may = |right: &Right| {
        if right.verb == Verb::Backup {
            return "save backups".to_owned();
        }
        let zone = right.zone.map(|zone| shared.zones().get(&zone));
        let zone = zone.map_or("all zones", |found| {
            found.map_or("a removed zone", |zone| &zone.name)
        });
        let verb = right.verb.name();
        let locks = format_pattern(&right.locks);
        format!("{verb} {locks} in {zone}")
    };
    let message = match &past.change {
        Change::ApiKey { user, right, .. } => match right {
            None => format!("{user} has a new API key"),
            Some(right) => format!("{user} has a new API key, and may {}", may(right)),
        },
        Change::SetApiKey { user, .. } => format!("{user} has a new or extended API key"),
        Change::RemoveApiKey { user, .. } => format!("an API key of {user} was removed"),
        Change::Trust(rule) => format!(
            "tokens of {} sign in as {} by rule {}",
            rule.issuer, rule.user, rule.id
        ),
        Change::Untrust(id) => format!("trust rule {id} was removed"),
        Change::SignOut(record) => {
            format!("{} of {} was signed out", record.name(), record.issuer())
        }
        Change::Allow(rule) | Change::AllowSignIns(rule) => {
            format!("{} may {}", rule.user, may(&rule.right))
        }
        Change::Disallow(rule) => format!("{} may no longer {}", rule.user, may(&rule.right)),
        Change::RemoveUser(user) => format!("{user} was removed"),
        Change::Enforce(enforcement) => format!("rights are {}", enforcement.name()),
        Change::Group(change @ GroupChange::Copy { step, .. }) if step.is_of_rights() => {
            change.summary()
        }
        Change::Member(_)
        | Change::Zone { .. }
        | Change::RemoveZone(..)
        | Change::Policy(_)
        | Change::Add(_)
        | Change::Role { .. }
        | Change::Remove { .. }
        | Change::Replace { .. }
        | Change::Invite { .. }
        | Change::Uninvite { .. }
        | Change::Join { .. }
        | Change::Approve { .. }
        | Change::Epoch(_)
        | Change::Drain { .. }
        | Change::Access { .. }
        | Change::Rate { .. }
        | Change::ElectionTimeout(_)
        | Change::Tunnel(_)
        | Change::Retention(_)
        | Change::Group(_) => return,
    };
    let user = &past.by;
    tracing::info!(target: "audit", user, "users changed: {message}");
}

#[cfg(test)]
mod tests {
    use super::AuditLog;
    use tenure_core::base::ids::{ClusterId, NodeId, Slot, TraceId};
    use tenure_core::base::time::{ClusterTime, HostTime};
    use tenure_core::config::{Change, Enforcement, Member, SharedConfig, Verb};
    use tenure_core::node::output::{AuditReason, AuditRecord};

    /// No log is written in this test, as with a level of `warn`.
    #[test]
    fn lines_that_the_level_of_the_log_omits_do_not_count_as_left_out() {
        let audit = AuditLog::default();
        let allowed = AuditRecord {
            from: None,
            trace: TraceId::default(),
            finding: AuditReason::Allowed {
                user: "root".to_owned(),
                verb: Verb::Admin,
                lock: None,
                zone: "default".to_owned(),
            },
        };
        for _ in 0..20 {
            audit.log(&allowed, HostTime::ZERO);
        }
        let later = HostTime::from_nanos(2_000_000_000);
        assert_eq!(audit.others.take_suppressed_count(later), 0);
    }

    #[test]
    fn each_change_is_told_once_also_if_several_come_together() {
        let member = Member {
            node: NodeId::new(1),
            ..Member::default()
        };
        let shared = SharedConfig::genesis(ClusterId([1; 16]), vec![member]);
        let mut shared = shared.expect("one member is a cluster");
        let (mut audit, mut slots) = (AuditLog::default(), 1..);
        let mut logged = |changes: usize| {
            for slot in slots.by_ref().take(changes) {
                let change =
                    Change::Enforce([Enforcement::On, Enforcement::Warn][slot as usize % 2]);
                let last = shared.version().change;
                let next = shared.apply(Slot::new(slot), ClusterTime::ZERO, "ann", last, &change);
                shared = next.expect("it follows the last");
            }
            audit.take_unlogged_changes(&shared).count()
        };
        assert_eq!([logged(1), logged(2), logged(0), logged(1)], [1, 2, 0, 1]);
    }
}
