//! Servers without consensus, in virtual time. Those of one group share its configuration.

use crate::base::feature_level::Level;
use crate::base::ids::{ChangeId, ClusterId, NodeId, Slot};
use crate::base::time::{ClusterTime, HostTime};
use crate::config::{Change, Config, GroupChange, Member, Refused, SharedConfig};
use crate::groups::{self, GroupError, GroupState, Network, OwnNode, ServerPort, Superseded};
use crate::node::input::{Admin, ClientRequest, Query};
use crate::node::output::{ConfigView, Failure, LogPoint, QueryResult, Reply, ServerList};
use crate::protocol::answer::Answer;
use crate::wire::groups::{GroupMessage, GroupReply, GroupRequest};
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::rc::{Rc, Weak};
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::cell::{Cell, RefCell};
use core::future::poll_fn;
use core::ops::Deref;
use core::pin::{Pin, pin};
use core::task::{Context, Poll, Waker};
use core::time::Duration;

/// Every name begins with this.
pub(super) const ANY_SERVER: &str = "";

const TICK: Duration = Duration::from_millis(10);
const COMMIT_TIME: Duration = Duration::from_millis(20);

type Task<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    Refuses,
    Hangs,
    /// The receiver is of a version without heartbeats.
    IsOld,
}

#[derive(Default)]
pub(super) struct World {
    elapsed: Cell<Duration>,
    servers: RefCell<BTreeMap<String, Rc<Server>>>,
    tasks: RefCell<BTreeMap<String, Task<'static, Superseded>>>,
    superseded: RefCell<BTreeMap<String, Superseded>>,
    /// By the beginnings of the addresses of the caller and the receiver.
    faults: RefCell<Vec<(&'static str, &'static str, Fault)>>,
}

/// The first server of each group leads it.
pub(super) struct Server {
    world: Weak<World>,
    member: Member,
    shared: Rc<RefCell<SharedConfig>>,
    state: RefCell<GroupState>,
    reports: RefCell<Vec<String>>,
}

async fn wait_until(condition: impl Fn() -> bool) {
    poll_fn(|_| match condition() {
        true => Poll::Ready(()),
        false => Poll::Pending,
    })
    .await;
}

impl World {
    /// Starts the members of a configuration.
    pub(super) fn start_group(self: &Rc<Self>, first: &SharedConfig) {
        let shared = Rc::new(RefCell::new(first.clone()));
        for member in first.members() {
            let server = Rc::new(Server {
                world: Rc::downgrade(self),
                member: member.clone(),
                shared: Rc::clone(&shared),
                state: RefCell::default(),
                reports: RefCell::default(),
            });
            let http = &member.http;
            self.servers
                .borrow_mut()
                .insert(http.clone(), Rc::clone(&server));
            let task = Box::pin(async move { groups::run(&*server).await });
            self.tasks.borrow_mut().insert(http.clone(), task);
        }
    }

    pub(super) fn server(&self, http: &str) -> Rc<Server> {
        Rc::clone(&self.servers.borrow()[http])
    }

    /// Stops the servers whose addresses begin with `prefix`.
    pub(super) fn stop(&self, prefix: &str) {
        self.servers
            .borrow_mut()
            .retain(|it, _| !it.starts_with(prefix));
        self.tasks
            .borrow_mut()
            .retain(|it, _| !it.starts_with(prefix));
    }

    /// Applies to requests between servers whose names begin with `from` and `to`.
    pub(super) fn add_fault(&self, from: &'static str, to: &'static str, fault: Fault) {
        self.faults.borrow_mut().push((from, to, fault));
    }

    pub(super) fn heal(&self) {
        self.faults.borrow_mut().clear();
    }

    pub(super) fn superseded(&self, http: &str) -> Option<Superseded> {
        self.superseded.borrow().get(http).cloned()
    }

    /// Runs all servers until `work` ends.
    pub(super) fn run<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        let mut context = Context::from_waker(Waker::noop());
        loop {
            self.tasks.borrow_mut().retain(|http, task| {
                let Poll::Ready(reason) = task.as_mut().poll(&mut context) else {
                    return true;
                };
                self.superseded.borrow_mut().insert(http.clone(), reason);
                false
            });
            if let Poll::Ready(result) = work.as_mut().poll(&mut context) {
                return result;
            }
            self.elapsed.set(self.elapsed.get() + TICK);
            assert!(self.elapsed.get().as_secs() < 120, "the work ends");
        }
    }

    pub(super) fn run_seconds(&self, seconds: u64) {
        self.run(self.sleep(Duration::from_secs(seconds)));
    }

    async fn sleep(&self, time: Duration) {
        let until = self.elapsed.get() + time;
        wait_until(|| self.elapsed.get() >= until).await;
    }
}

