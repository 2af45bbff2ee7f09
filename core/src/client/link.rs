//! The client's connection. There is one at a time.

use super::pending_request::{PendingRequest, RequestPurpose};
use super::{Client, LinkId, Output};
use crate::base::ids::{ClusterId, RequestId};
use crate::base::time::HostTime;
use crate::base::token::ApiKey;
use crate::wire::client::ClientConnection;
use alloc::string::String;
use core::time::Duration;
use serde::{Deserialize, Serialize};

/// How long making a connection may take, and then how long the server may take to send its hello.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// After so many attempts in a row have timed out, the servers are probably overloaded.
const QUICK_ATTEMPTS: u32 = 2;
/// The longest timeout after that. Each new attempt would add to the load, whereas an open one is served
/// as soon as its server has time. A client that has something to lose keeps the short timeout.
const OVERLOAD_CONNECT_TIMEOUT: Duration = Duration::from_secs(8);
/// How long a server may be silent before it is pinged, if something waits for it.
const PING_AFTER: Duration = Duration::from_millis(500);
/// How long this client may be silent before its server begins the grace period of its session. TCP alone
/// takes 20 s to notice a dead machine.
const SILENCE_MS_MAX: u32 = 3_000;
/// After this many unanswered pings the client leaves the server.
const MISSED_PINGS_MAX: u32 = 3;
/// The pause after no server could be reached. It doubles each time.
const BACKOFF_MIN: Duration = Duration::from_millis(50);
/// The longest pause after no server could be reached.
const BACKOFF_MAX: Duration = Duration::from_secs(2);
/// How long a server may refuse requests because it is full, before the client tries another one.
const SERVER_FULL_TIMEOUT: Duration = Duration::from_secs(1);
/// A connection that lasted this long did not fail.
const STABLE_LINK_AGE: Duration = Duration::from_secs(5);

/// The state of the connection.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum LinkPhase {
    /// There is none. The next one is made at this time.
    Down(HostTime),
    /// A connection was requested at this time.
    Connecting(HostTime),
    /// The connection was made at this time, and the server has not sent its hello.
    AwaitingHello(HostTime),
    /// The session is being opened, or proved to this server.
    Joining,
    /// Requests can be sent.
    Ready,
}

/// Where a connection leads.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(super) struct Target {
    pub(super) address: String,
    /// The group that must answer at a learned address. `None` for a configured one.
    pub(super) group: Option<ClusterId>,
}

impl Target {
    pub(super) fn configured(address: &str) -> Self {
        Self {
            address: address.into(),
            group: None,
        }
    }
}

#[derive(Debug)]
pub(super) struct Link {
    number: u64,
    target: Target,
    /// Whether a learned address has just failed, so that a configured one must get this attempt.
    is_turn_of_configured: bool,
    /// The number of attempts since the last pause.
    unpaused: u32,
    pub(super) phase: LinkPhase,
    received_at: HostTime,
    pinged_at: HostTime,
    /// The first ping without an answer, and when it was sent.
    open_ping: Option<(RequestId, HostTime)>,
    /// The number of pings since the server last sent anything.
    missed_pings: u32,
    /// Whether a request was sent since then. Its caller may have given up.
    is_answer_due: bool,
    /// The number of failed attempts since a connection was made.
    failures: u32,
    /// The number of those that have timed out.
    timeouts: u32,
    /// The timeout of the current attempt.
    timeout: Duration,
    /// The number of short connections since a quorum answered.
    short_lived: u32,
    /// Since when requests can be sent.
    ready_at: Option<HostTime>,
    /// Since when the server refuses everything because it is full.
    full_since: Option<HostTime>,
    rejoin_at: Option<HostTime>,
}

impl Link {
    pub(super) const fn new(target: Target, now: HostTime) -> Self {
        Self {
            number: 0,
            target,
            is_turn_of_configured: false,
            unpaused: 0,
            phase: LinkPhase::Down(now),
            received_at: now,
            pinged_at: now,
            open_ping: None,
            missed_pings: 0,
            is_answer_due: false,
            failures: 0,
            timeouts: 0,
            timeout: CONNECT_TIMEOUT,
            short_lived: 0,
            ready_at: None,
            full_since: None,
            rejoin_at: None,
        }
    }

