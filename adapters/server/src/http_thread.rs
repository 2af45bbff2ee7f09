//! Runs HTTP on its own thread and runtime, so that parsing requests does not delay the node.

use crate::console::catch_up_progress;
use crate::history_gaps::GapFiller;
use crate::security::cert_folder::CertificateFolder;
use crate::token_key::live_rotation::KeyRotation;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tenure_core::base::ids::ClusterId;
use tenure_http::{HttpServerConfig, ServeError};
use tenure_rt::net::Listener;
use tenure_rt::sync::{oneshot, watch};
use tenure_rt::tls::TlsAcceptor;
use tenure_rt::{block_on, clock, select, spawn};

/// How long clients may take to receive their last answers when the server stops.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The work of the HTTP thread when the server is ready.
type HttpTasks = (HttpServerConfig, KeyRotation);

/// How to make handshakes: with TLS or without. None until this is known.
type HandshakeMode = Option<Option<TlsAcceptor>>;

/// An HTTP listener before the server is ready.
pub(crate) struct HttpListener {
    /// How to make handshakes. Until this is known, connections wait.
    handshake_mode: watch::Sender<HandshakeMode>,
    serve: oneshot::Sender<HttpTasks>,
    wait_reason: watch::Sender<String>,
    restores: watch::Sender<Option<ClusterId>>,
    ended: oneshot::Receiver<()>,
}

/// What the HTTP thread gets from its [`HttpListener`].
struct ThreadInputs {
    greeting: watch::Receiver<HandshakeMode>,
    tasks: oneshot::Receiver<HttpTasks>,
    reason: watch::Receiver<String>,
    restored_cluster: watch::Receiver<Option<ClusterId>>,
}

/// A thread that serves HTTP. The channel carries no message, and closes when the thread ends.
pub(crate) struct HttpThread(oneshot::Receiver<()>);

impl HttpListener {
    /// Listens at `address`, and checks the certificates in `folder`. Both must not delay the node.
    pub(crate) async fn listen(
        address: SocketAddr,
        folder: Option<CertificateFolder>,
    ) -> io::Result<Self> {
        let (bound_tx, listens) = oneshot::channel();
        let (serve, tasks) = oneshot::channel();
        let (greets, greeting) = watch::channel(None);
        let (waits, reason) = watch::channel(String::new());
        let (restores, restored_cluster) = watch::channel(None);
        let (end, ended) = oneshot::channel();
        std::thread::Builder::new()
            .name("http".to_owned())
            .spawn(move || {
                let served = block_on(async {
                    if let Some(folder) = folder {
                        drop(spawn(folder.watch_files()));
                    }
                    let inputs = ThreadInputs {
                        greeting,
                        tasks,
                        reason,
                        restored_cluster,
                    };
                    run_http_thread(address, bound_tx, inputs).await
                });
                if let Ok(Err(error)) | Err(error) = served {
                    tracing::error!(%error, "the HTTP server has stopped");
                }
                drop(end);
            })?;
        let gone = || io::Error::other("the HTTP thread has ended");
        listens.await.unwrap_or_else(|_| Err(gone()))?;
        Ok(Self {
            handshake_mode: greets,
            serve,
            wait_reason: waits,
            restores,
            ended,
        })
    }

    /// Makes handshakes from now on, with TLS if there is an acceptor.
    pub(crate) fn start_accepting(self, acceptor: Option<TlsAcceptor>) -> Self {
        self.handshake_mode.send_replace(Some(acceptor));
        self
    }

    /// What this server waits for before it is ready. Clients get this text as soon as it is not
    /// empty.
    pub(crate) const fn not_ready_reason_sender(&self) -> &watch::Sender<String> {
        &self.wait_reason
    }

    /// The cluster whose backup this server restores. Other servers see it until this one is ready.
    pub(crate) const fn restore_announcer(&self) -> &watch::Sender<Option<ClusterId>> {
        &self.restores
    }

    /// Starts to serve requests, and to follow the file of the token key.
    pub(crate) fn serve(self, served: HttpServerConfig, rotation: KeyRotation) -> HttpThread {
        if self.serve.send((served, rotation)).is_err() {
            tracing::error!("the HTTP thread has ended");
        }
        HttpThread(self.ended)
    }
}

impl HttpThread {
    /// After the node has stopped, waits until all waiting clients have their answers.
    pub(crate) async fn join(self) {
        let ended = clock::timeout(CLOSE_TIMEOUT, self.0);
        if ended.await.is_none() {
            tracing::debug!("some HTTP clients were not told that the server stops");
        }
    }
}

async fn run_http_thread(
    address: SocketAddr,
    bound_tx: oneshot::Sender<io::Result<()>>,
    mut inputs: ThreadInputs,
) -> io::Result<()> {
    let (sent, listener) = match Listener::bind(address).await {
        Ok(listener) => (bound_tx.send(Ok(())), Some(listener)),
        Err(error) => (bound_tx.send(Err(error)), None),
    };
    // Without a listener there is nothing to do. The same applies if the caller has gone away
    // meanwhile.
    let (Some(listener), Ok(())) = (listener, sent) else {
        return Ok(());
    };
    let known = inputs.greeting.wait_for(Option::is_some).await;
    let Ok(acceptor) = known.map(|known| known.clone()) else {
        return Ok(());
    };
    let listener = listener.with_tls(acceptor.flatten());
    let served = select! { biased;
        served = inputs.tasks => served,
        never = tenure_http::serve_not_ready(&listener, inputs.reason, inputs.restored_cluster) => match never {},
    };
    let Ok((served, rotation)) = served else {
        return Ok(());
    };
    drop(spawn(rotation.watch_key_file()));
    let config = served.config.clone();
    let dialer = served.dialer.clone();
    if let Some(history) = served.history.clone() {
        let filler = GapFiller::new(history, config.clone(), dialer.clone(), &served.registry);
        drop(spawn(filler.run()));
    }
    drop(spawn(catch_up_progress::show_progress(
        config,
        dialer,
        served.registry.clone(),
    )));
    match tenure_http::serve(listener, served).await {
        // The server is stopping.
        Ok(()) | Err(ServeError::Stopped(_)) => Ok(()),
        Err(error) => Err(io::Error::other(error)),
    }
}
