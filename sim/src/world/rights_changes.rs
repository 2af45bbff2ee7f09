//! Users, and the rights that an operator gives them.

use super::event_queue::Event;
use super::setting_changes::rate_removal;
use super::{Phase, World, lock_key};
use crate::Nanos;
use crate::check::log_replay::true_time_of_day;
use crate::scenario::{MS, sign_in};
use crate::workload::{SPARE_PREFIX, SPARE_SUBPREFIX, ZONE, user_name};
use tenure_core::base::feature_level::Level;
use tenure_core::config::{
    Change, ClaimCondition, Enforcement, Locks, Right, Rights, Rule, SharedConfig, TrustRule,
    TrustRuleId, UserQuota, Verb,
};
use tenure_core::protocol::key::{Key, encode_path_prefix};

/// How often the operator checks whether users have their intended rights.
const POLL_EVERY: Nanos = 100 * MS;
/// The same while random changes take rights away. After the faults, so many requests would overload a cluster with
/// tiny limits.
const QUICK_POLL_EVERY: Nanos = 20 * MS;
/// How often each trust rule is replaced.
const TRUST_RULE_LIFE: Nanos = 5_000 * MS;
/// How often one person is signed out.
const SIGN_OUT_EVERY: Nanos = 3_300 * MS;
/// The user of that person. It has an issuer of its own, since all people have one name.
const LEAVER: usize = 1;
/// A user, and a lock that it may not have until the end.
const NEVER: (usize, usize) = (0, 0);
/// After the faults, a user that lacks more rules than this gets one rule for all locks. Clients ask until they have
/// the right, and a rule for each of many locks would take longer than the rest of the run.
const LATE_RULES_MAX: usize = 8;

impl World {
    pub(super) fn change_intended_rights(&mut self) {
        if self.plan.users == 0 {
            return;
        }
        let who = self.nemesis.index(self.plan.users);
        let right = (who, self.nemesis.index(self.plan.load.keys));
        if !self.denied.remove(&right) {
            self.denied.insert(right);
        }
    }

    /// Asks for one change of the rights, if they are not as intended. A server may die with the
    /// request, so the operator checks again and again until the end, when each user has all
    /// rights.
    pub(super) fn reconcile_rights(&mut self) {
        let pause = match self.plan.changes_settings && self.phase == Phase::Safety {
            true => QUICK_POLL_EVERY,
            false => POLL_EVERY,
        };
        self.queue.push(self.now + pause, Event::Rights);
        if self.phase == Phase::Safety {
            self.denied.insert(NEVER);
        } else {
            self.denied.clear();
        }
        let shared = self.checkers.replay.shared_config().clone();
        if self.change_random_setting(&shared) {
            return;
        }
        if let Some(change) = rate_removal(&shared).or_else(|| self.next_rights_change(&shared)) {
            let server = self.server_for_operator(&shared);
            self.request_config_change(server, &shared, change);
        }
    }

    fn next_rights_change(&self, shared: &SharedConfig) -> Option<Change> {
        let rights = shared.rights();
        let mut users = (0..self.plan.users).map(user_name);
        let is_new = |name: &String| rights.keys().iter().all(|key| key.user != *name);
        if let Some(name) = users.find(is_new) {
            return Some(Change::ApiKey {
                hash: self.new_key_hash(&name, shared),
                user: name,
                ttl_ms: 24 * 3_600_000,
                is_only: false,
                right: Some(new_right(Verb::Read, Locks::All)),
            });
        }
        if rights.enforcement() != Enforcement::On {
            return Some(Change::Enforce(Enforcement::On));
        }
        if let Some(change) =
            (0..self.plan.users).find_map(|who| self.next_trust_change(rights, who))
        {
            return Some(change);
        }
        if let Some(change) = self.due_sign_out(rights) {
            return Some(change);
        }
        (0..self.plan.users)
            .find_map(|who| self.next_lock_right(rights, who))
            .or_else(|| self.next_prefix_right(rights))
    }