    pub(super) const fn id(&self) -> LinkId {
        LinkId(self.number)
    }

    pub(super) const fn target(&self) -> &Target {
        &self.target
    }

    /// Whether a learned address that is confirmed may take the place of this attempt: no server
    /// has greeted yet, and the configured one may never do so.
    pub(super) const fn may_give_way(&self) -> bool {
        let is_greeted = matches!(self.phase, LinkPhase::Joining | LinkPhase::Ready);
        !is_greeted && !self.is_turn_of_configured && self.target.group.is_none()
    }

    pub(super) fn is_current(&self, link: LinkId) -> bool {
        self.id() == link && !matches!(self.phase, LinkPhase::Down(_))
    }

    /// When the answered ping was sent. `None` if an earlier one has no answer.
    pub(super) fn take_ping_sent_at(&mut self, id: RequestId) -> Option<HostTime> {
        let ping = self.open_ping.take_if(|(ping, _)| *ping == id);
        ping.map(|(_, sent)| sent)
    }

    /// The number of useless connections in a row.
    const fn failed_link_count(&self) -> u32 {
        self.failures.saturating_add(self.short_lived)
    }

    pub(super) fn on_received(&mut self, now: HostTime) {
        self.received_at = now;
        self.missed_pings = 0;
        self.is_answer_due = false;
    }

    pub(super) const fn on_request_sent(&mut self) {
        self.is_answer_due = true;
    }
}

impl Client {
    /// How long the connection of the last [`Output::Connect`] may take.
    pub const fn connect_timeout(&self) -> Duration {
        self.link.timeout
    }

    /// Whether the client has a lock, a session or a request that a server may have received. It may
    /// lose those while it has no connection.
    pub fn has_work_in_progress(&self) -> bool {
        !self.grants.is_empty()
            || self.session.open.is_some()
            || self
                .pending
                .values()
                .any(|pending| pending.first_sent.is_some())
    }

    pub(super) fn on_connected(&mut self, link: LinkId) {
        if self.link.is_current(link) && matches!(self.link.phase, LinkPhase::Connecting(_)) {
            self.link.phase = LinkPhase::AwaitingHello(self.now);
            self.link.on_received(self.now);
        }
    }

    pub(super) fn on_server_hello(&mut self) {
        if matches!(self.link.phase, LinkPhase::AwaitingHello(_)) {
            self.open_or_resume_session();
        }
    }

    /// Starts to send requests, after the session is proved or if there is none.
    pub(super) fn on_link_ready(&mut self) {
        self.link.phase = LinkPhase::Ready;
        self.link.failures = 0;
        self.link.timeouts = 0;
        self.link.ready_at = self.link.ready_at.or(Some(self.now));
        self.send_unsent_requests();
        self.schedule_wake(self.now);
    }

    /// Closes the connection, and goes on to the next server.
    pub(super) fn drop_link(&mut self) {
        if let LinkPhase::Down(_) = self.link.phase {
            return;
        }
        let link = self.link.id();
        self.out.push(Output::Disconnect { link });
        self.on_link_down();
    }

    /// Closes a connection that works, and connects to `target` at once.
    pub(super) fn switch_to_server(&mut self, target: Target) {
        self.configured.move_to(&target.address);
        self.link.short_lived = 0;
        self.redirect_attempt(target);
    }

    /// Connects to `target` at once. The present connection or attempt does not count as failed.
    pub(super) fn redirect_attempt(&mut self, target: Target) {
        if !matches!(self.link.phase, LinkPhase::Down(_)) {
            let link = self.link.id();
            self.out.push(Output::Disconnect { link });
        }
        self.reset_link(target, Duration::ZERO);
    }

    /// Goes on at `target`, since the name of the present one has other addresses. A connection that
    /// was made stays.
    pub(super) fn replace_outdated_target(&mut self, target: Target) {
        match self.link.phase {
            LinkPhase::Down(_) => self.link.target = target,
            LinkPhase::Connecting(_) => self.redirect_attempt(target),
            LinkPhase::AwaitingHello(_) | LinkPhase::Joining | LinkPhase::Ready => {}
        }
    }

