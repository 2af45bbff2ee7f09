//! Commands that outlast their first key.

use super::*;

/// A command that runs until the file `end` exists.
const HOLD: &str = "-- sh -c echo~started;until~[~-e~end~];do~sleep~0.1;done";

fn start_holder(command: &mut Command) -> Process {
    let holder = Process::start(command);
    wait_for(&holder, "started");
    holder
}

#[test]
fn holders_and_waiters_go_on_with_a_new_key_from_each_source() {
    let site = Site::new("6s");
    let login = format!("login 127.0.0.1:{}", site.port);
    let worker = Process::start(&mut site.job("work jobs -- echo worked"));
    let mut jobs = vec![start_holder(
        &mut site.job(&format!("lock a --grace 10s {HOLD}")),
    )];
    jobs.push(Process::start(&mut site.job("lock a -- true")));
    succeed(&mut site.job("login --key-file key"));
    jobs.push(start_holder(
        &mut site.with_key("@key", &format!("lock b {HOLD}")),
    ));
    succeed(&mut site.job(&login));
    jobs.push(start_holder(&mut site.command(&format!("lock c {HOLD}"))));
    succeed(&mut site.job("login --key-file last"));
    site.operate(&format!("user trust ci {RULE} --ttl 1h"));
    succeed(&mut site.job("login --key-file key"));
    succeed(&mut site.job(&login));
    let last = tenure_core::config::SignedKey::parse(&site.read("last")).expect("it is signed");
    wait_until("all first keys have expired", || {
        last.expires() < tenure_rt::clock::time_of_day()
    });
    wait_until("the server agrees", || {
        run(&mut site.with_key("@last", "ls")).status.code() == Some(77)
    });

    // The worker's next keepers need the key of this one.
    site.write("token", "");
    site.write("end", "");
    for job in &mut jobs {
        assert!(job.wait_for_exit(PATIENCE).success(), "{}", job.output());
        assert!(!job.output().contains("not released"), "{}", job.output());
    }
    site.operate("push jobs -d one");
    site.operate("push jobs -d two");
    wait_until("both are done", || {
        worker.output().matches("worked").count() == 2
    });
}

#[test]
fn a_holder_that_cannot_renew_is_told_before_and_after_the_end() {
    let site = Site::new("4s");
    site.write("other", &site.issuer.token("shop"));
    let mut job =
        Process::start(&mut site.job("lock a --ttl 6s -- sh -c mv~other~token;exec~sleep~600"));
    assert_eq!(job.wait_for_exit(PATIENCE).code(), Some(74));
    let output = job.output();
    assert_eq!(
        output
            .matches("not renewed: the ID token has changed to ci+shop")
            .count(),
        1,
        "{output}"
    );
    assert!(output.contains("the sign-in has expired, so"), "{output}");
    assert!(!output.contains("to extend it"), "{output}");
}

#[test]
fn holders_go_on_under_the_successor_of_their_trust_rule() {
    let site = Site::new("1h");
    let sign_in = || {
        succeed(&mut site.job("login --key-file key"));
        succeed(&mut site.job(&format!("login 127.0.0.1:{}", site.port)));
    };
    // The command outlasts the lease that it had at the replacement.
    let hold = |name: &str| format!("lock {name} --ttl 15s {HOLD};sleep~15");
    sign_in();
    let mut jobs = [
        start_holder(&mut site.job(&hold("a"))),
        start_holder(&mut site.with_key("@key", &hold("b"))),
        start_holder(&mut site.command(&hold("c"))),
    ];
    site.operate(&format!("user untrust {}", site.rule_id()));
    site.operate(&format!("user trust ci {RULE}"));
    sign_in();
    site.write("end", "");
    for job in &mut jobs {
        assert!(
            job.wait_for_exit(2 * PATIENCE).success(),
            "{}",
            job.output()
        );
        assert!(!job.output().contains("not released"), "{}", job.output());
    }
}
