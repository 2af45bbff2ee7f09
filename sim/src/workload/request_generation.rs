//! What a client decides to do, and how it sends requests.

use super::claim_options::ChosenLocks;
use super::operation::{Attempt, Op, OpKind};
use super::pools::LONG_LEASE;
use super::{Client, ClientAction, ClientContext, RequestNaming, WakeReason, ZONE};
use crate::Nanos;
use crate::run::coverage::Mark;
use crate::server::{SITES, site_name};
use bytes::Bytes;
use std::collections::BTreeSet;
use tenure_core::base::ids::{Fence, Slot, Tag, TraceId};
use tenure_core::base::limits::GRACE_MS_MIN;
use tenure_core::config::{Change, Policy, Principal};
use tenure_core::node::input::{
    Admin, ClientRequest, Proof, Query, Request, RequestTiming, Token, Verify,
};
use tenure_core::protocol::command::{Acquire, Configure, Lifetime, Mode, RetryIdentity};
use tenure_core::protocol::key::{Key, KeyKind};
use tenure_core::protocol::lock_set::{LockSet, Part};

/// The most claims that a client has in progress.
const CLAIMS_MAX: usize = 2;
/// The usual capacity of a lock that is shared by permits.
pub(super) const CAPACITY: u32 = 3;

/// Whether the `index`-th lock is mostly shared by permits.
pub(super) const fn is_semaphore(index: usize) -> bool {
    index % 4 == 3
}

/// The most requests that a client has in progress.
const OPS_MAX: usize = 8;
/// The longest time after which a client retries.
const TIMEOUT_MAX: Nanos = 3_000_000_000;

impl Client {
    pub(super) fn choose_next_action(&mut self, scene: &mut ClientContext<'_>) {
        if scene.draining {
            self.release_all(scene);
            self.drain_work_queues(scene);
            let at = scene.now + self.rand.exponential(self.knobs.think);
            scene.actions.push(ClientAction::Wake {
                at,
                reason: WakeReason::Decide,
            });
            return;
        }
        if scene.now < self.dead_until {
            return;
        }
        if self.rand.chance(self.knobs.crash_ppm) {
            self.crash(scene);
            return;
        }
        if self.ops.len() >= OPS_MAX {
            return; // more requests would only overload the servers
        }
        if self.config_rand.chance(3_000) {
            self.change_config(scene);
            return;
        }
        if self.maybe_force_release(scene) || self.maybe_convert(scene) {
            return;
        }
        if self.naming == RequestNaming::Session && self.session.is_none() {
            self.open_session(scene);
            return;
        }
        if self.rand.chance(self.knobs.pool_ppm) {
            self.start_pool_action(scene);
        } else if self.environment_chance(self.knobs.environment_ppm) {
            self.start_environment_action(scene);
        } else if self.rand.chance(self.knobs.work_ppm) {
            self.start_limit_or_item_action(scene);
        } else if self.rand.chance(self.knobs.read_ppm) {
            self.read_or_verify(scene);
        } else if self.rand.chance(self.knobs.forge_ppm) {
            self.send_forged_proof(scene);
        } else if self.rand.chance(20_000) {
            self.cancel_a_wait(scene);
        } else if self.rand.chance(5_000) {
            self.close_session(scene);
        } else if self.rand.chance(10_000) {
            self.resume_session(scene);
        } else if self.knobs.modes_ppm > 0 && self.rand.chance(15_000) {
            self.change_lock_capacity(scene);
        } else if !self.maybe_reenter(scene) {
            self.claim_random_locks(Self::random_lock_set, scene);
        }
    }

    /// Reads a lock. Every other time it verifies a grant that it knows of, if there is one.
    /// Nothing is drawn for that, so the other draws of a seed stay the same.
    fn read_or_verify(&mut self, scene: &mut ClientContext<'_>) {
        let key = self.random_lock_key();
        self.reads += 1;
        if self.reads.is_multiple_of(3) {
            return self.read_lock_events(key, scene);
        }
        if self.reads.is_multiple_of(5) {
            return self.write_metadata(key, scene);
        }
        if self.reads.is_multiple_of(7) {
            return self.list_locks(scene);
        }
        let name = RetryIdentity::None;
        if self.reads.is_multiple_of(2) {
            let is_held =
                |held: &&super::HeldGrant| held.parts.of(&key).is_some() && !held.releasing;
            if let Some(held) = self.held.iter().find(is_held) {
                let verify = Verify::from(held.proof.clone());
                let doing = OpKind::Verify { until: held.until };
                return self.start_operation(
                    doing,
                    name,
                    ClientRequest::Read(Query::Verify(verify)),
                    scene,
                );
            }
            let index = self.seen_grants.iter().position(|(seen, ..)| *seen == key);
            if let Some(index) = index {
                let (key, fence, session) = self.seen_grants.swap_remove(index);
                let forged = self.reads.is_multiple_of(4);
                let verify = Verify {
                    token: forged.then_some(Token([0xf0; 32])),
                    session,
                    ..Verify::fence(key, fence)
                };
                let doing = if forged {
                    OpKind::Forge
                } else {
                    OpKind::Verify { until: 0 }
                };
                return self.start_operation(
                    doing,
                    name,
                    ClientRequest::Read(Query::Verify(verify)),
                    scene,
                );
            }
        }
        self.start_operation(
            OpKind::Inspect,
            name,
            ClientRequest::Read(Query::Inspect { key }),
            scene,
        );
    }

