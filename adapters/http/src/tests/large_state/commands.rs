//! All commands of the native protocol. Those of a crowd concern different records where that matters.

use super::Cost::{self, AllOverrides, Point, Sliced};
use super::SIZE;
use super::rig::{Rig, tag_of};
use super::state::{
    LONG_MS, LargeState, answer, claim, claim_of, keep_alive_as_user, key, limited, open_session,
    proof, push, request, request_as, session, set_limit, taint, ticket,
};
use bytes::{Bytes, BytesMut};
use std::collections::BTreeSet;
use tenure_core::base::ids::{Fence, RequestId, Tag};
use tenure_core::base::limits::DISMISSALS_MAX;
use tenure_core::config::{Access, Change};
use tenure_core::machine::OldTokenCount;
use tenure_core::node::NodeLimits;
use tenure_core::node::input::{ClientRequest, Proof, Query, Request, Verify, Watch, WatchTarget};
use tenure_core::node::output::{QueryResult, Reply, SessionHoldings};
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::{
    Acquire, Cause, Force, Kill, Lifetime, Mode, RetryIdentity, Write,
};
use tenure_core::protocol::key::{Key, encode_path_prefix};
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::protocol::tag_edit::TagEdit;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::{
    ChannelOrder, EventId, EventQuery, Group, HeldBy, ItemQuery, LimitQuery, Listing, Order,
    Paging, Scope, Selector,
};
use tenure_core::wire::client::ClientConnection;
use tenure_core::wire::client::opcodes::{self, CommandRole};

/// The commands that a connection answers without the node.
const OF_CONNECTIONS: [u16; 3] = [opcodes::HELLO, opcodes::PING, opcodes::RESET];

/// Sends each command so many times at once.
struct Sender<'a> {
    large: &'a mut LargeState,
    count: usize,
    /// The numbers of the commands that were sent.
    sent: BTreeSet<u16>,
}

pub(super) fn send_all(large: &mut LargeState) {
    for count in [1, SIZE.crowd] {
        let sent = OF_CONNECTIONS.into();
        let mut sender = Sender { large, count, sent };
        sender.grants();
        sender.handovers();
        sender.bookings();
        sender.waiters();
        sender.freezes();
        sender.sessions();
        sender.limits();
        sender.items();
        sender.takes();
        sender.reads();
        sender.lists();
        sender.watches();
        for (number, name, role) in opcodes::ALL {
            let is_missing = *role == CommandRole::Execute && !sender.sent.contains(number);
            assert!(!is_missing, "send {name} in this test");
        }
    }
    read_as_host(large);
}

/// What the host reads for `/metrics`, and after a change of the token key.
fn read_as_host(large: &mut LargeState) {
    let rig = &mut large.rig;
    let slot = rig.machine().applied();
    let stamp = rig.machine().stamp();
    let sample = rig.read(|it| {
        (
            it.most_contended(10).len(),
            it.largest_queues(100, stamp).len(),
        )
    });
    assert_eq!(sample, (10, 100));
    let mut count = OldTokenCount::new(slot, stamp);
    let older = (0..).find_map(|_| rig.read(|machine| count.resume(machine)));
    assert_eq!(
        older,
        Some(rig.machine().grants_len() + rig.machine().sessions_len())
    );
    rig.check("the host's reads", Sliced, 1);
}

/// It has a server of its own, since none takes that many clients beside those of the large state.
#[test]
fn a_taint_refuses_a_long_queue_in_short_rounds() {
    let mut rig = Rig::new(NodeLimits::default());
    rig.fill(1 + SIZE.waiters, |_| claim("a", Mode::Exclusive, LONG_MS));
    assert_eq!(rig.machine().tickets_len(), SIZE.waiters);
    let waiters = Vec::from_iter((1..rig.next_conn()).map(tag_of));
    let freeze = TagEdit::taints(key("a"), Tags::from_text("a=b").expect("they are tags"));
    rig.fill(1, |_| ClientRequest::EditTags {
        edit: freeze.clone(),
    });
    rig.check("fill and refuse a long queue", Sliced, 1);
    for reply in rig.replies_to(&waiters) {
        let is_tainted = matches!(answer(&reply), Answer::Refused(Refusal::Tainted { .. }));
        assert!(is_tainted, "{reply:?}");
    }
    assert!(rig.faults().is_empty(), "{:#?}", rig.faults());
}

