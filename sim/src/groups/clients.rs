//! The clients of a zone. They reach it through any server's directory, and repeat requests under their keys.

mod after_pause;
mod devices;
mod environments;
mod lost_leases;
mod zone_removal;

pub(super) use after_pause::claim_at_pauses;
pub(super) use devices::share_devices;
pub(super) use environments::share_environments;
pub(super) use lost_leases::outlive_restores;
pub(super) use zone_removal::recreate_zone;

use super::LOAD_END;
use super::checks::{GrantValidity, Lock};
use super::move_progress::{MovePhase, MoveProgress};
use super::servers::address_of;
use super::tasks::{Connection, Simulation, request};
use crate::Nanos;
use crate::hardware::clock::lease_validity_ns;
use crate::run::coverage::Mark;
use crate::scenario::{MS, SECOND};
use bytes::Bytes;
use tenure_core::base::ids::{Fence, RequestId, RequestSeq, SessionId, ZoneId};
use tenure_core::node::input::{ClientRequest, Proof, Query};
use tenure_core::node::output::{QueryResult, Reply};
use tenure_core::protocol::answer::{Answer, Grant, Refusal};
use tenure_core::protocol::command::{Acquire, Lifetime, Mode, RetryIdentity};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::query::{ChannelOrder, Group};

const LOCKS: [&str; 2] = ["a", "b"];
/// The lock that is renewed in the pause of a move.
const RENEWED_LOCK: &str = "c";
const QUEUE: &str = "jobs";
const WAIT_MS_MAX: u64 = 1_500;
const TIMEOUT: Nanos = 2 * SECOND;
const SESSION_TTL_MS: u64 = 8_000;
const SESSION_GRACE_MS: u64 = 2_000;

pub(super) struct Client {
    sim: Simulation,
    zone: ZoneId,
    /// The server that has answered last.
    server: usize,
}

/// A reply, and when the attempt that got it was sent.
struct Replied {
    reply: Reply,
    sent: Nanos,
}

impl Replied {
    const fn answer(&self) -> Option<&Answer> {
        match &self.reply {
            Reply::Decided { answer, .. } => Some(answer),
            _ => None,
        }
    }

    fn grant(&self) -> Option<(&Grant, Proof)> {
        let Reply::Decided {
            answer: Answer::Granted(grant),
            token: Some(token),
            ..
        } = &self.reply
        else {
            return None;
        };
        let proof = Proof {
            key: grant.key().clone(),
            fence: grant.fence,
            session: grant.session,
            token: *token,
            bound: None,
        };
        Some((grant, proof))
    }
}

fn lock_key(name: &str) -> Key {
    Key::from_path(name).expect("a path is a key")
}

pub(super) fn spawn_all(sim: &Simulation, zone: ZoneId) {
    for role in 0..7 {
        let mut client = Client::new(sim.clone(), zone);
        client.sim.clone().spawn_awaited(async move {
            while client.sim.now() < LOAD_END {
                client.sim.sleep(client.sim.draw(10 * MS, 400 * MS)).await;
                match role {
                    0 | 1 => client.hold_lease().await,
                    2 => client.hold_in_session().await,
                    3 => client.read_lock().await,
                    4 => client.push_and_work().await,
                    5 => client.renew_in_pause().await,
                    _ => client.make_other_records().await,
                };
            }
        });
    }
}

impl Client {
    pub(super) const fn new(sim: Simulation, zone: ZoneId) -> Self {
        Self {
            sim,
            zone,
            server: 0,
        }
    }

    /// Takes a lock that no other client wants, and releases it. `None` if that is not granted at once.
    pub(super) async fn take_and_release(&self, connection: Connection) -> Option<()> {
        let key = lock_key(&format!("free/{}", self.sim.world().next_number()));
        let life = Lifetime::Lease { ttl_ms: 10_000 };
        let claim = ClientRequest::Acquire(Acquire::of(LockSet::one(key, Mode::Exclusive), life));
        let replied = self.attempt(connection, self.new_key(), claim).await?;
        let release = ClientRequest::release(replied.grant()?.1);
        self.attempt(connection, self.new_key(), release).await;
        Some(())
    }

    /// The last server, or one to which any server would forward.
    fn connect(&mut self) -> Connection {
        if self.sim.chance(400_000) {
            let mut world = self.sim.world();
            let count = world.servers.len();
            let first = world.rand.index(count);
            let directory = world.servers[first]
                .shared_config()
                .map(|it| it.directory());
            let foreign = directory.filter(|it| !it.owns(self.zone));
            let owner = foreign.and_then(|it| it.groups().get(&it.owner_of(self.zone)));
            let servers = Vec::from_iter(owner.iter().flat_map(|it| it.servers()).map(address_of));
            drop(world);
            self.server = self.sim.choose(&servers).unwrap_or(first);
        }
        self.sim.connect(self.server)
    }

    fn new_key(&self) -> RetryIdentity {
        RetryIdentity::Key(RequestId::new(self.sim.world().next_number().into()))
    }

