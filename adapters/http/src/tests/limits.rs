//! Limits: their routes, and claims for them.

use super::test_server::{TestResponse, World, test};
use http::Method as M;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use tenure_rt::spawn;

const WEB: &str = r#"{"limits":"repo=\"web\"","holder":"ann"}"#;

impl World {
    /// Sends a form, or JSON, as `curl -d` does.
    pub(super) async fn send_body(&self, method: M, address: &str, body: &str) -> TestResponse {
        let form = ["content-type: application/x-www-form-urlencoded"];
        self.request(method, address, &form, body).await
    }

    /// Sends a request with nothing but what the answer with a grant says.
    pub(super) async fn request_with_grant(
        &self,
        method: M,
        grant: &TestResponse,
        verb: &str,
    ) -> TestResponse {
        let address = grant.str("location") + verb;
        let token = format!("lock-token: {}", grant.str("token"));
        self.request(method, &address, &[&token], "").await
    }

    pub(super) async fn put_limit(&self, name: &str, body: &str) -> TestResponse {
        let address = format!("/v1/limits/{name}");
        self.send_body(M::PUT, &address, body).await
    }

    async fn claim(&self, body: &str) -> TestResponse {
        self.send_body(M::POST, "/v1/locks", body).await
    }

    /// One member of each row of a list, over all pages of one row.
    pub(super) async fn paged(&self, address: &str, list: &str, member: &str) -> Value {
        let (mut all, mut cursor) = (Vec::new(), String::new());
        loop {
            let page = self.get(&format!("{address}&limit=1{cursor}")).await.json();
            let rows = page[list].as_array().unwrap_or_else(|| panic!("{page}"));
            all.extend(rows.iter().map(|row| row[member].clone()));
            match page["cursor"].as_str() {
                Some(next) => cursor = format!("&cursor={next}"),
                None => return all.into(),
            }
        }
    }
}

