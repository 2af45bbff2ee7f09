//! `top`: the state of the servers, the deepest work queues, and the locks for which most clients
//! wait, updated until the user quits.

use crate::args::ServiceArgs;
use crate::commands::lock::exit_timeout::enforce_exit_timeout;
use crate::connect::cluster_status::ClusterState;
use crate::connect::http::Api;
use crate::connect::native_client::connect_client;
use crate::connect::route::Route;
use crate::connect::{credentials, http};
use crate::output::exit::{Code, Exit};
use crate::output::print;
use clap::Args;
use render::{ClusterSample, LockRow, TopView};
use screen::{Screen, UserAction};
use std::io::{self, IsTerminal as _};
use std::pin::pin;
use std::time::Duration;
use tenure_client::{Client, Paging, QueueView};
use tenure_core::base::limits::PAGE_MAX;
use tenure_rt::signal::StopSignals;
use tenure_rt::{clock, select};
use tenure_server::bodies::LocksBody;

mod render;
mod screen;

/// The time between updates. For each update a server walks over all its locks, in slices.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
/// The time over which `--once` measures a rate.
const RATE_WINDOW: Duration = Duration::from_millis(500);
/// How long a server may take to list the locks.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The number of lines if the output is not a terminal.
const LINES: u16 = 24;

/// The arguments of `top`.
#[derive(Debug, Args)]
#[command(
    after_help = "Keys: w, l and h sort by the number of waiting clients, the longest wait and the longest holder; q quits."
)]
pub(crate) struct TopArgs {
    /// Print the table once, and exit. This is the default if the output is not a terminal.
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    service: ServiceArgs,
}

pub(crate) async fn run(top: &TopArgs) -> Result<(), Exit> {
    let addresses = http::discover_addresses(&top.service).await?;
    let until = clock::now().plus(top.service.timeout());
    let looker = ClusterSampler {
        addresses: http::sort_responsive_first(credentials::dialer(), &addresses, until).await,
        is_behind_balancer: None,
        may_read_servers: true,
        locks: Route::own_zone(&top.service).await.segment("locks"),
        client: connect_client(&top.service)?,
    };
    if top.once || !io::stdout().is_terminal() {
        return print_once(looker).await;
    }
    let watched = run_full_screen(looker).await;
    watched.map_err(Exit::with_subject(Code::System, "the terminal"))
}

async fn print_once(mut looker: ClusterSampler) -> Result<(), Exit> {
    let size = io::stdout().is_terminal().then(screen::terminal_size);
    let width = size.map(|size| size.0);
    let lines = size.map_or(LINES, |size| size.1);
    let mut picture = TopView::default();
    picture.update(looker.sample(lines).await);
    clock::sleep(RATE_WINDOW).await;
    picture.update(looker.sample(lines).await);
    if let Some(problem) = picture.error.take() {
        return Err(problem);
    }
    print::print_lines(picture.render(width, lines.into()))
}

/// Updates the screen after news, a key, or a change of its size.
async fn run_full_screen(looker: ClusterSampler) -> io::Result<()> {
    let mut stop = StopSignals::listen()?;
    enforce_exit_timeout(|| drop(crossterm::terminal::disable_raw_mode()))?;
    let mut screen = Screen::open()?;
    let mut picture = TopView::default();
    let mut looking = pin!(sample_after_pause(Duration::ZERO, looker));
    loop {
        let (width, height) = screen::terminal_size();
        let mut lines = picture.render(Some(width), height.saturating_sub(1).into());
        lines.resize(height.saturating_sub(1).into(), String::new());
        lines.push(picture.keyboard_help_line(width));
        screen.draw(&lines)?;
        select! { biased;
            () = stop.recv() => return Ok(()),
            event = screen.next_action() => match event {
                Some(UserAction::Sort(sort)) => picture.sort = sort,
                Some(UserAction::Redraw) => {}
                Some(UserAction::Quit) | None => return Ok(()),
            },
            (looker, seen) = &mut looking => {
                picture.update(seen);
                looking.set(sample_after_pause(REFRESH_INTERVAL, looker));
            }
        }
    }
}

