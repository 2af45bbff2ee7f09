//! Runs tasks in virtual time, and carries their requests to the servers.

use super::GroupWorld;
use super::host::Host;
use crate::Nanos;
use crate::scenario::{MS, SECOND};
use std::cell::{Cell, RefCell, RefMut};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use tenure_core::base::ids::{RecordNo, Tag, TraceId, ZoneId};
use tenure_core::config::Principal;
use tenure_core::node::input::{ClientRequest, Input, Request, RequestTiming};
use tenure_core::node::output::Reply;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::RetryIdentity;

/// A server, and one of its starts.
pub(super) type Process = (usize, u64);

pub(super) enum Event {
    Wake(usize),
    Input(Process, Input),
    /// An input whose cost is spent.
    Round(Process, Input),
    Tick(Process),
    Synced(Process, RecordNo),
    Reply(Tag, Box<Reply>),
}

/// A task. It ends with its process, if it has one.
pub(super) struct Spawned {
    future: Pin<Box<dyn Future<Output = ()>>>,
    process: Option<Process>,
    /// Whether the run waits for its end.
    is_awaited: bool,
}

/// The requests whose tasks wait for a reply.
#[derive(Default)]
pub(super) struct Calls {
    open: BTreeMap<Tag, (usize, Option<Reply>)>,
    last_number: u64,
}

/// A connection to one process of a server.
#[derive(Clone, Copy, Debug)]
pub(super) struct Connection {
    pub(super) process: Process,
    number: u64,
}

/// What a task knows of the world.
#[derive(Clone)]
pub(super) struct Simulation {
    world: Rc<RefCell<GroupWorld>>,
    running_task: Rc<Cell<usize>>,
    awaited: Rc<Cell<usize>>,
}

pub(super) fn request(zone: ZoneId, client: RetryIdentity, body: ClientRequest) -> Request {
    Request {
        zone,
        principal: Principal::Local,
        on_behalf_of: None,
        client,
        trace: TraceId::default(),
        from: None,
        claimant: None,
        timing: RequestTiming::default(),
        body,
    }
}

impl GroupWorld {
    pub(super) fn schedule(&mut self, delay: Nanos, event: Event) {
        self.event_count += 1;
        self.events
            .insert((self.now + delay, self.event_count), event);
    }

    pub(super) fn next_number(&mut self) -> u64 {
        self.calls.last_number += 1;
        self.calls.last_number
    }

    /// Requests of tasks and their replies are sometimes so late that a move is over.
    pub(super) fn call_delay(&mut self, server: usize) -> Option<Nanos> {
        let is_late = self.has_faults() && self.rand.chance(10_000);
        let extra = u64::from(is_late) * self.rand.log_uniform(10 * MS, 2 * SECOND);
        Some(self.link_delay(server, server)? + extra)
    }
}

impl Simulation {
    pub(super) fn new(world: GroupWorld) -> Self {
        Self {
            world: Rc::new(RefCell::new(world)),
            running_task: Rc::default(),
            awaited: Rc::default(),
        }
    }

