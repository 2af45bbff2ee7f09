//! A cluster of real servers, each with its configuration file and data directory.

use crate::binary::tenure;
use crate::loopback::private_address;
use crate::native::Native;
use crate::network::Network;
use crate::process::Process;
use rustix::process::Signal;
use std::ffi::OsStr;
use std::fmt::Write as _;
use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{Duration, Instant};
use tenure_core::base::ids::{NodeId, RequestId, Slot};
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::wire::client::ServerMessage;

/// How long a server may take to answer. This is much longer than needed, since the machines that
/// run tests are busy.
pub const PATIENCE: Duration = Duration::from_secs(20);

/// A member that moves gets its first ports again when its HTTP port has reached this number.
const MOVES_BELOW: u16 = 60_000;

/// The HTTP port of a member that has not moved.
fn usual_port(member: usize) -> u16 {
    let member = u16::try_from(member).expect("it is a small number");
    7600 + 10 * (member - 1)
}

/// Waits until the condition is true.
///
/// # Panics
///
/// The condition does not become true in time.
pub fn wait_until(label: &str, condition: impl Fn() -> bool) {
    wait_within(PATIENCE, label, condition);
}

/// Like [`wait_until`], with another timeout.
///
/// # Panics
///
/// The condition is not true in time.
pub fn wait_within(timeout: Duration, label: &str, condition: impl Fn() -> bool) {
    let until = Instant::now() + timeout;
    while !condition() {
        assert!(Instant::now() < until, "never: {label}");
        std::thread::park_timeout(Duration::from_millis(5));
    }
}

/// The servers of a cluster, and their files.
#[derive(Debug)]
pub struct Members {
    folder: tempfile::TempDir,
    /// The address of each member.
    addresses: Vec<IpAddr>,
    /// The HTTP port of each member. The port for native clients is one above, and that for peers
    /// two above.
    ports: Vec<u16>,
    /// The network of the members, if they are not on loopback.
    network: Option<Network>,
    running: Vec<Option<Process>>,
}

/// The state of a server.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct State {
    /// The leader that the server knows.
    pub leader: Option<NodeId>,
    /// Whether that is the server itself. After a replacement or a restore, its number is not the member's.
    pub is_leader: bool,
    /// The last log position that it has applied.
    pub applied: Slot,
    /// The digest of its state at that position.
    pub digest: u64,
}

impl Members {
    /// Writes the files of `count` servers, without starting them.
    ///
    /// # Panics
    ///
    /// The files can't be written.
    pub fn new(count: usize) -> Self {
        Self::below(&std::env::temp_dir(), count)
    }

    /// Like [`Members::new`], with the files below this folder.
    ///
    /// # Panics
    ///
    /// The files can't be written.
    pub fn below(parent: &Path, count: usize) -> Self {
        Self::at_addresses(parent, vec![private_address(); count], None)
    }

    /// Writes the files of `count` servers in a network whose connections can be cut.
    ///
    /// # Panics
    ///
    /// The files can't be written.
    pub fn in_network(count: usize) -> Self {
        let addresses = (1..=count).map(Network::address).collect();
        Self::at_addresses(&std::env::temp_dir(), addresses, Some(Network::new(count)))
    }

    fn at_addresses(parent: &Path, addresses: Vec<IpAddr>, network: Option<Network>) -> Self {
        let folder = tempfile::tempdir_in(parent).expect("a folder can be made");
        let count = addresses.len();
        let members = Self {
            folder,
            addresses,
            ports: (1..=count).map(usual_port).collect(),
            network,
            running: (0..count).map(|_| None).collect(),
        };
        let key = Command::new(tenure())
            .arg("token-key")
            .arg(members.path().join("token.key"))
            .output();
        assert!(
            key.expect("it runs").status.success(),
            "there is a token key"
        );
        for member in 1..=count {
            let text = members.config("kill", member);
            fs::write(members.config_file(member), text).expect("the file can be written");
        }
        members
    }

    /// Writes the files of `count` servers: the first begins a cluster, and the others may join it.
    /// Starts the first.
    ///
    /// # Panics
    ///
    /// The files can't be written, or the server does not lead.
    pub fn bootstrap(count: usize) -> Self {
        Self::new(count).bootstrap_with(&["--bootstrap".as_ref()])
    }

    /// Like [`Members::bootstrap`], from a backup and with a copy of this token key.
    ///
    /// # Panics
    ///
    /// The files can't be written, or the server does not lead.
    pub fn restored(count: usize, backup: &Path, token_key: &Path) -> Self {
        let members = Self::new(count);
        fs::copy(token_key, members.path().join("token.key")).expect("the key can be copied");
        members.bootstrap_with(&["--restore".as_ref(), backup.as_ref()])
    }

