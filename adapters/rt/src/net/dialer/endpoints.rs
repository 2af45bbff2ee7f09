//! Reaches a server at an address from a client's settings, where an ingress may answer.
//!
//! A direct connection goes first, and needs only the cluster's own CA. An ingress shows itself by
//! failing that handshake. One handshake cannot serve both: for any name but its internal one, a server
//! presents its operator's certificate, and would pass for an ingress.

use super::{Dialer, start_tls, within};
use crate::net::routes::{Ingress, IngressState};
use crate::net::{RouteError, Stream, tunnel};
use crate::tls::{
    UNTRUSTED, is_ca_as_server_error, is_no_tls_error, is_other_authority_error,
    is_other_cluster_error,
};
use crate::{clock, select};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// A tunnel is tried too if the native port is silent for so long, as behind a firewall.
const SILENT_PORT_DELAY: Duration = Duration::from_millis(50);
/// The least further delay if the port is open. A crowd of clients must not double its own handshakes.
const OPEN_PORT_DELAY: Duration = Duration::from_millis(1500);

impl Dialer {
    /// Whether an ingress has answered the last connection to this address.
    pub fn is_ingress(&self, address: &str) -> bool {
        self.ingress_at(address)
            .is_some_and(|ingress| ingress.state() != IngressState::Unseen)
    }

    /// Whether the settings allow an ingress at this address.
    pub fn may_be_ingress(&self, address: &str) -> bool {
        self.ingress_at(address).is_some()
    }