/// The commands that end large parts of the state.
pub(super) fn end_all(large: &mut LargeState) {
    let (rig, (session, _)) = (&mut large.rig, large.session);
    rig.fill(1, |_| ClientRequest::RemoveLimit {
        name: "repo".into(),
    });
    rig.check("remove a limit with many overrides", AllOverrides, 1);
    let before = rig.machine().tickets_len();
    rig.fill(1, |_| force(&large.busy, None));
    rig.check("force a lock that many readers wait for", Sliced, 1);
    // A route has cancelled one of them.
    assert_eq!(before - rig.machine().tickets_len(), SIZE.waiters / 2 - 1);
    let before = rig.machine().locks_len();
    let cause = cause();
    let kill = request_as("ops", ClientRequest::Kill(Kill { session, cause }));
    rig.request_all(vec![kill; SIZE.crowd]);
    rig.check(
        "kill a large session with limited rights",
        Sliced,
        SIZE.crowd,
    );
    assert_eq!(rig.machine().locks_len(), before - SIZE.locks / 10);
    let (name, access) = ("default".into(), Access::Frozen);
    rig.configure(&Change::Access { name, access });
    rig.check("freeze the zone", Sliced, 1);
    end_waits(large);
}

/// A user with many waiting claims is removed, and the other waiters disconnect.
fn end_waits(large: &mut LargeState) {
    let rig = &mut large.rig;
    let before = rig.machine().tickets_len();
    rig.configure(&Change::RemoveUser("batch".into()));
    rig.check("remove a user with many waiting claims", Sliced, 1);
    assert_eq!(before - rig.machine().tickets_len(), SIZE.waiters / 4);
    let tags = Vec::from_iter(large.batch.clone().map(tag_of));
    let replies = rig.replies_to(&tags);
    assert!(replies.iter().all(|it| matches!(it, Reply::Failed(_))));
    let before = rig.machine().tickets_len();
    let commands = rig.disconnect_all(large.limited.clone());
    assert!(commands <= DISMISSALS_MAX, "{commands} reports at once");
    rig.check("many waiters disconnect", Sliced, SIZE.crowd);
    assert_eq!(before - rig.machine().tickets_len(), SIZE.waiters / 4);
}

fn cause() -> Cause {
    let (by, reason) = (String::new(), "a test".into());
    Cause { by, reason }
}

fn force(of: &Proof, after_ms: Option<u64>) -> ClientRequest {
    ClientRequest::Force(Force {
        key: of.key.clone(),
        fence: of.fence,
        after_ms,
        cause: cause(),
    })
}

fn write_data(key: Key) -> ClientRequest {
    let write = Box::new(Write {
        value: Some(Bytes::from_static(b"value")),
        labels: Some(Tags::from_text("kind=test").expect("they are tags")),
        ..Write::on(key)
    });
    ClientRequest::Write { write, proof: None }
}

fn selector(text: &str) -> Option<Selector> {
    Some(Selector::parse(text).expect("it is a selector"))
}

fn explain(inner: ClientRequest) -> ClientRequest {
    let (inner, is_stale) = (Box::new(inner), false);
    ClientRequest::Explain {
        body: inner,
        is_stale,
    }
}

/// A worker that may have none of the channels of the large state.
fn take(order: ChannelOrder, wait_ms: u64) -> ClientRequest {
    let parts = LockSet::next_item("jobs", selector("host != \"down\"").as_ref(), order);
    claim_of(parts.expect("it is a queue"), wait_ms)
}

fn events(of: Scope, after: Option<EventId>) -> EventQuery {
    let limit = 100;
    EventQuery { of, after, limit }
}

fn rare_locks() -> Scope {
    let (prefix, selector) = (Bytes::new(), selector("rare = any"));
    Scope::Locks { prefix, selector }
}

const fn has_failed(reply: &Reply) -> bool {
    matches!(
        reply,
        Reply::Failed(_)
            | Reply::Decided {
                answer: Answer::Refused(_),
                ..
            }
            | Reply::Read(_, QueryResult::Limits(Err(_)))
            | Reply::Read(
                _,
                QueryResult::SessionContents(SessionHoldings {
                    contents: Err(_),
                    ..
                })
            )
    )
}