#[test]
fn a_limit_is_added_changed_shown_and_removed() {
    test(async {
        let world = World::real().await;
        assert_eq!(world.claim(WEB).await.status, 200, "no limit applies");
        let new = world.put_limit("per-repo", "group=repo&max=3").await;
        let mut limit = json!({"name": "per-repo", "group": "repo", "max": 3, "used": 0, "waiting": 0, "uncounted": 1});
        assert_eq!((new.status.as_u16(), &new.json()), (201, &limit));
        let changed = world.put_limit("per-repo", "group=repo&max=None").await;
        limit["max"] = Value::Null;
        assert_eq!((changed.status.as_u16(), changed.json()), (200, limit));
        for (name, group) in [("per-repo", "user"), ("again", "repo")] {
            let got = world.put_limit(name, &format!("group={group}&max=1")).await;
            got.assert_problem(409, "limit-conflict", None);
        }

        let web = r#"group=repo="web"&max=0"#;
        let got = world.put_limit("absent/overrides/web", web).await;
        got.assert_problem(404, "no-such-limit", None);
        let got = world.put_limit("per-repo/overrides/web", web).await;
        assert_eq!(
            (got.status.as_u16(), &*got.str("name")),
            (201, "per-repo/web")
        );
        world.claim(WEB).await.assert_problem(423, "limited", None);
        let view = world.get("/v1/limits/per-repo").await.json();
        assert_eq!(view["overrides"][0]["group"], r#"repo="web""#, "{view}");

        let removed = world.send_body(M::DELETE, "/v1/limits/per-repo", "").await;
        assert_eq!(removed.json(), json!({"name": "per-repo", "overrides": 1}));
        let gone = world.get("/v1/limits/per-repo/overrides/web").await;
        gone.assert_problem(404, "no-such-limit", None);
    });
}

#[test]
fn a_full_limit_names_itself_and_its_holders_until_they_release() {
    test(async {
        let world = World::real().await;
        world.put_limit("per-repo", "group=repo&max=3").await;
        let held = world
            .claim(r#"limits=repo="web", user="ann"&permits=2&holder=ann"#)
            .await;
        let refused = world.claim(r#"limits=repo="web"&permits=2"#).await;
        refused.assert_problem(423, "limited", None);
        let full = json!({"name": "per-repo", "values": r#"{repo="web"}"#, "max": 3, "used": 2});
        assert_eq!(refused.json()["limit"], full);
        assert_eq!(refused.json()["holders"][0]["holder"], "ann");
        let counted = world.metric(r#"tenure_refusals_total{code="limited"}"#);
        assert!(counted.await == 1.0);
        let late = world
            .claim(r#"limits=repo="web"&permits=2&wait=20ms"#)
            .await;
        late.assert_problem(423, "wait-timeout", None);

        assert_eq!(
            world.request_with_grant(M::PATCH, &held, "").await.status,
            200
        );
        assert_eq!(
            world.request_with_grant(M::DELETE, &held, "").await.json()["already"],
            false
        );
        assert_eq!(
            world.claim(r#"limits=repo="web"&permits=3"#).await.status,
            200
        );
    });
}

#[test]
fn locks_and_limits_are_granted_together_in_their_zone() {
    test(async {
        let world = World::real().await;
        world.send_body(M::PUT, "/v1/zones/ci", "").await;
        let limit = "/v1/zones/ci/limits/per-repo";
        world.send_body(M::PUT, limit, "group=repo&max=1").await;
        assert_eq!(world.get("/v1/limits").await.json(), json!({"limits": []}));
        let take = async |lock: &str| {
            let body = r#"limits=repo="a/../b:c?d#e%25"&permits=2&capacity=5"#;
            let address = format!("/v1/zones/ci/locks/{lock}");
            world.send_body(M::POST, &address, body).await
        };
        let held = take("a").await;
        take("b").await.assert_problem(423, "limited", None);
        let lock = world.get("/v1/zones/ci/locks/a").await.json();
        assert_eq!(lock["holders"][0]["permits"], 2, "{lock}");
        assert_eq!(world.get(limit).await.json()["used"], 1);
        assert_eq!(
            world.request_with_grant(M::PATCH, &held, "").await.status,
            200
        );
        assert_eq!(
            world.request_with_grant(M::DELETE, &held, "").await.json()["already"],
            false
        );
        assert_eq!(take("b").await.status, 200);
    });
}

#[test]
fn an_explanation_tells_which_limits_count_and_their_room() {
    test(async {
        let world = World::real().await;
        world.put_limit("per-repo", "group=repo&max=1").await;
        world.put_limit("per-user", "group=user&max=1").await;
        let web = r#"group=repo="web"&max=5"#;
        world.put_limit("per-repo/overrides/web", web).await;
        let fence = world.claim(WEB).await.json()["fence"].clone();
        let ann = json!({"holder": "ann", "mode": "permits", "permits": 1, "capacity": 5, "fence": fence});
        let limits = json!([
            {"name": "per-repo", "group": "repo", "max": 1, "used": 0, "waiting": 0, "replaced_by": ["per-repo/web"]},
            {"name": "per-repo/web", "group": r#"repo="web""#, "max": 5, "used": 1, "waiting": 0, "room": 4, "holders": [ann]},
        ]);
        let got = world
            .send_body(M::POST, "/v1/locks?explain=true", WEB)
            .await;
        assert_eq!(got.json(), json!({"would": "get", "limits": limits}));
        let typed = r#"{"pairs":{"repo":{"type":"string","value":"web"}},"sort":null}"#;
        for body in [r#"pairs=repo="web""#, typed] {
            let got = world.send_body(M::GET, "/v1/limits", body).await;
            assert_eq!(got.json(), json!({"limits": limits}));
        }
        let new = world.put_limit("new?explain=true", "group=x&max=1").await;
        assert_eq!(new.json(), json!({"would": "do"}));
        assert_eq!(world.get("/v1/limits/new").await.status, 404);
    });
}

#[test]
fn limits_are_selected_sorted_and_paged() {
    test(async {
        let world = World::real().await;
        for (name, group) in [("b", "n=1u8"), ("a", "repo"), ("a/overrides/x", "n=2u8")] {
            world.put_limit(name, &format!("group={group}&max=1")).await;
        }
        for (query, names) in [
            ("stale=true", json!(["a", "a/x", "b"])),
            ("selector=n=any&sort=n", json!(["b", "a/x"])),
            ("selector=_limit=%22b%22", json!(["b"])),
        ] {
            let address = format!("/v1/limits?{query}");
            assert_eq!(world.paged(&address, "limits", "name").await, names);
        }
    });
}

#[test]
fn every_form_of_a_group_means_the_same() {
    test(async {
        let world = World::real().await;
        for group in [
            r#"" { user , n = 5u8 }\n""#,
            r#"{"user":null,"n":{"type":"u8","value":5}}"#,
            r#"{"user":{"Type":1024},"n":{"Type":1,"Data":5}}"#,
            r#"{"user":{"Type":1024,"Data":null},"n":{"Type":1,"Data":5}}"#,
        ] {
            let body = format!(r#"{{"group":{group},"Limit":-1}}"#);
            let got = world.put_limit("one", &body).await;
            assert_eq!(got.str("group"), "n=5u8, user");
            assert_eq!(got.json()["max"], Value::Null);
        }
    });
}

#[test]
fn a_slip_about_limits_is_named() {
    test(async {
        let world = World::real().await;
        for (name, body, code, field) in [
            ("a", "group=repo", "missing", "max"),
            ("a", "max=1", "missing", "group"),
            ("a", "group=repo&max=-1", "bad-value", "max"),
            ("a", "group=repo&max=1073741825", "bad-value", "max"),
            ("a", "group=repo=&max=1", "bad-value", "group"),
            ("a", r#"{"group":[1],"max":1}"#, "bad-value", "group"),
            ("a", r#"{"group":[],"max":1}"#, "bad-value", "group"),
            (
                "a",
                r#"{"group":{"n":[5]},"max":1}"#,
                "bad-value",
                "group.n",
            ),
            ("a", r#"{"Name":"b"}"#, "bad-value", "Name"),
            ("a", r#"{"Selection":{"a":1}}"#, "bad-value", "Selection"),
            ("a%2Fb", "group=repo&max=1", "bad-value", "name"),
            ("a/overrides/-", "group=repo&max=1", "bad-value", "override"),
        ] {
            let got = world.put_limit(name, body).await;
            got.assert_problem(400, code, Some(field));
        }
        for (body, field) in [
            ("limits=repo", "limits"),
            ("limits=_limits=2u32", "limits"),
            (r#"{"limits":{"repo":null}}"#, "limits.repo"),
            (r#"{"limits":{"n":{"Type":1024}}}"#, "limits.n"),
            (r#"{"limits":{"n":{"Type":0,"Data":1}}}"#, "limits.n"),
            (r#"{"limits":{"n":{"DataType":3,"Value":"x"}}}"#, "limits.n"),
            ("limits=n=1u8&permits=0", "permits"),
            ("limits=n=1u8&mode=shared", "mode"),
            ("limits=n=1u8&permits=1&capacity=2", "capacity"),
            ("limits=n=1u8&any=first&prefix=a", "any"),
        ] {
            world
                .claim(body)
                .await
                .assert_problem(400, "bad-value", Some(field));
        }
        let on_a_lock = world.send_body(M::POST, "/v1/locks/a", CHECKS[2].0).await;
        on_a_lock.assert_problem(400, "unknown-field", Some("KeyValues"));
        for (query, field) in [("pairs=n=1u8&limit=1", "pairs"), ("sort=waiting()", "sort")] {
            let got = world.get(&format!("/v1/limits?{query}")).await;
            got.assert_problem(400, "bad-value", Some(field));
        }
        for address in ["a/overrides/", "a/b/c", "a/overrides/b/c"] {
            assert_eq!(world.put_limit(address, "").await.status, 404, "{address}");
        }
    });
}

#[test]
fn an_override_that_may_have_a_mistyped_name_earns_a_warning() {
    test(async {
        let world = World::real().await;
        world.put_limit("a", "group=repo&max=3").await;
        for (name, group, is_doubtful) in [
            ("typo", "rpeo=web", true),
            ("web", "repo=web", false),
            ("main", "repo=web,branch=main", false),
            ("nightly", "nightly", false),
        ] {
            let (name, body) = (
                format!("a/overrides/{name}"),
                format!("group={group}&max=0"),
            );
            let got = world.put_limit(&name, &body).await;
            let has_warning = got.text.contains("is not in the limit's group {repo}");
            assert_eq!((got.status.as_u16(), has_warning), (201, is_doubtful));
        }
    });
}

#[test]
fn a_claim_to_which_no_limit_applies_is_told_only_that() {
    test(async {
        let world = World::real().await;
        let got = world.post("/v1/locks/x?limits=rpo=web").await;
        let warning = r#"no limit applies to {rpo="web"}: compare the pairs with GET /v1/limits"#;
        assert_eq!(got.json()["warnings"], json!([warning]));
    });
}

/// The rules of Willow's example, each with its maximum.
const RULES: [(&str, &str, u32); 2] = [
    (
        "rule1",
        r#"{"Name": "rule1", "GroupBy": ["key1", "key2"], "Seletion": {}, "Limit": 3}"#,
        3,
    ),
    (
        "rule2",
        r#"{"Name": "rule2", "GroupBy": ["other key"], "Seletion": {}, "Limit": 1}"#,
        1,
    ),
];
/// Its rule checks, each with the rules that apply.
const CHECKS: [(&str, &[usize]); 3] = [
    (
        r#"{"KeyValues": {"key1": {"DataType": 12, "Value": "string1"}, "key2": {"DataType": 12, "Value": "string2"},
            "other key": {"DataType": 12, "Value": "string3"}}}"#,
        &[0, 1],
    ),
    (
        r#"{"KeyValues": {"key1": {"DataType": 12, "Value": "string1"}, "key2": {"DataType": 12, "Value": "string2"}}}"#,
        &[0],
    ),
    (
        r#"{"KeyValues": {"other key": {"DataType": 12, "Value": "string3"}}}"#,
        &[1],
    ),
];

async fn world_with_limits() -> World {
    let world = World::real().await;
    for (name, rule, _) in RULES {
        assert_eq!(world.put_limit(name, rule).await.status, 201);
    }
    world
}

#[test]
fn a_rule_check_passes_all_of_its_rules_or_counts_for_none() {
    test(async {
        let world = world_with_limits().await;
        for (check, stopped_by) in [
            (2, None),
            (0, Some("rule2")),
            (1, None),
            (1, None),
            (1, None),
            (1, Some("rule1")),
        ] {
            let got = world
                .claim(&format!(r#"{{"limits": {}}}"#, CHECKS[check].0))
                .await;
            assert_eq!(
                got.json()["limit"]["name"].as_str(),
                stopped_by,
                "{}",
                got.text
            );
            assert_eq!(got.status == 200, stopped_by.is_none(), "{}", got.text);
        }
    });
}

#[test]
fn parallel_rule_checks_exceed_no_rule_and_lose_no_permit() {
    test(async {
        let world = Arc::new(world_with_limits().await);
        let running = Arc::new([AtomicU32::new(0), AtomicU32::new(0)]);
        let clients = CHECKS.iter().cycle().take(12).map(|&(check, rules)| {
            let (world, running) = (Arc::clone(&world), Arc::clone(&running));
            spawn(async move {
                let claim = format!(r#"{{"limits": {check}, "wait": "60s"}}"#);
                for _ in 0..20 {
                    let held = world.claim(&claim).await;
                    assert_eq!(held.status, 200, "{}", held.text);
                    for &rule in rules {
                        assert!(running[rule].fetch_add(1, Ordering::SeqCst) < RULES[rule].2);
                    }
                    assert_eq!(
                        world.request_with_grant(M::PATCH, &held, "").await.status,
                        200
                    );
                    for &rule in rules {
                        running[rule].fetch_sub(1, Ordering::SeqCst);
                    }
                    assert_eq!(
                        world.request_with_grant(M::DELETE, &held, "").await.status,
                        200
                    );
                }
            })
        });
        for client in clients.collect::<Vec<_>>() {
            client.await.expect("no rule is exceeded");
        }
        let used = world.paged("/v1/limits?", "limits", "used").await;
        assert_eq!(used, json!([0, 0]));
    });
}

#[test]
fn the_overrides_of_a_limit_are_listed_without_it() {
    test(async {
        let world = World::real().await;
        for (name, group) in [
            ("a", "repo"),
            ("a/overrides/web", "repo=web"),
            ("a/overrides/api", "repo=api"),
            ("a-b", "user"),
            ("a-b/overrides/ann", "user=ann"),
            ("b", "kind"),
        ] {
            let put = world.put_limit(name, &format!("group={group}&max=3")).await;
            assert_eq!(put.status, 201, "{}", put.text);
        }
        let names = world.paged("/v1/limits/a/overrides?", "overrides", "name");
        assert_eq!(names.await, json!(["a/api", "a/web"]));
        let none = world.get("/v1/limits/b/overrides").await;
        assert_eq!(none.json(), json!({"overrides": []}));
        let absent = world.get("/v1/limits/c/overrides").await;
        absent.assert_problem(404, "no-such-limit", None);
    });
}

#[test]
fn with_overlap_a_rule_check_locks_its_pairs_without_a_rule() {
    test(async {
        let world = World::real().await;
        let first = async |at: usize| {
            world
                .claim(&CHECKS[at].0.replacen('{', r#"{"overlap":true,"#, 1))
                .await
        };
        let last = async |at: usize| {
            let open = CHECKS[at].0.strip_suffix('}').expect("it is an object");
            world.claim(&format!(r#"{open},"overlap":true}}"#)).await
        };
        let all = first(0).await;
        first(1).await.assert_problem(423, "held", None);
        last(2).await.assert_problem(423, "held", None);
        let lock = crate::client::percent_encode(&all.str("lock"));
        let release = format!("/v1/locks/{lock}?token={}", all.str("token"));
        assert_eq!(world.send_body(M::DELETE, &release, "").await.status, 200);
        assert_eq!([last(1).await.status, first(2).await.status], [200; 2]);
        last(0).await.assert_problem(423, "held", None);
        let beside = "/v1/locks?overlap=true&key_values=a=b";
        let limited = world.send_body(M::POST, beside, CHECKS[0].0).await;
        assert!(
            limited.text.contains("no limit applies"),
            "{}",
            limited.text
        );
    });
}

#[test]
fn a_claim_can_require_limits() {
    test(async {
        let world = World::real().await;
        world.put_limit("a", "group=repo&max=3").await;
        world
            .claim("limits=rpeo=web&require_limit=a")
            .await
            .assert_problem(404, "no-such-limit", None);
        assert_eq!(
            world
                .claim("limits=repo=web&require_limit=a,+a")
                .await
                .status,
            200
        );
        for body in [
            "limits=repo=web&require_limit=",
            "key_values=a=b&require_limit=a",
        ] {
            assert_eq!(world.claim(body).await.status, 400, "{body}");
        }
    });
}

#[test]
fn a_full_limit_names_only_the_holders_that_the_user_may_read() {
    test(async {
        let world = World::real().await;
        world.put_limit("a", "group=kind&max=2").await;
        world
            .claim("limits=kind=ci,repo=web&holder=colleague&owner=our-team")
            .await;
        world
            .claim("limits=kind=ci,repo=db&holder=stranger&owner=strangers")
            .await;
        let key = super::users::add(&world, "ann", "lock %7Brepo=web,*%7D").await;
        for options in ["", "&wait=10ms", "&explain=true"] {
            let address = format!("/v1/locks?limits=kind=ci,repo=web{options}");
            let text = world.request(M::POST, &address, &[&key], "").await.text;
            assert!(
                text.contains("colleague") && !text.contains("stranger"),
                "{options}: {text}"
            );
            assert!(
                options.contains("explain") || text.contains("our-team"),
                "{text}"
            );
            assert!(world.post(&address).await.text.contains("stranger"));
        }
    });
}
