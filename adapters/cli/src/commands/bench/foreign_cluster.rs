//! The servers of another product that a bench starts: processes on loopback, with files in a
//! temporary folder.

use super::local_cluster::{ChildGuard, TIMEOUT, TempFolder, find_free_ports};
use super::resource_usage::{ResourceUsage, ServerCounters};
use super::{BenchArgs, BenchClient, BenchServers, ClientProtocol, Target};
use crate::output::exit::{Code, Exit};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use tenure_core::base::token::ApiKey;
use tenure_rt::clock;
use tenure_rt::net::Dialer;

/// The pause between two attempts to get a lock from a server that is starting.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Dropping this ends the servers and removes their files.
pub(super) struct ForeignCluster {
    processes: Vec<ChildGuard>,
    folder: TempFolder,
    first_port: u16,
    count: u16,
    /// The option and its value, for errors.
    subject: String,
}

impl ForeignCluster {
    /// Finds a folder and ports for the servers. `product` is also the name of its option.
    pub(super) fn prepare(
        bench: &BenchArgs,
        product: &str,
        program: &Path,
        count: u16,
    ) -> Result<Self, Exit> {
        let no_ports = || Exit::system(format!("no free ports for {product}"));
        let first_port = find_free_ports(count).ok_or_else(no_ports)?;
        let name = format!("{product}-bench-{}", std::process::id());
        let folder = bench.data.join(name);
        tenure_server::create_private_folder(&folder)
            .map_err(Exit::with_subject(Code::System, folder.display()))?;
        Ok(Self {
            processes: Vec::new(),
            folder: TempFolder(folder),
            first_port,
            count,
            subject: format!("--{product} {}", program.display()),
        })
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder.0
    }

    /// The address for clients of a server. Servers are numbered from 0.
    pub(super) fn client_address(&self, server: u16) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.first_port + 10 * server).into()
    }

    pub(super) fn peer_address(&self, server: u16) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.client_address(server).port() + 1).into()
    }

    pub(super) fn spawn(&mut self, command: &mut Command) -> Result<(), Exit> {
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn();
        let child = child.map_err(Exit::with_subject(Code::Config, &self.subject))?;
        self.processes.push(ChildGuard(child));
        Ok(())
    }

    /// Waits until each server grants a lock.
    pub(super) async fn wait_until_serving(&mut self, speaks: ClientProtocol) -> Result<(), Exit> {
        let target = self.target(speaks);
        let until = clock::now().plus(TIMEOUT);
        for number in 0..self.count.into() {
            let keys = [format!("first/{number}")];
            let cycle = async || {
                BenchClient::connect(&target, &keys, number)
                    .await?
                    .lock_and_release()
                    .await
            };
            loop {
                let error = match clock::timeout(TIMEOUT, cycle()).await {
                    Some(Ok(_)) => break,
                    Some(Err(error)) => error,
                    None => std::io::ErrorKind::TimedOut.into(),
                };
                self.check_running()?;
                if clock::now() >= until {
                    return Err(
                        Exit::with_subject(Code::NoService, &self.subject)(error).mark_has_reason()
                    );
                }
                clock::sleep(RETRY_PAUSE).await;
            }
        }
        Ok(())
    }

    fn check_running(&mut self) -> Result<(), Exit> {
        for ChildGuard(child) in &mut self.processes {
            if let Some(status) = child.try_wait()? {
                let message = format!(
                    "it exited during startup ({status}): check that it is the server's program"
                );
                return Err(Exit::with_subject(Code::Config, &self.subject)(message));
            }
        }
        Ok(())
    }
}

impl BenchServers for ForeignCluster {
    fn target(&self, speaks: ClientProtocol) -> Target {
        Target {
            protocol: speaks,
            endpoints: (0..self.count)
                .map(|server| self.client_address(server))
                .collect(),
            dialer: Dialer::PLAIN,
            api_key: ApiKey::default(),
        }
    }

    fn is_warm(&self) -> Result<bool, Exit> {
        Ok(true)
    }

    fn resource_usage(&self) -> Result<ResourceUsage, Exit> {
        let mut total = ResourceUsage::default();
        for ChildGuard(child) in &self.processes {
            total = total.plus(&ResourceUsage::from_process(
                child.id(),
                &ServerCounters::default(),
            )?);
        }
        Ok(total)
    }
}
