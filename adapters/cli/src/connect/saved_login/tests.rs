//! Which addresses a refresh replaces.

use super::*;
use serde_json::json;

fn words(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

/// Members at these hosts, as a client that is connected to `endpoint` learns them.
fn members(hosts: &str, endpoint: &str) -> Members {
    let at = |port| Vec::from_iter(words(hosts).iter().map(|host| format!("{host}:{port}")));
    let id = [0_u8; 16];
    let members =
        json!({ "cluster": id, "group": id, "native": at(2), "http": at(1), "endpoint": endpoint });
    serde_json::from_value(members).expect("it has all fields")
}

/// A login at the balancer `lb`, with the members at these hosts.
fn login(hosts: &str) -> SavedLogin {
    let own = members(hosts, "");
    let native = LoginAddresses {
        entry_points: words("lb:2"),
        servers: own.native,
    };
    let http = LoginAddresses {
        entry_points: words("lb:1"),
        servers: own.http,
    };
    let text = SavedLogin::new("key", native, &http, true).to_text();
    SavedLogin::parse(&text).expect("it reads what it writes")
}

#[test]
fn a_balancer_stays_and_a_former_member_goes_once_another_address_has_worked() {
    let first = login("a b").with_members(&members("c", "a:2"));
    assert_eq!(first.endpoints, ["lb:2", "c:2", "a:2"]);
    assert_eq!(first.urls, ["https://lb:1", "https://c:1"]);
    assert_eq!(first.with_members(&members("c", "c:2")), login("c"));
}

#[test]
fn members_that_the_login_did_not_reach_are_not_added() {
    assert_eq!(login("").with_members(&members("a", "lb:2")), login(""));
}

#[test]
fn a_released_login_keeps_its_balancer() {
    let released = ReleasedLogin {
        api_key: "key".into(),
        endpoints: words("lb:2 a:2 b:2"),
        urls: words("lb:1"),
        uses_tls: Some(true),
    };
    let refreshed = released
        .convert(Path::new(""))
        .with_members(&members("a c", "a:2"));
    assert_eq!(refreshed, login("a c"));
}

#[test]
fn only_a_file_that_tenure_has_written_for_this_cluster_is_changed() {
    let folder = tempfile::tempdir().expect("there is room");
    let file = folder.path().join("client.toml");
    let text = login("a").to_text();
    let other_cluster = "1".repeat(32).parse().ok();
    for (text, authority, is_changed) in [
        (text.replace(HEADER, ""), None, false),
        (text.clone(), other_cluster, false),
        (text, None, true),
    ] {
        fs::write(&file, &text).expect("there is room");
        refresh(&file, authority, &members("b", "lb:2")).expect("there is room");
        let after = fs::read_to_string(&file).expect("it is there");
        assert_eq!(after != text, is_changed, "{text}");
    }
}

#[test]
fn a_login_without_tls_gets_no_plain_url_of_another_machine() {
    let text = login("127.0.0.1").to_text().replace("https:", "http:");
    let plain = SavedLogin::parse(&text).expect("it is a login");
    let refreshed = plain.with_members(&members("127.0.0.2 10.0.0.1", "lb:2"));
    let own = ["http://127.0.0.2:1", "https://10.0.0.1:1"];
    assert_eq!(refreshed.urls[1..], own);
}

#[test]
fn a_new_login_with_another_authority_keeps_the_zone_only_at_a_known_address() {
    let folder = tempfile::tempdir().expect("there is room");
    let file = folder.path().join("client.toml");
    let key = format!("tnr_0_{}", "1".repeat(32));
    for (address, is_kept) in [("a:2", true), ("other:2", false)] {
        let earlier = format!("endpoints = '{address}'\napi_key = '{key}'\nzone = 'prod'");
        fs::write(&file, earlier).expect("there is room");
        let mut new = login("a");
        new.keep_settings_of(&file);
        assert_eq!(new.others.contains_key("zone"), is_kept);
    }
}
