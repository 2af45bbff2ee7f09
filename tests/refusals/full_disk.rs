//! Full disks: what clients are told, which servers continue, and how the servers recover.

use crate::common::refusal_text;
use std::process::Command;
use std::time::{Duration, Instant};
use tenure_core::base::ids::RequestId;
use tenure_core::node::input::{ClientRequest, Proof, Token};
use tenure_core::protocol::answer::{Answer, Grant};
use tenure_core::protocol::command::{Lifetime, Mode, RetryIdentity};
use tenure_core::protocol::key::Key;
use tenure_core::wire::client::ServerMessage;
use tenure_core::wire::codes;
use tenure_tests::binary::tenure;
use tenure_tests::members::{Members, PATIENCE};
use tenure_tests::native::{Native, acquire};
use tenure_tests::process::Process;
use tenure_tests::small_disk::{SmallDisk, with_small_disks};

/// Enough for the first three segments, but not for the fourth.
const SMALL: &str = "12m";
const LARGE: &str = "96m";

/// A client of one server, with its locks.
struct Caller {
    native: Native,
    granted: Vec<(Grant, Token)>,
    requests: u64,
}

impl Caller {
    fn connect(members: &Members, member: usize) -> Self {
        Self {
            native: Native::connect(members.client(member), PATIENCE).expect("it listens"),
            granted: Vec::new(),
            requests: 0,
        }
    }

    /// Claims one more lock. Its long name fills the disk faster.
    fn take(&mut self, life: Lifetime) -> ServerMessage {
        self.requests += 1;
        let name = format!("{:01000}", self.requests);
        let request = acquire(&name, Mode::Exclusive, life, Duration::ZERO, "");
        let id = RequestId::new(u128::from(self.requests));
        let answered = self
            .native
            .request(id, &RetryIdentity::None, &request, PATIENCE);
        let message = answered.expect("the server answers").message;
        if let ServerMessage::Decided {
            answer: Answer::Granted(grant),
            token: Some(token),
            ..
        } = &message
        {
            self.granted.push((grant.clone(), *token));
        }
        message
    }

    /// Claims locks until one is refused.
    fn take_until_refused(&mut self) -> ServerMessage {
        loop {
            let before = self.granted.len();
            let message = self.take(Lifetime::Static);
            if self.granted.len() == before {
                return message;
            }
            assert!(before < 20_000, "the disk is never full");
        }
    }

    /// Claims a lock again and again until there is room.
    fn take_until_granted(&mut self) {
        let until = Instant::now() + PATIENCE;
        let before = self.granted.len();
        while self.granted.len() == before {
            let message = self.take(Lifetime::Static);
            let granted = self.granted.len() > before;
            assert!(
                granted || Instant::now() < until,
                "no room yet? {message:?}"
            );
        }
    }
}

#[test]
fn a_low_disk_refuses_new_work_and_loses_none() {
    let name = "full_disk::a_low_disk_refuses_new_work_and_loses_none";
    with_small_disks(name, || {
        let mut members = Members::new(1);
        let disk = SmallDisk::mount(&members.data(1), SMALL);
        members.start_all();
        let mut caller = Caller::connect(&members, 1);
        refusal_text(&caller.take_until_refused(), codes::DISK_FULL);
        assert!(caller.granted.len() > 100, "{} locks", caller.granted.len());

        // The server answers, and its state is unchanged.
        let full = members.state(1, PATIENCE);
        assert!(full.is_some(), "it answers no more: {}", members.output());
        refusal_text(&caller.take(Lifetime::Static), codes::DISK_FULL);
        assert_eq!(members.state(1, PATIENCE), full, "the state changed");

        // Work that has begun can be finished, since a segment is left for it.
        let (grant, token) = caller.granted.pop().expect("locks were granted");
        assert_released(&release(&mut caller.native, 1, &grant, token));

        // A command says why it waits.
        let mut lock = Command::new(tenure());
        lock.args(["lock", "job", "--patience", "1s", "--", "true"]);
        let mut job = Process::start(lock.env("TENURE_ENDPOINTS", members.client(1).to_string()));
        let is_notice = |line: &str| line.contains("have disk space").then_some(());
        job.wait_for_line(PATIENCE, "a notice", is_notice);

        // With more room the server takes new work by itself.
        disk.resize(LARGE);
        caller.take_until_granted();
        assert!(job.wait_for_exit(PATIENCE).success(), "{}", job.output());

        // After a restart all acknowledged locks exist. The test checks the last one and some of
        // the others.
        members.kill(1);
        members.start_all();
        let mut native = Native::connect(members.client(1), PATIENCE).expect("it listens");
        for (number, (grant, token)) in caller.granted.iter().enumerate().rev().step_by(16) {
            let id = number as u128 + 1;
            assert_released(&release(&mut native, id, grant, *token));
        }
    });
}

