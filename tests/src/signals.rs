//! Gives the processes of a test the same signals, however the test was started.

use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT};
use std::sync::{Arc, Once};

/// `nohup` ignores the first, and a script's `&` the others.
const OFTEN_IGNORED: [i32; 3] = [SIGHUP, SIGINT, SIGQUIT];

/// Lets the processes that are started after this call begin with the default action for each signal.
///
/// An ignored signal stays ignored across `execve(2)`, while a handled one is reset. So this process
/// gets a handler without an effect, and still survives what it was meant to survive.
pub(crate) fn reset_for_children() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        for signal in OFTEN_IGNORED.into_iter().filter(|it| is_ignored(*it)) {
            signal_hook::flag::register(signal, Arc::default()).expect("it can be handled");
        }
    });
}

fn is_ignored(signal: i32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").expect("it is there");
    let digits = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = u64::from_str_radix(digits.expect("it is there").trim(), 16);
    mask.expect("it is hexadecimal") >> (signal - 1) & 1 == 1
}