    pub(super) fn world(&self) -> RefMut<'_, GroupWorld> {
        self.world.borrow_mut()
    }

    pub(super) fn now(&self) -> Nanos {
        self.world().now
    }

    pub(super) fn chance(&self, ppm: u64) -> bool {
        self.world().rand.chance(ppm)
    }

    /// A number from `low` to `high`, with evenly distributed magnitude.
    pub(super) fn draw(&self, low: u64, high: u64) -> u64 {
        self.world().rand.log_uniform(low, high)
    }

    pub(super) fn choose<T: Copy>(&self, all: &[T]) -> Option<T> {
        all.get(self.world().rand.index(all.len())).copied()
    }

    pub(super) fn running_task(&self) -> usize {
        self.running_task.get()
    }

    pub(super) fn awaited_count(&self) -> usize {
        self.awaited.get()
    }

    pub(super) fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.add_task(task, None, false);
    }

    pub(super) fn spawn_awaited(&self, task: impl Future<Output = ()> + 'static) {
        self.awaited.set(self.awaited.get() + 1);
        self.add_task(task, None, true);
    }

    pub(super) fn spawn_in(&self, process: Process, task: impl Future<Output = ()> + 'static) {
        self.add_task(task, Some(process), false);
    }

    fn add_task(
        &self,
        task: impl Future<Output = ()> + 'static,
        process: Option<Process>,
        is_awaited: bool,
    ) {
        self.world().spawned.push(Spawned {
            future: Box::pin(task),
            process,
            is_awaited,
        });
    }

    pub(super) async fn sleep(&self, time: Nanos) {
        self.wait_for(time, |_| None::<()>).await;
    }

    /// Tries `result` whenever the task is woken, until it has one or the time is over.
    pub(super) async fn wait_for<T>(
        &self,
        timeout: Nanos,
        mut result: impl FnMut(&mut GroupWorld) -> Option<T>,
    ) -> Option<T> {
        let until = self.now() + timeout;
        let wake = Event::Wake(self.running_task.get());
        self.world().schedule(timeout, wake);
        poll_fn(|_| {
            let mut world = self.world();
            match result(&mut world) {
                None if world.now < until => Poll::Pending,
                result => Poll::Ready(result),
            }
        })
        .await
    }

    pub(super) fn connect(&self, server: usize) -> Connection {
        let mut world = self.world();
        Connection {
            process: (server, world.servers[server].start),
            number: world.next_number(),
        }
    }

    pub(super) fn close(&self, connection: Connection) {
        let closed = Input::Closed {
            conn: connection.number,
        };
        self.world()
            .schedule(MS, Event::Input(connection.process, closed));
    }

    /// Sends a request, and waits for its last reply.
    pub(super) async fn call(
        &self,
        connection: Connection,
        request: Request,
        timeout: Nanos,
    ) -> Option<Reply> {
        let process = connection.process;
        let sent = self.now();
        if !self.world().is_serving(process) {
            return self.wait_for(MS, |_| None).await;
        }
        let (tag, delay) = {
            let mut world = self.world();
            let tag = Tag {
                conn: connection.number,
                request: world.next_number(),
            };
            let delay = world.call_delay(process.0);
            if let Some(delay) = delay {
                world.schedule(delay, Event::Input(process, Input::request(tag, request)));
            }
            let task = self.running_task.get();
            world.calls.open.insert(tag, (task, None));
            (tag, delay.unwrap_or_default())
        };
        let replied = |world: &mut GroupWorld| world.calls.open.get_mut(&tag)?.1.take();
        let reply = self.wait_for(timeout, replied).await;
        let mut world = self.world();
        world.calls.open.remove(&tag);
        if reply.is_none() {
            let after_request = (sent + delay).saturating_sub(world.now);
            let returns = false;
            let gone = Event::Input(process, Input::Gone { tag, returns });
            world.schedule(after_request + MS, gone);
        }
        reply
    }

    /// Runs all events up to `end`. Returns whether the awaited tasks have ended.
    pub(super) fn run_until_done(&self, end: Nanos) -> bool {
        let mut tasks: Vec<Option<Spawned>> = Vec::new();
        while let Some(woken) = self.run_until_wake(&mut tasks, end) {
            let Some(task) = &mut tasks[woken] else {
                continue;
            };
            self.running_task.set(woken);
            let is_alive = task.process.is_none_or(|it| self.world().is_running(it));
            let mut context = Context::from_waker(Waker::noop());
            if !is_alive || task.future.as_mut().poll(&mut context).is_ready() {
                self.awaited
                    .set(self.awaited.get() - usize::from(task.is_awaited));
                tasks[woken] = None;
            }
            if self.awaited.get() == 0 {
                break;
            }
        }
        // The tasks refer to the world.
        self.world().spawned.clear();
        self.awaited.get() == 0
    }

    /// Handles the events of servers until a task is to run. `None` at the end, or after a violation.
    fn run_until_wake(&self, tasks: &mut Vec<Option<Spawned>>, end: Nanos) -> Option<usize> {
        let booted = self.world().booted.as_mut().map(std::mem::take);
        for process in booted.unwrap_or_default() {
            self.spawn_in(process, Host::of(self, process.0).run());
        }
        let mut world = self.world();
        for task in std::mem::take(&mut world.spawned) {
            world.schedule(0, Event::Wake(tasks.len()));
            tasks.push(Some(task));
        }
        while world.errors.first().is_none() {
            let ((at, _), event) = world.events.pop_first().filter(|it| it.0.0 <= end)?;
            (world.now, world.errors.now) = (at, at);
            match event {
                Event::Wake(task) => return Some(task),
                Event::Input(process, input) => world.step(process, input),
                Event::Round(process, input) => world.run_round(process, input),
                Event::Tick(process) => world.tick(process),
                Event::Synced(process, through) => world.on_synced(process, through),
                Event::Reply(tag, reply) => {
                    let is_queued = matches!(
                        &*reply,
                        Reply::Decided {
                            answer: Answer::Queued { .. },
                            ..
                        }
                    );
                    if let Some(call) = world.calls.open.get_mut(&tag).filter(|_| !is_queued) {
                        call.1 = Some(*reply);
                        return Some(call.0);
                    }
                }
            }
        }
        None
    }
}
