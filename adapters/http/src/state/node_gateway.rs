//! Connects all HTTP requests to the node, as one connection of the host.
//!
//! The host's thread puts the replies of a round into the mailbox and wakes one task. That task
//! distributes them to the calls on the HTTP thread. If a call is dropped before its last reply,
//! the node learns that the caller disconnected, and a grant that the caller did not get is
//! released.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tenure_core::base::collections::sequence_map::SequenceMap;
use tenure_core::base::ids::{TraceId, ZoneId};
use tenure_core::base::limits::REQUEST_TIMEOUT;
use tenure_core::base::time::HostTime;
use tenure_core::base::token::PublicKey;
use tenure_core::config::Principal;
use tenure_core::node::input::{Admin, ClientRequest, Proof, Query, Request, RequestTiming};
use tenure_core::node::output::{Failure, QueryResult, Reply};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::RetryIdentity;
use tenure_host::{ArrivalClock, Conn, NodeSender, QueueFull, Replies, Stopped};
use tenure_rt::sync::Notify;
use tenure_rt::{JoinHandle, clock, lock, select, spawn, yield_now};

/// The pause before a failed release is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// How long a client's request waits for its first reply. A node that runs answers earlier.
const REPLY_TIMEOUT: Duration = REQUEST_TIMEOUT.saturating_add(Duration::from_secs(1));

/// While more pages than this wait for the HTTP thread, the node builds no further answers to queries.
const PAGES_MAX: usize = 4;

/// The connection to the node for all requests of this listener.
pub(crate) struct Gateway {
    conn: Conn,
    arrivals: ArrivalClock,
    shared: Arc<GatewayState>,
}

#[derive(Default)]
struct GatewayState {
    mailbox: Mutex<Mailbox>,
    pages: Mutex<PageQueue>,
    wakeup: Notify,
    calls: Mutex<PendingCalls>,
}

/// What has arrived since the sorting task last ran. The number of calls limits its size: each call
/// has few replies, and disconnects once.
#[derive(Default)]
struct Mailbox {
    replies: Vec<(u64, Box<Reply>)>,
    /// Calls whose callers disconnected, and whether the caller will ask again.
    disconnected: Vec<(u64, bool)>,
    orphans: Vec<(ZoneId, ClientRequest)>,
    is_closed: bool,
}

/// The replies that are pages. Encoding one takes long, so the calls get one in each round of the thread.
#[derive(Default)]
struct PageQueue {
    replies: VecDeque<(u64, Box<Reply>)>,
    /// Whether it has had more than [`PAGES_MAX`] since it was empty.
    is_congested: bool,
}

/// The calls that wait for replies.
#[derive(Default)]
struct PendingCalls {
    next: u64,
    waiting: SequenceMap<ReplySlot>,
    /// No call with a lower number can become overdue any more.
    first_timed: u64,
    is_closed: bool,
}

#[derive(Default)]
struct ReplySlot {
    /// The latest reply. It replaces "queued", which no longer matters once the final reply is
    /// known.
    reply: Option<Box<Reply>>,
    waker: Option<Waker>,
    /// When the first reply is overdue, because the node's thread is blocked.
    reply_by: Option<HostTime>,
    is_overdue: bool,
}

/// Whether a caller can ask for its grant again if it disconnects before it gets the reply. The
/// lowest bit of the call's number says so, because this must be known after the call is gone.
const fn is_retryable_call(number: u64) -> bool {
    number & 1 == 1
}

/// The request that takes back the grant in a reply that no caller took. If the caller can ask for
/// the grant again, only a lock without a timeout is taken back, after a while.
fn undelivered_grant_request(
    number: u64,
    reply: Option<Box<Reply>>,
) -> Option<(ZoneId, ClientRequest)> {
    let Reply::Decided {
        answer: Answer::Granted(grant),
        token: Some(token),
        unheard: undelivered,
        ..
    } = *reply?
    else {
        return None;
    };
    let request = match undelivered {
        Some(undelivered) => ClientRequest::Admin(Admin::Unheard(undelivered)),
        None if is_retryable_call(number) => return None,
        None => release_all_request(Proof::of(&grant, token)),
    };
    Some((grant.zone, request))
}

