//! A network whose connections can be cut: each server runs in its own network namespace, connected
//! to one switch.
//!
//! When a server is cut off, its packets are dropped without closing a connection. The machine's
//! own network is not involved, since the test runs in a namespace too. Servers without TLS accept
//! only loopback addresses. The kernel sends packets for those over a wire only with the setting
//! `route_localnet`.

use crate::process::Process;
use crate::skip::can_run;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Set in a process that already runs in its own network.
const INSIDE: &str = "TENURE_INSIDE_NETWORK";
const LOCALNET: &str = "/proc/sys/net/ipv4/conf/all/route_localnet";
const SWITCH: &str = "switch";
/// A hardware address that no server has.
const UNUSED_MAC: &str = "02:00:00:00:00:00";
const TIMEOUT: Duration = Duration::from_secs(60);

/// The switch, and a process in the namespace of each server.
#[derive(Debug)]
pub struct Network {
    seats: Vec<Process>,
    addresses: fn(usize) -> IpAddr,
}

/// Runs the test with this name again in a namespace in which `body` may create networks.
///
/// # Panics
///
/// The test fails in the namespace, or the machine allows no such namespaces and the test is not
/// skipped.
pub fn in_network_namespace(name: &str, body: impl FnOnce()) {
    in_network_namespace_within(name, TIMEOUT * 5, body);
}

/// Like [`in_network_namespace`], for a test that may take as long as `timeout`.
///
/// # Panics
///
/// As that function.
pub fn in_network_namespace_within(name: &str, timeout: Duration, body: impl FnOnce()) {
    if std::env::var_os(INSIDE).is_some() {
        return body();
    }
    let own = ["--user", "--map-root-user", "--net"];
    let try_out =
        format!("ip link add {SWITCH} type bridge && unshare --net true && test -w {LOCALNET}");
    let has_bridges = || {
        let mut trial = Command::new("unshare");
        let trial = trial.args(own).args(["sh", "-c", &try_out]).status();
        trial.is_ok_and(|status| status.success())
    };
    if !can_run("namespaces", has_bridges) {
        return;
    }
    let test = std::env::current_exe().expect("a process knows its program");
    let mut command = Command::new("unshare");
    command
        .args(own)
        .arg(test)
        .args(["--include-ignored", "--exact", name, "--nocapture"]);
    let mut again = Process::start(command.env(INSIDE, "yes"));
    let passed = again.wait_for_exit(timeout).success();
    let output = again.output();
    println!("{output}");
    assert!(
        passed && output.contains("1 passed"),
        "in its own network: {output}"
    );
}

/// Gives this machine an address that is none of loopback, for tests with one machine; only within
/// [`in_network_namespace`].
///
/// # Panics
///
/// It can't be done.
pub fn add_remote_address() -> IpAddr {
    let address = Network::remote_address(1);
    run(&format!(
        "ip link set lo up && ip addr add {address}/24 dev lo"
    ));
    address
}

impl Network {
    /// A switch for `count` servers. Call this only within [`in_network_namespace`].
    ///
    /// # Panics
    ///
    /// The network can't be created.
    pub fn new(count: usize) -> Self {
        Self::with_addresses(count, Self::address)
    }

    /// A switch for `count` machines with addresses outside of loopback.
    ///
    /// # Panics
    ///
    /// The network can't be created.
    pub fn remote(count: usize) -> Self {
        Self::with_addresses(count, Self::remote_address)
    }

    fn with_addresses(count: usize, addresses: fn(usize) -> IpAddr) -> Self {
        run(&format!(
            "ip link set lo up && ip addr flush dev lo && echo 1 > {LOCALNET} && \
             ip link add {SWITCH} type bridge && ip addr add 127.77.0.254/24 dev {SWITCH} && \
             ip link set {SWITCH} up"
        ));
        let seats = (1..=count).map(|member| attach_namespace(member, addresses(member)));
        Self {
            seats: seats.collect(),
            addresses,
        }
    }

