//! Drives `tenure-client` for the conformance suite, by the protocol of `../README.md`.

use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_client::{
    Client, Error, Failed, Fence, Group, Guard, ItemGuard, Key, Leader, Leadership, LockRequest,
    Mode, Options, Selector, Tags, Verify, codes,
};
use tenure_rt::sync::{mpsc, oneshot};
use tenure_rt::{clock, lock, select, spawn, yield_now};

/// The length of a step of the work under a lock.
const STEP: Duration = Duration::from_millis(20);

/// A line of the input. Each operation reads some of the fields.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Request {
    id: u64,
    op: String,
    client: u64,
    handle: u64,
    request: u64,
    endpoints: Vec<String>,
    patience_ms: Option<u64>,
    discovery: Option<bool>,
    api_key: Option<String>,
    ca: Option<String>,
    zone: Option<String>,
    name: String,
    names: Vec<String>,
    limits: Option<String>,
    labels: Option<String>,
    count: u8,
    prefix: Option<String>,
    tasks: u32,
    ttl_ms: u64,
    wait_ms: u64,
    block_ms: u64,
    shared: bool,
    permits: Option<u32>,
    capacity: Option<u32>,
    renew: Option<bool>,
    queue: String,
    channel: Option<String>,
    data: String,
    value: String,
    group: String,
    max: Option<u32>,
    priority: u8,
    mode: Option<String>,
    modes: Vec<String>,
    any: Option<String>,
    tolerates: Option<String>,
    timeout_ms: Option<u64>,
    fence: String,
    reason: String,
}

/// What a claim got.
enum Held {
    Lock(Guard),
    Item(Box<ItemGuard>),
    Lead(Leadership),
}

impl Held {
    fn guard(&mut self) -> &mut Guard {
        match self {
            Self::Lock(guard) => guard,
            Self::Item(taken) => taken,
            Self::Lead(leadership) => leadership.guard_mut(),
        }
    }

    fn describe(&mut self) -> Value {
        let grant = self.guard().grant();
        let mut fields =
            json!({ "fence": grant.fence.to_string(), "lock": grant.key().to_string() });
        fields["names"] = grant.parts.iter().map(|it| it.key.to_string()).collect();
        if let Self::Item(taken) = self {
            let item = taken.item();
            fields["item"] = item.id.to_string().into();
            fields["data"] = String::from_utf8_lossy(&item.data).into();
            fields["attempt"] = item.attempts.into();
        }
        fields
    }

    async fn end(self, request: &Request) -> Result<(), Error> {
        match (self, request.op.as_str()) {
            (Self::Item(taken), "done") => taken.done().await,
            (Self::Item(taken), "fail") => taken.fail_with(&request.reason, None).await.map(drop),
            (Self::Item(taken), _) => taken.release().await.map(drop),
            (Self::Lock(guard), _) => guard.release().await.map(drop),
            (Self::Lead(leadership), _) => leadership.resign().await.map(drop),
        }
    }
}

/// The clients, the claims that wait, and the tasks that have a handle, each by the `id` of its
/// request.
#[derive(Default)]
struct Driver {
    clients: BTreeMap<u64, Client>,
    cancels: BTreeMap<u64, oneshot::Sender<()>>,
    handles: Arc<Mutex<BTreeMap<u64, mpsc::Sender<Request>>>>,
}

impl Driver {
    fn begin(&mut self, request: Request) {
        let id = request.id;
        match request.op.as_str() {
            "connect" => match connect(request) {
                Ok(client) => {
                    self.clients.insert(id, client);
                    answer(id, Ok(json!({})));
                }
                Err(error) => {
                    let detail = error.to_string();
                    println!(
                        "{}",
                        json!({ "id": id, "error": "settings", "detail": detail })
                    );
                }
            },
            "cancel" => {
                self.cancels.remove(&request.request);
                answer(id, Ok(json!({})));
            }
            "lock" | "take" | "campaign" => self.begin_claim(request),
            "check" | "renew" | "proclaim" | "release" | "done" | "fail" | "resign" => {
                let task = lock(&self.handles).get(&request.handle).cloned();
                if task.is_none_or(|task| task.try_send(request).is_err()) {
                    println!("{}", json!({ "id": id, "error": "no-such-handle" }));
                }
            }
            _ => {
                let client = self.clients[&request.client].clone();
                spawn(async move { answer(id, call(client, request).await) });
            }
        }
    }

    fn begin_claim(&mut self, request: Request) {
        let id = request.id;
        let client = self.clients[&request.client].clone();
        let handles = Arc::clone(&self.handles);
        let (cancel, cancelled) = oneshot::channel();
        self.cancels.insert(id, cancel);
        spawn(async move {
            let claimed = select! { biased;
                _ = cancelled => return println!("{}", json!({ "id": id, "error": "cancelled" })),
                claimed = claim(&client, request) => claimed,
            };
            match claimed {
                Ok(mut held) => {
                    let (task, requests) = mpsc::channel(64);
                    lock(&handles).insert(id, task);
                    answer(id, Ok(held.describe()));
                    work(&client, id, held, requests).await;
                }
                Err(error) => answer(id, Err(error)),
            }
        });
    }
}

