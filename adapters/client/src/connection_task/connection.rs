//! The connection of the client's task, from the request for it to its end.

use super::background::{Background, Finished};
use super::credential_file::{Credential, CredentialFile, CredentialFuture};
use super::dialing::Urgency;
use super::{BoxFuture, Dialing, Driver};
use bytes::BytesMut;
use std::future::pending;
use std::io;
use tenure_core::base::ids::ClusterId;
use tenure_core::base::time::HostTime;
use tenure_core::base::token::ApiKey;
use tenure_core::client::{Input, LinkId};
use tenure_rt::net::{Exchange, Stream};
use tenure_rt::{lease_clock, select};

/// A connection that the core's client has asked for.
pub(super) struct Attempt {
    pub(super) link: LinkId,
    pub(super) address: String,
    pub(super) is_learned: bool,
}

enum ConnectionState {
    None,
    /// The name has had no addresses so far.
    Resolving(Attempt),
    /// The file of the API key is read before the server is dialed.
    ReadingKey(Attempt, CredentialFuture),
    Connecting(LinkId, BoxFuture<io::Result<Stream>>),
    Up(LinkId, Box<Stream>),
}

pub(super) enum WakeReason {
    KeyRead(Option<Credential>),
    Connected(io::Result<Stream>),
    Exchanged(io::Result<Exchange>),
    Finished(Finished),
    Timer,
}

/// The connection, the background work and the timer.
pub(super) struct DriverIo {
    connection: ConnectionState,
    input: BytesMut,
    output: BytesMut,
    background: Background,
    timer: BoxFuture<()>,
    timer_at: HostTime,
}

impl DriverIo {
    pub(super) fn new(endpoints: &[String], dialing: &Dialing) -> Self {
        Self {
            connection: ConnectionState::None,
            input: BytesMut::new(),
            output: BytesMut::new(),
            background: Background::new(endpoints, dialing.dialer(false)),
            timer: Box::pin(pending()),
            timer_at: HostTime::MAX,
        }
    }

    pub(super) const fn is_connected(&self) -> bool {
        matches!(self.connection, ConnectionState::Up(..))
    }

    pub(super) fn disconnect(&mut self) {
        self.connection = ConnectionState::None;
    }

    pub(super) fn send(&mut self, bytes: &[u8]) {
        self.output.extend_from_slice(bytes);
    }

    /// Waits until something happens, or until `wake`. Dropping the future loses nothing: the bytes
    /// are in the buffers, and the timer is kept.
    pub(super) async fn wait(&mut self, wake: HostTime) -> WakeReason {
        if wake < self.timer_at {
            self.timer_at = wake;
            self.timer = Box::pin(lease_clock::sleep_until_or_clock_step(wake));
        }
        let bytes = async {
            match &mut self.connection {
                ConnectionState::None | ConnectionState::Resolving(_) => pending().await,
                ConnectionState::ReadingKey(_, key) => WakeReason::KeyRead(key.await),
                ConnectionState::Connecting(_, connecting) => {
                    WakeReason::Connected(connecting.await)
                }
                ConnectionState::Up(_, stream) => {
                    WakeReason::Exchanged(stream.exchange(&mut self.input, &mut self.output).await)
                }
            }
        };
        select! {
            biased;
            woken = bytes => return woken,
            finished = self.background.next() => return WakeReason::Finished(finished),
            () = &mut self.timer => {}
        }
        self.timer = Box::pin(pending());
        self.timer_at = HostTime::MAX;
        WakeReason::Timer
    }
}

impl Driver {
    pub(super) fn connect(&mut self, attempt: Attempt) {
        self.io.background.refresh_names();
        if self.io.background.is_name(&attempt.address) {
            self.io.connection = ConnectionState::Resolving(attempt);
            return;
        }
        match self.credential_file.as_mut().map(CredentialFile::read) {
            Some(key) => self.io.connection = ConnectionState::ReadingKey(attempt, key),
            None => self.dial(&attempt),
        }
    }

