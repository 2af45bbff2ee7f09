//! Keeps the commands of an isolated test away from real clusters. The test helpers of the libraries set
//! the variables.

use crate::output::exit::Exit;
use std::net::SocketAddr;

/// Any value isolates a process. Its URLs are those of the running test servers.
const TEST_SERVERS: &str = "TENURE_TEST_SERVERS";
/// With this prefix, `TENURE_CLIENT_FILE` names no file.
const BLOCKED: &str = "/blocked-in-isolated-tests/";

/// Fails if a test has blocked the settings, since they may be those of a real cluster.
pub(super) fn check_settings_are_open() -> Result<(), Exit> {
    match std::env::var("TENURE_CLIENT_FILE").is_ok_and(|path| path.starts_with(BLOCKED)) {
        true => Err(Exit::config(
            "this test is isolated from real clusters: start a test server, and set TENURE_ENDPOINTS to it and TENURE_CLIENT_FILE to /dev/null",
        )),
        false => Ok(()),
    }
}

/// Fails if a test is isolated, and an endpoint is neither port of a test server.
pub(super) fn check_endpoints(endpoints: &[String]) -> Result<(), Exit> {
    let urls = std::env::var(TEST_SERVERS).unwrap_or_default();
    let parse = |text: &str| {
        text.trim_start_matches("http://")
            .parse::<SocketAddr>()
            .ok()
    };
    let is_test_server = |at: SocketAddr| {
        let mut servers = urls.split_whitespace().filter_map(parse);
        servers.any(|server| server.ip() == at.ip() && at.port().wrapping_sub(server.port()) <= 1)
    };
    let other = endpoints
        .iter()
        .find(|endpoint| !parse(endpoint).is_some_and(is_test_server));
    match other.filter(|_| !urls.trim().is_empty()) {
        Some(other) => Err(Exit::config(format!(
            "this test is isolated, and {other} is no test server. If you intend to use it, unset {TEST_SERVERS} for this command"
        ))),
        None => Ok(()),
    }
}
