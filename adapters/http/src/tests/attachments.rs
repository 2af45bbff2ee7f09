//! Only a close by the holder itself ends an attached lock early.

use super::sockets::{read_until, send_text, serve_at_free_port};
use super::test_server::{World, test};
use http::Method;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use tenure_rt::net::Stream;
use tenure_rt::yield_now;

const LOCK: &str = "/v1/locks/db";

struct Site {
    world: World,
    server: SocketAddr,
    token: String,
}

impl Site {
    async fn with_holder(fields: &str) -> Self {
        let world = World::real().await;
        let server = serve_at_free_port(&world).await;
        let token = world
            .post(&format!("{LOCK}?ttl=1h{fields}"))
            .await
            .str("token");
        Self {
            world,
            server,
            token,
        }
    }

    /// Returns the socket, and the beginning of the answer. That stays unread, so that a drop sends a reset.
    async fn attach_with(&self, edit: impl Fn(String) -> String) -> (TcpStream, String) {
        let mut socket = TcpStream::connect(self.server).expect("it listens");
        let own = socket.local_addr().expect("it is connected");
        let request = format!(
            "POST {LOCK}:attach?client_address={own} HTTP/1.1\r\nHost: x\r\nLock-Token: {}\r\n\r\n",
            self.token
        );
        socket
            .write_all(edit(request).as_bytes())
            .expect("it is open");
        socket.set_nonblocking(true).expect("it is open");
        let mut status = [0; 12];
        while socket.peek(&mut status).is_err() {
            yield_now().await;
        }
        (socket, String::from_utf8_lossy(&status[9..]).into_owned())
    }

    async fn attach(&self) -> TcpStream {
        let (socket, status) = self.attach_with(|request| request).await;
        assert_eq!(status, "200");
        socket
    }

    async fn is_granted_within(&self, wait: &str) -> bool {
        self.world.post(&format!("{LOCK}?wait={wait}")).await.status == 200
    }

    async fn wait_for_state(&self, state: &str) {
        while self.world.get(LOCK).await.json()["state"] != state {
            yield_now().await;
        }
    }
}

/// Closes the client's side, and waits until the server has seen that.
async fn close(mut socket: TcpStream) {
    socket.shutdown(Shutdown::Write).expect("it is open");
    while !matches!(socket.read(&mut [0; 1024]), Ok(0)) {
        yield_now().await;
    }
}

#[test]
fn a_close_frees_the_lock_and_a_reset_does_not() {
    test(async {
        let site = Site::with_holder("").await;
        drop(site.attach().await);
        assert!(!site.is_granted_within("300ms").await);
        close(site.attach().await).await;
        assert!(site.is_granted_within("9s").await);
    });
}

#[test]
fn a_connection_that_may_not_be_the_holders_own_is_refused() {
    test(async {
        let site = Site::with_holder("").await;
        let with_header = |name: &str| format!("Host: x\r\n{name}: 1");
        for (old, new, status) in [
            ("=127.0.0.1", "=127.0.0.2".to_owned(), "400"),
            ("Host: x", with_header("Via"), "400"),
            ("Host: x", with_header("Forwarded"), "400"),
            ("Host: x", with_header("X-Forwarded-For"), "400"),
            ("Host: x", with_header("X-Real-IP"), "400"),
            (
                &site.token,
                format!("{}{}", &site.token[..site.token.len() - 8], "0".repeat(8)),
                "403",
            ),
        ] {
            let (socket, found) = site.attach_with(|request| request.replace(old, &new)).await;
            assert_eq!(found, status, "{new}");
            close(socket).await;
        }
        let mut other_port = Stream::connect(site.server).await.expect("it listens");
        let request = format!(
            "POST {LOCK}:attach?client_address=127.0.0.1:1 HTTP/1.1\r\nHost: x\r\nLock-Token: {}\r\n\r\n",
            site.token
        );
        send_text(&mut other_port, &request).await;
        read_until(&mut other_port, |text| text.contains("unsupported")).await;
        assert!(!site.is_granted_within("300ms").await);
    });
}

#[test]
fn an_old_connection_ends_no_later_grant() {
    for succession in ["release", "adoption", "transfer"] {
        test(async {
            let site = Site::with_holder("").await;
            let socket = site.attach().await;
            let token = format!("Lock-Token: {}", site.token);
            let send = async |method, path: String| {
                site.world
                    .request(method, &path, &[&token], "")
                    .await
                    .status
            };
            let booking = site
                .world
                .post(&format!("{LOCK}?detached=true&owner=next&ttl=1h"))
                .await;
            let status = match succession {
                "release" => send(Method::DELETE, LOCK.into()).await,
                "adoption" => send(Method::PATCH, format!("{LOCK}?adopt=true")).await,
                _ => {
                    send(
                        Method::POST,
                        format!("{LOCK}:transfer?to={}", booking.str("ticket")),
                    )
                    .await
                }
            };
            assert_eq!(status, 200);
            let holder = async || site.world.get(LOCK).await.json()["holders"][0]["fence"].clone();
            let successor = holder().await;
            close(socket).await;
            assert!(!site.is_granted_within("300ms").await);
            assert_eq!(holder().await, successor, "{succession}");
            assert_eq!(site.attach_with(|request| request).await.1, "409");
        });
    }
}

#[test]
fn a_lock_delay_and_a_minimum_time_outlast_the_holder() {
    for (of_claim, of_attachment, state) in [
        ("&lock_delay=1m", "", "delayed"),
        ("", "at_least=1m&", "delayed"),
        ("&lock_delay=1m", "at_least=1m&", "held"),
        ("&lock_delay=1m", "at_least=1s&", "delayed"),
    ] {
        test(async {
            let site = Site::with_holder(of_claim).await;
            let (socket, _) = site
                .attach_with(|request| request.replace('?', &format!("?{of_attachment}")))
                .await;
            close(socket).await;
            assert!(!site.is_granted_within("300ms").await);
            site.wait_for_state(state).await;
        });
    }
}

#[test]
fn a_close_after_a_release_keeps_its_minimum_time() {
    test(async {
        let site = Site::with_holder("&lock_delay=1ms").await;
        let socket = site.attach().await;
        let token = format!("Lock-Token: {}", site.token);
        let release = format!("{LOCK}?at_least=1m");
        let released = site
            .world
            .request(Method::DELETE, &release, &[&token], "")
            .await;
        assert_eq!(released.status, 200);
        close(socket).await;
        assert!(!site.is_granted_within("300ms").await);
    });
}

#[test]
fn attachments_beyond_the_bound_are_refused_until_one_ends() {
    test(async {
        let site = Site::with_holder("").await;
        let mut sockets = Vec::new();
        for _ in 0..4 {
            sockets.push(site.attach().await); // half of the server's connections
        }
        assert_eq!(site.attach_with(|request| request).await.1, "429");
        drop(sockets);
        while site.attach_with(|request| request).await.1 != "200" {}
    });
}
