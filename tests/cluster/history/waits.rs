//! A client whose claims time out or are withdrawn, and what the servers say of them.

use super::*;

/// The lock that the test holds throughout.
pub(super) const GATE: &str = "gate";

/// A wait as its client saw it.
#[derive(Debug)]
pub(super) struct SeenWait {
    /// It began and ended between these times.
    within: [i64; 2],
    outcome: &'static str,
}

/// Waits for the gate until the load stops. Returns the waits by holder.
pub(super) fn run_waiter(servers: &[SocketAddr], load: &Load) -> BTreeMap<String, SeenWait> {
    let mut seen = BTreeMap::new();
    for number in (0..).take_while(|_| !load.stops.load(Relaxed)) {
        let holder = format!("waiter-{number}");
        let key = [("Idempotency-Key", &*holder)];
        let claim = |wait: &str| {
            send(
                servers,
                "POST",
                &format!("/v1/locks/{GATE}?holder={holder}&wait={wait}"),
                &key,
            )
            .json()
        };
        let before = now_ms();
        let outcome = if number % 2 == 0 {
            assert_eq!(claim("50ms")["code"], "wait-timeout");
            "timed_out"
        } else {
            assert!(claim("1h&async=true")["ticket"].is_string());
            send(servers, "POST", "/v1/claims:withdraw", &key);
            "cancelled"
        };
        seen.insert(
            holder,
            SeenWait {
                within: [before, now_ms()],
                outcome,
            },
        );
    }
    seen
}

pub(super) fn assert_waits_at_random_moments(members: &Members, seen: &BTreeMap<String, SeenWait>) {
    let mut listed = BTreeMap::new();
    let mut cursor = Some(String::new());
    while let Some(suffix) = cursor {
        let page = get(members, 4, &format!("/v1/history/waits?limit=7{suffix}"));
        for wait in page["waits"].as_array().expect("a list") {
            let holder = wait["holder"].as_str().expect("a name").to_owned();
            let SeenWait {
                within: [from, to],
                outcome,
            } = seen[&holder];
            let times = millis_of(&wait["began"])..millis_of(&wait["ended"]);
            let is_within =
                from - CLOCK_ERROR_MS <= times.start && times.end <= to + CLOCK_ERROR_MS;
            assert!(
                is_within && wait["outcome"] == outcome,
                "{wait} {:?}",
                seen[&holder]
            );
            assert_eq!(listed.insert(holder, times), None);
        }
        cursor = page["cursor"].as_str().map(|it| format!("&cursor={it}"));
    }
    assert!(
        !seen.is_empty() && listed.keys().eq(seen.keys()),
        "{listed:?}\n{seen:?}"
    );
    let edges = Vec::from_iter(listed.values().flat_map(|it| [it.start, it.end]));
    let mut rng = Rng::new(Seed::new(crate::kill::seed()));
    let mut servers =
        [1, 3, 4].map(|it| Http::connect(members.http(it), PATIENCE).expect("it listens"));
    for number in 0..MOMENTS {
        let moment = edges[rng.below(edges.len() as u64) as usize] - rng.below(20) as i64;
        let at = jiff::Timestamp::from_millisecond(moment).expect("a time");
        let target = format!("/v1/history/waits?lock={GATE}&at={at:.3}&stale=true");
        let answer = servers[number % 3]
            .request("GET", &target, &[], PATIENCE)
            .expect("it answers")
            .json();
        let found = answer["waits"]
            .as_array()
            .expect("a list")
            .iter()
            .map(|it| it["holder"].as_str());
        let expected = listed.iter().filter(|(_, times)| times.contains(&moment));
        assert!(
            found.eq(expected.map(|(holder, _)| Some(holder.as_str()))),
            "{target}: {answer}"
        );
        assert_eq!(answer["complete"], true, "{target}");
    }
}