fn connect(request: Request) -> Result<Client, Box<dyn std::error::Error>> {
    let scheme = if request.ca.is_some() { "https://" } else { "" };
    let endpoints = request.endpoints.iter().map(|it| format!("{scheme}{it}"));
    let mut options = Options::new(endpoints)
        .api_key(request.api_key.unwrap_or_default())
        .zone(request.zone.unwrap_or_default());
    if let Some(patience_ms) = request.patience_ms {
        options = options.patience(Duration::from_millis(patience_ms));
    }
    if let Some(is_on) = request.discovery {
        options = options.discovery(is_on);
    }
    Ok(Client::connect(options.or_env()?)?)
}

/// The request for the locks and limits, each in its mode.
fn name_locks(client: &Client, request: &Request) -> Result<LockRequest, Error> {
    if let Some(labels) = &request.labels {
        let labels = Selector::parse(labels).map_err(|_| Error::Options("that is no selector"))?;
        return Ok(client.lock_from_pool(labels).count(request.count));
    }
    let permits = request.permits.unwrap_or(1);
    let mode_at = |index: usize| match (
        request.modes.get(index).or(request.mode.as_ref()),
        request.capacity,
    ) {
        (Some(text), _) => Mode::named(text).ok_or(Error::Options("there is no such mode")),
        (None, Some(capacity)) => Ok(Mode::Permits {
            n: permits,
            capacity,
        }),
        (None, None) if request.shared => Ok(Mode::Shared),
        (None, None) => Ok(Mode::Exclusive),
    };
    let pairs = request.limits.as_deref().map(Key::from_pair_list);
    let (name, others) = request.names.split_first().unwrap_or((&request.name, &[]));
    let mut claim = match pairs.transpose()? {
        Some(pairs) if name.is_empty() => client.limits(&pairs, permits),
        Some(pairs) => client.lock(name).limits(&pairs, permits),
        None => client.lock(name),
    };
    for (index, other) in (1..).zip(others) {
        claim = match request.any {
            Some(_) => claim.or(other),
            None => claim.and_key(Key::from_path(other)?, mode_at(index)?),
        };
    }
    Ok(claim.mode(mode_at(0)?))
}

async fn claim(client: &Client, request: Request) -> Result<Held, Error> {
    let ttl = Duration::from_millis(request.ttl_ms);
    let wait = Duration::from_millis(request.wait_ms);
    if request.op == "campaign" {
        let election = client.election(&request.name)?;
        return election.campaign(request.value).await.map(Held::Lead);
    }
    if request.op == "take" {
        let take = client.take(&request.queue).ttl(ttl).wait(wait);
        return take.acquire().await.map(Box::new).map(Held::Item);
    }
    let mut claim = name_locks(client, &request)?.priority(request.priority);
    if let Some(taints) = &request.tolerates {
        claim = claim.tolerates(Tags::from_text(taints)?);
    }
    if let Some(timeout_ms) = request.timeout_ms {
        claim = claim.timeout(Duration::from_millis(timeout_ms));
    }
    claim = match request.renew {
        Some(false) => claim.ttl(ttl).no_renewal(),
        _ => claim.ttl(ttl),
    };
    claim.wait(wait).acquire().await.map(Held::Lock)
}

/// Works in steps until the client tells of a loss, and serves the requests for the handle.
async fn work(client: &Client, handle: u64, mut held: Held, mut requests: mpsc::Receiver<Request>) {
    let (mut untold, mut trusted, mut is_notified) = (0.0, 0.0, false);
    loop {
        let at = monotonic();
        // After a pause of the process, the timer of the client's task is as overdue as this one.
        yield_now().await;
        let is_lost = select! { biased;
            _ = held.guard().lost(), if !is_notified => true,
            () = async {} => false,
        };
        if is_lost {
            is_notified = true;
            let event = json!({
                "event": "lost", "handle": handle, "untold": untold, "trusted": trusted,
            });
            println!("{event}");
        }
        untold = at;
        if held.guard().is_held() {
            trusted = at;
        }
        let Some(request) = clock::timeout(STEP, requests.recv()).await.flatten() else {
            continue;
        };
        let result = match (request.op.as_str(), &held) {
            ("check", _) => {
                std::thread::sleep(Duration::from_millis(request.block_ms));
                let at = monotonic();
                Ok(json!({ "at": at, "held": held.guard().is_held() }))
            }
            ("renew", _) => {
                let (id, client, proof) = (request.id, client.clone(), held.guard().proof());
                let ttl = (request.ttl_ms > 0).then_some(Duration::from_millis(request.ttl_ms));
                spawn(async move { answer(id, client.renew(proof, ttl).await.map(|_| json!({}))) });
                continue;
            }
            ("proclaim", Held::Lead(leadership)) => {
                leadership.proclaim(request.value).await.map(|_| json!({}))
            }
            _ => return answer(request.id, held.end(&request).await.map(|()| json!({}))),
        };
        answer(request.id, result);
    }
}

