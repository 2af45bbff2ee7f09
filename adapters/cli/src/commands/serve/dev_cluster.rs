//! `tenure serve --dev --servers 3`: several servers on loopback, each in its own process, so that
//! the user can kill one. This process starts them and reports their state. It starts only the members 1 to
//! `--servers`, and none that was added later.

use crate::args::ServeArgs;
use crate::commands::serve::{
    CONFLICT_ADVICE, curl_example_line, endpoints_line, tls_lock_example_line,
};
use crate::output::exit::{Code, Exit};
use crate::system::this_program;
use clap::ValueEnum as _;
use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::signal::StopSignals;
use tenure_rt::sync::mpsc;
use tenure_rt::{block_on, clock, select};
use tenure_server::console::stdout_writer;
use tenure_server::notify::{NOTIFY_SOCKET, Notifier, Reporter};
use tenure_server::{Settings, token_key};

/// The name of the file with the shared token key.
const KEY_FILE: &str = "token.key";
/// How long the servers may take to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// Several development servers, with a common directory and token key.
pub(crate) struct DevCluster {
    pub(crate) data: PathBuf,
    /// The first port of the first server.
    pub(crate) port: u16,
    pub(crate) count: u16,
    pub(crate) tls: bool,
}

impl DevCluster {
    pub(crate) fn from_args(serve: &ServeArgs) -> Self {
        Self {
            data: serve.data.clone().unwrap_or_else(|| "./tenure-dev".into()),
            port: serve.port,
            count: serve.servers,
            tls: serve.tls,
        }
    }

    /// The settings of one of the servers, which are numbered from 1.
    pub(crate) fn settings(&self, member: u16) -> Settings {
        let data = member_data_dir(&self.data, member);
        let key = self.data.join(KEY_FILE);
        let mut settings =
            Settings::for_dev_member(&data, self.port, member, self.count, Some(&key));
        settings.tls = self.tls;
        settings
    }

    /// The command that runs one of the servers. It reports on standard output, and stops when
    /// standard input ends.
    pub(crate) fn server_command(&self, member: u16) -> Command {
        self.command_with_program(&this_program(), member)
    }

    /// Like [`DevCluster::server_command`], with any build of Tenure.
    pub(crate) fn command_with_program(&self, program: &Path, member: u16) -> Command {
        let mut command = Command::new(program);
        command
            .arg0("tenure")
            .args(["serve", "--dev", "--attached"])
            .args(["--servers", &self.count.to_string()])
            .args(["--port", &self.port.to_string()])
            .args(["--member", &member.to_string()])
            .args(self.tls.then_some("--tls"));
        command.arg("--data").arg(&self.data);
        // systemd knows only this process.
        command.env_remove(NOTIFY_SOCKET);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        command
    }
}

/// The data directory of one of the servers whose common directory is `data`.
fn member_data_dir(data: &Path, member: u16) -> PathBuf {
    data.join(format!("server-{member}"))
}

/// Makes the token key that several development servers share, unless it exists. If they have data, it
/// is lost, and they say so.
pub(crate) fn ensure_shared_token_key(data: &Path) -> Result<(), Exit> {
    tenure_server::create_private_folder(data)
        .map_err(Exit::with_subject(Code::System, data.display()))?;
    let path = data.join(KEY_FILE);
    if !path.exists() && !member_data_dir(data, 1).exists() {
        token_key::generate(&path).map_err(Exit::system)?;
    }
    Ok(())
}

/// A server reports that it leads, or its process has ended.
enum ServerReport {
    Leading(u16),
    Exited(u16, Option<i32>),
}

/// A server that this process started.
struct StartedServer {
    pid: u32,
    /// Open as long as the server should run.
    stdin: Option<ChildStdin>,
}