    /// Handles the end of the connection. Requests in flight have no answer.
    pub(super) fn on_link_down(&mut self) {
        let addresses = u32::try_from(self.configured.count()).unwrap_or(u32::MAX);
        let rounds = self.link.failed_link_count() / addresses;
        let age = self.link.ready_at.map(|since| self.now.since(since));
        match age {
            Some(age) if age >= STABLE_LINK_AGE => self.link.short_lived = 1,
            Some(_) => self.link.short_lived = self.link.short_lived.saturating_add(1),
            None => self.link.failures = self.link.failures.saturating_add(1),
        }
        if let LinkPhase::Connecting(since) | LinkPhase::AwaitingHello(since) = self.link.phase
            && self.now.since(since) >= self.link.timeout
        {
            self.link.timeouts = self.link.timeouts.saturating_add(1);
        }
        let target = self.next_target(age.is_some_and(|age| age >= STABLE_LINK_AGE));
        // Another server may work, so it is tried at once. After all have failed, the client pauses:
        // once in a round, and after each server that it reached.
        self.link.unpaused = self.link.unpaused.saturating_add(1);
        let was_reached = !matches!(self.link.phase, LinkPhase::Connecting(_));
        let pauses = self.link.failed_link_count() >= addresses
            && (was_reached || self.link.unpaused >= addresses);
        let mut delay = Duration::ZERO;
        if pauses && target.group.is_none() {
            self.link.unpaused = 0;
            delay = self.backoff(rounds);
        }
        self.reset_link(target, delay);
    }

    /// Chooses the address after a failure. The configured ones get at least every second attempt.
    fn next_target(&mut self, was_stable: bool) -> Target {
        let failed = &self.link.target;
        self.learned
            .forget_results(|address| was_stable || address == failed.address);
        self.link.is_turn_of_configured = failed.group.is_some() && !was_stable;
        if let Some(left) = self.nearest.take_server_left() {
            self.configured.move_to(&left.address);
            return left;
        }
        self.probe_learned_addresses();
        let learned = self.learned.any_reached();
        let learned = learned.filter(|_| !self.link.is_turn_of_configured);
        learned.unwrap_or_else(|| self.configured.advance())
    }

    /// Forgets all that belongs to the connection. The next one is made after `delay`.
    fn reset_link(&mut self, target: Target, delay: Duration) {
        self.link.target = target;
        self.link.phase = LinkPhase::Down(self.now.plus(delay));
        self.link.ready_at = None;
        self.link.full_since = None;
        self.link.rejoin_at = None;
        self.link.open_ping = None;
        self.nearest.forget_comparisons();
        self.owner_search.cancel();
        self.connection = self.settings.new_connection();
        self.incoming.clear();
        self.outgoing.clear();
        self.drop_link_bound_requests();
        self.reset_withdrawals();
        self.on_session_disconnected();
        self.schedule_wake(self.now.plus(delay));
    }

    /// From the next connection on the client has the rights of this API key's user.
    pub fn use_api_key(&mut self, api_key: ApiKey) {
        self.settings.api_key = api_key;
        if matches!(
            self.link.phase,
            LinkPhase::Down(_) | LinkPhase::Connecting(_)
        ) {
            self.connection = self.settings.new_connection();
        }
    }

    /// A random pause between half and all of a doubling delay, so that the clients of a failed
    /// server do not all return at once.
    pub(super) fn backoff(&mut self, tries: u32) -> Duration {
        let longest = BACKOFF_MIN.saturating_mul(1 << tries.min(10));
        self.jitter(longest.min(BACKOFF_MAX))
    }

    /// A random time between half and all of `longest`.
    pub(super) fn jitter(&mut self, longest: Duration) -> Duration {
        let half = longest / 2;
        let nanos = u64::try_from(half.as_nanos()).unwrap_or(u64::MAX);
        half + Duration::from_nanos(self.rng.below(nanos))
    }