    fn bootstrap_with(self, arguments: &[&OsStr]) -> Self {
        let (count, mut members) = (self.running.len(), self);
        for member in 1..=count {
            let mut text = members.listen_config(member);
            if member > 1 {
                let addresses: Vec<String> = (1..=count)
                    .filter(|other| *other != member)
                    .map(|other| members.http(other).to_string())
                    .collect();
                writeln!(
                    text,
                    "[join]\naddresses = {addresses:?}\ntoken_file = \"{member}.token\""
                )
                .expect("writing to a string does not fail");
            }
            fs::write(members.config_file(member), text).expect("the file can be written");
        }
        let mut first = members.command(1);
        members.start_with(1, first.args(arguments));
        members.leader(PATIENCE);
        // A server leads before its first entry is durable. Killed then, it has no state to back up.
        wait_until("the first entry is applied", || {
            let state = members.state(1, PATIENCE);
            state.is_some_and(|state| state.applied.get() > 0)
        });
        members
    }

    /// A configuration with the addresses of a member, but without its number.
    pub fn listen_config(&self, member: usize) -> String {
        let (peer, client, http) = (self.peer(member), self.client(member), self.http(member));
        format!(
            "data = \"data-{member}\"\ntoken_key = \"token.key\"\n[listen]\npeer = \"{peer}\"\n\
             client = \"{client}\"\nhttp = \"{http}\"\n"
        )
    }

    /// The file with the secret of a member's invitation.
    pub fn token_file(&self, member: usize) -> PathBuf {
        self.path().join(format!("{member}.token"))
    }

    /// Invites a member, with arguments as for `tenure member invite`.
    ///
    /// # Panics
    ///
    /// The command fails.
    pub fn invite(&self, member: usize, how: &[&str]) {
        let secret = self.run_member_command(&["invite"], how);
        fs::write(self.token_file(member), secret).expect("the file can be written");
    }