pub(crate) fn run(serve: &ServeArgs) -> Result<(), Exit> {
    let dev = DevCluster::from_args(serve);
    check_ports_free(&dev)?;
    ensure_shared_token_key(&dev.data)?;
    let notifier = Notifier::start()?;
    let (sender, news) = mpsc::channel(64);
    let format = serve.log_format.to_possible_value();
    let format = format.expect("each format has a name");
    let log_format = ["--log-format", format.get_name()];
    let mut servers = Vec::new();
    for member in 1..=dev.count {
        let mut command = dev.server_command(member);
        serve.notify.forward_flags(&mut command);
        let mut child = command.arg0("tenure").args(log_format).spawn()?;
        let pid = child.id();
        let stdin = child.stdin.take();
        servers.push(StartedServer { pid, stdin });
        let sender = sender.clone();
        std::thread::spawn(move || forward_reports(member, child, &sender));
    }
    drop(sender);
    stdout_writer::print(&format_banner(&dev, &servers));
    block_on(monitor_servers(
        &dev,
        &mut servers,
        news,
        notifier.reporter(),
    ))?
}

/// Checks whether the ports are free. Otherwise each server would report it, after the banner.
fn check_ports_free(dev: &DevCluster) -> Result<(), Exit> {
    for member in 1..=dev.count {
        let own = dev.settings(member).member;
        for address in [&own.http, &own.client, &own.peer] {
            let in_use = |error| Exit::system(format!("{address}: {error}; {CONFLICT_ADVICE}"));
            TcpListener::bind(address).map_err(in_use)?;
        }
    }
    Ok(())
}

/// Passes on the reports of a server until its process ends.
fn forward_reports(member: u16, mut child: Child, sender: &mpsc::Sender<ServerReport>) {
    if let Some(stdout) = child.stdout.take() {
        for line in BufReader::new(stdout).lines().map_while(Result::ok) {
            if line == "leads" && sender.blocking_send(ServerReport::Leading(member)).is_err() {
                break;
            }
        }
    }
    let code = child.wait().ok().and_then(|status| status.code());
    // This fails if the process is ending.
    drop(sender.blocking_send(ServerReport::Exited(member, code)));
}

async fn monitor_servers(
    dev: &DevCluster,
    servers: &mut [StartedServer],
    mut news: mpsc::Receiver<ServerReport>,
    reporter: &Reporter,
) -> Result<(), Exit> {
    let mut leader = None;
    let mut lost_at = None;
    let mut stop = StopSignals::listen()?;
    loop {
        let report = select! { biased;
            report = news.recv() => report,
            () = stop.recv() => {
                reporter.on_stopping();
                stop_all(servers, &mut news).await;
                return Ok(());
            }
        };
        match report {
            Some(ServerReport::Leading(member)) if leader != Some(member) => {
                stdout_writer::print(&new_leader_message(dev, member, servers, lost_at.take()));
                leader = Some(member);
                reporter.on_supervising(Ok(()));
            }
            Some(ServerReport::Leading(_)) => {}
            Some(ServerReport::Exited(member, code)) => {
                let is_removed = code == Some(Code::NotPermitted as i32);
                if leader.is_none() && !is_removed && code.is_some_and(|code| code != 0) {
                    // The server did not start, and has printed why.
                    stop_all(servers, &mut news).await;
                    return Err(Exit::system(format!("server {member} did not start")));
                }
                if leader == Some(member) {
                    lost_at = Some(clock::now());
                    reporter.on_supervising(Err("no server leads".to_owned()));
                }
                match is_removed {
                    true => stdout_writer::print(&server_removed_message(member)),
                    false => stdout_writer::print(&server_ended_message(
                        dev,
                        member,
                        servers[usize::from(member) - 1].pid,
                    )),
                }
            }
            None => return Ok(()),
        }
    }
}

