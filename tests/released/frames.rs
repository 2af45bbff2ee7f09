//! The bytes of both protocols: servers of this version answer clients of a release as before, and
//! understand its servers.

use bytes::Bytes;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use tenure_core::wire::peer;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE, wait_until};
use tenure_tests::release::Release;

/// The register that tells what happened to a lock. Its value depends on the moment of the request.
const WHAT: u16 = 0x000f;

/// A command of the native protocol as a client of a release reads it: a number, whose first
/// hexadecimal digit tells the length of the value.
#[derive(Clone, Debug, Eq, PartialEq)]
struct Command {
    number: u16,
    /// The value, if it is short. Longer ones are times, positions and names, which differ from run
    /// to run.
    value: Option<u32>,
}

#[test]
fn a_client_of_a_release_is_answered_as_it_was() {
    for release in Release::all() {
        replay(&release.text("frames.txt"));
    }
}

/// Each line of `frames` has the name of a request, its bytes, and those of the answer.
fn replay(frames: &str) {
    let mut members = Members::new(1);
    members.start_all();
    for line in frames.lines() {
        let words: Vec<&str> = line.split(' ').collect();
        let [name, sent, expected] = words[..] else {
            panic!("three words: {line}");
        };
        if name == "take" {
            await_item(members.http(1));
        }
        let expected = commands(&bytes_of(expected));
        let now = exchange(members.client(1), name, &bytes_of(sent), &expected);
        // Clients ignore additional commands that they do not know. A list may have more or fewer
        // rows.
        for command in &expected {
            let is_there = now.contains(command) || command.number == WHAT;
            assert!(is_there, "{name}: {command:x?} is gone: {now:x?}");
        }
        if name.ends_with("booking") {
            await_end_of_booking(members.http(1));
        }
    }
}

/// The recorded bookings wait for only 9 ms, and had ended before the next request.
fn await_end_of_booking(server: SocketAddr) {
    wait_until("the booking has ended", || {
        let mut http = Http::connect(server, PATIENCE).expect("it listens");
        let lock = http.request("GET", "/v1/locks/a", &[], PATIENCE);
        lock.expect("it answers").json()["waiting"] == 0
    });
}

/// Waits for the end of the delay that the recorded push names.
fn await_item(server: SocketAddr) {
    wait_until("the item waits for a worker", || {
        let mut http = Http::connect(server, PATIENCE).expect("it listens");
        let page = http.request("GET", "/v1/queues/q/items", &[], PATIENCE);
        page.expect("it answers").json()["items"][0]["state"] == "waiting"
    });
}

/// Each line of `data/peer.txt` has the name of a frame between servers, and its bytes.
#[test]
fn a_server_of_a_release_is_heard_and_hears() {
    let lines = include_str!("data/peer.txt").lines();
    let lines = lines.filter(|line| !line.starts_with('#'));
    assert!(lines.clone().count() > 20, "the list is whole");
    for line in lines {
        let (name, bytes) = line.split_once(' ').expect("a name and bytes");
        let bytes = Bytes::from(bytes_of(bytes));
        let frame = peer::parse(&bytes).unwrap_or_else(|error| panic!("{name}: {error}"));
        let encoded = peer::encode(&frame.header, &frame.body).to_bytes();
        assert_eq!(encoded, bytes, "{name} is said otherwise");
    }
}

/// Sends a request on its own connection, and reads as many commands as the released answer had.
fn exchange(server: SocketAddr, name: &str, sent: &[u8], expected: &[Command]) -> Vec<Command> {
    let mut stream = TcpStream::connect(server).expect("it listens");
    stream.write_all(sent).expect("it listens");
    let timeout_set = stream.set_read_timeout(Some(PATIENCE));
    timeout_set.expect("the time is not zero");
    let last = expected.last().expect("it was answered").number;
    let (mut bytes, mut piece) = (Vec::new(), [0; 4096]);
    loop {
        let now = commands(&bytes);
        if now.last().is_some_and(|command| command.number == last) {
            return now;
        }
        match stream.read(&mut piece) {
            Ok(len) if len > 0 => bytes.extend_from_slice(&piece[..len]),
            ended => panic!("{name}: {ended:?} after {now:x?} instead of {expected:x?}"),
        }
    }
}

/// The complete commands in `bytes`.
fn commands(mut bytes: &[u8]) -> Vec<Command> {
    let mut found = Vec::new();
    while let Some((number, rest)) = bytes.split_first_chunk::<2>() {
        let number = u16::from_be_bytes(*number);
        let class = number >> 12;
        let integer = |digits: &[u8]| {
            digits
                .iter()
                .fold(0, |all, digit| all << 8 | u64::from(*digit))
        };
        let len = match class {
            0..=6 => Some(1 << class),
            8..=11 => {
                let width = 1 << (class & 3);
                let len = rest.get(..width).map(integer);
                len.map(|len| width + usize::try_from(len).expect("it is short"))
            }
            _ => Some(0),
        };
        let Some((param, rest)) = len.and_then(|len| rest.split_at_checked(len)) else {
            break;
        };
        let value = (class < 3).then(|| integer(param));
        let value = value.map(|value| u32::try_from(value).expect("it has four bytes"));
        found.push(Command { number, value });
        bytes = rest;
    }
    found
}

fn bytes_of(hex: &str) -> Vec<u8> {
    let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex digits");
    (0..hex.len()).step_by(2).map(byte).collect()
}
