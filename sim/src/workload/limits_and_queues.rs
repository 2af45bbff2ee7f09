//! A client that sets limits and claims their permits, and that pushes items and works on them.
//! Limits count claims and channels together, so that each waits for the other.

use super::operation::{Op, OpKind};
use super::{Client, ClientContext};
use crate::Nanos;
use crate::scenario::MS;
use bytes::Bytes;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::ItemId;
use tenure_core::node::input::{ClientRequest, Proof};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Lifetime, Mode, RetryIdentity};
use tenure_core::protocol::key::{Key, Value};
use tenure_core::protocol::lock_set::{LockSet, Part};
use tenure_core::query::{ChannelOrder, Group, Selector};

const QUEUES: [&str; 2] = ["deploys", "mail"];
const REPOS: [&str; 3] = ["web", "api", "db"];
const USERS: [&str; 2] = ["ann", "bob"];

/// The names of limits and overrides, with their groups and their lowest maxima. No limit that
/// applies to a channel denies everything, because all items must get done.
const LIMITS: [(&str, &str, u64); 6] = [
    ("per-repo", "repo", 1),
    ("per-repo/web", r#"repo="web""#, 1),
    ("per-repo/ann", r#"user="ann""#, 0),
    ("per-user", "user", 0),
    ("per-queue", "_queue", 1),
    ("per-queue/mail", r#"_queue="mail""#, 1),
];
const MAX_HIGHEST: u64 = 4;
/// The names of rates and of an override, with their groups and periods in milliseconds. The rate that
/// applies to channels lets the workers finish in time.
const RATES: [(&str, &str, Option<u64>); 3] = [
    ("calls", "user", Some(1_200)),
    ("calls/bob", r#"user="bob""#, None),
    ("back-parts", r#"part="back""#, Some(200)),
];

/// How long a client waits between two requests for items, at the end of a run.
const POLL: Nanos = 300 * MS;
/// The lease of an item at the end of a run.
const LAST_LEASE: Lifetime = Lifetime::Lease { ttl_ms: 1_000 };

fn channel_key(queue: &str, pairs: Option<&Key>) -> Key {
    Key::channel(queue, pairs).expect("these are the names of a channel")
}

fn item_claim_lock_set(queue: &str, selector: Option<&Selector>, order: ChannelOrder) -> LockSet {
    LockSet::next_item(queue, selector, order).expect("this is the name of a queue")
}

/// Below level 5 every override replaces its rate, which the checkers do not model.
fn has_present_rates(scene: &ClientContext<'_>) -> bool {
    scene.checkers.replay.has_reached(Level::VERSION_0_4)
}

impl Client {
    pub(super) fn start_limit_or_item_action(&mut self, scene: &mut ClientContext<'_>) {
        match self.rand.below(100) {
            0..12 => self.change_limit(scene),
            12..40 => self.push_item(scene),
            40..70 => self.claim_random_locks(Self::random_limited_claim, scene),
            _ => self.claim_random_locks(|client| Some(client.random_item_claim()), scene),
        }
    }

    pub(super) fn random_element<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.rand.index(all.len())]
    }

    fn change_limit(&mut self, scene: &mut ClientContext<'_>) {
        let (name, group, lowest) = self.random_element(&LIMITS);
        let name = name.to_owned();
        let request = if self.rand.chance(100_000) {
            ClientRequest::RemoveLimit { name }
        } else {
            let group = Group::from_text(group).expect("this is a group");
            let max = self.rand.range(lowest, MAX_HIGHEST) as u32;
            let max = self.rand.chance(900_000).then_some(max);
            ClientRequest::SetLimit { name, group, max }
        };
        let name = RetryIdentity::Key(self.next_request_id());
        self.start_operation(OpKind::Write, name, request, scene);
    }

    pub(super) fn change_rate_limit(&mut self, scene: &mut ClientContext<'_>) {
        if !has_present_rates(scene) {
            return self.change_limit(scene);
        }
        let (name, group, period_ms) = self.random_element(&RATES);
        let name = name.to_owned();
        let group = Group::from_text(group).expect("this is a group");
        let max = Some(self.rand.range(1, MAX_HIGHEST) as u32);
        let request = match period_ms {
            _ if self.rand.chance(100_000) => ClientRequest::RemoveLimit { name },
            Some(period_ms) => ClientRequest::SetRateLimit {
                name,
                group,
                max,
                period_ms,
            },
            None => ClientRequest::SetLimit { name, group, max },
        };
        let name = RetryIdentity::Key(self.next_request_id());
        self.start_operation(OpKind::Write, name, request, scene);
    }

    /// Uses a rate whose override comes and goes within its period, and is stricter or not.
    pub(super) fn use_overridden_rate(&mut self, scene: &mut ClientContext<'_>) {
        if !has_present_rates(scene) {
            return self.change_limit(scene);
        }
        let group = |text| Group::from_text(text).expect("this is a group");
        let name = "starts/ops".to_owned();
        let request = match self.rand.below(8) {
            0 => ClientRequest::SetRateLimit {
                name: "starts".into(),
                group: group("team"),
                max: Some(2),
                period_ms: 3_000,
            },
            1 => ClientRequest::RemoveLimit { name },
            2 => ClientRequest::SetLimit {
                name,
                group: group(r#"team="ops""#),
                max: Some(self.rand.range(1, 3) as u32),
            },
            _ => return self.claim_random_locks(Self::random_team_claim, scene),
        };
        let name = RetryIdentity::Key(self.next_request_id());
        self.start_operation(OpKind::Write, name, request, scene);
    }

    fn random_team_claim(&mut self) -> Option<LockSet> {
        let key = self.random_pairs_key("team", &["ops"]).limited(1).ok()?;
        (!self.is_holding_or_claiming(&key)).then(|| LockSet::one(key, Mode::Shared))
    }

    /// Some claims of a team require the override that comes and goes.
    pub(super) fn required_limit(&self, parts: &LockSet) -> Option<Bytes> {
        let pairs = parts.indirect()?.key.pairs();
        let has_team = pairs.iter().any(|(name, _)| name == "team");
        (has_team && self.serial.is_multiple_of(8)).then(|| "starts/ops".into())
    }

    /// Gives a limit its lowest maximum.
    pub(super) fn lower_limit(&mut self, scene: &mut ClientContext<'_>) {
        let (name, group, lowest) = self.random_element(&LIMITS);
        let request = ClientRequest::SetLimit {
            name: name.to_owned(),
            group: Group::from_text(group).expect("this is a group"),
            max: Some(lowest as u32),
        };
        let name = RetryIdentity::Key(self.next_request_id());
        self.start_operation(OpKind::Write, name, request, scene);
    }

    /// Any repository, and a further pair with one of these values.
    fn random_pairs_key(&mut self, name: &str, values: &[&str]) -> Key {
        let pairs = [
            ("repo", self.random_element(&REPOS)),
            (name, self.random_element(values)),
        ];
        let pairs = pairs.map(|(name, value)| (name, Value::String(value.into())));
        Key::from_pairs(&pairs).expect("these are pairs")
    }

    /// A claim for limits, sometimes with one of the locks that other claims compete for.
    fn random_limited_claim(&mut self) -> Option<LockSet> {
        let permits = self.random_element(&[1, 1, 1, 2]);
        let key = self
            .random_pairs_key("user", &USERS)
            .limited(permits)
            .ok()?;
        let mode = Mode::Shared;
        let mut parts = vec![Part { key, mode }];
        if self.rand.chance(300_000) {
            let key = self.random_lock_key();
            let mode = self.random_element(&[mode, Mode::Exclusive]);
            parts.push(Part { key, mode });
        }
        let is_busy = parts
            .iter()
            .any(|part| self.is_holding_or_claiming(&part.key));
        LockSet::new(parts).ok().filter(|_| !is_busy)
    }

    fn random_item_claim(&mut self) -> LockSet {
        let selector = self.rand.chance(300_000).then(|| {
            let text = format!("repo = {:?}", self.random_element(&REPOS));
            Selector::parse(&text).expect("this is a selector")
        });
        let queue = self.random_element(&QUEUES);
        let order = self.random_element(&ChannelOrder::ALL);
        item_claim_lock_set(queue, selector.as_ref(), order)
    }

    fn push_item(&mut self, scene: &mut ClientContext<'_>) {
        if self.is_closing_session() {
            return;
        }
        let pairs = self.random_pairs_key("part", &["front", "back"]);
        let is_delayed = self.rand.chance(150_000);
        let request = ClientRequest::Push {
            channel: channel_key(self.random_element(&QUEUES), Some(&pairs)),
            // Each push has its own data, by which the checkers recognize it.
            data: Bytes::from(format!("client-{}/{}", self.index, self.serial)),
            replace: self.rand.chance(400_000),
            delay_ms: u64::from(is_delayed) * self.rand.log_uniform(1, 2_000),
            priority: self.random_element(&[0, 0, 5, 9]),
            attempts: self.random_element(&[0, 1, 2, 3]),
            retries_last: self.rand.chance(300_000),
        };
        let name = self.next_identity();
        self.start_operation(OpKind::Write, name, request, scene);
    }

    /// The request by which a worker ends its attempt at an item.
    pub(super) fn item_report_request(&mut self, proof: Proof, is_draining: bool) -> ClientRequest {
        match self.rand.below(100) {
            0..10 if !is_draining => ClientRequest::FailAttempt { proof },
            10..20 if !is_draining => ClientRequest::fail_attempt(proof, Some(3), "no disk".into()),
            20..30 if !is_draining => ClientRequest::release(proof),
            _ => ClientRequest::Complete { proof },
        }
    }

    /// At the end of a run, asks the queues in turn for what is left in them.
    pub(super) fn drain_work_queues(&mut self, scene: &mut ClientContext<'_>) {
        let is_claiming = |op: &Op| matches!(op.kind, OpKind::Acquire(_));
        let is_busy = self.is_closing_session() || self.ops.values().any(is_claiming);
        if self.knobs.work_ppm == 0 || is_busy || scene.now < self.polls_at {
            return;
        }
        self.polls_at = scene.now + POLL;
        self.reads += 1;
        let queue = QUEUES[self.reads as usize % QUEUES.len()];
        let parts = item_claim_lock_set(queue, None, ChannelOrder::Oldest);
        self.start_claim(parts.into(), LAST_LEASE, false, scene);
    }

    /// A request was answered that may be about an item.
    pub(super) fn on_item_answer(
        &mut self,
        op: &Op,
        answer: &Answer,
        scene: &mut ClientContext<'_>,
    ) {
        match (answer, &op.request.body) {
            (Answer::Completed { .. }, ClientRequest::Complete { proof }) => {
                self.held.retain(|held| held.fence != proof.fence);
                self.polls_at = 0;
            }
            (
                Answer::AttemptFailed { item, retry_ms },
                ClientRequest::FailAttempt { proof } | ClientRequest::ReportFailure { proof, .. },
            ) => {
                self.held.retain(|held| held.fence != proof.fence);
                if retry_ms.is_none() || self.rand.chance(200_000) {
                    self.retry_or_drop_item(&proof.key, *item, scene);
                }
            }
            // A worker may have the item by now, or an offer for it.
            (Answer::Pushed { item, .. }, ClientRequest::Push { channel, .. })
                if self.rand.chance(100_000) =>
            {
                self.retry_or_drop_item(channel, *item, scene);
            }
            _ => {}
        }
    }

    fn retry_or_drop_item(&mut self, of: &Key, item: ItemId, scene: &mut ClientContext<'_>) {
        let queue = channel_key(of.queue(), None);
        let request = if self.rand.chance(500_000) {
            ClientRequest::RetryItem { queue, item }
        } else {
            ClientRequest::DropItem { queue, item }
        };
        let name = RetryIdentity::Key(self.next_request_id());
        self.start_operation(OpKind::Write, name, request, scene);
    }
}