impl Server {
    pub(super) fn shared(&self) -> SharedConfig {
        self.shared.borrow().clone()
    }

    pub(super) fn reports(&self) -> Vec<String> {
        self.reports.borrow().clone()
    }

    pub(super) fn change_groups(&self, change: GroupChange) {
        self.change(&Change::Group(change));
    }

    pub(super) fn change(&self, change: &Change) {
        self.apply(self.shared().version().change, change).unwrap();
    }

    fn apply(&self, expect: ChangeId, change: &Change) -> Result<(), Refused> {
        let mut shared = self.shared.borrow_mut();
        let slot = Slot::new(expect.get() + 1);
        *shared = shared.apply(slot, ClusterTime::ZERO, "", expect, change)?;
        Ok(())
    }

    fn world(&self) -> Rc<World> {
        self.world.upgrade().unwrap()
    }

    fn fault_towards(&self, http: &str) -> Option<Fault> {
        let faults = self.world().faults.borrow().clone();
        faults.into_iter().find_map(|(from, to, fault)| {
            (self.member.http.starts_with(from) && http.starts_with(to)).then_some(fault)
        })
    }

    fn connect(&self, http: &str) -> Result<Rc<Self>, GroupError> {
        let is_open = matches!(self.fault_towards(http), None | Some(Fault::IsOld));
        let server = self.world().servers.borrow().get(http).cloned();
        let failure = GroupError::Unavailable("no connection".into());
        server.filter(|_| is_open).ok_or(failure)
    }
}

impl Network for Server {
    fn now(&self) -> HostTime {
        HostTime::from_nanos(0).plus(self.world().elapsed.get())
    }

    async fn sleep(&self, time: Duration) {
        let until = self.now().plus(time);
        wait_until(|| self.now() >= until).await;
    }

    async fn call(
        &self,
        http: &str,
        request: &GroupRequest,
        patience: Duration,
    ) -> Result<GroupReply, GroupError> {
        match self.fault_towards(http) {
            Some(Fault::Hangs) => self.sleep(patience).await,
            Some(Fault::IsOld) if matches!(request.message, GroupMessage::Heartbeat(..)) => {
                return Err(GroupError::Refused("unknown message".into()));
            }
            _ => self.sleep(TICK).await,
        }
        let receiver = self.connect(http)?;
        let answer: Task<'_, _> = Box::pin(groups::answer(&*receiver, request.clone()));
        answer.await
    }

    async fn probe(&self, server: &Member, _: ServerPort) -> Result<(), String> {
        self.identify(server).await.map(drop)
    }

    async fn identify(&self, server: &Member) -> Result<Option<ClusterId>, String> {
        self.sleep(TICK).await;
        let server = self.connect(&server.http).map_err(|it| it.to_string())?;
        Ok(Some(server.shared().cluster()))
    }

    fn with_state<T>(&self, access: impl FnOnce(&mut GroupState) -> T) -> T {
        access(&mut self.state.borrow_mut())
    }

    fn report(&self, status: String) {
        self.reports.borrow_mut().push(status);
    }
}

impl OwnNode for Server {
    fn config(&self) -> impl Deref<Target = Config> {
        Box::new(Config::from_shared(self.member.node, self.shared()).unwrap())
    }

    async fn wait_for_change(&self, seen: ChangeId) {
        wait_until(|| self.shared.borrow().version().change != seen).await;
    }

    fn level(&self) -> Level {
        Level::LATEST
    }

    async fn ask(&self, request: ClientRequest) -> Reply {
        let slot = Slot::default();
        match request {
            ClientRequest::Servers => Reply::Read(
                LogPoint {
                    slot,
                    ..LogPoint::default()
                },
                QueryResult::Servers(ServerList {
                    nodes: Vec::new(),
                    leader: Some(NodeId::new(1)),
                    digest: 0,
                }),
            ),
            ClientRequest::Read(Query::Config) => Reply::Read(
                LogPoint {
                    slot,
                    stamp: ClusterTime::ZERO,
                },
                QueryResult::Config(ConfigView {
                    shared: Box::new(self.shared()),
                    used: Vec::new(),
                    was_founded_with_tunnel: true,
                }),
            ),
            ClientRequest::Admin(Admin::Configure(configure)) => {
                self.sleep(COMMIT_TIME).await;
                // The procedures treat a change that has lost a race like one that was made.
                let result = self.apply(configure.expect, &configure.change);
                assert!(!matches!(result, Err(Refused::Unfit(_))), "{result:?}");
                let config_version = self.shared().version();
                Reply::Decided {
                    answer: Answer::Configured { config_version },
                    token: None,
                    item: None,
                    slot,
                    unheard: None,
                }
            }
            _ => Reply::Failed(Failure::Busy),
        }
    }
}
