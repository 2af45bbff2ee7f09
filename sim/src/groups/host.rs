//! A process for the procedures of [`tenure_core::groups`]: its clock, its node, and its calls to others.

use super::late_reports;
use super::servers::address_of;
use super::tasks::{Event, Process, Simulation, request};
use crate::Nanos;
use crate::run::coverage::Mark;
use crate::scenario::{MS, SECOND};
use std::cell::RefCell;
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{ChangeId, ClusterId, ZoneId};
use tenure_core::base::time::HostTime;
use tenure_core::config::{Config, Member};
use tenure_core::groups::{self, GroupError, GroupState, Network, OwnNode, ServerPort};
use tenure_core::node::input::ClientRequest;
use tenure_core::node::output::{Failure, Reply};
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::wire::groups::{GroupMessage, GroupReply, GroupRequest};

/// TCP sends a lost packet again after this time.
const RETRANSMISSION: Nanos = 200 * MS;
/// A server takes longer than this for no request to its own node.
const NODE_TIMEOUT: Nanos = 500 * MS;
/// Longer than any run.
const NEVER: Nanos = 1000 * SECOND;

/// One start of a server.
#[derive(Clone)]
pub(super) struct Host {
    pub(super) sim: Simulation,
    pub(super) process: Process,
    memory: Rc<RefCell<HostMemory>>,
}

/// What a process loses when it ends.
#[derive(Default)]
pub(super) struct HostMemory {
    groups: GroupState,
    last_report: String,
    /// Whether a download runs, of which no call has failed and no chunk was damaged.
    is_download_intact: bool,
}

type CallResult = Result<Vec<u8>, GroupError>;

fn nanos(time: Duration) -> Nanos {
    time.as_nanos() as Nanos
}

fn unavailable(reason: &str) -> GroupError {
    GroupError::Unavailable(reason.to_owned())
}

impl Host {
    /// The present start of a server.
    pub(super) fn of(sim: &Simulation, server: usize) -> Self {
        let world = sim.world();
        Self {
            sim: sim.clone(),
            process: (server, world.servers[server].start),
            memory: Rc::clone(&world.servers[server].memory),
        }
    }

    /// The last thing that this process has told its operator.
    pub(super) fn last_report(&self) -> String {
        self.memory.borrow().last_report.clone()
    }

    /// Returns whether a download has run without a fault.
    pub(super) fn end_download(&self) -> bool {
        std::mem::take(&mut self.memory.borrow_mut().is_download_intact)
    }

    /// Runs the procedures of a server whose node has started.
    pub(super) async fn run(self) {
        let reason = groups::run(&self).await;
        self.sim.world().stop_superseded(self.process.0, &reason);
    }

    /// Runs `work` in this process. `None` if that ends first, or if `timeout` is over.
    pub(super) async fn execute<T: 'static>(
        &self,
        timeout: Nanos,
        work: impl Future<Output = T> + 'static,
    ) -> Option<T> {
        let result = Rc::new(RefCell::new(None));
        let waiter = self.sim.running_task();
        let sim = self.sim.clone();
        let slot = Rc::clone(&result);
        self.sim.spawn_in(self.process, async move {
            let done = work.await;
            *slot.borrow_mut() = Some(done);
            sim.world().schedule(0, Event::Wake(waiter));
        });
        self.sim
            .wait_for(timeout, |_| result.borrow_mut().take())
            .await
    }

    /// Waits until a packet has travelled between this server and another one.
    async fn travel(&self, other: usize) {
        loop {
            let delay = self.sim.world().call_link_delay(self.process.0, other);
            self.sim.sleep(delay.unwrap_or(RETRANSMISSION)).await;
            if delay.is_some() {
                return;
            }
        }
    }

    /// Reaches a port of a server, with a handshake.
    async fn connect(&self, to: usize, port: ServerPort) -> Result<(), GroupError> {
        self.travel(to).await;
        let mut world = self.sim.world();
        let server = &world.servers[to];
        if server.start.is_multiple_of(2) || server.closed_port == Some(port) {
            return Err(unavailable("connection refused"));
        }
        if world.has_old_key(to) || world.has_old_key(self.process.0) {
            world.marks.hit(Mark::GroupCallWithOldKey);
            return Err(unavailable("another token key"));
        }
        Ok(())
    }

    /// Lets the server `to` answer a request.
    pub(super) async fn deliver(&self, to: usize, request: GroupRequest) -> CallResult {
        self.connect(to, ServerPort::Http).await?;
        let receiver = Self::of(&self.sim, to);
        if !self.sim.world().is_serving(receiver.process) {
            return Err(unavailable("it is not ready"));
        }
        let node = receiver.clone();
        let answer = async move { groups::answer(&node, request).await };
        let reply = receiver.execute(NEVER, answer).await;
        self.travel(to).await;
        Ok(reply.ok_or_else(|| unavailable("no answer"))??.encode())
    }
}