    /// What a user can do about an error of this dialer, if the error does not say it.
    pub fn advice_for(&self, error: &io::Error) -> Option<&'static str> {
        self.routes
            .as_ref()?
            .unused_proxy_advice()
            .filter(|_| RouteError::of(error).is_none())
    }

    fn ingress_at(&self, address: &str) -> Option<&Ingress> {
        self.routes.as_ref()?.ingress_at(address)
    }

    /// Connects to the port of a server at `address`, which may be that of HTTP, or through an ingress
    /// to a native one. Each step has the `timeout`.
    ///
    /// # Errors
    ///
    /// As for [`Self::dial`], or the tunnel is refused.
    pub async fn dial_endpoint(&self, address: &str, timeout: Duration) -> io::Result<Stream> {
        match self.dial_server_or_ingress(address, timeout).await? {
            (stream, None) => Ok(stream),
            (stream, Some(ingress)) => {
                let opened = self
                    .open_tunnel(stream, ingress.host(), ingress.path(), timeout)
                    .await;
                // It may be a server after all, which was restarting during the first handshake.
                opened.inspect_err(|_| ingress.set_state(IngressState::Failing))
            }
        }
    }

    /// Connects for a request over HTTP. Returns the ingress too, if one has answered.
    ///
    /// # Errors
    ///
    /// As for [`Self::dial`], or the client's credentials cannot pass the ingress.
    pub async fn dial_http(
        &self,
        address: &str,
        timeout: Duration,
    ) -> io::Result<(Stream, Option<&Ingress>)> {
        let (stream, ingress) = self.dial_server_or_ingress(address, timeout).await?;
        ingress.map_or(Ok(()), Ingress::check_http)?;
        Ok((stream, ingress))
    }

    async fn dial_server_or_ingress(
        &self,
        address: &str,
        timeout: Duration,
    ) -> io::Result<(Stream, Option<&Ingress>)> {
        let Some(ingress) = self.ingress_at(address) else {
            return Ok((self.dial(address, timeout).await?, None));
        };
        if ingress.state() == IngressState::Working {
            return Ok((
                self.dial_ingress(address, ingress, timeout).await?,
                Some(ingress),
            ));
        }
        let is_open = AtomicBool::new(false);
        let error = match self
            .dial_and_report(address, timeout, &|| is_open.store(true, Ordering::Relaxed))
            .await
        {
            Ok(stream) => {
                ingress.set_state(IngressState::Unseen);
                return Ok((stream, None));
            }
            Err(error) => error,
        };
        // A firewall may drop a handshake for an unknown name. At other ports it is a server that hangs.
        let is_silent = error.kind() == io::ErrorKind::TimedOut;
        let may_be_ingress = is_open.into_inner()
            && !is_no_tls_error(&error)
            && !is_other_authority_error(&error)
            && (!is_silent || ingress.has_default_port());
        if !may_be_ingress || ingress.connector().await?.is_none() {
            return Err(error);
        }
        match self.dial_ingress(address, ingress, timeout).await {
            Err(_) if is_silent => Err(error),
            dialed => Ok((dialed?, Some(ingress))),
        }
    }

    async fn dial_ingress(
        &self,
        address: &str,
        ingress: &Ingress,
        timeout: Duration,
    ) -> io::Result<Stream> {
        let tls = ingress
            .connector()
            .await?
            .ok_or(io::ErrorKind::Unsupported)?;
        match start_tls(self.open_socket(address, timeout).await?, tls, timeout).await {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                ingress.set_state(IngressState::Unseen);
                Err(explain_failed_handshake(&error))
            }
            started => started.inspect(|_| ingress.set_state(IngressState::Working)),
        }
    }

    /// Connects to the `native` port of a server, or else through a tunnel at its `http` port.
    ///
    /// # Errors
    ///
    /// Both fail. The error has the kind of the native port's.
    pub async fn dial_beside_http(
        &self,
        http: &str,
        native: &str,
        timeout: Duration,
    ) -> io::Result<Stream> {
        let is_open = AtomicBool::new(false);
        let on_open = || is_open.store(true, Ordering::Relaxed);
        let mut direct = Box::pin(self.dial_and_report(native, timeout, &on_open));
        let mut tunnel = Box::pin(self.dial_tunnel(http, timeout));
        let delayed = async {
            clock::sleep(SILENT_PORT_DELAY).await;
            if is_open.load(Ordering::Relaxed) {
                clock::sleep(OPEN_PORT_DELAY.max(timeout * 3 / 4)).await;
            }
            (&mut tunnel).await
        };
        select! { biased;
            dialed = &mut direct => match dialed {
                Err(error) => tunnel.await.map_err(|refusal| join_errors(error, &refusal)),
                stream => stream,
            },
            opened = delayed => match opened {
                Err(refusal) => direct.await.map_err(|error| join_errors(error, &refusal)),
                stream => stream,
            },
        }
    }

    /// Opens a tunnel at the HTTP port of a server.
    ///
    /// # Errors
    ///
    /// As for [`Self::dial_endpoint`].
    pub async fn dial_tunnel(&self, http: &str, timeout: Duration) -> io::Result<Stream> {
        let tls = self.tls.as_ref().ok_or(io::ErrorKind::Unsupported)?;
        let outer = start_tls(self.open_socket(http, timeout).await?, tls, timeout).await?;
        self.open_tunnel(outer, http, "", timeout).await
    }

    async fn open_tunnel(
        &self,
        outer: Stream,
        host: &str,
        path: &str,
        timeout: Duration,
    ) -> io::Result<Stream> {
        let tls = self.tls.as_ref().ok_or(io::ErrorKind::Unsupported)?;
        let socket = within(timeout, Box::pin(tunnel::open(outer, host, path))).await?;
        start_tls(socket, tls, timeout).await
    }
}

fn explain_failed_handshake(error: &io::Error) -> io::Error {
    if is_other_cluster_error(error) {
        return io::Error::new(error.kind(), UNTRUSTED);
    }
    let advice = match is_ca_as_server_error(error) {
        true => {
            "the proxy presents a CA's certificate: make one with `openssl req -x509 -addext basicConstraints=CA:FALSE`"
        }
        false => "check the URL, and the proxy's certificate",
    };
    RouteError::permanent(format!("{error}: {advice}")).into()
}

fn join_errors(direct: io::Error, tunnel: &io::Error) -> io::Error {
    match RouteError::of(tunnel).is_some() && !is_other_cluster_error(&direct) {
        true => io::Error::new(
            direct.kind(),
            RouteError::temporary(format!("{direct}; {tunnel}")),
        ),
        false => direct,
    }
}
