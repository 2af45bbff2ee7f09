//! What becomes of a lock whose client is interrupted, killed or silent.

use crate::commands::{Service, is_alive, read, start_locked, wait_until};
use crate::limits::words;
use crate::process_tree::is_suspended;
use crate::runner::{BlockedOutput, signal, tenure};
use crate::terminal::Terminal;
use std::os::unix::process::ExitStatusExt as _;
use tenure_tests::process::find_descendant;

#[test]
fn an_interrupted_acquire_returns_the_lock_that_it_was_just_granted() {
    let service = Service::start();
    let view = || service.json_values("show a").remove(0);
    for number in [2, 15] {
        service.run_line("acquire a --owner ann --ttl 1h");
        let mut command = service.command(&words("acquire a --owner bob --ttl 1h --wait 1h"));
        let mut waiter = command.spawn().expect("the binary runs");
        wait_until("it waits", || view()["waiting"] == 1);
        signal("-STOP", waiter.id());
        wait_until("it is stopped", || is_suspended(waiter.id()));
        service.run_line("release a --owner ann");
        wait_until("it holds", || view()["holders"][0]["owner"] == "bob");
        signal(&format!("-{number}"), waiter.id());
        signal("-CONT", waiter.id());
        assert_eq!(waiter.wait().expect("it is a child").signal(), Some(number));
        assert_eq!(service.run_line("show a"), "a   free\n");
    }
}

#[test]
fn an_acquire_whose_output_blocks_returns_its_lock_at_a_signal() {
    let service = Service::start();
    let blocked = BlockedOutput::new();
    let is_free = || service.run_line("show a") == "a   free\n";
    // The first blocks on its token, and the second on a warning before that.
    for ttl in ["1h", "none"] {
        let mut command = service.command(&words(&format!("acquire a --ttl {ttl}")));
        let holder = command
            .stdout(blocked.stdio())
            .stderr(blocked.stdio())
            .spawn();
        let mut holder = holder.expect("the binary runs");
        wait_until("it holds", || !is_free());
        signal("-TERM", holder.id());
        wait_until("it ends", || !is_alive(&holder.id().to_string()));
        assert_eq!(holder.wait().expect("it is a child").signal(), Some(15));
        assert!(is_free(), "{ttl}");
    }
}

#[test]
fn a_signal_ends_a_command_whose_terminal_is_stopped() {
    let service = Service::start();
    service.run_line("acquire a --ttl 1h");
    let bench = format!(
        "bench --clients=1 --seconds=600 --endpoints {}",
        service.endpoint
    );
    for (mut command, first_output) in [
        (service.command(&["top"]), "server 1 leads"),
        (tenure(&words(&bench)), "Warming up"),
        (service.command(&words("acquire a --wait 1h")), "waiting"),
        (
            service.command(&words("lock a --wait 1h -- true")),
            "waiting",
        ),
    ] {
        let mut terminal = Terminal::run(command.env("TERM", "xterm"));
        terminal.wait_for(first_output);
        terminal.stop_output();
        signal("-TERM", terminal.id());
        let pid = terminal.id().to_string();
        wait_until(&format!("{command:?} ends"), || !is_alive(&pid));
        assert!(!terminal.is_raw(), "{command:?}");
    }
}

#[test]
fn the_lock_delay_follows_a_command_that_was_killed_after_a_revocation() {
    let service = Service::start();
    let jobs = [("a", ""), ("b", " --grace 4s")].map(|(name, grace)| {
        let file = service.file(name);
        let line = format!("lock {name} --ttl 4s --lock-delay 60s{grace}");
        let script = format!("trap '' TERM; echo $LOCK_FENCE >{file}; exec sleep 600");
        let job = start_locked(&service, &words(&line), &script);
        wait_until("it runs", || !read(&file).is_empty());
        service.run_line(&format!(
            "revoke {name} --fence {} --reason test",
            read(&file)
        ));
        (name, job)
    });
    for (name, job) in jobs {
        let ended = job.wait_with_output().expect("it is a child");
        assert_eq!(ended.status.code(), Some(74), "{ended:?}");
        wait_until("it is delayed", || {
            service.run_line(&format!("ls {name}")).contains("delayed")
        });
    }
}

/// The system still answers for a stopped process, so TCP would never end its connection.
#[test]
fn the_grace_period_begins_when_the_holder_is_silent() {
    let service = Service::start();
    let file = service.file("pinged");
    // Only pings let a command outlive the grace period.
    let script = format!("sleep 2; echo yes >{file}; exec sleep 600");
    let job = start_locked(&service, &words("lock a --ttl 1h --grace 2s"), &script);
    wait_until("it has pinged", || !read(&file).is_empty());
    let keeper = find_descendant(job.id(), "tenure-keeper").expect("it runs");
    signal("-STOP", job.id());
    wait_until("it is stopped", || is_suspended(job.id()));
    signal("-STOP", keeper);
    let next = service.run(&words("acquire a --wait 30s"));
    signal("-CONT", job.id());
    let ended = job.wait_with_output().expect("it is a child");
    assert_eq!(ended.status.code(), Some(74), "{ended:?}");
    assert!(next.status.success(), "{next:?}");
    let reason = String::from_utf8_lossy(&ended.stderr);
    assert!(!reason.contains("before another client"), "{reason}");
}
