//! What the groups find out about each other: wrong addresses, missing changes, and their own end.

use super::*;
use tenure_tests::network::in_network_namespace;

/// The exit code of a server that must not start with its data.
const SUPERSEDED: i32 = 78;

impl Groups {
    fn assert_superseded(&mut self, server: usize) {
        let status = self.servers[server].wait_for_exit(PATIENCE);
        assert_eq!(status.code(), Some(SUPERSEDED));
        assert!(self.data(server).join("superseded").exists());
    }

    /// The server must deny neither the API key nor the zone `ci`, of which it cannot know.
    pub(super) fn assert_waits_for_first_copy(&self, server: usize, api_key: &str) {
        let bearer = format!("Bearer {api_key}");
        let with_key = [("Authorization", bearer.as_str())];
        for (request, headers) in [
            ("GET /readyz", &[][..]),
            ("GET /v1/zones/ci/locks/a", &[]),
            ("GET /v1/zones/ci/locks/a", &with_key),
            ("GET /v1/config?stale=true", &with_key),
        ] {
            let answer = self.send(server, request, headers);
            assert_eq!(answer.status, 503, "{request}: {answer:?}");
            assert!(answer.body.contains("waits for the users"), "{answer:?}");
        }
    }

    /// Starts a move of `shop` to a new group of two, and holds it in its pause. Returns the command, and
    /// the founder that is stopped.
    pub(super) fn pause_move_to(&mut self, name: &str, source: usize) -> (Process, usize) {
        let first = self.add_group(name, 2).start;
        let seen = self.servers[source].line_count();
        self.servers[first + 1].signal(Signal::STOP);
        let words = format!("group move shop --to {name} --max-pause 10m");
        let mut command = self.command(tenure(), HOME, &words);
        let mover = Process::start(command.env("TENURE_ROOT", self.data(HOME)));
        // The pause begins when both have been ready, and lasts until both have their copies.
        let wait_for = |step: &str| {
            let has_step = |line: &str| line.contains(step).then_some(());
            self.servers[source].wait_for_line_after(seen, PATIENCE, step, has_step);
        };
        wait_for("is ready");
        self.servers[first].signal(Signal::STOP);
        self.servers[first + 1].signal(Signal::CONT);
        wait_for("has its copy");
        (mover, first)
    }
}

#[test]
fn a_forgotten_group_stops_when_it_reaches_home_and_at_each_start() {
    let mut groups = Groups::start(&[], 2);
    groups.servers[1].signal(Signal::STOP);
    groups.servers[2].kill();
    groups.operate(HOME, "group forget perth");
    groups.servers[1].signal(Signal::CONT);
    groups.assert_superseded(1);
    groups.restart(2);
    groups.assert_superseded(2);
    let has_run = |server: usize| groups.servers[server].output().contains("stopped, because");
    assert!(has_run(1) && !has_run(2), "the second refuses to start");
    groups.servers[HOME].kill();
    groups.restart(1);
    groups.assert_superseded(1);
}

#[test]
fn an_old_home_stops_when_it_reaches_a_group_that_follows_the_restored_one() {
    let mut groups = Groups::start(&[], 1);
    let backup = groups.save_backup(HOME);
    groups.servers[HOME].kill();
    let join = format!("--join {}", groups.http(1));
    groups.servers.push(groups.restore(2, &backup, &join));
    groups.wait_until_ready(2);
    groups.operate(2, "zone after locks=1");
    groups.restart(HOME);
    groups.assert_superseded(HOME);
    groups.operate(2, "acquire a --zone shop");
}

#[test]
fn a_move_to_a_server_that_cannot_be_reached_is_refused() {
    let mut groups = Groups::home_only(&[]);
    groups.operate(HOME, "zone shop locks=1000");
    let lost = groups.add_group("perth", 2).start;
    groups.servers[lost].kill();
    let refusal = text(
        &groups
            .try_operate(HOME, "group move shop --to perth")
            .stderr,
    );
    let expected = format!(
        "can't reach a server of group perth ({}:",
        groups.http(lost).ip()
    );
    assert!(refusal.contains(&expected), "{refusal}");
    assert_eq!(groups.state_of("perth"), "waiting");
}

#[test]
fn a_move_is_cancelled_in_its_pause_at_home_and_at_another_source() {
    let mut groups = Groups::home_only(&[]);
    groups.operate(HOME, "zone shop locks=1000");
    groups.operate(HOME, "acquire a --zone shop --ttl 1h");
    let mut source = HOME;
    for name in ["perth", "oslo"] {
        let (mut mover, stopped) = groups.pause_move_to(name, source);
        let cancelled = groups.operate(source, "group move --cancel").0;
        assert!(
            cancelled.contains("an operator has cancelled it"),
            "{cancelled}"
        );
        assert_eq!(mover.wait_for_exit(PATIENCE).code(), Some(1));
        assert_eq!(groups.lock_names("shop"), ["a"]);
        groups.servers[stopped].signal(Signal::CONT);
        groups.move_zones("shop", name);
        source = stopped;
    }
    let refusal = text(&groups.try_operate(HOME, "group move --cancel").stderr);
    assert!(refusal.contains("no move is running"), "{refusal}");
}

