//! Compares what servers told HTTP clients with the log: the outcome of their claims, and the state
//! of locks.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use tenure_tests::http::Response;

/// What a client knows about a request from the answers to all its tries.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(crate) enum KnownOutcome {
    /// The request was not executed, and never will be.
    #[default]
    NotDone,
    Done,
    /// The request may have been executed, or may still be.
    Unknown,
}

impl KnownOutcome {
    /// The knowledge after one more try, with its answer if there was one.
    pub(crate) fn after(self, answer: Option<&Response>) -> Self {
        let Some(answer) = answer else {
            return Self::Unknown;
        };
        if answer.status == 200 {
            return Self::Done;
        }
        match answer.json()["outcome"].as_str() {
            Some("applied") => Self::Done,
            Some("not_applied") if is_final(answer) => Self::NotDone,
            // This try changed nothing, which tells nothing about earlier tries.
            Some("not_applied") => self,
            // Includes a waiting claim (202).
            _ => Self::Unknown,
        }
    }
}

/// Whether this is the final answer. Otherwise the client repeats the request.
pub(crate) fn is_final(answer: &Response) -> bool {
    match answer.status {
        // The wait continues after the server stopped waiting, and the client gets a ticket.
        202 => answer.head.contains("HTTP/1.1 202") && answer.body.contains("\"ticket\""),
        429 | 500..=599 => false,
        _ => true,
    }
}

/// The position in the log at which an answer is true.
pub(crate) fn slot(answer: &Response) -> Option<u64> {
    answer.header("lock-index")?.parse().ok()
}

/// The state of a lock, as a client read it.
#[derive(Debug)]
struct Read {
    slot: u64,
    lock: String,
    fences: Vec<u64>,
}

/// An event of a lock, as reported by `GET /v1/events`.
#[derive(Debug)]
pub(crate) struct Event {
    slot: u64,
    kind: String,
    lock: String,
    holder: String,
    is_exclusive: bool,
    fence: u64,
}

impl Event {
    pub(crate) fn from_json(row: &serde_json::Value) -> Option<Self> {
        let text = |name: &str| row[name].as_str().map(str::to_owned);
        let (slot, _) = row["at"].as_str()?.split_once('.')?;
        Some(Self {
            slot: slot.parse().ok()?,
            kind: text("event")?,
            lock: text("lock")?,
            holder: text("holder")?,
            is_exclusive: row["mode"] == "exclusive",
            // A waiting claim has no fence yet.
            fence: row["fence"].as_u64().unwrap_or_default(),
        })
    }
}