    /// Leaves a server that refuses everything because it is full, since it may be cut off from the
    /// cluster. The client reconnects even if it knows only one address, because that may be a name
    /// with several servers or a load balancer.
    pub(super) fn on_server_full(&mut self) {
        let since = *self.link.full_since.get_or_insert(self.now);
        if self.now.since(since) >= SERVER_FULL_TIMEOUT {
            self.drop_link();
        }
    }

    /// Opens or proves the session again after a while, on this connection or the next.
    pub(super) fn schedule_session_rejoin(&mut self, when: HostTime) {
        self.link.rejoin_at = Some(when);
        self.schedule_wake(when);
    }

    pub(super) fn on_quorum_confirmed(&mut self) {
        self.link.full_since = None;
        self.link.short_lived = 0;
        self.nearest.confirm_move();
    }

    pub(super) fn tick_link(&mut self) {
        let now = self.now;
        match self.link.phase {
            LinkPhase::Down(at) if at > now => self.schedule_wake(at),
            LinkPhase::Down(_) => {
                self.link.number += 1;
                self.link.phase = LinkPhase::Connecting(now);
                self.link.on_received(now);
                self.link.timeout = self.choose_connect_timeout();
                self.out.push(Output::Connect {
                    link: self.link.id(),
                    address: self.link.target.address.clone(),
                    is_learned: self.link.target.group.is_some(),
                });
                self.schedule_wake(now.plus(self.link.timeout));
            }
            LinkPhase::Connecting(since) | LinkPhase::AwaitingHello(since) => {
                let deadline = since.plus(self.link.timeout);
                match now >= deadline {
                    true => self.drop_link(),
                    false => self.schedule_wake(deadline),
                }
            }
            LinkPhase::Joining | LinkPhase::Ready => {
                match self.link.rejoin_at {
                    Some(at) if now >= at => {
                        self.link.rejoin_at = None;
                        self.open_or_resume_session();
                    }
                    Some(at) => self.schedule_wake(at),
                    None => {}
                }
                self.ping_if_silent();
            }
        }
    }

    fn choose_connect_timeout(&mut self) -> Duration {
        match self.link.timeouts < QUICK_ATTEMPTS || self.has_work_in_progress() {
            true => CONNECT_TIMEOUT,
            false => self.jitter(OVERLOAD_CONNECT_TIMEOUT),
        }
    }

    /// Pings a silent server to find out whether it is dead, if something waits for it.
    fn ping_if_silent(&mut self) {
        let now = self.now;
        let silences = self.link.missed_pings + 1;
        // A session that depends on the connection needs regular pings, also if other answers
        // arrive: only a ping tells how recent its answer is.
        let last = match self.is_session_connection_bound() {
            true => self.link.pinged_at,
            false => self.link.received_at.max(self.link.pinged_at),
        };
        let ping_at = last.plus(PING_AFTER);
        if now < ping_at {
            return self.schedule_wake(ping_at);
        }
        let is_idle =
            self.pending.is_empty() && self.grants.is_empty() && self.session.open.is_none();
        if is_idle && !self.link.is_answer_due {
            self.link.on_received(now);
            return self.schedule_wake(now.plus(PING_AFTER));
        }
        if silences > MISSED_PINGS_MAX {
            return self.drop_link();
        }
        self.link.missed_pings = silences;
        self.link.pinged_at = now;
        let id = self.next_request_id();
        self.link.open_ping.get_or_insert((id, now));
        if self.is_session_connection_bound() {
            ClientConnection::write_silence_limit(SILENCE_MS_MAX, &mut self.outgoing);
        }
        self.connection.write_ping(id, &mut self.outgoing);
        self.schedule_wake(now.plus(PING_AFTER));
    }

    /// Drops requests that the client makes again with new ids on the next connection.
    fn drop_link_bound_requests(&mut self) {
        self.pending.retain(|_, pending| match pending.purpose {
            RequestPurpose::Call(_) | RequestPurpose::Background | RequestPurpose::Open => true,
            RequestPurpose::Resume | RequestPurpose::KeepAlive | RequestPurpose::Renewal(_) => {
                false
            }
        });
        self.pending
            .values_mut()
            .for_each(PendingRequest::mark_answer_lost);
        for hold in self.grants.values_mut() {
            hold.renewing = None;
        }
        self.session.keep_alive = None;
    }
}