    fn next_lock_right(&self, rights: &Rights, who: usize) -> Option<Change> {
        let mut changes = (0..self.plan.load.keys).filter_map(|lock| {
            let rule = lock_rule(user_name(who), &lock_key(lock));
            match (
                rights.rules().contains(&rule),
                self.denied.contains(&(who, lock)),
            ) {
                (false, false) => Some(Change::Allow(rule)),
                (true, true) => Some(Change::Disallow(rule)),
                (true, false) | (false, true) => None,
            }
        });
        if self.phase == Phase::Safety || changes.clone().count() <= LATE_RULES_MAX {
            return changes.next();
        }
        let rule = Rule {
            user: user_name(who),
            right: new_right(Verb::Lock, Locks::All),
        };
        (!rights.rules().contains(&rule)).then_some(Change::Allow(rule))
    }

    /// While faults last, keys expire within seconds, and rules are replaced.
    fn next_trust_change(&self, rights: &Rights, who: usize) -> Option<Change> {
        if !self.plan.signs_in {
            return None;
        }
        let is_brief = self.phase == Phase::Safety;
        let generation = (self.now + who as u64 * 1_000 * MS) / TRUST_RULE_LIFE;
        let wanted = TrustRule {
            id: TrustRuleId([
                1,
                who as u8,
                u8::from(is_brief),
                if is_brief { generation as u8 } else { 0 },
            ]),
            user: user_name(who),
            issuer: format!("https://login.example/{}", who == LEAVER),
            audience: "locks".into(),
            claims: ClaimCondition::parse("groups=qa").into_iter().collect(),
            name_claim: "sub".into(),
            key_ttl_ms: if is_brief {
                1_500
            } else {
                TrustRule::DEFAULT_KEY_TTL_MS
            },
            ..TrustRule::default()
        };
        match rights
            .trust_rules()
            .iter()
            .find(|it| it.user == wanted.user)
        {
            Some(known) => (known.id != wanted.id).then_some(Change::Untrust(known.id)),
            None => Some(Change::Trust(Box::new(wanted))),
        }
    }

    /// The person signs in again with the next request.
    fn due_sign_out(&self, rights: &Rights) -> Option<Change> {
        let user = user_name(LEAVER);
        let is_due = self.phase == Phase::Safety
            && self.now % SIGN_OUT_EVERY < POLL_EVERY
            && self.checkers.replay.level() >= Level::VERSION_0_6
            && rights.has_trust_rule_for(&user);
        let name = is_due.then(|| format!("{user}+{}", sign_in::NAME))?;
        let record = rights.plan_sign_out(&name, true_time_of_day(self.now));
        Some(Change::SignOut(Box::new(record.ok()?)))
    }

    /// All users may lock under a prefix. Only the first may force there, and the second in a part of it.
    fn next_prefix_right(&self, rights: &Rights) -> Option<Change> {
        if self.plan.load.environment_ppm == 0 {
            return None;
        }
        let rule = |who, verb, prefix| Rule {
            user: user_name(who),
            right: new_right(verb, Locks::Under(encode_path_prefix(prefix).to_vec())),
        };
        let forcing = [
            rule(0, Verb::Force, SPARE_PREFIX),
            rule(1, Verb::Force, SPARE_SUBPREFIX),
        ];
        let locking = (0..self.plan.users).map(|who| rule(who, Verb::Lock, SPARE_PREFIX));
        // The lock that this user may never have.
        let tainting =
            (self.plan.load.pool_ppm > 0).then(|| rule(NEVER.0, Verb::Force, "sim/lock-0"));
        let mut rules = tainting.into_iter().chain(locking).chain(forcing);
        rules
            .find(|it| !rights.rules().contains(it))
            .map(Change::Allow)
    }
}

fn new_right(verb: Verb, locks: Locks) -> Right {
    Right {
        verb,
        locks,
        zone: Some(ZONE),
        quota: UserQuota::NONE,
    }
}

/// The rule that allows a user to lock `key`.
fn lock_rule(user: String, key: &Key) -> Rule {
    Rule {
        user,
        right: new_right(Verb::Lock, Locks::One(key.as_bytes().to_vec())),
    }
}