    /// The loopback address of a server.
    pub fn address(member: usize) -> IpAddr {
        let last = u8::try_from(member).expect("it is a small number");
        IpAddr::V4(Ipv4Addr::new(127, 77, 0, last))
    }

    /// The address of a machine outside of loopback.
    pub fn remote_address(member: usize) -> IpAddr {
        let last = u8::try_from(member).expect("it is a small number");
        IpAddr::V4(Ipv4Addr::new(10, 77, 0, last))
    }

    /// A command that runs `program` in the namespace of a server.
    pub fn command(&self, member: usize, program: &Path) -> Command {
        let mut command = Command::new("nsenter");
        let seat = self.seats[member - 1].id().to_string();
        command.args(["--net", "--target", &seat]).arg(program);
        command
    }

    /// Disconnects a server from the switch.
    ///
    /// # Panics
    ///
    /// The command fails.
    pub fn cut(&self, member: usize) {
        run(&format!("ip link set {} nomaster", port(member)));
    }

    /// Connects a server to the switch again.
    ///
    /// # Panics
    ///
    /// The command fails.
    pub fn heal(&self, member: usize) {
        run(&format!("ip link set {} master {SWITCH}", port(member)));
    }

    /// Disconnects a server from the other servers: packets between them are lost. The test itself
    /// still reaches all of them.
    ///
    /// # Panics
    ///
    /// A command fails.
    pub fn isolate(&self, member: usize) {
        self.drop_inbound(member);
        for other in self.others(member) {
            self.set_delivery(member, other, false);
        }
    }

    /// Disconnects two servers from each other only.
    ///
    /// # Panics
    ///
    /// A command fails.
    pub fn separate(&self, one: usize, other: usize) {
        self.set_delivery(one, other, false);
        self.set_delivery(other, one, false);
    }

    /// Drops all packets from the other servers to this one, but not those in the other direction.
    ///
    /// # Panics
    ///
    /// A command fails.
    pub fn drop_inbound(&self, member: usize) {
        for other in self.others(member) {
            self.set_delivery(other, member, false);
        }
    }

    /// Restores the connections between a server and the others.
    ///
    /// # Panics
    ///
    /// A command fails.
    pub fn reconnect(&self, member: usize) {
        for other in self.others(member) {
            self.set_delivery(member, other, true);
            self.set_delivery(other, member, true);
        }
    }

    fn others(&self, member: usize) -> impl Iterator<Item = usize> + use<> {
        (1..=self.seats.len()).filter(move |other| *other != member)
    }

    /// Lets packets from one server to another arrive, or sends them to a hardware address that no
    /// server has.
    fn set_delivery(&self, from: usize, to: usize, arrives: bool) {
        let (seat, to) = (self.seats[from - 1].id(), (self.addresses)(to));
        let how = match arrives {
            true => format!("del {to} dev eth0 || true"),
            false => format!("replace {to} dev eth0 lladdr {UNUSED_MAC} nud permanent"),
        };
        run(&format!("nsenter --net --target {seat} ip neigh {how}"));
    }
}

/// The name of a server's port at the switch.
fn port(member: usize) -> String {
    format!("port{member}")
}

/// A namespace with a connection to the switch. It lasts as long as the process.
fn attach_namespace(member: usize, address: IpAddr) -> Process {
    let seat = Process::start(Command::new("unshare").args([
        "--net",
        "sh",
        "-c",
        "echo there; exec sleep infinity",
    ]));
    seat.wait_for_line(TIMEOUT, "a namespace", |line| {
        (line == "there").then_some(())
    });
    let (id, port) = (seat.id(), port(member));
    run(&format!(
        "ip link add {port} type veth peer name eth0 netns {id} && ip link set {port} master {SWITCH} up"
    ));
    run(&format!(
        "nsenter --net --target {id} sh -c 'ip link set lo up && ip addr flush dev lo && \
         echo 1 > {LOCALNET} && ip addr add {address}/24 dev eth0 && ip link set eth0 up'"
    ));
    seat
}

fn run(script: &str) {
    let output = Command::new("sh").args(["-c", script]).output();
    let output = output.expect("there is a shell");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{script}: {errors}");
}
