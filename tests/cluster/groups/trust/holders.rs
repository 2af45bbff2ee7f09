//! Clients that hold a lock in each way, and work for exactly as long as the manual allows.

use serde_json::Value;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use tenure_tests::binary::tenure;
use tenure_tests::http::Http;
use tenure_tests::process::{Process, is_alive};

pub(super) const ZONE: &str = "/v1/zones/shop";
const TTL: Duration = Duration::from_secs(8);
const WAIT: Duration = Duration::from_secs(60);
const RENEW_EVERY: Duration = Duration::from_secs(1);
/// A holder of `ttl=connection` stops after this silence.
const SILENCE: Duration = Duration::from_secs(8);

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Way {
    Lease,
    Session,
    Item,
    Connection,
    ConnectionWithDeadlines,
    ItemByConnection,
    Command,
}

impl Way {
    pub(super) const ALL: [Self; 7] = [
        Self::Lease,
        Self::Session,
        Self::Item,
        Self::Connection,
        Self::ConnectionWithDeadlines,
        Self::ItemByConnection,
        Self::Command,
    ];

    pub(super) const fn takes_item(self) -> bool {
        matches!(self, Self::Item | Self::ItemByConnection)
    }

    /// The address at which a client claims the lock or the item with this name.
    pub(super) fn claim_path(self, name: &str) -> String {
        match self.takes_item() {
            true => format!("{ZONE}/queues/{name}:take"),
            false => format!("{ZONE}/locks/{name}"),
        }
    }
}

/// What a holder and its test share.
#[derive(Default)]
struct Record {
    /// The latest moment at which the holder was allowed to work. `None` if it never was.
    works_until: Mutex<Option<Instant>>,
    must_stop: AtomicBool,
    /// The process of `tenure lock`.
    process: OnceLock<u32>,
}

impl Record {
    fn allow_until(&self, until: Instant) {
        if until >= Instant::now() {
            *self.works_until.lock().unwrap() = Some(until);
        }
    }

    fn note_work(&self, at: Instant) {
        *self.works_until.lock().unwrap() = Some(at);
    }

    fn goes_on(&self) -> bool {
        !self.must_stop.load(Ordering::SeqCst)
    }
}

pub(super) struct Holder {
    record: Arc<Record>,
    thread: JoinHandle<Option<()>>,
}

impl Holder {
    /// Begins to wait for the lock `name` at `server`, whose protocol suits `way`.
    pub(super) fn start(way: Way, name: &str, server: SocketAddr) -> Self {
        let record = Arc::<Record>::default();
        let client = Client {
            record: Arc::clone(&record),
            server,
            name: name.to_owned(),
            way,
        };
        let thread = thread::spawn(move || match way {
            Way::Lease | Way::Item => client.hold_lease(),
            Way::Session => client.hold_in_session(),
            Way::Connection | Way::ConnectionWithDeadlines | Way::ItemByConnection => {
                client.hold_by_connection()
            }
            Way::Command => client.run_command(),
        });
        Self { record, thread }
    }

    pub(super) fn works_until(&self) -> Option<Instant> {
        *self.record.works_until.lock().unwrap()
    }

    pub(super) fn process(&self) -> Option<u32> {
        self.record.process.get().copied()
    }

    pub(super) fn has_ended(&self) -> bool {
        self.thread.is_finished()
    }