/// The operations that neither get nor need a handle.
async fn call(client: Client, request: Request) -> Result<Value, Error> {
    let name = &request.name;
    match request.op.as_str() {
        "burst" => return burst(&client, &request).await,
        "push" => {
            let mut push = client.push(&request.queue, request.data);
            if let Some(pairs) = &request.channel {
                push = push.channel(Key::from_pair_list(pairs)?);
            }
            return Ok(json!({ "item": push.send().await?.item.to_string() }));
        }
        "leader" => {
            let leader = client.election(name)?.leader().await?;
            return Ok(json!({ "leader": leader.as_ref().map(describe) }));
        }
        "verify" => {
            let fence = request.fence.parse().map(Fence::new);
            let fence = fence.map_err(|_| Error::Options("the fence is no number"))?;
            let verdict = client
                .verify(Verify::fence(Key::from_path(name)?, fence))
                .await?;
            return Ok(json!({ "held": verdict.value.held.is_some() }));
        }
        "set_limit" => {
            let group = Group::from_text(&request.group)?;
            client.set_limit(name, group, request.max).await?;
        }
        "remove_limit" => {
            client.remove_limit(name).await?;
        }
        "observe" => {
            let mut observing = client.election(name)?.observe().await?;
            spawn(async move {
                while let Ok(leader) = observing.next().await {
                    let leader = leader.as_ref().map(describe);
                    let event = json!({"event": "leader", "handle": request.id, "leader": leader});
                    println!("{event}");
                }
            });
        }
        _ => return Err(Error::Options("the driver has no such operation")),
    }
    Ok(json!({}))
}

/// Starts all tasks at once. Each takes a lock, and releases it.
async fn burst(client: &Client, request: &Request) -> Result<Value, Error> {
    let ttl = Duration::from_millis(request.ttl_ms);
    let wait = Duration::from_millis(request.wait_ms);
    let mut tasks = Vec::new();
    for number in 0..request.tasks {
        let own = request.prefix.as_ref().map(|it| format!("{it}{number}"));
        let name = own.as_deref().unwrap_or(&request.name);
        let claim = client.lock(name).ttl(ttl).wait(wait);
        tasks.push(spawn(async move { claim.acquire().await?.release().await }));
    }
    for task in tasks {
        task.await.expect("the task does not panic")?;
    }
    Ok(json!({ "finished": request.tasks }))
}

fn describe(leader: &Leader) -> Value {
    let value = leader.value.as_deref().map(String::from_utf8_lossy);
    json!({ "fence": leader.fence.to_string(), "value": value })
}

fn answer(id: u64, result: Result<Value, Error>) {
    let line = match result {
        Ok(fields) => json!({ "id": id, "ok": fields }),
        Err(error) => json!({ "id": id, "error": code(&error), "detail": detail(&error) }),
    };
    println!("{line}");
}

/// The message of an error, and the holders that it lists.
fn detail(error: &Error) -> String {
    let holders = error.rejection().into_iter().flat_map(|no| &no.by);
    let names: Vec<_> = holders
        .map(|by| String::from_utf8_lossy(&by.holder))
        .collect();
    format!("{error} {}", names.join(" "))
}

fn code(error: &Error) -> &'static str {
    let refusal = error.rejection().and_then(|no| codes::by_number(no.code));
    match (error, refusal) {
        _ if error.is_no_service() => "unavailable",
        _ if error.is(codes::NOT_HELD) => "lost",
        (Error::Failed(Failed::TooLate), _) => "lost",
        (_, Some(code)) => code.name,
        (_, None) => "invalid",
    }
}

/// The seconds of `CLOCK_MONOTONIC`, which all processes of the suite share.
#[cfg(unix)]
fn monotonic() -> f64 {
    use rustix::time::{ClockId, clock_gettime};
    let time = Duration::try_from(clock_gettime(ClockId::Monotonic));
    time.expect("the clock is not negative").as_secs_f64()
}

/// The cases that run under Wine compare no times of different processes.
#[cfg(windows)]
fn monotonic() -> f64 {
    Duration::from_nanos(clock::now().as_nanos()).as_secs_f64()
}

fn main() -> std::io::Result<()> {
    let (lines, mut requests) = mpsc::channel(64);
    std::thread::spawn(move || {
        for line in std::io::stdin().lines().map_while(Result::ok) {
            let request = serde_json::from_str(&line).expect("the line is a request");
            if lines.blocking_send(request).is_err() {
                return;
            }
        }
    });
    tenure_rt::block_on(async {
        #[cfg(unix)]
        let _handler =
            std::env::var_os("OUTLIVES_SIGTERM").map(|_| tenure_rt::signal::StopSignals::listen());
        let mut driver = Driver::default();
        while let Some(request) = requests.recv().await {
            driver.begin(request);
        }
    })
}