    /// Changes the shared configuration, based on the version that the client saw last.
    fn change_config(&mut self, scene: &mut ClientContext<'_>) {
        let policy = Policy {
            members_min: 0,
            leader_location: site_name(self.config_rand.index(SITES)),
        };
        let configure = Configure {
            expect: self.config_seen,
            by: format!("client-{}", self.index),
            change: Change::Policy(policy),
        };
        let name = RetryIdentity::Key(self.next_request_id());
        let request = ClientRequest::Admin(Admin::Configure(configure));
        self.start_operation(OpKind::Configure, name, request, scene);
    }

    pub(super) fn random_lock_key(&mut self) -> Key {
        let index = self.rand.index(self.keys.len());
        self.keys[index].clone()
    }

    /// Releases all locks and leaves all queues.
    fn release_all(&mut self, scene: &mut ClientContext<'_>) {
        let fences: Vec<Fence> = self.held.iter().map(|held| held.fence).collect();
        for fence in fences {
            self.release(fence, scene);
        }
        self.cancel_a_wait(scene);
        if self.held.is_empty() && self.ops.is_empty() {
            self.close_session(scene);
        }
    }

    fn open_session(&mut self, scene: &mut ClientContext<'_>) {
        if self.ops.values().any(|op| matches!(op.kind, OpKind::Open)) {
            return;
        }
        let identifier = if self.rand.chance(500_000) {
            Bytes::from(format!("client-{}", self.index))
        } else {
            Bytes::new()
        };
        let (low, high) = self.knobs.ttl_ms;
        let ttl_ms = self.rand.log_uniform(low, high);
        let name = RetryIdentity::Key(self.next_request_id());
        self.start_operation(
            OpKind::Open,
            name,
            ClientRequest::OpenSession {
                ttl_ms,
                identifier,
                // Half of the clients tell their session that they send one request at a time.
                threads: self.index % 2 == 1,
                grace_ms: self.session_grace_ms(),
            },
            scene,
        );
    }

    /// The grace period of sessions that end with their connection. One client in three has such a
    /// session.
    pub(super) fn session_grace_ms(&self) -> Option<u64> {
        self.index.is_multiple_of(3).then_some(GRACE_MS_MIN)
    }

    fn close_session(&mut self, scene: &mut ClientContext<'_>) {
        let Some(session) = &mut self.session else {
            return;
        };
        if session.closing {
            return;
        }
        session.closing = true;
        let session = session.id;
        for held in self
            .held
            .iter()
            .filter(|held| held.life == Lifetime::Session)
        {
            scene.checkers.validity.on_abandoned(ZONE, held.fence);
        }
        self.held.retain(|held| held.life != Lifetime::Session);
        self.stop_converting(scene);
        let name = RetryIdentity::Key(self.next_request_id());
        self.start_operation(
            OpKind::Close,
            name,
            ClientRequest::CloseSession { session },
            scene,
        );
    }

    fn resume_session(&mut self, scene: &mut ClientContext<'_>) {
        if let Some(session) = &self.session
            && let Some(secret) = session.secret
        {
            let session = session.id;
            self.start_operation(
                OpKind::Resume,
                RetryIdentity::None,
                ClientRequest::Resume { session, secret },
                scene,
            );
        }
    }

    pub(super) fn keep_alive(&mut self, scene: &mut ClientContext<'_>) {
        let Some(session) = &self.session else {
            return;
        };
        if session.closing {
            return;
        }
        let pause = session.ttl_ms * 1_000_000 / 4;
        let session = session.id;
        self.start_operation(
            OpKind::KeepAlive,
            RetryIdentity::None,
            ClientRequest::KeepAlive { session },
            scene,
        );
        let at = scene.now + pause;
        scene.actions.push(ClientAction::Wake {
            at,
            reason: WakeReason::KeepAlive,
        });
    }