    /// Connects anew, because the client has another API key.
    pub(super) fn reconnect(&mut self) {
        self.dialing.on_credential_replaced();
        if let ConnectionState::ReadingKey(Attempt { link, .. }, _)
        | ConnectionState::Connecting(link, _)
        | ConnectionState::Up(link, _) = self.io.connection
        {
            self.on_link_down(link);
        }
    }

    pub(super) fn start_probe(&self, name: String, group: ClusterId) {
        let probe = self.client.new_probe_of_group(group);
        let purpose = Urgency::of(&self.client).purpose;
        self.io
            .background
            .start_probe(name, probe, &self.dialing, purpose);
    }

    pub(super) fn on_background_finished(&mut self, finished: Finished) {
        match finished {
            Finished::Probe { name, reached } => {
                self.step_core(Input::Probed { name, reached });
            }
            Finished::Lookup {
                name,
                addresses: Ok(addresses),
            } if !addresses.is_empty() => {
                self.step_core(Input::Resolved { name, addresses });
            }
            Finished::Lookup { name, addresses } => {
                let error = addresses.err().unwrap_or(io::ErrorKind::NotFound.into());
                if let ConnectionState::Resolving(attempt) = &self.io.connection
                    && attempt.address == name
                {
                    self.on_connect_error(attempt.link, &error);
                }
            }
        }
    }

    pub(super) fn on_key_read(&mut self, credential: Option<Credential>) {
        let state = std::mem::replace(&mut self.io.connection, ConnectionState::None);
        let ConnectionState::ReadingKey(attempt, _) = state else {
            unreachable!("only that state reads a key");
        };
        if let Some(credential) = credential
            && let Some(file) = &mut self.credential_file
        {
            if file.on_used(&credential) {
                self.dialing.on_credential_replaced();
            }
            match credential {
                Credential::Certificate(certificate) => self.dialing.use_certificate(&certificate),
                Credential::ApiKey(api_key) => {
                    self.access_warnings.on_key_used(&api_key);
                    self.dialing.use_api_key(&api_key);
                    self.client.use_api_key(ApiKey(api_key));
                }
            }
        }
        self.dial(&attempt);
    }

    fn dial(&mut self, attempt: &Attempt) {
        let urgency = Urgency::of(&self.client);
        let connecting = self
            .dialing
            .dial(&attempt.address, attempt.is_learned, urgency);
        self.io.connection = ConnectionState::Connecting(attempt.link, connecting);
    }

    pub(super) fn on_connect_result(&mut self, result: io::Result<Stream>) {
        let ConnectionState::Connecting(link, _) = self.io.connection else {
            return;
        };
        match result {
            Ok(stream) => {
                self.latency.restart_pause();
                self.io.input.clear();
                self.io.output = self.dialing.on_connected(&stream).into();
                self.io.connection = ConnectionState::Up(link, Box::new(stream));
                self.step_core(Input::Connected { link });
            }
            Err(error) => self.on_connect_error(link, &error),
        }
    }

    fn on_connect_error(&mut self, link: LinkId, error: &io::Error) {
        tracing::debug!(%error, "a server can't be reached");
        self.dialing.on_connect_error(error);
        self.on_link_down(link);
        let addresses = self.client.configured_address_count();
        if self
            .unreachable
            .on_connect_error(error, addresses, lease_clock::now())
        {
            self.step_core(Input::NoServer);
        }
    }

    pub(super) fn on_io_result(&mut self, result: &io::Result<Exchange>) {
        let ConnectionState::Up(link, _) = self.io.connection else {
            return;
        };
        match result {
            Ok(Exchange::Read(_)) => {
                if let Some(address) = self.dialing.redirect_if_http_port(&self.io.input) {
                    return self.dial(&Attempt {
                        link,
                        address,
                        is_learned: false,
                    });
                }
                self.unreachable.on_server_answered();
                let bytes = self.io.input.split().freeze();
                self.step_core(Input::Received { link, bytes });
            }
            Ok(Exchange::Written) => {}
            Ok(Exchange::Ended) | Err(_) => {
                tracing::debug!("the connection to a server ended");
                self.on_link_down(link);
            }
        }
    }

    fn on_link_down(&mut self, link: LinkId) {
        self.io.disconnect();
        self.step_core(Input::Down { link });
    }
}
