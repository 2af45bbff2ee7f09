//! Runs each restore of the manual, while a client of the lost cluster works under a lease that the
//! backup lacks.

use super::*;

const SAVE: &str = "one$ tenure snapshot status tenure.backup";
const SAVE_SURVIVOR: &str = "two$ tenure snapshot save survivor.backup";
const REHEARSE: &str = "one$ tenure snapshot rehearse";
const END_FREEZE: &str = "one$ tenure config set freeze=off";
const CLUSTER: &str = "--restore tenure.backup";
const INVITE: &str = "invite --count 2 --root restored";
const GROUP: &str = "perth.backup --freeze 1h --join";
const HOME: &str = "home.backup --freeze 1h --join";
const HOME_WITHOUT_GROUP: &str = "--freeze 1h --forget";
const ALONE: &str = "--freeze 1h --alone";

/// Whether a test of this file runs the block.
pub(super) fn is_about_backups(block: &str) -> bool {
    let all = [
        SAVE,
        SAVE_SURVIVOR,
        REHEARSE,
        END_FREEZE,
        CLUSTER,
        INVITE,
        GROUP,
        HOME,
        HOME_WITHOUT_GROUP,
        ALONE,
    ];
    all.iter().any(|it| block.contains(it))
}

/// Gives `test` a shell with one server.
fn with_cluster(name: &str, test: fn(Shell)) {
    in_network_namespace(&format!("manual::restores::{name}"), || {
        let mut shell = Shell::new();
        shell.run("ip link set lo up && for n in 0.0.1 0.0.2 0.0.3 8.0.1; do ip addr add 10.$n/24 dev lo; done", "");
        shell.serve("tenure serve --bootstrap --listen 10.0.0.1:7600 --data data");
        let key = shell.run("tenure user add ci --admin --root data", "");
        shell.set(
            "AS_CLIENT",
            &format!("env TENURE_API_KEY={} tenure", key.trim()),
        );
        shell.run("install -D -m 600 data/token.key saved/token.key", "");
        test(shell);
    });
}

impl Shell {
    /// Moves the zone `shop` to a second server, and saves the backups of both groups.
    fn add_perth(&mut self) {
        self.run("tenure zone add shop --root data", "");
        self.run("tenure acquire kept --zone shop --ttl 1h --root data", "");
        let join = self.run("tenure group invite perth --count 1 --root data", "");
        self.serve(
            &join
                .replace("--data DIR", "--data perth")
                .replace("HOST:", "10.8.0.1:"),
        );
        self.run("tenure group ls --root data | grep waiting", "");
        self.run("tenure group move shop --to perth --root data", "");
        self.run("tenure snapshot save perth.backup --root perth", "");
        self.run("tenure snapshot save home.backup --root data", "");
    }

    /// Unlike `tenure lock`, this holder has no connection by which it could notice the restore.
    fn start_holder(&self, zone: &str) -> Process {
        let claim = "AS_CLIENT acquire deploy --ttl 1h --endpoints 10.0.0.1:7601";
        let line = format!("{claim} --zone {zone} && echo working && exec sleep 600");
        let holder = Process::start(&mut self.command(&line));
        holder.wait_for_line(TIMEOUT, "its work", |it| {
            it.ends_with("working").then_some(())
        });
        holder
    }

    /// A rival at `host` gets the lock only after the holder has stopped, and the freeze was ended. It
    /// keeps the lock when all servers restart.
    fn assert_one_holder(&mut self, mut holder: Process, zone: &str, host: &str) {
        let place = format!("--zone {zone} --endpoints {host}:7601");
        self.run(&format!("AS_CLIENT ls {place}"), "");
        let rival = format!("AS_CLIENT acquire deploy --try {place}");
        let answer = self.run(&format!("{rival} 2>&1 || true"), "");
        for part in ["zone-closed", "was restored", "retry in"] {
            assert!(answer.contains(part), "{answer}");
        }
        assert!(!holder.has_exited(), "{}", holder.output());
        holder.kill();
        self.run_block(END_FREEZE);
        self.run(&rival, "");
        self.restart_servers();
        self.run(&format!("AS_CLIENT ls {place} | grep deploy"), "");
    }
}

#[test]
fn a_cluster() {
    with_cluster("a_cluster", |mut shell| {
        shell.run_block(SAVE);
        shell.run_block(REHEARSE);
        let holder = shell.start_holder("default");
        shell.servers.clear();
        shell.run_block(CLUSTER);
        shell.run_block(INVITE);
        shell.assert_one_holder(holder, "default", "10.0.0.3");
    });
}

#[test]
fn a_survivor() {
    with_cluster("a_survivor", |mut shell| {
        // The copy stands for a server that was cut off before the grant.
        shell.servers.clear();
        shell.run("cp -a data survivor", "");
        shell.serve("tenure serve --listen 10.0.0.1:7600 --data data");
        shell.run("tenure ls --root data", "");
        let holder = shell.start_holder("default");
        shell.servers.clear();
        shell.run("mv data lost && mv survivor data", "");
        shell.run_block(SAVE_SURVIVOR);
        shell.run("mv survivor.backup tenure.backup", "");
        shell.run_block(CLUSTER);
        shell.run_block(INVITE);
        shell.assert_one_holder(holder, "default", "10.0.0.1");
    });
}

#[test]
fn a_group() {
    with_cluster("a_group", |mut shell| {
        shell.add_perth();
        let holder = shell.start_holder("shop");
        shell.servers.truncate(1);
        shell.run_block(GROUP);
        shell.run("tenure ls --zone shop --root data | grep kept", "");
        shell.run("tenure acquire unaffected --root data", "");
        shell.assert_one_holder(holder, "shop", "10.0.0.1");
    });
}

#[test]
fn home() {
    with_cluster("home", |mut shell| {
        shell.add_perth();
        let holder = shell.start_holder("default");
        shell.servers[0].kill();
        shell.run_block(HOME);
        // The change returns when perth has copied the configuration of the frozen home.
        shell.run("tenure zone shop locks=10 --root restored", "");
        shell.run("tenure acquire unaffected --zone shop --root restored", "");
        shell.assert_one_holder(holder, "default", "10.8.0.1");
    });
}

#[test]
fn several_groups() {
    with_cluster("several_groups", |mut shell| {
        shell.add_perth();
        let at_home = shell.start_holder("default");
        let at_perth = shell.start_holder("shop");
        shell.servers.clear();
        shell.run_block(HOME_WITHOUT_GROUP);
        shell.assert_one_holder(at_home, "default", "10.0.0.1");
        shell.set("restored", "on-perth");
        shell.run_block(GROUP);
        shell.assert_one_holder(at_perth, "shop", "10.0.0.1");
    });
}

#[test]
fn a_group_alone() {
    with_cluster("a_group_alone", |mut shell| {
        shell.add_perth();
        let holder = shell.start_holder("default");
        shell.servers.clear();
        shell.run_block(ALONE);
        shell.assert_one_holder(holder, "default", "10.8.0.1");
    });
}