/// Asks all servers to stop, and waits for them.
async fn stop_all(servers: &mut [StartedServer], news: &mut mpsc::Receiver<ServerReport>) {
    for server in servers {
        server.stdin = None;
    }
    // The channel closes when the last process has ended.
    let all = async { while news.recv().await.is_some() {} };
    if clock::timeout(STOP_TIMEOUT, all).await.is_none() {
        tracing::warn!("some servers did not stop in time");
    }
}

fn format_banner(dev: &DevCluster, servers: &[StartedServer]) -> String {
    let version = env!("CARGO_PKG_VERSION");
    let count = dev.count;
    let data = dev.data.display();
    let tls = if dev.tls { "with TLS" } else { "no TLS" };
    let mut text = format!(
        "Tenure {version}, {count} development servers. Loopback only, {tls}. Data: {data}\n"
    );
    let all: Vec<Settings> = (1..=count).map(|member| dev.settings(member)).collect();
    for (one, StartedServer { pid, .. }) in all.iter().map(|one| &one.member).zip(servers) {
        let member = one.node.get();
        let http = &one.http;
        let native = &one.client;
        text += &format!("  server {member}   pid {pid}   http {http}   native {native}\n");
    }
    let native: Vec<&String> = all.iter().map(|one| &one.member.client).collect();
    if dev.tls {
        return text + &tls_lock_example_line(&dev.data) + &endpoints_line(&native);
    }
    let http = &all[0].member.http;
    text + &format!("  dashboard http://{http}/ui\n")
        + &curl_example_line(http)
        + &endpoints_line(&native)
}

fn new_leader_message(
    dev: &DevCluster,
    member: u16,
    servers: &[StartedServer],
    lost_at: Option<HostTime>,
) -> String {
    let pid = servers[usize::from(member) - 1].pid;
    let leads = format!("Server {member} (pid {pid}) leads");
    let Some(lost_at) = lost_at else {
        return format!("{leads}. To see a failover, kill it:  kill -9 {pid}\n");
    };
    let after = clock::now().since(lost_at).as_secs_f64();
    let http = dev.settings(member).member.http;
    let scheme = if dev.tls { "https" } else { "http" };
    format!(
        "{leads}, {after:.2} s after the last leader ended.   http {http}   dashboard {scheme}://{http}/ui\n"
    )
}

fn server_ended_message(dev: &DevCluster, member: u16, pid: u32) -> String {
    let servers = dev.count;
    let port = dev.port;
    let data = dev.data.display();
    let tls = if dev.tls { " --tls" } else { "" };
    format!(
        "Server {member} (pid {pid}) has ended. Restart it:  tenure serve --dev{tls} \
         --servers {servers} --port {port} --data {data} --member {member}\n"
    )
}

fn server_removed_message(member: u16) -> String {
    format!(
        "Server {member} was removed from the cluster. If another server has replaced it, start that one with its own command.\n"
    )
}

#[cfg(test)]
mod tests {
    use super::{DevCluster, StartedServer, new_leader_message, server_ended_message};
    use tenure_core::base::time::HostTime;

    #[test]
    fn the_lines_of_a_failover_fit_servers_with_and_without_tls() {
        for (tls, options, scheme) in [(false, "--dev", "http"), (true, "--dev --tls", "https")] {
            let dev = DevCluster {
                data: "dev".into(),
                port: 7600,
                count: 3,
                tls,
            };
            let expected = format!(
                "Server 2 (pid 7) has ended. Restart it:  \
                 tenure serve {options} --servers 3 --port 7600 --data dev --member 2\n"
            );
            assert_eq!(server_ended_message(&dev, 2, 7), expected);
            let servers = [StartedServer {
                pid: 6,
                stdin: None,
            }];
            let line = tenure_rt::block_on(async {
                new_leader_message(&dev, 1, &servers, Some(HostTime::ZERO))
            });
            let line = line.expect("there is a runtime");
            let expected = format!("dashboard {scheme}://127.0.0.1:7600/ui\n");
            assert!(line.ends_with(&expected), "{line}");
        }
    }
}
