//! Who may change the token key of a server.

use super::test_server::{World, test};
use crate::SharedKeyring;
use crate::transport::body::Body;
use crate::transport::connection_info::Source;
use http::{Method, Request};
use tenure_rt::spawn;
use tenure_rt::sync::watch;
use tenure_rt::tls::{AuthenticatedUser, ForwardedClient};

pub(super) fn root() -> ForwardedClient {
    ForwardedClient::parse(b"127.0.0.1 root", &AuthenticatedUser::Server).expect("it is a client")
}

/// Stands for the part of a server that has the key file.
pub(super) fn accept_all_stages(keyring: &SharedKeyring) -> SharedKeyring {
    let (keyring, mut requests) = SharedKeyring::new(watch::channel(keyring.current()).1);
    drop(spawn(async move {
        while let Some(request) = requests.recv().await {
            drop(request.reply_to.send(Ok(())));
        }
    }));
    keyring
}

#[test]
fn only_root_changes_the_token_key_and_only_on_its_own_connection() {
    test(async {
        let world = World::real().await;
        let address = format!(
            "/v1/token-key?stage=added&old_key_id=a&new_key={}",
            "5f".repeat(32)
        );
        for (source, status) in [
            (Source::new(root().identity, None), 200),
            (Source::default().on_behalf_of(root()), 403),
            (Source::default(), 403),
        ] {
            let request = Request::put(&address).body(Body::from(String::new()));
            let request = request.expect("it is a request");
            assert_eq!(
                world.router.clone().serve(request, source).await.status(),
                status
            );
        }
        for (rest, field) in [("&explain=true", "explain"), ("0", "new_key")] {
            let got = world
                .request(Method::PUT, &format!("{address}{rest}"), &[], "")
                .await;
            got.assert_problem(400, "bad-value", Some(field));
            assert!(!got.text.contains("5f5f5f5f"), "{}", got.text);
        }
    });
}
