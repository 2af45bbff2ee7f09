//! Receives the browser's redirect from the provider, on loopback (RFC 8252, section 7.3).

use crate::output::escape::terminal_safe_text;
use crate::output::exit::{Code, Exit};
use crate::output::server_log::print_warning;
use bytes::BytesMut;
use percent_encoding::percent_decode_str;
use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;
use tenure_rt::net::{Incoming, Listener, Stream};
use tenure_rt::sync::mpsc;
use tenure_rt::{clock, select, spawn};

const SIGN_IN_TIMEOUT: Duration = Duration::from_mins(10);
/// A browser also sends the cookies of all other programs on loopback.
const HEAD_BYTES_MAX: usize = 256 << 10;

pub(super) struct Callback {
    listener: Listener,
    host: &'static str,
}

/// A request for the redirect address.
struct Redirect {
    stream: Stream,
    query: String,
}

impl Callback {
    /// Listens at the port of a `registered` address. Without one, or if all are taken, any port must do.
    pub(super) async fn listen(host: &'static str, registered: &[String]) -> io::Result<Self> {
        let bind = |port| Listener::bind((Ipv4Addr::LOCALHOST, port).into());
        let port_of = |uri: &String| {
            uri.rsplit_once(':')?
                .1
                .strip_suffix("/callback")?
                .parse()
                .ok()
        };
        for port in registered.iter().filter_map(port_of) {
            match bind(port).await {
                Ok(listener) => return Ok(Self { listener, host }),
                Err(error) => print_warning(&format!(
                    "the port {port} cannot be used: {error}. If the provider refuses the redirect address, end the program that has this port"
                )),
            }
        }
        let listener = bind(0).await?;
        Ok(Self { listener, host })
    }

    pub(super) fn uri(&self) -> io::Result<String> {
        Ok(format!(
            "http://{}:{}/callback",
            self.host,
            self.listener.local_addr()?.port()
        ))
    }

    /// Waits for the answer to the request with this `state`, and closes the port.
    pub(super) async fn receive_code(self, state: &str, issuer: &str) -> Result<String, Exit> {
        let redirect = clock::timeout(SIGN_IN_TIMEOUT, self.wait_for(state)).await;
        let redirect = redirect.ok_or_else(|| {
            Exit::new(
                Code::NotPermitted,
                "the sign-in was not finished in time: repeat this command",
            )
        })?;
        let code = redirect.code(issuer);
        respond(
            redirect.stream,
            "200 OK",
            "Close this tab, and see the result in your terminal.",
        )
        .await;
        code.map_err(|reason| Exit::new(Code::NotPermitted, terminal_safe_text(reason)))
    }

    /// Browsers open connections that they never use, and any page can send a request here.
    async fn wait_for(&self, state: &str) -> Redirect {
        let (sender, mut redirects) = mpsc::channel::<Redirect>(1);
        loop {
            select! { biased;
                Some(redirect) = redirects.recv() => {
                    if redirect.values("state").eq([state]) {
                        return redirect;
                    }
                    eprintln!("tenure: an answer with a wrong state was ignored: use the address above");
                    respond(redirect.stream, "400 Bad Request", "This answer belongs to another sign-in. Use the address in your terminal.").await;
                }
                (incoming, _) = self.listener.accept() => drop(spawn(read_request(incoming, sender.clone()))),
            }
        }
    }
}

async fn read_request(incoming: Incoming, redirects: mpsc::Sender<Redirect>) -> io::Result<()> {
    let mut stream = incoming.handshake().await?;
    let mut head = BytesMut::new();
    while !head.ends_with(b"\r\n\r\n") {
        if head.len() > HEAD_BYTES_MAX || stream.read(&mut head).await? == 0 {
            return Ok(());
        }
    }
    let head = String::from_utf8_lossy(&head);
    let query = head
        .strip_prefix("GET /callback?")
        .and_then(|rest| rest.split(' ').next());
    match query.map(str::to_owned) {
        Some(query) => drop(redirects.send(Redirect { stream, query }).await),
        None => respond(stream, "404 Not Found", "").await,
    }
    Ok(())
}

async fn respond(mut stream: Stream, status: &str, text: &str) {
    let response = format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/plain\r\nContent-Length: {}\r\nCache-Control: no-store\r\nConnection: close\r\n\r\n{text}",
        text.len()
    );
    drop(stream.write_all(&mut response.as_str().into()).await); // the tab may be closed
}

impl Redirect {
    fn values(&self, name: &str) -> impl Iterator<Item = String> {
        let values = self
            .query
            .split('&')
            .filter_map(move |pair| pair.strip_prefix(name)?.strip_prefix('='));
        values.map(|value| {
            percent_decode_str(&value.replace('+', " "))
                .decode_utf8_lossy()
                .into_owned()
        })
    }

    fn code(&self, issuer: &str) -> Result<String, String> {
        // Even an error must not be believed then (RFC 9207, section 2.4).
        if self.values("iss").any(|value| value != issuer) {
            return Err(format!(
                "the answer is from another issuer than {issuer}: tell an admin"
            ));
        }
        let errors = Vec::from_iter(self.values("error").chain(self.values("error_description")));
        if !errors.is_empty() {
            return Err(format!(
                "the provider has refused the sign-in: {}",
                errors.join(": ")
            ));
        }
        self.values("code")
            .next()
            .ok_or("the provider has sent no code: repeat this command".into())
    }
}