/// A request that ends a grant, however often it was entered.
pub(crate) const fn release_all_request(proof: Proof) -> ClientRequest {
    ClientRequest::Release { proof, all: true }
}

impl ReplySlot {
    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

/// The node stopped before it answered, or did not answer in time.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct NoAnswer;

impl Gateway {
    /// Connects to the node behind `sender`, and starts a task that ends when the node stops. The first
    /// requests may have waited since `unread_since`.
    pub(crate) async fn open(
        sender: &NodeSender,
        unread_since: HostTime,
    ) -> Result<(Arc<Self>, JoinHandle<()>), Stopped> {
        let shared = Arc::<GatewayState>::default();
        let mail = MailboxSender {
            shared: Arc::clone(&shared),
            batch: Vec::new(),
        };
        let conn = sender.open_connection(Box::new(mail)).await?;
        let arrivals = ArrivalClock::start(unread_since);
        let gateway = Arc::new(Self {
            conn,
            arrivals,
            shared,
        });
        let served = Arc::clone(&gateway);
        let sorting = spawn(async move {
            select! { biased;
                () = run_reply_dispatcher(&served) => {}
                () = time_out_calls(&served.shared) => {}
            }
        });
        Ok((gateway, sorting))
    }

    /// Tells when the requests that this thread reads may have arrived.
    pub(crate) const fn arrivals(&self) -> &ArrivalClock {
        &self.arrivals
    }

    pub(crate) fn send_to_node(&self, request: Request) -> Result<Call, QueueFull> {
        let may_take_long = matches!(
            request.body.inner(),
            ClientRequest::Watch(_) | ClientRequest::Read(Query::Snapshot | Query::PausedZones)
        );
        let reply_by = (!may_take_long).then(|| clock::now().plus(REPLY_TIMEOUT));
        let mut call = self.register_call(&request, reply_by);
        let sent = self.conn.try_submit(call.number, request);
        // The host must not hear of a disconnect from a call that it does not know.
        call.is_finished = sent.is_err();
        sent.map(|()| call)
    }

    /// Sends a request of this server itself, and repeats it while the node is busy.
    pub(crate) async fn call_with_retry(
        &self,
        operation: ClientRequest,
        zone: ZoneId,
    ) -> Result<Reply, NoAnswer> {
        let request = Request {
            zone,
            principal: Principal::Itself,
            on_behalf_of: None,
            client: RetryIdentity::None,
            trace: TraceId::default(),
            from: None,
            claimant: None,
            timing: RequestTiming::default(),
            body: operation,
        };
        let mut call = self.register_call(&request, None);
        self.conn.submit(call.number, request).await;
        call.next_reply().await
    }

    fn register_call(&self, request: &Request, reply_by: Option<HostTime>) -> Call {
        // A client with a key may send a retry to get the answer. A holder whose conversion gets no
        // answer continues as if it had been refused. An owner finds its grant without the answer.
        let is_retryable = request.client != RetryIdentity::None
            || matches!(
                request.body,
                ClientRequest::Convert(_) | ClientRequest::Adopt { .. }
            )
            || matches!(&request.body, ClientRequest::Acquire(claim) if claim.owner.is_some());
        let mut calls = lock(&self.shared.calls);
        calls.next += 1;
        let number = calls.next << 1 | u64::from(is_retryable);
        calls.waiting.insert(
            number,
            ReplySlot {
                reply_by,
                ..ReplySlot::default()
            },
        );
        drop(calls);
        Call {
            shared: Arc::clone(&self.shared),
            number,
            is_finished: false,
            returns: false,
            key: None,
        }
    }

