//! Every view shows a server that runs, whatever its role and state, in a cluster with TLS and keys.

use super::*;
use tenure_tests::network::in_network_namespace;

/// A user who may read everything, and is no admin.
struct Viewer<'a> {
    groups: &'a Groups,
    bearer: &'a str,
}

impl Viewer<'_> {
    fn run(&self, server: usize, words: &str) -> String {
        let mut command = self.groups.command(tenure(), server, words);
        command.env("TENURE_API_KEY", self.bearer.trim_start_matches("Bearer "));
        text(&command.output().expect("it runs").stdout)
    }

    fn get(&self, server: usize, target: &str) -> Option<Response> {
        let headers = [("Authorization", self.bearer)];
        let answer = self
            .groups
            .try_send(server, &format!("GET {target}"), &headers);
        answer.filter(|it| it.status == 200)
    }

    /// Checks all views of `server`, which is member `id`. The command line is given the server `via`,
    /// and the dashboard is opened at the server itself. `doctor` must have a line with `finding`.
    fn assert_shown(&self, server: usize, id: u64, via: usize, finding: &str) {
        let has_row = |table: &str| {
            let mut rows = table
                .lines()
                .map(|row| Vec::from_iter(row.split_whitespace()));
            rows.any(|row| row.first() == Some(&&*id.to_string()) && !row.contains(&"down"))
        };
        let assert_view = |view: &str, is_shown: &dyn Fn() -> bool| {
            wait_until(&format!("{view} shows server {server}"), is_shown);
        };
        assert_view("doctor", &|| {
            let report = self.run(via, "doctor");
            println!("{report}");
            report.contains(finding) && !report.contains("does not answer")
        });
        assert_view("member ls", &|| has_row(&self.run(via, "member ls")));
        assert_view("top", &|| {
            let screen = self.run(via, "top --once");
            screen.contains(" up ") && !screen.contains("is down")
        });
        assert_view("the dashboard", &|| {
            let mut others = ["/ui", "/v1/groups?stale=true"].into_iter();
            let all = self.get(server, "/v1/servers").map(|it| it.json());
            let own = all.map(|it| it["servers"][id as usize - 1]["status"]["id"].clone());
            others.all(|it| self.get(server, it).is_some()) && own == Some(id.into())
        });
        assert_view("the metrics", &|| {
            let metrics = self.get(server, "/metrics");
            metrics.is_some_and(|it| it.body.contains("\ntenure_has_leader "))
        });
        let anonymous = self.groups.send(server, "GET /metrics", &[]);
        assert_eq!(anonymous.status, 401);
    }
}

fn secure_groups() -> Groups {
    let mut groups = Groups::without_servers(Machines::secure(), tenure(), &[]);
    let library = groups.folder.path().join("slow_disk.so");
    crate::preload::compile("slow_disk.c", &library);
    groups.preloads.push(library);
    groups.with_home()
}

#[test]
fn every_view_shows_every_role() {
    in_network_namespace("groups::health::views::every_view_shows_every_role", || {
        let mut groups = secure_groups();
        let bearer = &groups.add_bearer("viewer --allow read+* --zone *");
        let members = ["voter", "quorum-only", "observer"].map(|role| groups.add_member(role));
        let other_group = groups.add_group("perth", 1).start;
        groups.operate(HOME, "zone shop group=perth");
        let viewer = Viewer {
            groups: &groups,
            bearer,
        };
        for server in members {
            viewer.assert_shown(server, server as u64 + 1, HOME, "4 of 4 answer");
        }
        viewer.assert_shown(other_group, 1, other_group, "1 of 1 answer");
    });
}

#[test]
fn every_view_shows_every_state() {
    in_network_namespace(
        "groups::health::views::every_view_shows_every_state",
        || {
            let mut groups = secure_groups();
            let bearer = &groups.add_bearer("viewer --allow read+* --zone *");
            groups.add_member("voter");
            let server = groups.add_member("voter");
            let viewer = Viewer {
                groups: &groups,
                bearer,
            };
            groups.operate(HOME, "member drain 3");
            viewer.assert_shown(server, 3, HOME, "server 3 is draining");
            groups.operate(HOME, "member undrain 3");
            groups.wait_until_ready(server);

            let network = groups.machines.network();
            for other in [HOME, 1] {
                network.separate(
                    machines::namespace_of(server),
                    machines::namespace_of(other),
                );
            }
            viewer.assert_shown(server, 3, HOME, "server 3 knows no leader");

            // It hears the others again, but can't store what it has missed.
            wait_until("the zone is made", || {
                groups
                    .try_operate(HOME, "zone late locks=1")
                    .status
                    .success()
            });
            let control = groups.data(server).with_extension("ms");
            std::fs::write(control, "600000").expect("there is room");
            network.reconnect(machines::namespace_of(server));
            wait_until("it has a leader", || {
                let status = viewer.get(server, "/v1/server");
                status.is_some_and(|it| it.json()["leader"].is_u64())
            });
            viewer.assert_shown(server, 3, HOME, "server 3");
        },
    );
}