/// What all clients were told.
#[derive(Debug, Default)]
pub(crate) struct HttpOracle {
    /// The outcome of each claim, by its `Idempotency-Key`, which is also the name of its holder.
    claims: Mutex<BTreeMap<String, KnownOutcome>>,
    reads: Mutex<Vec<Read>>,
    /// Answers that can't be true whatever the log contains.
    lies: Mutex<Vec<String>>,
    /// The highest position in the log for which a client got an answer.
    newest: AtomicU64,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl HttpOracle {
    /// Records a try of the claim `key`.
    pub(crate) fn record_attempt(&self, key: &str, answer: Option<&Response>) {
        let mut claims = lock(&self.claims);
        let fate = claims.entry(key.to_owned()).or_default();
        let now = fate.after(answer);
        if *fate != KnownOutcome::Done {
            *fate = now;
        } else if now == KnownOutcome::NotDone {
            let lie = format!("claim {key} was granted, and is told not to have been: {answer:?}");
            lock(&self.lies).push(lie);
        }
    }

    /// The answers that can't be true whatever the log contains.
    pub(crate) fn contradictions(&self) -> Vec<String> {
        lock(&self.lies).clone()
    }

    /// What is known about the claim `key`.
    pub(crate) fn outcome(&self, key: &str) -> KnownOutcome {
        lock(&self.claims).get(key).copied().unwrap_or_default()
    }

    /// The highest position in the log for which a client got an answer.
    pub(crate) fn newest(&self) -> u64 {
        self.newest.load(Ordering::SeqCst)
    }

    pub(crate) fn record_slot(&self, slot: u64) {
        self.newest.fetch_max(slot, Ordering::SeqCst);
    }

    /// Records the state of a lock. `newest` was read before the request, so the answer must
    /// include everything up to there.
    pub(crate) fn record_read(
        &self,
        key: &str,
        answer: &Response,
        newest: u64,
    ) -> Result<(), String> {
        let (body, slot) = (answer.json(), slot(answer));
        let holders = body["holders"].as_array();
        let (Some(slot), Some(holders)) = (slot, holders) else {
            return Err(format!("not read: {answer:?}"));
        };
        if slot < newest {
            return Err(format!("a read of the past, {newest} was told: {answer:?}"));
        }
        let fences = holders.iter().filter_map(|held| held["fence"].as_u64());
        lock(&self.reads).push(Read {
            slot,
            lock: key.to_owned(),
            fences: fences.collect(),
        });
        Ok(())
    }

    /// The wrong answers, given that these events are complete and in order.
    pub(crate) fn violations(&self, events: &[Event]) -> Vec<String> {
        let mut wrong = Vec::new();
        let mut granted: BTreeMap<&str, usize> = BTreeMap::new();
        let mut locks = Locks::default();
        let mut reads = std::mem::take(&mut *lock(&self.reads));
        reads.sort_by_key(|read| read.slot);
        let mut reads = reads.iter().peekable();
        for event in events {
            while let Some(read) = reads.next_if(|read| read.slot < event.slot) {
                wrong.extend(locks.check_read(read));
            }
            wrong.extend(locks.apply(event));
            if event.kind == "granted" {
                *granted.entry(&event.holder).or_default() += 1;
            }
        }
        wrong.extend(reads.filter_map(|read| locks.check_read(read)));
        for (key, fate) in &*lock(&self.claims) {
            let times = granted.get(&**key).copied().unwrap_or_default();
            let is_true = match fate {
                KnownOutcome::NotDone => times == 0,
                KnownOutcome::Done => times == 1,
                KnownOutcome::Unknown => times <= 1,
            };
            if !is_true {
                wrong.push(format!(
                    "claim {key}: told {fate:?}, and granted {times} times"
                ));
            }
        }
        wrong
    }
}

/// The holders of the locks according to the log: their fences, and whether each is exclusive.
#[derive(Debug, Default)]
struct Locks<'a> {
    held: BTreeMap<&'a str, BTreeMap<u64, bool>>,
    highest: BTreeMap<&'a str, u64>,
}

impl<'a> Locks<'a> {
    fn apply(&mut self, event: &'a Event) -> Option<String> {
        let held = self.held.entry(&event.lock).or_default();
        match &*event.kind {
            "granted" => {
                let excludes = event.is_exclusive || held.values().any(|excludes| *excludes);
                let is_shared = held.is_empty() || !excludes;
                let highest = self.highest.entry(&event.lock).or_default();
                let is_new = event.fence > std::mem::replace(highest, event.fence);
                held.insert(event.fence, event.is_exclusive);
                (!is_shared || !is_new).then(|| format!("granted beside {held:?}: {event:?}"))
            }
            "released" | "expired" => {
                let was_held = held.remove(&event.fence).is_some();
                (!was_held).then(|| format!("ended, and was not held: {event:?}"))
            }
            "waits" | "left" => None,
            _ => Some(format!("no client asked for that: {event:?}")),
        }
    }

    fn check_read(&self, read: &Read) -> Option<String> {
        let held = self.held.get(&*read.lock);
        let held: Vec<u64> = held
            .into_iter()
            .flatten()
            .map(|(fence, _)| *fence)
            .collect();
        let mut fences = read.fences.clone();
        fences.sort_unstable();
        (fences != held).then(|| format!("{held:?} had it by the log: {read:?}"))
    }
}
