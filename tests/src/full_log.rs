//! Fills the log of a server, so that it writes a snapshot.

use crate::http::Http;
use crate::members::PATIENCE;
use serde_json::json;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// The number of connections that fill the log.
const CLIENTS: usize = 64;
/// The longest time until the log is large enough for a snapshot.
const FILLED_WITHIN: Duration = Duration::from_secs(300);

/// Sends claims of the largest size, none of which is granted, until `condition` holds. Another
/// client must have the lock `held`.
///
/// # Panics
///
/// The server does not answer, or it takes too long.
pub fn fill(address: SocketAddr, held: &str, condition: impl Fn() -> bool) {
    let pair = json!({"type": "string", "value": "x".repeat(4000)});
    let pairs = json!({"a": pair, "b": pair, "c": pair, "d": pair});
    let body = json!({"all": [{"lock": held}, {"key_values": pairs}]}).to_string();
    let json = [("Content-Type", "application/json")];
    let connect = || Http::connect(address, PATIENCE).expect("it listens");
    let mut clients: Vec<Http> = (0..CLIENTS).map(|_| connect()).collect();
    let until = Instant::now() + FILLED_WITHIN;
    while !condition() {
        assert!(Instant::now() < until, "no snapshot was made");
        for client in &mut clients {
            let sent = client.send_request("POST", "/v1/locks", &json, &body);
            sent.expect("it listens");
        }
        for client in &mut clients {
            let answer = client.receive(until).expect("it answers");
            assert_eq!(answer.status, 423, "{answer:?}");
        }
    }
}