    /// Ends its renewals. It releases nothing.
    pub(super) fn stop(&self) {
        self.record.must_stop.store(true, Ordering::SeqCst);
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Each way of holding returns `None` when a request has failed, which ends it too.
struct Client {
    record: Arc<Record>,
    server: SocketAddr,
    name: String,
    way: Way,
}

impl Client {
    fn call(
        &self,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        timeout: Duration,
    ) -> Option<Value> {
        let mut http = Http::connect(self.server, timeout).ok()?;
        let answer = http.request(method, target, headers, timeout).ok()?;
        (answer.status / 100 == 2).then(|| answer.json())
    }

    /// Renews while the last renewal lets it work. The ttl counts from the sending of each request.
    fn keep_renewing(
        &self,
        method: &str,
        target: &str,
        proof: &[(&str, &str)],
        mut on_renewed: impl FnMut(Instant),
    ) -> Option<()> {
        while self.record.goes_on() {
            let sent_at = Instant::now();
            self.call(method, target, proof, TTL - RENEW_EVERY)?;
            on_renewed(sent_at + TTL);
            thread::sleep(RENEW_EVERY);
        }
        Some(())
    }

    fn hold_lease(&self) -> Option<()> {
        let path = self.way.claim_path(&self.name);
        let sent_at = Instant::now();
        let grant = self.call("POST", &format!("{path}?ttl=8s&wait=1m"), &[], WAIT)?;
        self.record.allow_until(sent_at + TTL);
        let location = grant["location"].as_str().unwrap_or(&path);
        let token = ("Lock-Token", grant["token"].as_str()?);
        self.keep_renewing("PATCH", location, &[token], |until| {
            self.record.allow_until(until)
        })
    }

    fn hold_in_session(&self) -> Option<()> {
        let session = self.call("POST", &format!("{ZONE}/sessions?ttl=8s"), &[], WAIT)?;
        let secret = ("Lock-Session", session["secret"].as_str()?);
        let claim = format!("{}?seq=1&wait=1m", self.way.claim_path(&self.name));
        let keep_alive = format!("{ZONE}/sessions/{}:keepalive", session["session"].as_str()?);
        let is_granted = AtomicBool::new(false);
        thread::scope(|scope| {
            scope.spawn(|| {
                let grant = self.call("POST", &claim, &[secret], WAIT);
                match grant.is_some_and(|it| it["token"].is_string()) {
                    true => is_granted.store(true, Ordering::SeqCst),
                    false => self.record.must_stop.store(true, Ordering::SeqCst),
                }
            });
            self.keep_renewing("POST", &keep_alive, &[secret], |until| {
                if is_granted.load(Ordering::SeqCst) {
                    self.record.allow_until(until);
                }
            })
        })
    }

    fn hold_by_connection(&self) -> Option<()> {
        let has_deadlines = self.way == Way::ConnectionWithDeadlines;
        let more = if has_deadlines { "&deadlines=true" } else { "" };
        let path = self.way.claim_path(&self.name);
        let sent_at = Instant::now();
        let mut socket = TcpStream::connect(self.server).ok()?;
        // Version 1.0 has no chunks.
        write!(
            socket,
            "POST {path}?ttl=connection&wait=1m{more} HTTP/1.0\r\n\r\n"
        )
        .ok()?;
        let mut lines = BufReader::new(&socket).lines().map_while(Result::ok);
        lines.next().filter(|status| status.contains(" 200 "))?;
        lines.find(|line| line.contains("\"token\""))?;
        socket.set_read_timeout(Some(SILENCE)).ok()?;
        if has_deadlines {
            for line in lines.take_while(|_| self.record.goes_on()) {
                let ms = serde_json::from_str::<Value>(&line).ok()?["deadline_ms"].as_u64()?;
                self.record.allow_until(sent_at + Duration::from_millis(ms));
            }
        } else {
            self.record.note_work(Instant::now());
            while self.record.goes_on() && lines.next().is_some() {}
        }
        // It stops before it hangs up, which frees the lock.
        let now = Instant::now();
        let mut until = self.record.works_until.lock().unwrap();
        *until = until.map(|until| if has_deadlines { until.min(now) } else { now });
        Some(())
    }

    fn run_command(&self) -> Option<()> {
        let mut command = Command::new(tenure());
        command.args([
            "lock", &self.name, "--zone", "shop", "--ttl", "8s", "--quiet",
        ]);
        command.args(["--endpoints", &self.server.to_string()]);
        // The command stops as late as it can.
        command.args([
            "--",
            "sh",
            "-c",
            "trap '' TERM; echo job $$; exec sleep 600",
        ]);
        let mut process = Process::start(&mut command);
        self.record.process.set(process.id()).ok()?;
        let mut job = None;
        while self.record.goes_on() {
            let now = Instant::now();
            job = job.or_else(|| {
                process
                    .output()
                    .lines()
                    .find_map(|it| it.strip_prefix("job ")?.parse().ok())
            });
            match job {
                Some(job) if is_alive(job) => self.record.note_work(now),
                Some(_) => break,
                None if process.has_exited() => return None,
                None => {}
            }
            thread::sleep(Duration::from_millis(20));
        }
        // A wrapper that is killed would release the lock.
        while self.record.goes_on() && !process.has_exited() {
            thread::sleep(Duration::from_millis(20));
        }
        Some(())
    }
}