async fn sample_after_pause(
    pause: Duration,
    mut looker: ClusterSampler,
) -> (ClusterSampler, Result<ClusterSample, Exit>) {
    clock::sleep(pause).await;
    let seen = looker.sample(screen::terminal_size().1).await;
    (looker, seen)
}

/// Reads the state from the servers.
struct ClusterSampler {
    /// The HTTP addresses of the servers, the best informed first.
    addresses: Vec<String>,
    /// Whether the first address that answered is not a server's own. `None` before the first look.
    is_behind_balancer: Option<bool>,
    /// False after a refusal. The servers log each one, so the request is not repeated.
    may_read_servers: bool,
    /// The path of the zone's locks.
    locks: Route,
    client: Client,
}

impl ClusterSampler {
    /// Reads the state of the servers, and as many locks as fit on this many lines.
    async fn sample(&mut self, lines: u16) -> Result<ClusterSample, Exit> {
        let servers = self.fetch_servers().await?;
        let when = clock::now();
        let limit = usize::from(lines).clamp(1, PAGE_MAX);
        // Without a leader, one server reports its last known state, with the times as of then.
        let stale = servers
            .as_ref()
            .is_some_and(|servers| servers.leader().is_none());
        let route = self
            .locks
            .clone()
            .field("sort", "waiting()")
            .field("limit", limit)
            .field("stale", stale);
        let mut api = Api::at(&self.addresses, TIMEOUT);
        let LocksBody { locks, .. } = match api.get(route.clone().field("reserved", true)).await {
            // Servers of version 0.1 do not know this parameter.
            Err(exit) if exit.code == Code::Usage => api.get(route).await?,
            page => page?,
        };
        Ok(ClusterSample {
            locks: locks.iter().map(LockRow::new).collect(),
            queues: if stale {
                Vec::new()
            } else {
                self.fetch_work_queues().await
            },
            servers,
            sampled_at: when,
        })
    }

    /// The state of the servers. `None` if the user may not read it.
    async fn fetch_servers(&mut self) -> Result<Option<ClusterState>, Exit> {
        if !self.may_read_servers {
            return Ok(None);
        }
        match ClusterState::fetch(&self.addresses).await {
            Ok(servers) => {
                self.sort_server_addresses(&servers);
                Ok(Some(servers))
            }
            Err(exit) if exit.code == Code::NotPermitted => {
                self.may_read_servers = false;
                Ok(None)
            }
            Err(exit) => Err(exit),
        }
    }

    /// The work queues, the deepest first. Empty if no server lists them, since servers of an
    /// earlier version have none.
    async fn fetch_work_queues(&self) -> Vec<QueueView> {
        let seen = clock::timeout(TIMEOUT, self.client.list_queues(Paging::default())).await;
        let seen = seen.and_then(Result::ok);
        let mut queues = seen.map_or_else(Vec::new, |seen| seen.value.rows);
        queues.sort_by_key(|queue| std::cmp::Reverse(queue.depth));
        queues
    }

    /// Sorts the servers: the leader first, then by what they have applied, and unreachable ones
    /// last. Behind a load balancer, their own addresses are left out.
    fn sort_server_addresses(&mut self, servers: &ClusterState) {
        let is_own = |at: &String| servers.servers.iter().any(|server| server.http == *at);
        let is_first_own = self.addresses.first().is_some_and(is_own);
        if *self.is_behind_balancer.get_or_insert(!is_first_own) && !is_first_own {
            return self.addresses.retain(|at| !is_own(at));
        }
        let leader = servers.leader();
        let mut all: Vec<_> = servers.servers.iter().collect();
        all.sort_by_key(|server| {
            let applied = server.status.as_ref().map(|status| status.applied);
            let leads = applied.is_some() && Some(server.id) == leader;
            std::cmp::Reverse((leads, applied))
        });
        if !all.is_empty() {
            self.addresses = all.iter().map(|server| server.http.clone()).collect();
        }
    }
}