    /// Claims the locks that `choose` draws, unless the client has enough claims.
    pub(super) fn claim_random_locks<T: Into<ChosenLocks>>(
        &mut self,
        choose: impl FnOnce(&mut Self) -> Option<T>,
        scene: &mut ClientContext<'_>,
    ) {
        let is_claim = |op: &Op| matches!(op.kind, OpKind::Acquire(_));
        if self.is_closing_session()
            || self.ops.values().filter(|op| is_claim(op)).count() >= CLAIMS_MAX
        {
            return;
        }
        let Some(chosen) = choose(self).map(T::into) else {
            return;
        };
        let parts = &chosen.parts;
        // The static grant of a client that crashed would fill a limit for ever.
        let is_direct = parts.indirect().is_none();
        let (low, high) = self.knobs.ttl_ms;
        let lease = Lifetime::Lease {
            ttl_ms: self.rand.log_uniform(low, high),
        };
        let life = match self.naming {
            RequestNaming::Session if self.rand.chance(700_000) => Lifetime::Session,
            RequestNaming::Keyed if chosen.pool.is_some() && self.rand.chance(400_000) => {
                LONG_LEASE
            }
            RequestNaming::Keyed if chosen.search_hash.is_some() && self.rand.chance(100_000) => {
                LONG_LEASE
            }
            RequestNaming::Keyed if is_direct && self.rand.chance(150_000) => {
                self.static_lifetime(lease)
            }
            RequestNaming::Session | RequestNaming::Keyed | RequestNaming::Anonymous => lease,
        };
        let by_permits = parts
            .iter()
            .any(|part| matches!(part.mode, Mode::Permits { .. }));
        let reentrant = self.knobs.reenter_ppm > 0
            && life == Lifetime::Session
            && is_direct
            && !by_permits
            && chosen.search_hash.is_none()
            && self.rand.chance(500_000);
        self.start_claim(chosen, life, reentrant, scene);
        let may_vanish = life == Lifetime::Static && self.knobs.vanish_ppm > 0;
        if may_vanish && self.rand.chance(self.knobs.vanish_ppm) {
            self.crash(scene);
        }
    }

    pub(super) fn start_claim(
        &mut self,
        chosen: ChosenLocks,
        life: Lifetime,
        reentrant: bool,
        scene: &mut ClientContext<'_>,
    ) {
        let waits = !scene.draining && self.rand.chance(self.knobs.wait_ppm);
        let any = self.any_of_option(&chosen, reentrant);
        let owner = self.random_owner(&chosen.parts, life);
        let acquire = Acquire {
            required_limits: self.required_limit(&chosen.parts),
            parts: chosen.parts,
            count: chosen.count,
            search_hash: chosen.search_hash,
            pool: chosen.pool,
            detached: false,
            trust_rule: None,
            owner,
            value: None,
            life,
            reentrant,
            wait_ms: if waits {
                self.rand.log_uniform(100, 5_000)
            } else {
                0
            },
            // Each claim has its own holder name, by which the checkers recognize it.
            holder: Bytes::from(format!("client-{}/{}", self.index, self.serial)),
            delay_ms: self.random_lock_delay(),
            priority: self.claim_priority(),
            tolerates: self.tolerated_taints(),
            any,
        };
        let name = self.next_identity();
        self.start_operation(
            OpKind::Acquire(acquire.clone()),
            name,
            ClientRequest::Acquire(acquire),
            scene,
        );
    }

    /// One or several keys, none of which the client holds or asks for.
    fn random_lock_set(&mut self) -> Option<LockSet> {
        let many = self.rand.chance(self.knobs.many_ppm);
        let count = if many { self.rand.range(2, 3) } else { 1 };
        let mut parts: Vec<Part> = Vec::new();
        for _ in 0..count {
            let index = self.rand.index(self.keys.len());
            let key = self.keys[index].clone();
            let mode = self.random_mode(index);
            if parts.iter().all(|part| part.key != key) && !self.is_holding_or_claiming(&key) {
                parts.push(Part { key, mode });
            }
        }
        LockSet::new(parts).ok()
    }

