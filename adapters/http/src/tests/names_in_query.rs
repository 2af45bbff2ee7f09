//! Names as the query parameter `name`, where no proxy changes them.

use super::openapi::world_of_examples;
use super::test_server::{World, test};
use crate::api::routes::OPERATIONS;
use crate::client::percent_encode;
use crate::request::path::move_names_to_path;
use http::{Method, Uri};

#[test]
fn every_operation_takes_its_names_from_the_query() {
    test(async {
        let (world, _) = world_of_examples().await;
        for operation in OPERATIONS {
            assert!(!operation.fields.contains(&"name"), "{}", operation.id);
            let mut path = operation.path.to_owned();
            let mut expected = path.clone();
            let mut query = String::new();
            for (number, name) in operation.path_parameters().enumerate() {
                path = path.replace(&format!("{{{name}}}"), "-");
                expected = expected.replace(&format!("{{{name}}}"), &format!("a%2F%3A{number}"));
                query += &format!("name=a/:{number}&");
            }
            if query.is_empty() {
                continue;
            }
            let address = format!("{path}?{query}other=1");
            let mut uri: Uri = address.parse().unwrap();
            move_names_to_path(&mut uri).unwrap_or_else(|_| panic!("{address}"));
            assert_eq!(uri.to_string(), format!("{expected}?other=1"));
            let method = operation.method.parse().unwrap();
            let got = world.request(method, &address, &[], "").await;
            got.assert_problem(400, "unknown-field", Some("other"));
        }
    });
}

#[test]
fn a_name_in_the_query_is_the_same_lock_as_in_a_body() {
    test(async {
        let world = World::real().await;
        assert_eq!(
            world
                .request(Method::PUT, "/v1/zones/z", &[], "")
                .await
                .status,
            200
        );
        let names = [
            "s3://bucket/key",
            "/srv/data",
            "./build",
            "a/c/../b",
            "../zones/z/locks/a",
            ".",
            "..",
            "-",
            "job:done",
            "order:42",
            r#"{url="http://a/b"}"#,
            "a b+c&name=d%2F?#",
            r"a\b",
            "ü",
        ];
        for root in ["/v1", "/v1/zones/z"] {
            for name in names {
                let address = format!("{root}/locks/-?name={}", percent_encode(name));
                let taken = world.post(&address).await;
                assert_eq!(taken.status, 200, "{name}: {}", taken.text);
                let body = serde_json::json!({"all": [{"lock": name}]}).to_string();
                let second = world
                    .request(Method::POST, &format!("{root}/locks"), &[], &body)
                    .await;
                second.assert_problem(423, "held", None);
                let token = format!("lock-token: {}", taken.str("token"));
                let released = world.request(Method::DELETE, &address, &[&token], "").await;
                assert_eq!(released.json()["already"], false, "{name}");
            }
        }
    });
}

#[test]
fn a_name_needs_its_place_in_the_path() {
    test(async {
        let world = World::real().await;
        assert_eq!(world.post("/v1/locks/-?holder=ann").await.str("lock"), "-");
        for address in ["a?name=b", "-a?name=b", "-?name=a&name=b"] {
            let got = world.post(&format!("/v1/locks/{address}")).await;
            got.assert_problem(400, "unknown-field", Some("name"));
        }
        for address in ["-?name=", "-:verify?name=", "-?name=%ff", "-?name=%"] {
            let got = world.post(&format!("/v1/locks/{address}")).await;
            got.assert_problem(400, "bad-value", Some("name"));
        }
    });
}
