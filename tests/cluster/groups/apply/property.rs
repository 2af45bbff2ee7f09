//! Two clusters get random changes over HTTP. The export of one must then make the other equal,
//! wherever `apply` is interrupted.

use super::gate::{Gate, Verdict};
use super::*;
use serde_json::Value;
use std::collections::BTreeSet;
use tenure_core::base::ids::Seed;
use tenure_core::base::rng::Rng;
use tenure_server::client::percent_encode;

const USERS: [&str; 6] = ["ci", "ann.lee", "o'b \"r\"/\\", "web*", "ci+*", "cert:a"];
const LOCKS: [&str; 6] = [
    "phone/1",
    "a//b:c ",
    "{shard=5u8}",
    "a*",
    "倉\u{202e}\u{e0041}'\n\t",
    "..",
];
const LABELS: [&str; 5] = [
    "",
    "os=14",
    "os=14u8",
    "os=15, rate=none",
    r#""a,b"="'\"}""#,
];
const SETTINGS: [&str; 12] = [
    "history_age=90d",
    "history_age=86400001ms",
    "history_size=2000000",
    "history_size=2GiB",
    "leader_location=none",
    "leader_location=",
    "members_min=1",
    "rights=warn",
    "rights=on",
    "tunnel=off",
    "tunnel=on",
    "election_timeout=1500ms",
];

struct Generator {
    rng: Rng,
    key: OfflineKey,
    /// Rises with each key, so that no change shortens one.
    key_days: u64,
}

impl Generator {
    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.rng.below(all.len() as u64) as usize]
    }

    /// Only the source removes or extends keys, since `apply` would not undo that.
    fn request(&mut self, zones: &[&str], is_source: bool) -> String {
        let (zone, user) = (self.pick(zones), percent_encode(self.pick(&USERS)));
        let bound = self.pick(&["none", "70", "1000"]);
        let limit = format!("/v1/zones/{zone}/limits/{}", self.pick(&["a", "a.b"]));
        match self.rng.below(14) {
            0 => format!("PATCH /v1/config?{}", self.pick(&SETTINGS)),
            1 => format!(
                "PUT /v1/zones/{zone}?{}={bound}",
                self.pick(&["locks", "tickets", "sessions", "rate"])
            ),
            2 | 3 => format!(
                "PUT {limit}?max={bound}&group={}",
                self.pick(&["repo", "none", "repo,os=1u8", "repo&per=90s"])
            ),
            4 | 5 => format!(
                "PUT {limit}/overrides/{}?max={bound}&group={}",
                self.pick(&["x", "y"]),
                self.pick(&["repo=web", "user"])
            ),
            6 => format!("DELETE {limit}"),
            7 | 8 => {
                let [lock, labels] = [self.pick(&LOCKS), self.pick(&LABELS)].map(percent_encode);
                format!("POST /v1/zones/{zone}/locks/-:write?name={lock}&labels={labels}")
            }
            9 => format!(
                "POST /v1/users/{user}:allow?right={}",
                self.pick(&["admin", "backup", "read+*&zone=*", "force+a"])
            ),
            10 | 11 => {
                let locks = percent_encode(self.pick(&["*", "a b/*", "{a=1u8, *}", "\"*\""]));
                let quota = self.pick(&["max_locks", "rate"]);
                format!(
                    "POST /v1/users/{user}:allow?right=lock+{locks}&zone={zone}&{quota}={bound}"
                )
            }
            12 if is_source && self.rng.below(2) == 0 => format!("DELETE /v1/users/{user}"),
            _ => self.key_request(is_source),
        }
    }

    fn key_request(&mut self, is_source: bool) -> String {
        self.key_days += 1;
        let number = match is_source {
            true => self.key_days / 10 + self.rng.below(4),
            false => self.rng.next(),
        };
        let user = percent_encode(USERS[(number % 3) as usize]);
        // A whole minute, which is far from where `export` rounds.
        let seconds = self.key_days * 86_400 - tenure_rt::clock::since_1970().as_secs() % 60;
        format!(
            "PUT /v1/api-keys/{}?user={user}&ttl={seconds}s",
            self.key.other_id(number)
        )
    }

    /// Also creates a zone in a random group. Some requests contradict the state, and are refused.
    fn change(&mut self, cluster: &Groups, new_zone: &str, is_source: bool) {
        let group = self.pick(&["home", "perth"]);
        cluster.operate(HOME, &format!("zone {new_zone} group={group}"));
        let mut done = 0;
        while done < 30 {
            let request = self.request(&["default", "shop", new_zone], is_source);
            done += usize::from(cluster.send(HOME, &request, &[]).status < 300);
        }
    }
}

