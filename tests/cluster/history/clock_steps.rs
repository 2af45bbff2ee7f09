//! A client records its claims while the servers' clocks are set and their leader is killed.

use super::*;
use std::ops::Range;

const ROUNDS: usize = 24;
const WAIT_MS: i64 = 400;
/// Before each of these rounds, the clocks are set to the true time plus so many milliseconds. The first
/// step repeats times, and the last one slows the recorded time down.
const SHIFTS: [(usize, i64); 3] = [(3, -120_000), (6, 3_600_000), (16, 3_599_400)];
const KILL_ROUND: usize = 10;

/// A grant or a wait, by the true time.
#[derive(Debug)]
struct SeenClaim {
    holder: String,
    surely: Range<i64>,
    possibly: Range<i64>,
}

#[derive(Default)]
struct Recording {
    grants: Vec<SeenClaim>,
    waits: Vec<SeenClaim>,
    /// The shift of the clocks from each true time on.
    shifts: BTreeMap<i64, i64>,
}

fn start_member(members: &mut Members, member: usize) {
    let mut command = members.command(member);
    command.env("LD_PRELOAD", members.path().join("shifted_clock.so"));
    command.env("CLOCK_SHIFT", members.path().join("shift"));
    members.start_with(member, &mut command);
}

impl Recording {
    fn shift_clocks(&mut self, members: &Members, shift_ms: i64) {
        let next = members.path().join("shift.next");
        std::os::unix::fs::symlink(shift_ms.to_string(), &next).expect("there is room");
        fs::rename(next, members.path().join("shift")).expect("it exists");
        self.shifts.insert(now_ms(), shift_ms);
    }

    /// Holds a lock while a second claim waits for it in vain.
    fn run_round(&mut self, servers: &[SocketAddr], holder: &str) {
        let claim = |key: &str, fields: &str| {
            let target = format!("/v1/locks/{}?holder={holder}&{fields}", waits::GATE);
            let key = format!("{key}-{holder}");
            send(servers, "POST", &target, &[("Idempotency-Key", &key)]).json()
        };
        let asked = now_ms();
        let grant = claim("grant", "ttl=1h");
        let granted = now_ms();
        let wait = format!("wait={WAIT_MS}ms");
        assert!(claim("wait", &format!("{wait}&async=true"))["ticket"].is_string());
        let queued = now_ms();
        assert_eq!(claim("wait", &wait)["code"], "wait-timeout");
        let refused = now_ms();
        let token = [("Lock-Token", grant["token"].as_str().expect("a grant"))];
        let lock = format!("/v1/locks/{}", waits::GATE);
        send(servers, "DELETE", &lock, &token);
        self.grants.push(SeenClaim {
            holder: holder.into(),
            surely: granted + CLOCK_ERROR_MS..refused - CLOCK_ERROR_MS,
            possibly: asked - CLOCK_ERROR_MS..now_ms() + CLOCK_ERROR_MS,
        });
        self.waits.push(SeenClaim {
            holder: holder.into(),
            surely: queued + CLOCK_ERROR_MS..granted + WAIT_MS - CLOCK_ERROR_MS,
            possibly: granted - CLOCK_ERROR_MS..refused + CLOCK_ERROR_MS,
        });
    }

    /// What the servers' clocks showed at a true time.
    fn shown_time(&self, moment: i64) -> jiff::Timestamp {
        let shift = self.shifts.range(..=moment).next_back();
        jiff::Timestamp::from_millisecond(moment + shift.map_or(0, |(_, ms)| *ms)).expect("a time")
    }
}

fn assert_agrees(found: &Value, seen: &[SeenClaim], moment: i64) {
    let rows = found.as_array().expect("a list");
    for claim in seen {
        let is_listed = rows.iter().any(|it| it["holder"] == claim.holder);
        let is_right = match is_listed {
            true => claim.possibly.contains(&moment),
            false => !claim.surely.contains(&moment),
        };
        assert!(is_right, "{moment}: {claim:?} {found}");
    }
}

#[test]
fn an_answer_agrees_with_the_client_or_is_not_complete() {
    let mut members = Members::new(3);
    crate::preload::compile("shifted_clock.c", &members.path().join("shifted_clock.so"));
    for member in 1..=3 {
        start_member(&mut members, member);
    }
    let servers = [1, 2, 3].map(|it| members.http(it));
    let mut recording = Recording::default();
    for round in 0..ROUNDS {
        if let Some((_, shift_ms)) = SHIFTS.iter().find(|it| it.0 == round) {
            recording.shift_clocks(&members, *shift_ms);
        }
        if round == KILL_ROUND {
            let leader = members.leader(PATIENCE);
            members.kill(leader);
            start_member(&mut members, leader);
        }
        recording.run_round(&servers, &format!("client-{round}"));
    }

    let start = recording.grants[0].surely.start;
    let length = (now_ms() - start) as u64;
    let mut rng = Rng::new(Seed::new(crate::kill::seed()));
    let mut connections = servers.map(|it| Http::connect(it, PATIENCE).expect("it listens"));
    let mut complete = 0;
    for number in 0..MOMENTS {
        let moment = start + rng.below(length) as i64;
        let at = recording.shown_time(moment);
        for (list, seen) in [("grants", &recording.grants), ("waits", &recording.waits)] {
            let target = format!("/v1/history/{list}?lock={}&at={at:.3}", waits::GATE);
            let answer = connections[number % 3].request("GET", &target, &[], PATIENCE);
            let answer = answer.expect("it answers").json();
            if answer["complete"].as_bool().expect("it says so") {
                assert_agrees(&answer[list], seen, moment);
                complete += 1;
            }
        }
    }
    assert!(complete > MOMENTS / 10, "only {complete} are complete");
}
