//! Helpers for tests with one server, or with a program that ends by itself.

use std::process::{Command, ExitStatus};
use std::time::Duration;
use tenure_core::base::ids::RequestId;
use tenure_core::protocol::command::{Lifetime, Mode, RetryIdentity};
use tenure_core::wire::client::ServerMessage;
use tenure_core::wire::codes::Code;
use tenure_tests::members::{Members, PATIENCE, State};
use tenure_tests::native::{Native, acquire};
use tenure_tests::process::Process;

/// A running server, alone or one of three, with a lock that was taken at the beginning.
pub(crate) struct Service {
    pub(crate) members: Members,
    pub(crate) leader: usize,
}

impl Service {
    pub(crate) fn start(servers: usize) -> Self {
        let mut members = Members::new(servers);
        members.start_all();
        let leader = members.leader(PATIENCE);
        let service = Self { members, leader };
        let life = Lifetime::Static;
        let request = acquire("before", Mode::Exclusive, life, Duration::ZERO, "before");
        let mut native = service.native();
        let granted = native.request(RequestId::new(7), &RetryIdentity::None, &request, PATIENCE);
        let message = granted.expect("the server answers").message;
        assert!(
            matches!(message, ServerMessage::Decided { .. }),
            "{message:?}"
        );
        service
    }

    pub(crate) fn native(&self) -> Native {
        let native = Native::connect(self.members.client(self.leader), PATIENCE);
        native.expect("the server listens")
    }

    pub(crate) fn state(&self) -> State {
        let state = self.members.state(self.leader, PATIENCE);
        state.expect("the server answers")
    }

    /// Runs `action`, after which the server must still run with the same state.
    pub(crate) fn assert_unchanged<T>(&mut self, action: impl FnOnce(&mut Self) -> T) -> T {
        let before = self.state();
        let done = action(self);
        assert!(!self.members.process(self.leader).has_exited(), "it runs");
        let after = self.state();
        assert_eq!(before, after, "the state changed");
        done
    }
}

/// The text of a refusal, which must have this code.
pub(crate) fn refusal_text(message: &ServerMessage, code: Code) -> &str {
    match message {
        ServerMessage::Rejected(rejection) => {
            assert_eq!(rejection.code, code.number, "{rejection:?}");
            assert!(!rejection.text.is_empty(), "it says why");
            &rejection.text
        }
        message => panic!("not refused: {message:?}"),
    }
}

/// Runs a command that ends by itself. Returns its status and output.
pub(crate) fn run_to_exit(command: &mut Command) -> (ExitStatus, String) {
    let mut process = Process::start(command);
    let status = process.wait_for_exit(PATIENCE);
    (status, process.output())
}

/// Checks that the command ends with this status, and that its last line contains all of `words`.
pub(crate) fn assert_exits_with(command: &mut Command, code: i32, words: &[&str]) {
    let (status, output) = run_to_exit(command);
    assert_eq!(status.code(), Some(code), "{output}");
    let last = output.lines().last().unwrap_or_default();
    for word in words {
        assert!(last.contains(word), "`{word}` is not in: {output}");
    }
}