#[test]
fn the_source_cancels_a_move_without_home() {
    let mut groups = Groups::start(&[], 1);
    let _paused = groups.pause_move_to("oslo", 1);
    groups.servers[HOME].kill();
    assert_eq!(groups.operate(1, "group move --cancel").1, "");
    groups.operate(1, "acquire a --zone shop");
}

#[test]
fn a_user_who_is_removed_during_a_move_is_warned_of() {
    let mut groups = Groups::home_only(&["--require-keys"]);
    groups.operate(HOME, "zone shop locks=1000");
    groups.operate(HOME, "user add leaver --admin");
    let (_mover, _) = groups.pause_move_to("perth", HOME);
    let warning = groups.operate(HOME, "user rm leaver").1;
    assert!(
        warning.contains("group perth lacks this change"),
        "{warning}"
    );
}

#[test]
fn another_server_offers_the_zones_if_the_first_one_is_lost() {
    let mut groups = Groups::home_only(&[]);
    groups.add_two_home_servers();
    groups.operate(HOME, "zone shop locks=1000");
    groups.operate(HOME, "acquire a --zone shop --ttl 1h");
    let (_mover, stopped) = groups.pause_move_to("perth", HOME);
    // A server keeps its offer only in memory.
    for server in 0..3 {
        groups.restart(server);
        groups.wait_until_ready(server);
    }
    groups.servers[stopped].signal(Signal::CONT);
    wait_until("the move is committed", || {
        groups.state_of("perth") == "started"
    });
    assert_eq!(groups.lock_names("shop"), ["a"]);
}

#[test]
fn a_lag_is_shown_at_both_ends_until_the_link_is_back() {
    let name = "groups::links::a_lag_is_shown_at_both_ends_until_the_link_is_back";
    in_network_namespace(name, || {
        let groups = Groups::home_on(Machines::plain(), tenure(), &[]).with_perth(1);
        let network = groups.machines.network();
        let metric = |server| {
            let metrics = groups.send(server, "GET /metrics", &[]).body;
            let lag = metrics
                .lines()
                .find_map(|it| it.strip_prefix("tenure_group_lag_seconds{group=\"perth\"} "));
            lag.expect("it is there").parse::<f64>().expect("a number")
        };
        network.separate(machines::namespace_of(HOME), machines::namespace_of(1));
        let warning = groups.operate(HOME, "zone late locks=1").1;
        assert!(
            warning.contains("group perth lacks this change"),
            "{warning}"
        );
        // The lag counts from the change. The command has waited 5 s for an answer, or only 3 s for a
        // new connection if the open one was in use.
        assert!(metric(HOME) >= 2.0);
        let lag = "lacked a change of users or zones for";
        wait_until("the list warns", || {
            groups.operate(HOME, "group ls").1.contains(lag)
        });
        let report = text(&groups.try_operate(HOME, "doctor").stdout);
        assert!(report.contains(lag), "{report}");
        wait_until("perth knows that it is cut off", || metric(1) >= 5.0);

        network.reconnect(machines::namespace_of(HOME));
        network.reconnect(machines::namespace_of(1));
        wait_until("perth has the change", || {
            groups
                .send(1, "GET /v1/config", &[])
                .body
                .contains("\"late\"")
        });
    });
}

#[test]
fn limits_and_queues_are_listed_across_groups() {
    let groups = Groups::start(&[], 1);
    for zone in ["default", "shop"] {
        for name in ["b", "a", zone] {
            groups.operate(
                HOME,
                &format!("limit add {name} --group {name} --max 2 --zone {zone}"),
            );
            groups.operate(HOME, &format!("push {name} --zone {zone}"));
        }
    }
    let expected = [
        "default a",
        "shop a",
        "default b",
        "shop b",
        "default default",
        "shop shop",
    ];
    for (command, list, field) in [("limit ls", "limits", "name"), ("items", "queues", "queue")] {
        let table = groups.operate(1, &format!("{command} --zone *")).0;
        let start = |row: &str| Vec::from_iter(row.split_whitespace().take(2)).join(" ");
        assert_eq!(Vec::from_iter(table.lines().skip(1).map(start)), expected);
        let mut paged = Vec::new();
        let mut cursor = Some(String::new());
        while let Some(suffix) = cursor {
            let page = groups
                .send(
                    HOME,
                    &format!("GET /v1/all-zones/{list}?limit=1{suffix}"),
                    &[],
                )
                .json();
            let rows = page[list].as_array().expect("a list").iter();
            paged.extend(rows.map(|it| format!("{} {}", it["zone"], it[field]).replace('"', "")));
            cursor = page["cursor"].as_str().map(|it| format!("&cursor={it}"));
        }
        assert_eq!(paged, expected);
    }
}