    /// Runs `tenure member …`. Returns its output.
    ///
    /// # Panics
    ///
    /// The command fails.
    pub fn run_member_command(&self, verb: &[&str], words: &[&str]) -> String {
        let output = self.try_member_command(verb, words);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{verb:?}: {errors}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Runs `tenure member …`, which may fail.
    ///
    /// # Panics
    ///
    /// The command can't be started.
    pub fn try_member_command(&self, verb: &[&str], words: &[&str]) -> Output {
        let running = (1..).zip(&self.running);
        let running = running.filter(|(_, process)| process.is_some());
        let endpoints: Vec<String> = running
            .map(|(member, _)| self.client(member).to_string())
            .collect();
        let output = Command::new(tenure())
            .arg("member")
            .args(verb)
            .args(["--endpoints", &endpoints.join(",")])
            .args(words)
            .output();
        output.expect("it runs")
    }

    /// The folder with all files of the cluster.
    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// The configuration of a member, in a cluster with this name.
    pub fn config(&self, cluster: &str, member: usize) -> String {
        let mut text = format!(
            "cluster = \"{cluster}\"\nid = {member}\ndata = \"data-{member}\"\n\
             token_key = \"token.key\"\n[members]\n"
        );
        for other in 1..=self.running.len() {
            let (peer, client) = (self.address(other, 2), self.address(other, 1));
            let http = self.address(other, 0);
            writeln!(
                text,
                "{other} = {{ peer = \"{peer}\", client = \"{client}\", http = \"{http}\" }}"
            )
            .expect("writing to a string does not fail");
        }
        text
    }

    /// The file with the configuration of a member.
    pub fn config_file(&self, member: usize) -> PathBuf {
        self.path().join(format!("{member}.toml"))
    }

    /// The data directory of a member.
    pub fn data(&self, member: usize) -> PathBuf {
        self.path().join(format!("data-{member}"))
    }

    /// The address of a member for HTTP clients.
    pub fn http(&self, member: usize) -> SocketAddr {
        self.address(member, 0)
    }

    /// The address of a member for native clients.
    pub fn client(&self, member: usize) -> SocketAddr {
        self.address(member, 1)
    }

    /// The address of a member for other servers.
    pub fn peer(&self, member: usize) -> SocketAddr {
        self.address(member, 2)
    }

    /// The network of the members.
    ///
    /// # Panics
    ///
    /// The members are on loopback.
    pub fn network(&self) -> &Network {
        self.network.as_ref().expect("they were put in a network")
    }

    fn address(&self, member: usize, kind: u16) -> SocketAddr {
        // Configurations may also name servers that do not exist.
        let own = self.addresses.get(member - 1);
        let address = *own.unwrap_or(&self.addresses[0]);
        let port = self.ports.get(member - 1).copied();
        SocketAddr::new(address, port.unwrap_or_else(|| usual_port(member)) + kind)
    }

    /// Gives a stopped member other addresses. Its configuration file stays the same.
    pub fn change_addresses(&mut self, member: usize) {
        let port = &mut self.ports[member - 1];
        *port = if *port < MOVES_BELOW {
            *port + 1000
        } else {
            usual_port(member)
        };
    }

    /// The command that runs a member.
    pub fn command(&self, member: usize) -> Command {
        let network = self.network.as_ref();
        let mut command = network.map_or_else(
            || Command::new(tenure()),
            |network| network.command(member, tenure()),
        );
        command
            .args(["serve", "--config"])
            .arg(self.config_file(member));
        command
    }

    /// Starts a member.
    ///
    /// # Panics
    ///
    /// The member already runs.
    pub fn start(&mut self, member: usize) {
        let mut command = self.command(member);
        // A single server must be told to begin a new cluster.
        if self.running.len() == 1 && !self.data(member).join("superblock").exists() {
            command.arg("--bootstrap");
        }
        self.start_with(member, &mut command);
    }

    /// Starts a member with a command that ends up running [`Members::command`].
    ///
    /// # Panics
    ///
    /// The member already runs.
    pub fn start_with(&mut self, member: usize, command: &mut Command) {
        let process = Process::start(command);
        let old = self.running[member - 1].replace(process);
        assert!(old.is_none(), "member {member} runs already");
    }

    /// Starts all members, and waits for a leader. Also waits until each member has applied an entry,
    /// since it refuses the features of later levels until then.
    ///
    /// # Panics
    ///
    /// That takes too long.
    pub fn start_all(&mut self) {
        for member in 1..=self.running.len() {
            self.start(member);
        }
        self.leader(PATIENCE);
        let until = Instant::now() + PATIENCE;
        let has_no_entry = |state: State| state.applied == Slot::default();
        for member in 1..=self.running.len() {
            while self.state(member, PATIENCE).is_none_or(has_no_entry) {
                assert!(Instant::now() < until, "member {member} applies no entry");
                std::thread::park_timeout(Duration::from_millis(5));
            }
        }
    }

    /// The process of a member.
    ///
    /// # Panics
    ///
    /// The member does not run.
    pub fn process(&mut self, member: usize) -> &mut Process {
        let process = self.running[member - 1].as_mut();
        process.expect("the member runs")
    }

    /// Waits until a member ends by itself. Returns its exit code and its output.
    ///
    /// # Panics
    ///
    /// The member does not end in time.
    pub fn wait_for_exit(&mut self, member: usize) -> (Option<i32>, String) {
        let process = self.process(member);
        let code = process.wait_for_exit(PATIENCE).code();
        let output = process.output();
        self.running[member - 1] = None;
        (code, output)
    }

    /// Kills a member with SIGKILL.
    pub fn kill(&mut self, member: usize) {
        self.process(member).kill();
        self.running[member - 1] = None;
    }

    /// Sends a signal to a member, for example to stop or to continue it.
    pub fn signal(&mut self, member: usize, signal: Signal) {
        self.process(member).signal(signal);
    }

    /// The state of a member, if it answers in time.
    pub fn state(&self, member: usize, timeout: Duration) -> Option<State> {
        let mut native = Native::connect(self.client(member), timeout).ok()?;
        let id = RequestId::new(1);
        let answered = native.request(id, &RetryIdentity::None, &ClientRequest::Servers, timeout);
        let Ok(ServerMessage::Servers {
            servers,
            applied,
            digest,
            ..
        }) = answered.map(|answered| answered.message)
        else {
            return None;
        };
        let leader = servers.iter().find(|row| row.leader).map(|row| row.node);
        Some(State {
            leader,
            is_leader: leader == Some(native.server()),
            applied,
            digest,
        })
    }

    /// Waits until a running member reports that it leads. Returns that member.
    ///
    /// # Panics
    ///
    /// No member leads in time.
    pub fn leader(&mut self, timeout: Duration) -> usize {
        self.leader_except(0, timeout)
    }

    /// Like [`Members::leader`], but ignores the member `not`.
    ///
    /// # Panics
    ///
    /// No other member leads in time, or a server ended by itself.
    pub fn leader_except(&mut self, not: usize, timeout: Duration) -> usize {
        let until = Instant::now() + timeout;
        loop {
            for member in 1..=self.running.len() {
                let Some(process) = self.running[member - 1].as_mut() else {
                    continue;
                };
                let output = process.has_exited().then(|| process.output());
                assert!(output.is_none(), "member {member} ended: {output:?}");
                let timeout = Duration::from_millis(500);
                if member == not {
                    continue;
                }
                if self
                    .state(member, timeout)
                    .is_some_and(|state| state.is_leader)
                {
                    return member;
                }
            }
            assert!(Instant::now() < until, "no leader within {timeout:?}");
            std::thread::park_timeout(Duration::from_millis(5));
        }
    }

    /// The output of all running members.
    pub fn output(&self) -> String {
        let mut text = String::new();
        for (index, process) in self.running.iter().enumerate() {
            if let Some(process) = process {
                let member = index + 1;
                let _ = writeln!(text, "--- member {member}\n{}", process.output());
            }
        }
        text
    }
}
