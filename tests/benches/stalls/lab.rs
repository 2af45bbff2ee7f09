//! The answer times of a try in one pool, while the phones of another pool report by their labels.

use super::cluster::{Cluster, Server};
use super::connection::TIMEOUT;
use super::probe::LoadEnd;
use super::{Options, Print, millis, verdict};
use std::thread;
use std::time::{Duration, Instant};
use tenure_tests::http::Http;

const RATIO_MAX: f64 = 3.0;
const MODELS: u32 = 25;
const REPORT_INTERVAL: Duration = Duration::from_millis(100);
const TRY_INTERVAL: Duration = Duration::from_millis(2);

/// What the phones do: a name, and the labels of the report with this number.
type Activity = (&'static str, Option<fn(u32) -> String>);

const ACTIVITIES: [Activity; 3] = [
    ("nothing", None),
    ("report their battery", Some(|n| format!("battery={n}"))),
    (
        "change their pool",
        Some(|n| format!("model={}", (n + 1) % MODELS)),
    ),
];

fn post(http: &mut Http, target: &str, expected_status: u16) {
    let answer = http
        .request("POST", target, &[], TIMEOUT)
        .expect("it answers");
    assert_eq!(answer.status, expected_status, "{answer:?}");
}

/// Takes all phones and a staging system, and lets bookings wait for the phones.
fn fill(server: &Server, phones: u32) {
    let mut http = server.connect_http();
    let labels = (0..phones).map(|n| {
        (
            format!("dev/{n}"),
            format!("kind=android,model={}", n % MODELS),
        )
    });
    for (name, labels) in labels.chain([("staging/1".into(), "env=staging".into())]) {
        post(
            &mut http,
            &format!("/v1/locks/{name}:label?set={labels}"),
            200,
        );
        post(&mut http, &format!("/v1/locks/{name}?ttl=1h"), 200);
    }
    for n in 0..phones * 3 / 20 {
        let labels = format!("kind=android+and+model={}", n % MODELS);
        post(
            &mut http,
            &format!("/v1/locks?labels={labels}&any=first&detached=true&owner=job{n}&ttl=1h"),
            202,
        );
    }
}

fn try_until(server: &Server, end: &LoadEnd) -> Vec<Duration> {
    let mut http = server.connect_http();
    let mut times = Vec::new();
    while times.is_empty() || !end.is_reached() {
        let began = Instant::now();
        post(
            &mut http,
            "/v1/locks?labels=env=staging&any=first&ttl=1h",
            423,
        );
        times.push(began.elapsed());
        thread::sleep(TRY_INTERVAL);
    }
    times
}

pub(super) fn run(options: &Options, print: Print<'_>) {
    let cluster = Cluster::start(options.servers.into(), options.pin);
    let leader = cluster.leader();
    let phones = (options.locks / 500).max(MODELS);
    fill(leader, phones);
    let mut reporter = leader.connect_http();
    let mut reports = 0;
    let mut results = ACTIVITIES.map(|_| Vec::new());
    for _ in 0..options.turns {
        for ((_, labels), times) in ACTIVITIES.iter().zip(&mut results) {
            let until = Instant::now() + options.load_time();
            let report = || {
                while Instant::now() < until {
                    if let Some(labels) = labels {
                        reports += 1;
                        post(
                            &mut reporter,
                            &format!(
                                "/v1/locks/dev/{}:label?set={}",
                                reports % phones,
                                labels(reports)
                            ),
                            200,
                        );
                    }
                    thread::sleep(REPORT_INTERVAL);
                }
            };
            let end = &LoadEnd::default();
            thread::scope(|scope| {
                let tries = scope.spawn(|| try_until(leader, end));
                end.after(report);
                times.extend(tries.join().expect("it works"));
            });
        }
    }
    print(format!(
        "Lab: tries for a staging system beside {phones} phones"
    ));
    print(format!(
        "{:<27}{:>9}{:>9}{:>9}{:>7}  goal",
        "ten phones a second", "samples", "p50, ms", "p99, ms", "ratio"
    ));
    let mut alone: Option<f64> = None;
    for ((name, _), mut times) in ACTIVITIES.into_iter().zip(results) {
        times.sort_unstable();
        let samples = times.len();
        let [p50, p99] = [50, 99].map(|p| millis(times[(samples * p).div_ceil(100) - 1]));
        let ratio = alone.map(|alone| p99 / alone);
        let ratio = ratio.map(|ratio| format!("{ratio:>7.1}  {}", verdict(ratio, RATIO_MAX)));
        alone.get_or_insert(p99);
        print(format!(
            "{name:<27}{samples:>9}{p50:>9.2}{p99:>9.2}{}",
            ratio.unwrap_or_default()
        ));
    }
    print(String::new());
}