    /// Takes back a grant whose caller disconnected before it got the reply, after the node had sent
    /// it. A lock without a timeout does not end in any other way, so this is repeated until the
    /// log has the request, or the server stops.
    pub(crate) fn release_undelivered(self: &Arc<Self>, zone: ZoneId, request: ClientRequest) {
        let gateway = Arc::clone(self);
        drop(spawn(async move {
            while let Ok(Reply::Failed(failure)) =
                gateway.call_with_retry(request.clone(), zone).await
            {
                if matches!(failure, Failure::BadProof | Failure::Invalid(_)) {
                    return tracing::error!(%failure, "a grant can't be released, and its client has disconnected");
                }
                clock::sleep(RETRY_PAUSE).await;
            }
        }));
    }

    /// Whether the host has stopped.
    pub(crate) fn is_closed(&self) -> bool {
        lock(&self.shared.calls).is_closed
    }

    #[cfg(test)]
    pub(crate) fn open_call_count(&self) -> usize {
        lock(&self.shared.calls).waiting.len()
    }
}

/// One request, until its last reply. If it is dropped earlier, the node learns that the caller
/// disconnected.
pub(crate) struct Call {
    shared: Arc<GatewayState>,
    number: u64,
    is_finished: bool,
    returns: bool,
    /// The caller's public key, to which the token of the grant is bound, if any.
    pub(crate) key: Option<PublicKey>,
}

impl Call {
    /// The next reply. After "queued" there is another one.
    pub(crate) async fn next_reply(&mut self) -> Result<Reply, NoAnswer> {
        poll_fn(|context| self.poll_reply(context)).await
    }

    fn poll_reply(&mut self, context: &Context<'_>) -> Poll<Result<Reply, NoAnswer>> {
        assert!(!self.is_finished, "nothing follows the last reply");
        let mut calls = lock(&self.shared.calls);
        let is_closed = calls.is_closed;
        let waiting = calls.waiting.get_mut(self.number);
        let waiting = waiting.expect("a call is known until it is dropped");
        if let Some(reply) = waiting.reply.take() {
            self.is_finished = self.returns || is_final_reply(&reply);
            return Poll::Ready(Ok(*reply));
        }
        if is_closed {
            self.is_finished = true;
            return Poll::Ready(Err(NoAnswer));
        }
        if waiting.is_overdue {
            return Poll::Ready(Err(NoAnswer));
        }
        waiting.waker = Some(context.waker().clone());
        Poll::Pending
    }

    /// Whether a reply has arrived that [`Self::next_reply`] has not returned.
    pub(crate) fn has_reply(&self) -> bool {
        let mut calls = lock(&self.shared.calls);
        let waiting = calls.waiting.get_mut(self.number);
        waiting.is_some_and(|call| call.reply.is_some())
    }

    /// Tells the node that the caller will get the answer that its claim waits, and may ask again
    /// at any time. One more reply comes, once the log knows this.
    pub(crate) fn keep_ticket_for_retry(&mut self) {
        self.returns = true;
        lock(&self.shared.mailbox)
            .disconnected
            .push((self.number, true));
        self.shared.wakeup.notify_one();
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let waiting = lock(&self.shared.calls).waiting.remove(self.number);
        if !self.is_finished {
            let reply = waiting.and_then(|waiting| waiting.reply);
            let mut mailbox = lock(&self.shared.mailbox);
            if !self.returns {
                mailbox.disconnected.push((self.number, false));
            }
            mailbox
                .orphans
                .extend(undelivered_grant_request(self.number, reply));
            drop(mailbox);
            self.shared.wakeup.notify_one();
        }
    }
}

/// Whether no other reply follows.
const fn is_final_reply(reply: &Reply) -> bool {
    !matches!(
        reply,
        Reply::Decided {
            answer: Answer::Queued { .. } | Answer::Offered { .. },
            ..
        }
    )
}

/// Whether a reply is a page of a list, which may be large.
const fn is_list_reply(reply: &Reply) -> bool {
    matches!(
        reply,
        Reply::Read(
            _,
            QueryResult::Locks(_)
                | QueryResult::Events(_)
                | QueryResult::History(_)
                | QueryResult::Sessions(_)
                | QueryResult::SessionContents(_)
                | QueryResult::Waiting(_)
                | QueryResult::Limits(_)
                | QueryResult::Items(_)
                | QueryResult::Queues(_)
        )
    )
}

/// The host's side of the mailbox.
struct MailboxSender {
    shared: Arc<GatewayState>,
    batch: Vec<(u64, Box<Reply>)>,
}

impl Replies for MailboxSender {
    fn deliver(&mut self, request: u64, reply: Reply) {
        self.batch.push((request, Box::new(reply)));
    }