    async fn attempt(
        &self,
        connection: Connection,
        client: RetryIdentity,
        body: ClientRequest,
    ) -> Option<Replied> {
        let sent = self.sim.now();
        let reply = self
            .sim
            .call(connection, request(self.zone, client, body), TIMEOUT)
            .await;
        let reply = reply.filter(|it| !matches!(it, Reply::Failed(_)))?;
        self.sim.world().checks.answered += 1;
        Some(Replied { reply, sent })
    }

    /// Repeats a request until it has an answer. After the loss of a group there may never be one.
    async fn send(&mut self, client: RetryIdentity, body: ClientRequest) -> Option<Replied> {
        while self.sim.now() < LOAD_END || !self.sim.world().checks.has_losses() {
            let connection = self.connect();
            let replied = self.attempt(connection, client, body.clone()).await;
            self.sim.close(connection);
            if replied.is_some() {
                return replied;
            }
            self.sim.sleep(self.sim.draw(2 * MS, 100 * MS)).await;
        }
        None
    }

    fn any_lock(&self) -> Lock {
        (self.zone, self.sim.choose(&LOCKS).expect("there are locks"))
    }

    /// Claims a lock under a name that no other claim has.
    async fn acquire(
        &mut self,
        lock: Lock,
        client: RetryIdentity,
        life: Lifetime,
    ) -> Option<Replied> {
        let holder = Bytes::from(self.sim.world().next_number().to_string());
        let claim = Acquire {
            wait_ms: self.sim.draw(1, WAIT_MS_MAX),
            holder: holder.clone(),
            ..Acquire::of(LockSet::one(lock_key(lock.1), Mode::Exclusive), life)
        };
        let floor = self.sim.world().checks.highest_fence(lock);
        let replied = self.send(client, ClientRequest::Acquire(claim)).await?;
        match replied.answer()? {
            Answer::Granted(grant) => self.sim.world().on_granted(lock, grant.fence, floor),
            Answer::Refused(Refusal::WaitTimeout { .. }) => self.sim.world().on_refused(holder),
            _ => {}
        }
        Some(replied)
    }

    async fn hold_lease(&mut self) -> Option<()> {
        let lock = self.any_lock();
        let ttl_ms = self.sim.draw(500, 4_000);
        let replied = self
            .acquire(lock, self.new_key(), Lifetime::Lease { ttl_ms })
            .await?;
        let (grant, proof) = replied.grant()?;
        let fence = grant.fence;
        let mut until = replied.sent + lease_validity_ns(grant.remaining_ms?);
        loop {
            self.sim
                .world()
                .record_validity(lock, GrantValidity::lease(fence, until));
            self.sim.sleep(self.sim.draw(5 * MS, ttl_ms * MS / 2)).await;
            if self.sim.chance(300_000) {
                break;
            }
            let proof = proof.clone();
            let ttl_ms = None;
            let replied = self
                .send(RetryIdentity::None, ClientRequest::Renew { proof, ttl_ms })
                .await?;
            let Answer::Renewed { ttl_ms, .. } = replied.answer()? else {
                return None;
            };
            until = replied.sent + lease_validity_ns(*ttl_ms);
            // A holder that goes on without renewing shows whether the last renewal counts.
            if self.sim.chance(100_000) {
                self.sim
                    .world()
                    .record_validity(lock, GrantValidity::lease(fence, until));
                return None;
            }
        }
        self.sim.world().checks.end_validity(lock, fence);
        self.send(self.new_key(), ClientRequest::release(proof))
            .await
            .map(drop)
    }

    /// Extends a lease at a server that has not learned of the pause. If that succeeds, no other claim may
    /// get the lock.
    async fn renew_in_pause(&mut self) -> Option<()> {
        let sim = self.sim.clone();
        let zone = self.zone;
        let is_ahead =
            |it: &MoveProgress| it.phase < MovePhase::Paused && it.plan.zones.contains(&zone);
        let planned = sim.wait_for_move(is_ahead).await?;
        let lock = (zone, RENEWED_LOCK);
        let life = Lifetime::Lease { ttl_ms: 1_500 };
        let granted = self.acquire(lock, self.new_key(), life).await?;
        let (_, proof) = granted.grant()?;
        let paused = (planned.id, MovePhase::Paused);
        sim.wait_for_move(|it| it.position() >= paused).await?;
        sim.sleep(sim.draw(MS, 50 * MS)).await;
        let mut servers = sim.world().servers_of(planned.source);
        servers.retain(|it| sim.world().servers[*it].serves(zone));
        let connection = sim.connect(sim.choose(&servers)?);
        let is_paused = sim.world().last_move.as_ref()?.position() == paused;
        sim.world().marks.hit_if(is_paused, Mark::RenewalInPause);
        let fence = proof.fence;
        let ttl_ms = Some(5_000);
        let renew = ClientRequest::Renew { proof, ttl_ms };
        let replied = self.attempt(connection, RetryIdentity::None, renew).await;
        sim.close(connection);
        let replied = replied?;
        let Answer::Renewed { ttl_ms, .. } = replied.answer()? else {
            return None;
        };
        let until = replied.sent + lease_validity_ns(*ttl_ms);
        let validity = GrantValidity::lease(fence, until);
        sim.world().record_validity(lock, validity);
        while sim.now() < until {
            self.acquire(lock, self.new_key(), life).await?;
        }
        None
    }