fn rows(cluster: &Groups, path: &str, name: &str) -> Vec<Value> {
    let answer = cluster.send(HOME, &format!("GET /v1/{path}"), &[]);
    answer.json()[name].as_array().expect(&answer.body).clone()
}

/// Each permission with its user, and each key.
fn access(cluster: &Groups) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for user in rows(cluster, "users", "users") {
        let list = |name: &str| user[name].as_array().expect("it is a list").iter();
        let facts = list("rights").chain(list("api_keys").map(|it| &it["id"]));
        all.extend(facts.map(|it| format!("{} {it}", user["user"])));
    }
    all
}

/// What the API shows, so that an omission of `export` does not pass.
fn contents(cluster: &Groups) -> BTreeSet<String> {
    let mut all = rows(cluster, "zones", "zones");
    all.extend(rows(cluster, "all-zones/limits?limit=1000", "limits"));
    all.push(cluster.send(HOME, "GET /v1/config", &[]).json());
    for row in &mut all {
        let own = ["id", "cluster", "change", "hash", "members", "zones"];
        row.as_object_mut()
            .expect("it has fields")
            .retain(|name, _| !own.contains(&&**name));
    }
    let locks = rows(cluster, "all-zones/locks?limit=1000", "locks");
    let labels = locks
        .iter()
        .map(|it| format!("{} {} {}", it["zone"], it["lock"], it["written"]["labels"]));
    all.iter()
        .map(Value::to_string)
        .chain(labels)
        .chain(access(cluster))
        .collect()
}

fn with_token_key_of(other: &Groups) -> Groups {
    let groups = Groups::without_servers(Machines::Loopback(Vec::new()), tenure(), &[]);
    tenure_server::create_private_folder(&groups.data(HOME)).expect("there is room");
    let [from, to] = [other, &groups].map(|it| it.data(HOME).join("token.key"));
    fs::copy(from, to).expect("there is room");
    groups.with_home().with_perth(1)
}

/// A run is interrupted at one of its first `requests_max` requests.
fn check(rounds: u64, requests_max: u64) {
    let seed = crate::kill::seed();
    eprintln!("again with: TENURE_SEED={seed}");
    let source = Groups::start(&[], 1);
    let target = with_token_key_of(&source);
    let gate = Gate::before(&target);
    let mut random = Generator {
        rng: Rng::new(Seed::new(seed)),
        key: source.offline_key("key", "1y"),
        key_days: 0,
    };
    let mut interrupted_changes = 0;
    for round in 0..rounds {
        random.change(&source, &format!("new.{round}"), true);
        random.change(&target, "old", false);
        target.operate(HOME, "zone old state=draining");
        let (before, after, file) = (access(&target), access(&source), source.export());
        let (least, most) = (&before & &after, &before | &after);
        let line = target.apply_line(&file, "--prune --remove-zone old");
        let mut is_done = false;
        while !is_done {
            let fault =
                random.pick(&[Verdict::KillBefore, Verdict::KillAfter, Verdict::LoseAnswer]);
            let mut verdicts = (0..random.rng.below(requests_max))
                .map(|_| Verdict::Pass)
                .chain([fault]);
            let output = gate.run(&target, &line, |is_change| {
                let verdict = verdicts.next().unwrap_or(Verdict::Pass);
                if is_change {
                    let now = access(&target);
                    assert!(least.is_subset(&now) && now.is_subset(&most), "{now:?}");
                    interrupted_changes += u64::from(verdict != Verdict::Pass);
                }
                verdict
            });
            is_done = output.is_some();
        }
        assert_eq!(target.export(), file);
        assert_eq!(contents(&target), contents(&source));
        assert_eq!(
            target.operate(HOME, &line),
            (NO_CHANGES.into(), String::new())
        );
    }
    assert!(interrupted_changes > 0);
}

#[test]
fn an_export_makes_another_cluster_equal() {
    check(2, 60);
}

#[test]
#[ignore = "takes minutes"]
fn many_exports_make_another_cluster_equal() {
    check(40, 40);
}