    fn flush(&mut self) {
        let mut pages = lock(&self.shared.pages);
        let new_pages = self.batch.extract_if(.., |(_, reply)| is_list_reply(reply));
        pages.replies.extend(new_pages);
        pages.is_congested |= pages.replies.len() > PAGES_MAX;
        drop(pages);
        lock(&self.shared.mailbox).replies.append(&mut self.batch);
        self.shared.wakeup.notify_one();
    }

    fn is_congested(&mut self) -> bool {
        lock(&self.shared.pages).is_congested
    }
}

impl Drop for MailboxSender {
    fn drop(&mut self) {
        lock(&self.shared.mailbox).is_closed = true;
        self.shared.wakeup.notify_one();
    }
}

/// Distributes the host's replies, and tells the host which callers disconnected, until the host
/// stops.
async fn run_reply_dispatcher(gateway: &Arc<Gateway>) {
    let shared = &gateway.shared;
    let mut mail = Mailbox::default();
    loop {
        shared.wakeup.notified().await;
        // The empty mailbox goes back with its allocations.
        std::mem::swap(&mut *lock(&shared.mailbox), &mut mail);
        let page = lock(&shared.pages).replies.pop_front();
        let has_page = page.is_some();
        mail.replies.extend(page);
        lock(&shared.calls).deliver_replies(&mut mail);
        if mail.is_closed {
            return;
        }
        for (number, returns) in mail.disconnected.drain(..) {
            gateway.conn.abandon_request(number, returns).await;
        }
        for (zone, request) in mail.orphans.drain(..) {
            gateway.release_undelivered(zone, request);
        }
        if has_page {
            shared.wakeup.notify_one(); // there may be more
            yield_now().await; // the call encodes its page, and the thread serves its sockets
        } else if std::mem::take(&mut lock(&shared.pages).is_congested) {
            gateway.conn.report_drained().await;
        }
    }
}

/// Ends the waits for first replies that are overdue, forever. All calls share its timer.
async fn time_out_calls(shared: &GatewayState) {
    loop {
        let next = lock(&shared.calls).wake_overdue(clock::now());
        clock::sleep_until(next).await;
    }
}

impl PendingCalls {
    /// Wakes the calls that are overdue. Returns when the next one can be, since all have the same
    /// timeout.
    fn wake_overdue(&mut self, now: HostTime) -> HostTime {
        loop {
            let timed = |(number, slot): (u64, &ReplySlot)| Some((number, slot.reply_by?));
            let Some((number, due)) = self.waiting.iter_from(self.first_timed).find_map(timed)
            else {
                return now.plus(REPLY_TIMEOUT);
            };
            self.first_timed = number;
            let Some(slot) = self.waiting.get_mut(number).filter(|_| due <= now) else {
                return due;
            };
            (slot.reply_by, slot.is_overdue) = (None, true);
            slot.wake();
        }
    }

    /// Gives each reply to its call. A grant whose call is gone becomes an orphan.
    fn deliver_replies(&mut self, mail: &mut Mailbox) {
        for (number, reply) in mail.replies.drain(..) {
            if let Some(waiting) = self.waiting.get_mut(number) {
                (waiting.reply, waiting.reply_by, waiting.is_overdue) = (Some(reply), None, false);
                waiting.wake();
            } else {
                mail.orphans
                    .extend(undelivered_grant_request(number, Some(reply)));
            }
        }
        if mail.is_closed {
            self.is_closed = true;
            self.waiting.iter_mut().for_each(|(_, slot)| slot.wake());
        }
    }
}

#[cfg(test)]
mod tests;