    fn random_mode(&mut self, index: usize) -> Mode {
        const ADVANCED: [Mode; 4] = [
            Mode::Null,
            Mode::ConcurrentRead,
            Mode::ConcurrentWrite,
            Mode::ProtectedWrite,
        ];
        let is_odd = self.rand.chance(20_000);
        if self.knobs.modes_ppm > 0 && is_semaphore(index) != is_odd {
            let capacity = if self.rand.chance(50_000) {
                4
            } else {
                CAPACITY
            };
            let n = self.rand.range(1, 3) as u32;
            return Mode::Permits { n, capacity };
        }
        if self.rand.chance(self.knobs.modes_ppm) {
            return ADVANCED[self.rand.index(ADVANCED.len())];
        }
        if self.rand.chance(self.knobs.shared_ppm) {
            Mode::Shared
        } else {
            Mode::Exclusive
        }
    }

    pub(super) fn is_holding_or_claiming(&self, key: &Key) -> bool {
        let mut held = self.held.iter();
        let mut ops = self.ops.values();
        held.any(|held| held.parts.of(key).is_some())
            || ops.any(|op| op.kind.is_claim_for_lock(key))
    }

    fn cancel_a_wait(&mut self, scene: &mut ClientContext<'_>) {
        let waiting = self
            .ops
            .iter()
            .find(|(_, op)| op.ticket.is_some() && !op.cancelling);
        let Some((&id, op)) = waiting else {
            return;
        };
        let Some(ticket) = op.ticket else { return };
        if let Some(op) = self.ops.get_mut(&id) {
            op.cancelling = true;
        }
        let name = self.next_identity();
        self.start_operation(
            OpKind::Cancel,
            name,
            ClientRequest::Cancel { ticket },
            scene,
        );
    }

    /// Sends a request with a forged proof.
    fn send_forged_proof(&mut self, scene: &mut ClientContext<'_>) {
        if self.seen_grants.is_empty() {
            return;
        }
        let index = self.rand.index(self.seen_grants.len());
        let (key, fence, session) = self.seen_grants.swap_remove(index);
        let token = Token([self.rand.next_u64() as u8; 32]);
        let proof = Proof {
            key,
            fence,
            session,
            token,
            bound: None,
        };
        scene.marks.hit(Mark::Forged);
        let name = RetryIdentity::Key(self.next_request_id());
        let request = if self.rand.chance(500_000) {
            ClientRequest::release(proof)
        } else {
            let ttl_ms = None;
            ClientRequest::Renew { proof, ttl_ms }
        };
        self.start_operation(OpKind::Forge, name, request, scene);
    }

    /// Releases a lock. The client stops believing in it as soon as it sends the release. It leaves
    /// a re-entrant grant as often as it entered it.
    pub(super) fn release(&mut self, fence: Fence, scene: &mut ClientContext<'_>) {
        if self.is_reentering(fence) || self.is_converting(fence) {
            self.schedule_release(fence, scene);
            return;
        }
        let at_once = self.knobs.reenter_ppm > 0 && self.rand.chance(200_000);
        let draining = scene.draining;
        let Some(held) = self.held.iter_mut().find(|held| held.fence == fence) else {
            return;
        };
        if held.releasing || (held.forgotten && !draining) {
            return;
        }
        let proof = held.proof.clone();
        let all = held.entries > 1 && at_once;
        if held.entries > 1 && !all {
            held.entries -= 1;
            let checkers = &mut scene.checkers;
            checkers.replay.on_release_requested(scene.now, ZONE, fence);
            let name = self.next_identity();
            self.start_operation(
                OpKind::Release { fence },
                name,
                ClientRequest::release(proof),
                scene,
            );
            return;
        }
        scene.marks.hit_if(all, Mark::LeftAtOnce);
        held.releasing = true;
        held.forgotten = false;
        scene.checkers.validity.on_abandoned(ZONE, fence);
        scene
            .checkers
            .replay
            .on_release_requested(scene.now, ZONE, fence);
        let parts = held.parts.clone();
        for part in parts.iter() {
            let calls = &mut scene.checkers.calls;
            calls.on_release_requested(self.index, &part.key, scene.now, fence);
        }
        let name = self.next_identity();
        let (doing, request) = match proof.key.kind() {
            KeyKind::Channel => (
                OpKind::Release { fence },
                self.item_report_request(proof, draining),
            ),
            _ => self.release_or_transfer_request(fence, &parts, proof, all),
        };
        self.start_operation(doing, name, request, scene);
        self.maybe_restrict_released_lock(&parts, scene);
    }

