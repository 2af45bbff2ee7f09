//! Jobs exchange ID tokens for keys. The issuer's keys come from a file, so nothing is fetched.

use super::test_server::{TestResponse, World, test};
use super::users::add;
use crate::IssuerSettings;
use crate::state::sign_in::SignInState;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use http::Method;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use tenure_core::base::time::TimeOfDay;
use tenure_core::node::Secrets;
use tenure_rt::clock;

const ISSUER: &str = "https://login.example";
/// The private half of the key in `issuer_keys.json`, which exists only for these tests.
const ISSUER_KEY: &str = "MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgqbgfkMa6rdT0hdvD+wcmX7koQqKTiG0GsJtDpXCNWkmhRANCAASeGS43yDQ5MDYO9DopbyzRBxe+TNGusSp5+3PF6n3X++fv+f0vIudCJSZjZ28AbWhTyGYXf7lcwNIQVJuUzZSx";

pub(super) fn state_with_issuer() -> SignInState {
    SignInState::new(vec![IssuerSettings {
        url: ISSUER.into(),
        jwks_file: Some(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tests/issuer_keys.json").into()),
        // Without CAs, no request can leave.
        ca_file: Some("/dev/null".into()),
        ..IssuerSettings::default()
    }])
}

fn now() -> u64 {
    clock::since_1970().as_secs()
}

/// Valid claims with some changes. Null removes one.
fn claims(changes: &Value) -> Value {
    let mut claims = json!({"iss": ISSUER, "aud": "locks", "sub": "acme/web", "groups": ["all", "ci"], "exp": now() + 3600});
    let members = claims.as_object_mut().expect("it is one");
    members.extend(changes.as_object().cloned().expect("it is one"));
    members.retain(|_, value| !value.is_null());
    claims
}

fn sign(changes: &Value, edit: impl FnOnce(&mut Header)) -> String {
    let mut header = Header::new(Algorithm::ES256);
    header.kid = Some("one".into());
    edit(&mut header);
    let key = match header.alg {
        Algorithm::HS256 => EncodingKey::from_secret(b"secret").expect("it is not empty"),
        _ => EncodingKey::from_ec_der(&STANDARD.decode(ISSUER_KEY).expect("it is Base64")),
    };
    jsonwebtoken::encode(&header, &claims(changes), &key).expect("the key fits")
}

fn token(changes: &Value) -> String {
    sign(changes, |_| ())
}

pub(super) fn valid_token() -> String {
    token(&json!({}))
}

/// Trusts the group `ci`, and returns the ID of the rule.
pub(super) async fn trust(world: &World, user: &str, fields: &str) -> String {
    let address = format!(
        "/v1/users/{user}/trust-rules?issuer={ISSUER}&audience=locks&claims=groups=ci&{fields}"
    );
    world.post(&address).await.str("id")
}

/// The header with a key that was signed at the time `at`.
pub(super) fn signed_key(world: &World, user: &str, at: TimeOfDay) -> String {
    let config = world.config.current();
    let rule = config
        .shared()
        .rights()
        .trust_rules()
        .iter()
        .find(|it| it.user == user);
    let key = Secrets::new([7; 32]).key_signer().issue(
        config.shared().rights(),
        rule.expect("the user has one"),
        "ann",
        at,
        None,
        "20cd",
    );
    format!("Authorization: Bearer {key}")
}

async fn login(world: &World, fields: Value) -> TestResponse {
    world
        .request(Method::POST, "/v1/login", &[], &fields.to_string())
        .await
}

/// The names under which a token with these changes signs in.
async fn names(world: &World, changes: Value) -> Vec<Value> {
    let answer = login(world, json!({"id_token": token(&changes)}))
        .await
        .json();
    answer["keys"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|it| it["name"].clone())
        .collect()
}

#[test]
fn a_job_gets_a_key_for_each_user_that_trusts_it_and_locks_under_its_own_name() {
    test(async {
        let world = World::real().await;
        add(&world, "ci", "lock a").await;
        let id = trust(&world, "ci", "name_claim=sub").await;
        assert_eq!(trust(&world, "ci", "name_claim=sub&ttl=1h").await, id);
        trust(&world, "pod", "name_claim=/kubernetes.io/namespace").await;
        let changes = json!({"kubernetes.io": {"namespace": "shop"}, "aud": ["other", "locks"], "exp": now() - 5, "nbf": now() + 30});
        assert_eq!(
            names(&world, changes.clone()).await,
            ["ci+acme/web", "pod+shop"]
        );
        let got = login(
            &world,
            json!({"id_token": token(&changes) + "\r\n", "user": "ci"}),
        )
        .await;
        assert_eq!(got.header("cache-control"), "no-store");
        let keys = &got.json()["keys"];
        assert!(keys[1].is_null() && keys[0]["remaining_ms"].as_u64() <= Some(3_600_000));
        let key = format!(
            "Authorization: Bearer {}",
            keys[0]["api_key"].as_str().expect("it has one")
        );
        assert_eq!(
            world
                .request(Method::POST, "/v1/locks/a", &[&key], "")
                .await
                .str("holder"),
            "ci+acme/web"
        );
    });
}

#[test]
fn a_condition_matches_each_type_of_value_alone_and_in_a_list() {
    test(async {
        let world = World::real().await;
        for (user, value) in [
            ("text", json!("web")),
            ("number", json!(42)),
            ("flag", json!(true)),
        ] {
            let text = value.to_string().replace('"', "");
            let rule = format!("issuer={ISSUER}&audience=locks&claims=team={text}&name_claim=sub");
            world
                .post(&format!("/v1/users/{user}/trust-rules?{rule}"))
                .await
                .str("id");
            for team in [json!(value), json!([7, value, "other"])] {
                assert_eq!(
                    names(&world, json!({"team": team})).await,
                    [format!("{user}+acme/web")]
                );
            }
            for team in [json!([[value]]), json!({"name": value})] {
                assert!(
                    names(&world, json!({"team": team})).await.is_empty(),
                    "{team}"
                );
            }
        }
    });
}

#[test]
fn a_waiting_booking_ends_with_its_own_trust_rule() {
    test(async {
        let world = World::real().await;
        world.post("/v1/locks/a?ttl=1h").await;
        let mut rules = Vec::new();
        for user in ["qa", "ops"] {
            add(&world, user, "lock a").await;
            rules.push(trust(&world, user, "name_claim=sub").await);
            let key = signed_key(&world, user, clock::time_of_day());
            let booking = "/v1/locks/a?detached=true&ttl=1h&owner=ann";
            assert_eq!(
                world
                    .request(Method::POST, booking, &[&key], "")
                    .await
                    .status,
                202
            );
        }
        let rule = format!("/v1/trust-rules/{}", rules[0]);
        world.request(Method::DELETE, &rule, &[], "").await;
        world.wait_for_queue("/v1/locks/a", 1).await;
        assert_eq!(
            world.get("/v1/locks/a").await.json()["waiters"][0]["user"],
            "ops+ann"
        );
    });
}

#[test]
fn all_invalid_tokens_get_one_refusal() {
    test(async {
        let world = World::real().await;
        trust(&world, "ci", "name_claim=sub").await;
        let none = json!({});
        let encode = |part: Value| URL_SAFE_NO_PAD.encode(part.to_string());
        // Only the sign-in that has fetched the keys knows that one is missing.
        let unknown = sign(&none, |header| header.kid = Some("two".into()));
        let mut tokens = vec![
            unknown,
            "junk".to_owned(),
            format!(
                "{}.{}.",
                encode(json!({"alg": "none"})),
                encode(claims(&none))
            ),
            sign(&none, |it| {
                it.alg = Algorithm::HS256;
                it.kid = Some("shared".into());
            }),
            sign(&none, |it| it.typ = Some("at+jwt".into())),
        ];
        let valid = valid_token();
        tokens.push(valid.replace(
            valid.split('.').nth(1).expect("it has claims"),
            &encode(claims(&json!({"sub": "other"}))),
        ));
        let wrong_claims = [
            json!({"iss": format!("{ISSUER}/")}),
            json!({"iss": [ISSUER]}),
            json!({"aud": "other"}),
            json!({"aud": null}),
            json!({"groups": "ci-2"}),
            json!({"groups": null}),
            json!({"exp": now() - 70}),
            json!({"exp": null}),
            json!({"nbf": now() + 600}),
            json!({"sub": ""}),
            json!({"sub": "a".repeat(126)}),
        ];
        tokens.extend(wrong_claims.iter().map(token));
        let mut details = BTreeSet::new();
        for (nth, token) in tokens.iter().enumerate() {
            let got = login(&world, json!({"id_token": token})).await;
            assert_eq!(got.status, 401, "{nth}: {}", got.text);
            details.insert(got.str("detail"));
        }
        assert_eq!(details.len(), 1, "{details:?}");
        assert_eq!(
            names(&world, json!({"sub": "a".repeat(125)})).await.len(),
            1
        );
        world
            .post(&format!("/v1/login?id_token={valid}"))
            .await
            .assert_problem(400, "bad-value", Some("query"));
    });
}

#[test]
fn different_people_get_different_names() {
    test(async {
        let world = World::real().await;
        trust(&world, "qa", "name_claim=email").await;
        for (email, name) in [
            ("a+b", "qa+a%2Bb"),
            ("a%2Bb", "qa+a%252Bb"),
            ("é* \n", "qa+%C3%A9%2A%20%0A"),
            ("7", "qa+7"),
        ] {
            assert_eq!(
                names(&world, json!({"email": email, "email_verified": true})).await,
                [name]
            );
        }
        for changes in [
            json!({"email": 7, "email_verified": true}),
            json!({"email": "a", "email_verified": false}),
            json!({"email": "a"}),
            json!({"email": "a", "email_verified": true, "sub": null}),
        ] {
            assert!(names(&world, changes).await.is_empty());
        }
    });
}

#[test]
fn a_rule_for_people_takes_no_bare_token_and_no_code_of_another_address() {
    test(async {
        let world = World::real().await;
        trust(
            &world,
            "qa",
            "name_claim=sub&redirect_uris=https://locks.example/ui",
        )
        .await;
        assert!(names(&world, json!({})).await.is_empty());
        // Only with the right address does the server try to reach the provider.
        for (address, status) in [
            ("https://other.example/ui", 401),
            ("https://locks.example/ui", 503),
        ] {
            let fields = json!({"code": "c", "code_verifier": "v", "nonce": "n", "issuer": ISSUER, "client_id": "locks", "redirect_uri": address});
            assert_eq!(login(&world, fields).await.status, status);
        }
    });
}

#[test]
fn a_signed_admin_changes_no_user_key_or_permission() {
    test(async {
        let world = World::real().await;
        add(&world, "ops", "admin").await;
        let rule = trust(&world, "ops", "name_claim=sub").await;
        let key = signed_key(&world, "ops", clock::time_of_day());
        let users = world.get("/v1/users").await.json();
        let stored = users["users"][0]["api_keys"][0]["hash"]
            .as_str()
            .expect("it has one");
        for call in [
            "POST users?user=eve",
            "POST users/ops:key",
            "POST users/eve:allow?right=admin",
            "POST users/ops:disallow?right=admin",
            "DELETE users/ops",
            "POST users/bob:sign-out",
            "PATCH config?rights=off",
            "POST members:invite",
            &format!("PUT api-keys/{stored}"),
            &format!("DELETE api-keys/{stored}"),
            &format!("DELETE trust-rules/{rule}"),
            &format!(
                "POST users/ops/trust-rules?issuer={ISSUER}&audience=a&claims=sub=eve&name_claim=sub"
            ),
        ] {
            let (method, path) = call.split_once(' ').expect("it has both");
            let got = world
                .request(
                    method.parse().expect("it is one"),
                    &format!("/v1/{path}"),
                    &[&key],
                    "",
                )
                .await;
            assert_eq!(got.status, 403, "{call}: {}", got.text);
        }
    });
}

fn warnings_of(answer: &TestResponse) -> String {
    assert_eq!(answer.status, 200, "{}", answer.text);
    answer.json()["warnings"].to_string()
}

#[test]
fn a_quota_applies_to_each_signed_in_name_and_never_to_the_users_of_a_service() {
    test(async {
        let world = World::upgraded().await;
        let service = add(&world, "qa", "read a").await;
        world
            .post_ok("/v1/users/qa:allow?right=lock+*&max_locks=1")
            .await;
        let take = async |lock: &str, headers: &[&str]| {
            let path = format!("/v1/locks/{lock}?ttl=1h");
            world.request(Method::POST, &path, headers, "").await.status
        };
        let delegated = [&*service, "On-Behalf-Of: eve"];
        assert_eq!(take("a", &delegated).await, 403);
        let rule = trust(&world, "qa", "name_claim=sub").await;
        for name in ["ann", "bob"] {
            let answer = login(&world, json!({"id_token": token(&json!({"sub": name}))}))
                .await
                .json();
            let key = format!(
                "Authorization: Bearer {}",
                answer["keys"][0]["api_key"].as_str().expect("it has one")
            );
            assert_eq!(take(name, &[&key]).await, 200);
            assert_eq!(take("second", &[&key]).await, 429);
        }
        world
            .request(Method::DELETE, &format!("/v1/trust-rules/{rule}"), &[], "")
            .await;
        assert_eq!(take("a", &delegated).await, 403);
    });
}

#[test]
fn a_sign_out_needs_the_name_of_one_person() {
    test(async {
        let world = World::real().await;
        trust(&world, "qa", "name_claim=sub").await;
        for (typed, expected) in [
            ("qa", "a user or a pattern"),
            ("qa%2B*", "a user or a pattern"),
            ("q%2Bann", "has no trust rule"),
            ("qa%2Bann%2Btag", r#"["qa+ann%2Btag"]"#),
            ("ann%252Btag", r#"["qa+ann%2Btag"]"#),
            ("ann%252btag", r#"["qa+ann%2Btag"]"#),
            ("50%25", r#"["qa+50%25"]"#),
        ] {
            let answer = world.post(&format!("/v1/users/{typed}:sign-out")).await;
            assert!(answer.text.contains(expected), "{typed}: {}", answer.text);
        }
    });
}

#[test]
fn narrowing_warns_of_what_stays_wider() {
    test(async {
        let world = World::upgraded().await;
        let rule =
            format!("/v1/users/ci/trust-rules?issuer={ISSUER}&audience=locks&name_claim=sub");
        for (request, warning) in [
            (
                format!("{rule}&claims=groups=ci&redirect_uris=https://locks.example/ui"),
                "null",
            ),
            (
                format!("{rule}&claims=groups=ci&ttl=1h"),
                "all people with groups=ci",
            ),
            (
                format!("{rule}&claims=%5B%22groups=ci%22,%22ref=main%22%5D"),
                "all jobs with groups=ci",
            ),
            (format!("{rule}&claims=groups=qa"), "null"),
            (
                "/v1/users/ci:allow?right=lock+a/*&max_locks=5".into(),
                "null",
            ),
            (
                "/v1/users/ci%2B*:allow?right=lock+a/*&max_locks=2".into(),
                "null",
            ),
            (
                "/v1/users/ci:allow?right=lock+a/1&max_locks=4".into(),
                "'lock a/*' of ci in",
            ),
            (
                "/v1/users/ci:allow?right=lock+a/1&max_locks=5".into(),
                "get the quota of the permission 'lock a/*' of ci+*",
            ),
            ("/v1/users/ci:allow?right=lock+b/*".into(), "null"),
            ("/v1/users/ci:disallow?right=lock+b/*".into(), "null"),
            (
                "/v1/users/ci:disallow?right=lock+a/*".into(),
                "'lock a/*' of ci+*",
            ),
        ] {
            let warnings = warnings_of(&world.post(&request).await);
            assert!(warnings.contains(warning), "{request}: {warnings}");
        }
    });
}

#[test]
fn a_new_rule_for_a_shared_issuer_must_name_the_customer() {
    test(async {
        let world = World::real().await;
        for (user, issuer, common, own) in [
            (
                "a",
                "agent.buildkite.com",
                "pipeline_slug",
                "organization_id",
            ),
            (
                "b",
                "app.terraform.io/",
                "terraform_workspace_name",
                "terraform_organization_id",
            ),
        ] {
            let rule = format!(
                "/v1/users/{user}/trust-rules?issuer=https://{issuer}&audience=locks&name_claim=sub"
            );
            let refused = world.post(&format!("{rule}&claims={common}=1")).await;
            refused.assert_problem(400, "bad-value", Some("claims"));
            world.post_ok(&format!("{rule}&claims={own}=1")).await;
        }
    });
}

#[test]
fn a_sign_out_takes_each_form_of_a_name() {
    test(async {
        let world = World::real().await;
        let sign_out = async |name: &str| world.post(&format!("/v1/users/{name}:sign-out")).await;
        assert_eq!(sign_out("ann").await.status, 404);
        for user in ["qa", "ops"] {
            trust(&world, user, "name_claim=sub").await;
        }
        for name in ["qa%2Ba%252Bb", "qa%2Ba%2Bb", "%20a%252Bb%0A"] {
            assert_eq!(
                sign_out(name).await.json()["names"],
                json!(["ops+a%2Bb", "qa+a%2Bb"]),
                "{name}"
            );
        }
        trust(&world, "pods", "name_claim=namespace").await;
        assert!(sign_out("ann").await.str("detail").contains("USER+NAME"));
    });
}