impl Sender<'_> {
    /// The requests, whose command counts as sent.
    fn requests(&mut self, build: impl Fn(usize) -> ClientRequest) -> Vec<Request> {
        let (mut bytes, id) = (BytesMut::new(), RequestId::new(1));
        ClientConnection::default().write_request(id, &RetryIdentity::None, &build(0), &mut bytes);
        let number = bytes.last_chunk().expect("a request ends with its command");
        self.sent.insert(u16::from_be_bytes(*number));
        (0..self.count).map(build).map(request).collect()
    }

    /// Sends requests that concern a few records each, and must succeed.
    fn request(&mut self, name: &str, build: impl Fn(usize) -> ClientRequest) -> Vec<Reply> {
        let requests = self.requests(build);
        self.request_all(name, Point, requests)
    }

    fn request_all(&mut self, name: &str, cost: Cost, requests: Vec<Request>) -> Vec<Reply> {
        let replies = self.large.rig.request_all(requests);
        let failed = replies.iter().find(|reply| has_failed(reply));
        assert_eq!(failed, None, "{name}");
        self.large.rig.check(name, cost, self.count);
        replies
    }

    /// Sends requests that may take long. A single one must succeed, and a crowd goes away.
    fn search(&mut self, name: &str, cost: Cost, build: impl Fn(usize) -> ClientRequest) {
        let requests = self.requests(build);
        if self.count == 1 {
            let replies = self.large.rig.request_all(requests);
            assert!(!has_failed(&replies[0]), "{name}: {replies:?}");
        } else {
            self.large.rig.send_and_abandon(requests);
        }
        self.large.rig.check(name, cost, self.count);
    }

    /// Sends requests that stay open.
    fn open(&mut self, name: &str, cost: Cost, build: impl Fn(usize) -> ClientRequest) -> Vec<Tag> {
        let requests = self.requests(build);
        let tags = self.large.rig.send(requests);
        self.large.rig.check(name, cost, self.count);
        tags
    }

    fn acquire(&mut self, prefix: &str, mode: Mode) -> Vec<Proof> {
        let count = self.count;
        let replies = self.request("acquire", |n| {
            claim(&format!("{prefix}/{count}/{n}"), mode, 0)
        });
        replies.iter().map(proof).collect()
    }

    fn grants(&mut self) {
        let held = self.acquire("new", Mode::Exclusive);
        let (key, fence) = (|n: usize| held[n].key.clone(), |n: usize| held[n].fence);
        self.request("renew", |n| ClientRequest::Renew {
            proof: held[n].clone(),
            ttl_ms: None,
        });
        self.request("verify", |n| {
            ClientRequest::Read(Query::Verify(Verify::fence(key(n), fence(n))))
        });
        self.request("write a value and labels", |n| write_data(key(n)));
        // New taints begin a review of all waiting claims of the zone: see `taint_review.rs`.
        let taints = self.requests(|n| taint(key(n)));
        self.request_all("write taints", Sliced, taints);
        self.request("pass", |n| ClientRequest::Pass {
            key: key(n),
            fence: Some(fence(n)),
        });
        let shared = |n| LockSet::one(key(n), Mode::Shared);
        self.request("convert", |n| {
            ClientRequest::Convert(held[n].clone().convert(shared(n), 0))
        });
        self.request("release", |n| ClientRequest::release(held[n].clone()));
        let held = self.acquire("permits", Mode::Permits { n: 1, capacity: 2 });
        self.request("resize", |n| ClientRequest::Resize {
            key: held[n].key.clone(),
            capacity: 3,
        });
        self.request("revoke", |n| force(&held[n], Some(LONG_MS)));
        self.request("force", |n| force(&held[n], None));
        let count = self.count;
        let keyed = |n: usize| Request {
            client: RetryIdentity::Key(RequestId::new((count + n) as u128)),
            ..request(claim(&format!("keyed/{count}/{n}"), Mode::Exclusive, 0))
        };
        self.request_all("acquire with a key", Point, (0..count).map(keyed).collect());
        self.request("withdraw", |n| ClientRequest::Withdraw {
            claim: RequestId::new((count + n) as u128),
        });
    }

    fn bookings(&mut self) {
        let owner = |n| Bytes::from(format!("tester-{n}"));
        let before = self.large.rig.machine().tickets_len();
        self.request("book when free", |n| {
            ClientRequest::Acquire(Acquire {
                owner: Some(owner(n)),
                detached: true,
                wait_ms: LONG_MS,
                ..Acquire::of(
                    LockSet::one(key("busy"), Mode::Exclusive),
                    Lifetime::Lease { ttl_ms: LONG_MS },
                )
            })
        });
        assert_eq!(self.large.rig.machine().tickets_len(), before + self.count);
        self.request("cancel a booking", |n| ClientRequest::CancelBooking {
            owner: owner(n),
            key: Some(key("busy")),
            pool: None,
        });
        assert_eq!(self.large.rig.machine().tickets_len(), before);
    }

    fn handovers(&mut self) {
        let count = self.count;
        let key = |n| Key::from_path(&format!("owned/{count}/{n}")).expect("it is a name");
        let owner = || Bytes::from_static(b"ann");
        let held = self.request("acquire for an owner", |n| {
            ClientRequest::Acquire(Acquire {
                owner: Some(owner()),
                ..Acquire::of(
                    LockSet::one(key(n), Mode::Exclusive),
                    Lifetime::Lease { ttl_ms: 3_600_000 },
                )
            })
        });
        self.request("find by owner", |n| {
            ClientRequest::Read(Query::OwnedGrant {
                key: key(n),
                owner: owner(),
            })
        });
        self.request("find a holder", |n| {
            let fence = proof(&held[n]).fence;
            ClientRequest::Read(Query::Holder { fence })
        });
        let labels = || Tags::from_text("kind=android").expect("they are tags");
        self.request("label", |n| ClientRequest::EditTags {
            edit: TagEdit::labels(key(n), labels()),
        });
        self.request("acquire with a count", |n| {
            let pool = (0..3).map(|it| key(count + 3 * n + it));
            let pool = LockSet::alike(pool, Mode::Exclusive).expect("they differ");
            let any = Some(0);
            ClientRequest::Acquire(Acquire {
                any,
                count: Some(2),
                ..Acquire::of(pool, Lifetime::Static)
            })
        });
        let adopted = self.request("adopt", |n| ClientRequest::Adopt {
            proof: proof(&held[n]),
        });
        self.request("release with a minimum time", |n| {
            ClientRequest::ReleaseAtLeast {
                proof: proof(&adopted[n]),
                at_least_ms: LONG_MS,
            }
        });
    }

    fn waiters(&mut self) {
        let waits = |_| claim("busy", Mode::Exclusive, LONG_MS);
        self.request("explain a wait", |n| explain(waits(n)));
        let queued = self.request("wait in a long queue", waits);
        self.request("cancel", |n| ClientRequest::Cancel {
            ticket: ticket(&queued[n]),
        });
        let queued = self.request("wait in a long queue", waits);
        self.request("skip a wait", |n| {
            let ticket = ticket(&queued[n]);
            let newer = Fence::new(7);
            ClientRequest::SkipWait { ticket, newer }
        });
        let tags = self.open("wait in a long queue", Point, waits);
        self.large.rig.disconnect(&tags);
        self.large
            .rig
            .check("a waiter goes away", Point, self.count);
        let held = self.acquire("given", Mode::Exclusive);
        let waits =
            |n: usize| claim_of(LockSet::one(held[n].key.clone(), Mode::Exclusive), LONG_MS);
        let queued = self.request("wait", waits);
        self.request("transfer", |n| ClientRequest::Transfer {
            proof: held[n].clone(),
            to: ticket(&queued[n]),
        });
    }

    fn freezes(&mut self) {
        for (name, taints) in [("freeze a long queue", "a=b"), ("lift a freeze", "")] {
            self.search(name, Sliced, |_| ClientRequest::TaintPrefix {
                prefix: Key::for_path_prefix("busy").expect("it is a prefix"),
                taints: Tags::from_text(taints).expect("they are tags"),
            });
        }
    }

    fn sessions(&mut self) {
        let (id, secret) = self.large.session;
        self.request("resume", |_| ClientRequest::Resume {
            session: id,
            secret,
        });
        self.request("keep a large session alive", |_| ClientRequest::KeepAlive {
            session: id,
        });
        let as_user = vec![keep_alive_as_user(id); self.count];
        self.request_all(
            "keep a large session alive with limited rights",
            Point,
            as_user,
        );
        for after in [0, u64::MAX >> 2].map(Fence::new) {
            let query = Query::SessionContents { session: id, after };
            self.search("the locks of a session", Sliced, |_| {
                ClientRequest::Read(query.clone())
            });
        }
        let opened = self.request("open a session", |n| open_session(format!("new-{n}")));
        self.request("close a session", |n| ClientRequest::CloseSession {
            session: session(&opened[n]).0,
        });
        let opened = self.request("open a session", |n| open_session(format!("new-{n}")));
        let kill = |n: usize| Kill {
            session: session(&opened[n]).0,
            cause: cause(),
        };
        self.request("kill a session", |n| ClientRequest::Kill(kill(n)));
    }

    fn limits(&mut self) {
        let count = self.count;
        let held = self.request("take a permit", |n| {
            limited(&format!("tenant={}u32", count + n), 0)
        });
        self.request("release a permit", |n| {
            ClientRequest::release(proof(&held[n]))
        });
        let held = self.request("take a permit of a required limit", |n| {
            let pairs = key(&format!("{{_limits=1u32, tenant={}u32}}", count + n));
            ClientRequest::Acquire(Acquire {
                required_limits: Some("tenant".into()),
                ..Acquire::of(
                    LockSet::one(pairs, Mode::Shared),
                    Lifetime::Lease { ttl_ms: LONG_MS },
                )
            })
        });
        self.request("release a permit", |n| {
            ClientRequest::release(proof(&held[n]))
        });
        let queued = self.request("wait behind a limit", |_| limited("tenant=1u8", LONG_MS));
        self.request("cancel behind a limit", |n| ClientRequest::Cancel {
            ticket: ticket(&queued[n]),
        });
        let set = |name: &str, n| set_limit(format!("{name}{n}"), &format!("x={n}u32"));
        self.search("set a limit", Sliced, |n| set("new", n));
        self.search("set a rate limit", Sliced, |n| {
            ClientRequest::SetRateLimit {
                name: format!("rate{n}"),
                group: Group::from_text(&format!("y={n}u32")).expect("it is a group"),
                max: Some(100),
                period_ms: LONG_MS,
            }
        });
        self.request("take a permit of a rate", |n| {
            limited(&format!("y={n}u32, z={count}u32"), 0)
        });
        self.search("remove a rate limit", Sliced, |n| {
            ClientRequest::RemoveLimit {
                name: format!("rate{n}"),
            }
        });
        self.search("set an override", Sliced, |n| set("tenant/", n));
        self.search("remove a limit", Sliced, |n| ClientRequest::RemoveLimit {
            name: format!("new{n}"),
        });
    }

    fn items(&mut self) {
        let queue = Key::channel("small", None).expect("it is a queue");
        let take = |_| {
            let parts = LockSet::next_item("small", None, ChannelOrder::Oldest);
            claim_of(parts.expect("it is a queue"), 0)
        };
        let pushed = self.request("push", |n| push("small", &format!("n={n}u32")));
        let item_of = |reply: &Reply| match answer(reply) {
            Answer::Pushed { item, .. } => *item,
            other => panic!("no item: {other:?}"),
        };
        let taken = self.request("take", take);
        self.request("fail", |n| ClientRequest::FailAttempt {
            proof: proof(&taken[n]),
        });
        self.request("retry", |n| ClientRequest::RetryItem {
            queue: queue.clone(),
            item: item_of(&pushed[n]),
        });
        self.request("drop", |n| ClientRequest::DropItem {
            queue: queue.clone(),
            item: item_of(&pushed[n]),
        });
        let pushed = self.request("push", |n| push("small", &format!("n={n}u32")));
        let taken = self.request("take", take);
        self.request("fail", |n| ClientRequest::FailAttempt {
            proof: proof(&taken[n]),
        });
        self.request("drop failed", |n| ClientRequest::DropFailedItem {
            queue: queue.clone(),
            item: item_of(&pushed[n]),
        });
        self.request("push", |n| push("small", &format!("n={n}u32")));
        let taken = self.request("take", take);
        self.request("done", |n| ClientRequest::Complete {
            proof: proof(&taken[n]),
        });
    }

    /// Workers at channels that a limit, a taint or their selector keeps from them.
    fn takes(&mut self) {
        let (oldest, count) = (ChannelOrder::Oldest, self.count);
        self.search("explain a take", Sliced, |_| explain(take(oldest, 0)));
        let requests = self.requests(|_| take(oldest, 0));
        let replies = self.large.rig.request_all(requests);
        let none = Answer::Refused(Refusal::NoItem);
        assert_eq!(replies.iter().map(answer).find(|it| **it != none), None);
        self.large
            .rig
            .check("take past all channels", Sliced, count);
        let workers = self.open("wait for an item", Point, |_| take(oldest, LONG_MS));
        self.large.rig.replies_to(&workers);
        let held = self.request("take a permit", |n| limited(&format!("tenant={n}u64"), 0));
        self.request("release a permit beside workers", |n| {
            ClientRequest::release(proof(&held[n]))
        });
        self.request("push to workers", |n| {
            push("jobs", &format!("host=\"{count}\", n={n}u32"))
        });
        let taken = self.large.rig.replies_to(&workers);
        self.request("done in a large queue", |n| ClientRequest::Complete {
            proof: proof(&taken[n]),
        });
    }

    fn reads(&mut self) {
        let ticket = self.large.ticket;
        self.request("servers", |_| ClientRequest::Servers);
        self.request("authenticate", |_| ClientRequest::Me);
        self.search("position", Sliced, |_| {
            ClientRequest::Read(Query::Position { ticket })
        });
        for name in ["path/1", "busy", "{_limits=1u32, pool=1u8}"] {
            let inspect = |_| ClientRequest::Read(Query::Inspect { key: key(name) });
            self.request(&format!("inspect {name}"), inspect);
        }
    }

    fn lists(&mut self) {
        let paging = |order| Paging {
            order: Order::parse(order).expect("it is an order"),
            ..Paging::default()
        };
        let list = |prefix, selector, order| {
            let Paging { order, limit, .. } = paging(order);
            Query::List(Listing {
                prefix,
                selector,
                order,
                limit,
                ..Listing::default()
            })
        };
        let limits = |name: Option<&str>, pairs, order| {
            let (name, paging) = (name.map(String::from), paging(order));
            Query::Limits(LimitQuery {
                name,
                pairs,
                paging,
            })
        };
        let items = |order| {
            let queue = Key::channel("jobs", None).expect("it is a queue");
            Query::Items(ItemQuery {
                queue,
                state: None,
                paging: paging(order),
            })
        };
        let mut of_owner = HeldBy::default();
        of_owner.owner = Some("absent".into());
        for (name, query) in [
            ("locks", list(encode_path_prefix("path/"), None, "")),
            (
                "locks by a selector",
                list(Bytes::new(), selector("rare = any"), ""),
            ),
            ("sorted locks", list(Bytes::new(), None, "-n")),
            (
                "locks of an owner",
                Query::list_held_by(Listing::default(), of_owner),
            ),
            ("limits", limits(None, None, "")),
            ("sorted limits", limits(None, None, "-l")),
            (
                "a limit with uncounted holders",
                limits(Some("pool"), None, ""),
            ),
            (
                "the limits of pairs",
                limits(None, Some(key("{tenant=1u8}")), ""),
            ),
            ("items", items("")),
            ("sorted items", items("-n")),
            ("sorted queues", Query::Queues(paging("-_queue"))),
            (
                "events by a selector",
                Query::Events(events(rare_locks(), None)),
            ),
        ] {
            self.search(&format!("list {name}"), Sliced, |_| {
                ClientRequest::Read(query.clone())
            });
        }
    }

    /// Watchers wait, while a crowd causes other events. Then all get theirs at once.
    fn watches(&mut self) {
        let (count, wait_ms) = (self.count, LONG_MS);
        let watch = |watched| {
            ClientRequest::Watch(Watch {
                what: watched,
                wait_ms,
            })
        };
        let rare = format!("{{rare={count}u32}}");
        let scopes = [Scope::Lock(key(&rare)), rare_locks()];
        let [of_one, of_many] = scopes.map(|of| {
            self.open("watch", Point, |_| {
                watch(WatchTarget::Locks(events(of.clone(), None)))
            })
        });
        let rig = &mut self.large.rig;
        let first = ticket(&rig.fill(1, |_| claim("busy", Mode::Exclusive, LONG_MS)));
        let last = rig.fill(1, |_| claim("busy", Mode::Exclusive, LONG_MS));
        let Answer::Queued { ticket, position } = *answer(&last) else {
            panic!("no ticket: {last:?}");
        };
        let of_queue = self.open("watch a position", Sliced, |_| {
            watch(WatchTarget::Position { ticket, position })
        });
        let rig = &mut self.large.rig;
        rig.fill(SIZE.crowd, |n| {
            claim(&format!("noise/{count}/{n}"), Mode::Exclusive, 0)
        });
        rig.fill(1, |_| claim(&rare, Mode::Exclusive, 0));
        rig.fill(1, |_| ClientRequest::Cancel { ticket: first });
        for reply in rig.replies_to(&[of_one, of_many, of_queue].concat()) {
            let has_news = match &reply {
                Reply::Read(_, QueryResult::Events(page)) => page.transitions.len() == 1,
                Reply::Read(_, QueryResult::Position(cursor)) => {
                    cursor.as_ref().is_some_and(|it| it.position < position)
                }
                _ => false,
            };
            assert!(has_news, "{reply:?}");
        }
        rig.check("answer watchers", Sliced, count);
    }
}