impl Network for Host {
    fn now(&self) -> HostTime {
        HostTime::from_nanos(self.sim.now())
    }

    async fn sleep(&self, time: Duration) {
        self.sim.sleep(nanos(time)).await;
    }

    async fn call(
        &self,
        http: &str,
        request: &GroupRequest,
        patience: Duration,
    ) -> Result<GroupReply, GroupError> {
        let to = http.parse().expect("an address is an index");
        let request = GroupRequest::parse(&request.encode()).expect("a request can be read");
        let is_first = matches!(request.message, GroupMessage::Chunks(_, 0));
        let was_intact = self.end_download() || is_first;
        let exchange = async {
            late_reports::delay_or_repeat(self, to, &request).await;
            self.deliver(to, request).await
        };
        let reply = groups::timeout(self, patience, exchange).await;
        let sent = reply.ok_or_else(|| unavailable("no answer in time"))??;
        let mut reply = GroupReply::parse(&sent).expect("a reply can be read");
        self.sim.world().inspect_reply(&mut reply);
        if let GroupReply::Chunks { is_last, .. } = reply {
            self.memory.borrow_mut().is_download_intact = was_intact && reply.encode() == sent;
            self.sim
                .world()
                .marks
                .hit_if(is_last && !is_first, Mark::MoveInSeveralAnswers);
        }
        Ok(reply)
    }

    async fn probe(&self, server: &Member, port: ServerPort) -> Result<(), String> {
        let to = address_of(server);
        self.connect(to, port).await.map_err(|it| it.to_string())?;
        self.travel(to).await;
        Ok(())
    }

    async fn identify(&self, server: &Member) -> Result<Option<ClusterId>, String> {
        self.probe(server, ServerPort::Http).await?;
        let world = self.sim.world();
        let server = &world.servers[address_of(server)];
        Ok(server.cluster().filter(|_| server.node.is_some()))
    }

    fn with_state<T>(&self, access: impl FnOnce(&mut GroupState) -> T) -> T {
        access(&mut self.memory.borrow_mut().groups)
    }

    fn report(&self, status: String) {
        // A founder reports only failures between its download and the storing of its copy.
        if self.end_download() {
            let property = "a download without a fault gives a copy";
            self.sim.world().errors.record(property, status.clone());
        }
        if self.last_report() != status {
            self.sim.world().record(self.process.0, || status.clone());
            self.memory.borrow_mut().last_report = status;
        }
    }
}

impl OwnNode for Host {
    fn config(&self) -> impl Deref<Target = Config> {
        let config = self.sim.world().servers[self.process.0].config.clone();
        config.expect("its node has started")
    }

    async fn wait_for_change(&self, seen: ChangeId) {
        let task = self.sim.running_task();
        let has_changed = |world: &mut super::GroupWorld| {
            let server = &mut world.servers[self.process.0];
            server.config_watchers.insert(task);
            (server.config.as_ref()?.shared().version().change != seen).then_some(())
        };
        self.sim.wait_for(NEVER, has_changed).await;
    }

    fn level(&self) -> Level {
        let world = self.sim.world();
        match world.now < world.upgrade_at {
            true => Level::SENDER_TIME,
            false => Level::LATEST,
        }
    }

    fn chunk_bytes_per_answer(&self) -> usize {
        self.sim.world().chunk_bytes_per_answer
    }

    async fn ask(&self, body: ClientRequest) -> Reply {
        let request = request(ZoneId::default(), RetryIdentity::None, body);
        let connection = self.sim.connect(self.process.0);
        let reply = self.sim.call(connection, request, NODE_TIMEOUT).await;
        reply.unwrap_or(Reply::Failed(Failure::NoQuorum))
    }
}