    pub(super) fn start_operation(
        &mut self,
        doing: OpKind,
        client: RetryIdentity,
        call: ClientRequest,
        scene: &mut ClientContext<'_>,
    ) {
        self.maybe_dry_run(&doing, &call, scene);
        let id = self.next_serial_number();
        let first_sent = self.local_time(scene.now);
        let as_operator = match doing {
            OpKind::TaintPrefix { as_operator } | OpKind::EditTags { as_operator } => as_operator,
            _ => matches!(call, ClientRequest::Admin(_)),
        };
        let principal = match as_operator {
            true => Principal::Local,
            false => self.principal,
        };
        let request = Request {
            zone: ZONE,
            principal,
            on_behalf_of: self.on_behalf_of.clone().filter(|_| !as_operator),
            client,
            trace: TraceId::default(),
            from: None,
            claimant: None,
            timing: RequestTiming::default(),
            body: call,
        };
        let op = Op {
            kind: doing,
            request,
            began: scene.now,
            min_slot: scene.checkers.replay.reads.answered,
            first_sent,
            sent: 0,
            ticket: None,
            queued: Slot::new(0),
            cancelling: false,
            disconnected: false,
        };
        self.ops.insert(id, op);
        self.send_attempt(id, scene);
        if client != RetryIdentity::None && self.rand.chance(self.knobs.duplicate_ppm) {
            scene.marks.hit(Mark::ClientDuplicate);
            self.home = self.rand.index(scene.servers);
            self.send_attempt(id, scene);
        }
    }

    pub(super) fn send_attempt(&mut self, id: u64, scene: &mut ClientContext<'_>) {
        let request = self.next_serial_number();
        let tag = Tag {
            conn: self.connection_id(),
            request,
        };
        let server = self.home;
        let timeout = self.rand.exponential(self.knobs.timeout);
        let Some(timing) = self.ops.get(&id).map(|op| self.attempt_timing(op)) else {
            return;
        };
        let Some(op) = self.ops.get_mut(&id) else {
            return;
        };
        op.sent += 1;
        let waits = op.ticket.is_some();
        let pause = self.knobs.timeout / 2 + timeout * if waits { 4 } else { 1 };
        // Retries are spread, because a small queue would refuse the same ones each time.
        let most = TIMEOUT_MAX - self.rand.range(0, TIMEOUT_MAX / 2);
        let pause = pause.min(most);
        let attempts = op.sent;
        op.request.timing = timing;
        if let Some(user) = &self.signs_in_as {
            crate::scenario::sign_in::sign_in(user, &mut op.request, scene);
        } else if op.request.principal != Principal::Local
            && let Some(key) = newest_key_of(&self.user, scene)
        {
            op.request.principal = key;
        }
        op.vary_candidates(scene);
        scene.actions.push(ClientAction::Send {
            server,
            tag,
            request: Box::new(op.request.clone()),
        });
        scene.actions.push(ClientAction::Wake {
            at: scene.now + pause,
            reason: WakeReason::Retry { op: id, attempts },
        });
        let min_slot = scene.checkers.replay.reads.answered;
        self.attempts.insert(
            request,
            Attempt {
                op: id,
                server,
                min_slot,
            },
        );
        if self.rand.chance(self.knobs.hang_up_ppm) {
            self.schedule_disconnect(request, pause, scene);
        }
    }

    /// No answer came in time.
    pub(super) fn retry_after_timeout(
        &mut self,
        id: u64,
        attempts: usize,
        scene: &mut ClientContext<'_>,
    ) {
        let Some(op) = self.ops.get(&id) else {
            return;
        };
        if op.sent != attempts {
            return;
        }
        let named = op.request.client != RetryIdentity::None;
        let read = op.kind.is_read();
        // Each renewal has a new number (rule 15), and the next one comes anyway.
        let named = named && !matches!(op.kind, OpKind::Renew { .. });
        self.home = self.rand.index(scene.servers);
        if named || read {
            scene.marks.hit(Mark::ClientRetry);
            self.send_attempt(id, scene);
            let attempts = self.attempts.values().filter(|attempt| attempt.op == id);
            let tried: BTreeSet<usize> = attempts.map(|attempt| attempt.server).collect();
            let is_everywhere = scene.servers > 1 && tried.len() == scene.servers;
            scene.marks.hit_if(is_everywhere, Mark::AskedEverywhere);
            return;
        }
        // A request without a name can't be retried. The client disconnects, and never learns the
        // result.
        self.abandon_operation(id, scene);
    }
}

/// The key that the admin has last given to a user, or to the service that acts for it.
fn newest_key_of(user: &[u8], scene: &ClientContext<'_>) -> Option<Principal> {
    let owner = user.split(|byte| *byte == b'+').next()?;
    let keys = scene.checkers.replay.shared_config().rights().keys();
    let newest = keys.iter().rfind(|key| key.user.as_bytes() == owner)?;
    Some(Principal::Key(newest.hash))
}