/// The emergency segment is also full, with work that had begun. The server does not exit, and
/// nothing is lost.
#[test]
fn a_full_server_waits_for_room() {
    let name = "full_disk::a_full_server_waits_for_room";
    with_small_disks(name, || {
        let mut members = Members::new(1);
        let disk = SmallDisk::mount(&members.data(1), SMALL);
        members.start_all();
        let mut caller = Caller::connect(&members, 1);
        caller.take(Lifetime::Lease { ttl_ms: 3_600_000 });
        let (leased, its) = caller.granted.pop().expect("it was granted");
        refusal_text(&caller.take_until_refused(), codes::DISK_FULL);
        let renew = ClientRequest::Renew {
            proof: proof(&leased, its),
            ttl_ms: None,
        };
        let timeout = Duration::from_millis(700);
        for id in 100_000.. {
            let id = RequestId::new(id);
            let answered = caller
                .native
                .request(id, &RetryIdentity::None, &renew, timeout);
            match answered.map(|answered| answered.message) {
                // A request that waits for room gets no answer.
                Err(_) => break,
                Ok(ServerMessage::Decided { .. }) => {}
                Ok(message) => {
                    refusal_text(&message, codes::DISK_FULL);
                    break;
                }
            }
        }
        wait_until_full(&mut members, 1);
        let mut other = Caller::connect(&members, 1);
        refusal_text(&other.take(Lifetime::Static), codes::DISK_FULL);
        let (grant, token) = caller.granted.pop().expect("locks were granted");
        let message = release(&mut other.native, 7, &grant, token);
        refusal_text(&message, codes::DISK_FULL);
        assert!(!members.process(1).has_exited(), "{}", members.output());
        // A restart changes nothing, and needs no room.
        members.kill(1);
        members.start(1);
        wait_until_full(&mut members, 1);

        disk.resize(LARGE);
        members.leader(PATIENCE);
        let mut other = Caller::connect(&members, 1);
        other.requests = 50_000;
        other.take_until_granted();
        assert_released(&release(&mut other.native, 8, &grant, token));
        let message =
            other
                .native
                .request(RequestId::new(9), &RetryIdentity::None, &renew, PATIENCE);
        let message = message.expect("the server answers").message;
        let is_renewed = |answer: &Answer| matches!(answer, Answer::Renewed { .. });
        assert!(
            matches!(&message, ServerMessage::Decided { answer, .. } if is_renewed(answer)),
            "{message:?}"
        );
    });
}

/// One of three servers is full. It keeps running, the others continue, and it catches up soon
/// after there is room.
#[test]
fn two_servers_go_on_without_a_full_one_that_catches_up_later() {
    let name = "full_disk::two_servers_go_on_without_a_full_one_that_catches_up_later";
    with_small_disks(name, || {
        let mut members = Members::new(3);
        let disk = SmallDisk::mount(&members.data(1), SMALL);
        members.start_all();
        let mut caller = Caller::connect(&members, 2);
        // A leader with little room transfers its leadership. Requests that it refuses until then
        // are repeated.
        while !members.process(1).output().contains(FULL) {
            caller.take(Lifetime::Static);
            assert!(caller.granted.len() < 20_000, "it is never full");
        }
        for _ in 0..50 {
            caller.take_until_granted();
        }
        let leader = members.leader_except(1, PATIENCE);
        refusal_text(
            &Caller::connect(&members, 1).take(Lifetime::Static),
            codes::DISK_FULL,
        );
        let state =
            |members: &Members, member| members.state(member, PATIENCE).expect("it answers");
        let behind = state(&members, 1).applied;
        assert!(
            behind < state(&members, leader).applied,
            "it learns nothing"
        );

        disk.resize(LARGE);
        let until = Instant::now() + PATIENCE;
        while state(&members, 1).applied < state(&members, leader).applied {
            assert!(Instant::now() < until, "it never catches up");
            std::thread::park_timeout(Duration::from_millis(5));
        }
        // Its vote counts, and is needed without the third server.
        let third = 5 - leader;
        members.kill(third);
        let mut caller = Caller::connect(&members, 1);
        caller.requests = 50_000;
        caller.take_until_granted();
    });
}

/// The message of a server when no further record fits.
const FULL: &str = "the emergency segment is full too";

fn wait_until_full(members: &mut Members, member: usize) {
    let found = |line: &str| line.contains(FULL).then_some(());
    members.process(member).wait_for_line(PATIENCE, FULL, found);
}

fn proof(grant: &Grant, token: Token) -> Proof {
    Proof {
        key: Key::parse(grant.key().bytes().clone()).expect("it is a key"),
        fence: grant.fence,
        session: None,
        token,
        bound: None,
    }
}

fn release(native: &mut Native, id: u128, grant: &Grant, token: Token) -> ServerMessage {
    let release = ClientRequest::release(proof(grant, token));
    let id = RequestId::new((1 << 64) + id);
    let answered = native.request(id, &RetryIdentity::None, &release, PATIENCE);
    answered.expect("the server answers").message
}

fn assert_released(message: &ServerMessage) {
    let is_there = matches!(
        message,
        ServerMessage::Decided {
            answer: Answer::Released { already: false, .. },
            ..
        }
    );
    assert!(is_there, "a lock is lost: {message:?}");
}