    /// Keeps a session alive on a new connection. Returns that, and until when it supports the session.
    async fn keep_alive(&mut self, session: SessionId) -> Option<(Connection, Nanos)> {
        let connection = self.connect();
        let replied = self
            .attempt(
                connection,
                RetryIdentity::None,
                ClientRequest::KeepAlive { session },
            )
            .await;
        match replied
            .as_ref()
            .and_then(|it| Some((it.sent, it.answer()?)))
        {
            Some((sent, Answer::KeptAlive { ttl_ms, .. })) => {
                Some((connection, sent + lease_validity_ns(*ttl_ms)))
            }
            _ => {
                self.sim.close(connection);
                None
            }
        }
    }

    /// Relies on one connection, whose server answers pings whatever happens to the zone. Further
    /// connections come and go.
    async fn hold_in_session(&mut self) -> Option<()> {
        let open = ClientRequest::OpenSession {
            ttl_ms: SESSION_TTL_MS,
            identifier: Bytes::new(),
            threads: false,
            grace_ms: Some(SESSION_GRACE_MS),
        };
        let opened = self.send(self.new_key(), open).await?;
        let Answer::SessionOpened { session: id, .. } = *opened.answer()? else {
            return None;
        };
        let (connection, until) = self.keep_alive(id).await?;
        let lock = self.any_lock();
        let seq = RequestSeq::new(1);
        let done_through = RequestSeq::default();
        let client = RetryIdentity::Session {
            id,
            seq,
            done_through,
        };
        let replied = self.acquire(lock, client, Lifetime::Session).await;
        if let Some((grant, _)) = replied.as_ref().and_then(Replied::grant) {
            let validity = GrantValidity::connection(grant.fence, until, connection.process);
            self.sim.world().record_validity(lock, validity);
            while self.sim.now() < until && self.sim.chance(750_000) {
                self.sim.sleep(self.sim.draw(200 * MS, 4 * SECOND)).await;
                if let Some((further, _)) = self.keep_alive(id).await {
                    self.sim.close(further);
                }
            }
            self.sim.world().checks.end_validity(lock, grant.fence);
        }
        self.sim.close(connection);
        self.send(
            RetryIdentity::None,
            ClientRequest::CloseSession { session: id },
        )
        .await
        .map(drop)
    }

    async fn read_lock(&mut self) -> Option<()> {
        let lock = self.any_lock();
        let query = Query::Inspect {
            key: lock_key(lock.1),
        };
        let replied = self
            .send(RetryIdentity::None, ClientRequest::Read(query))
            .await?;
        if let Reply::Read(_, QueryResult::Lock(view)) = &replied.reply {
            self.sim.world().check_read(lock, view, replied.sent);
        }
        None
    }

    async fn push_and_work(&mut self) -> Option<()> {
        if self.sim.chance(600_000) {
            let data = Bytes::from(self.sim.world().next_number().to_string());
            let push = ClientRequest::Push {
                channel: Key::channel(QUEUE, None).expect("this is a channel"),
                data: data.clone(),
                replace: false,
                delay_ms: 0,
                priority: 0,
                attempts: 0,
                retries_last: false,
            };
            let replied = self.send(self.new_key(), push).await?;
            let is_pushed = matches!(replied.answer()?, Answer::Pushed { .. });
            return is_pushed.then(|| self.sim.world().checks.on_pushed(self.zone, data));
        }
        let next = LockSet::next_item(QUEUE, None, ChannelOrder::Oldest).expect("this is a queue");
        let claim = Acquire {
            wait_ms: 200,
            ..Acquire::of(next, Lifetime::Lease { ttl_ms: 1_500 })
        };
        let taken = self
            .send(self.new_key(), ClientRequest::Acquire(claim))
            .await?;
        let (
            (_, proof),
            Reply::Decided {
                item: Some(item), ..
            },
        ) = (taken.grant()?, &taken.reply)
        else {
            return None;
        };
        let done = self
            .send(self.new_key(), ClientRequest::Complete { proof })
            .await?;
        let is_done = matches!(done.answer()?, Answer::Completed { .. });
        is_done.then(|| self.sim.world().on_completed(self.zone, &item.data))
    }

    /// Makes the other kinds of records, which a move must copy and remove.
    async fn make_other_records(&mut self) -> Option<()> {
        let number = self.sim.draw(1, 20);
        let body = match self.sim.draw(1, 4) {
            1 => ClientRequest::SetLimit {
                name: "per-queue".into(),
                group: Group::from_text("_queue").expect("this is a group"),
                max: Some(number as u32),
            },
            2 => ClientRequest::Pass {
                key: lock_key(&format!("gate/{number}")),
                fence: Some(Fence::new(number)),
            },
            _ => ClientRequest::Acquire(Acquire::of(
                LockSet::one(lock_key(&format!("static/{number}")), Mode::Shared),
                Lifetime::Static,
            )),
        };
        self.send(self.new_key(), body).await.map(drop)
    }
}
