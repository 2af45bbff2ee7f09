//! What the router itself answers: `HEAD`, other methods, and addresses near those of pages.

use super::test_server::{World, bytes_of, test};
use crate::transport::body::Body;
use http::Request;

#[test]
fn head_is_answered_with_the_length_of_the_body_and_without_it() {
    test(async {
        let world = World::real().await;
        for address in ["/", "/ui", "/docs", "/v1/locks/a", "/nothing"] {
            let whole = world.get(address).await;
            let request = Request::head(address).body(Body::empty());
            let head = world.begin(request.expect("it is a request")).await;
            assert_eq!(head.status(), whole.status, "{address}");
            let length = whole.text.len().to_string();
            assert_eq!(head.headers()["content-length"], length, "{address}");
            assert!(bytes_of(head.into_body()).await.is_empty(), "{address}");
        }
        assert_eq!(world.get("/").await.header("content-length"), "0");
    });
}

#[test]
fn pages_can_only_be_read() {
    test(async {
        let world = World::real().await;
        for page in [
            "/",
            "/ui",
            "/ui/a/b",
            "/docs",
            "/docs/a",
            "/openapi.json",
            "/ca.crt",
        ] {
            let got = world.post(page).await;
            got.assert_problem(405, "method-not-allowed", None);
            assert_eq!(got.header("allow"), "GET, HEAD", "{page}");
        }
        for other in ["//", "/uix", "/docs/", "/docs/a/b", "/ca.crt/"] {
            world
                .post(other)
                .await
                .assert_problem(404, "not-found", None);
        }
    });
}
