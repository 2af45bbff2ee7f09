//! Servers that keep the level of an earlier release.

use super::moves::run_under_lock;
use super::*;
use tenure_tests::release::{COUNTS_LEVEL, SIGN_IN_LEVEL};

impl Groups {
    pub(super) fn add_permissions(&self, count: usize) {
        for number in 0..count {
            assert_eq!(
                self.send(
                    HOME,
                    &format!("POST /v1/users/ci:allow?right=lock+{number}"),
                    &[]
                )
                .status,
                200
            );
        }
    }

    /// Checks a backup with the program that servers are started with.
    fn assert_backup_is_readable(&self, server: usize) {
        let backup = self
            .folder
            .path()
            .join(format!("{server}.backup"))
            .display()
            .to_string();
        self.operate(server, &format!("snapshot save {backup}"));
        let status = self
            .command(&self.program, server, &format!("snapshot status {backup}"))
            .output()
            .expect("it runs");
        assert!(status.status.success(), "{status:?}");
    }

    fn assert_refused_with(&self, words: &str, reason: &str) {
        let output = self.try_operate(HOME, words);
        assert!(
            !output.status.success() && text(&output.stderr).contains(reason),
            "{words}: {output:?}"
        );
    }
}

/// They must leave no trace that version 0.4 cannot read.
fn use_features_that_need_no_level_6(groups: &Groups) {
    for words in [
        "user add gone",
        "user rm gone",
        "user add stays",
        "label dev/1 os=14",
        "label dev/2 os=15",
        "acquire --labels os=14 --owner ann --ttl 1h",
        "acquire --labels os>=15 --pick round-robin --owner eve --ttl 1h",
        "renew dev/2 --owner eve --ttl 10m --shorten",
        "ls --owner eve",
        "release dev/2 --owner eve --strict",
        "acquire --labels not(os=14) --owner eve --ttl 1h",
        "acquire patient --wait 30d",
        "limit add ci --group repo --max 3",
        "push wide a=1,b=2,c=3,d=4,e=5",
        "acquire a --zone lab --ttl 1h",
    ] {
        groups.operate(HOME, words);
    }
}

/// The commands that need level 6, in an order in which all succeed.
fn commands_of_level_6(groups: &Groups) -> Vec<String> {
    let key = groups.operate(HOME, "user add qa").0;
    let file = groups.folder.path().join("apply.toml");
    std::fs::write(&file, "[zones.shop]\nlocks = 500\n").expect("there is room");
    let commands = [
        "config set tunnel=on",
        "user trust qa --issuer https://login.example --audience a --claim sub=b --name sub",
        &format!("user extend-key {}", key.trim()),
        &format!("user rm-key {}", key.trim()),
        "acquire dev/1 --owner bob --ttl 1h --when-free",
        "cancel dev/1 --owner bob",
        "acquire dev/1 --owner carol --ttl 1h --when-free",
        "acquire free --wait 2d",
        "acquire --limits repo=web --require-limit ci",
        "export",
        &format!("apply {}", file.display()),
    ];
    commands.map(str::to_owned).into()
}

#[test]
fn all_servers_of_all_groups_try_this_version_and_roll_back() {
    let Some(release) = Release::built_at_level(SIGN_IN_LEVEL) else {
        return;
    };
    let mut exported = String::new();
    let mut groups = try_and_roll_back(release, "6", |groups| {
        for words in commands_of_level_6(groups) {
            groups.operate(HOME, &words);
        }
        exported = groups.operate(HOME, "export").0;
    });
    let file = groups.folder.path().join("exported.toml");
    std::fs::write(&file, exported).expect("there is room");
    let apply = format!("apply {} --prune", file.display());
    assert_eq!(groups.operate(HOME, &apply).0, "no changes\n");
    groups.operate(HOME, "release dev/1 --owner ann");
    groups.operate(HOME, "verify dev/1 --owner carol");

    groups.operate(HOME, "acquire dev/1 --owner dan --ttl 1h --when-free");
    groups.max_level = "";
    let servers = 0..groups.servers.len();
    servers.clone().for_each(|server| groups.upgrade(server));
    servers.for_each(|server| groups.wait_for_latest_level(server));
    groups.operate(HOME, "release dev/1 --owner carol");
    groups.operate(HOME, "verify dev/1 --owner dan");
}

#[test]
#[ignore = "needs TENURE_RELEASES=all"]
fn all_servers_of_all_groups_try_this_version_and_roll_back_to_version_0_4() {
    let Some(release) = Release::built_at_level(COUNTS_LEVEL) else {
        return;
    };
    try_and_roll_back(release, "5", |groups| {
        for words in commands_of_level_6(groups) {
            groups.assert_refused_with(&words, "upgrade");
        }
        let new_key = groups.folder.path().join("new.key");
        let rotate = format!("token-key --rotate {}", new_key.display());
        groups.assert_refused_with(&rotate, "repeat this command");
    });
}

/// Follows the manual. Returns the groups, which run the release again.
fn try_and_roll_back(
    release: Release,
    max_level: &'static str,
    during_trial: impl FnOnce(&Groups),
) -> Groups {
    let mut groups = Groups::home_on(
        Machines::Loopback(Vec::new()),
        &release.program(),
        &["--require-keys"],
    );
    groups.add_two_home_servers();
    groups.operate(HOME, "zone shop locks=1000");
    let key = groups.operate(HOME, "user add ci --admin").0;
    let holder = run_under_lock(&groups, tenure(), "old", key.trim());
    groups.max_level = max_level;
    (0..3).for_each(|server| groups.upgrade(server));
    groups.program = tenure().to_owned();
    let perth = groups.add_group("perth", 1).start;
    groups.operate(HOME, "zone lab group=perth");
    groups.wait_until_ready(perth);
    use_features_that_need_no_level_6(&groups);
    during_trial(&groups);
    let report = text(&groups.try_operate(HOME, "doctor").stdout);
    let held = format!("level {max_level}, until TENURE_MAX_LEVEL");
    assert!(report.contains(&held), "{report}");
    groups.program = release.program();
    groups.assert_backup_is_readable(HOME);
    groups.assert_backup_is_readable(perth);
    for server in 0..=perth {
        groups.servers[server].signal(Signal::TERM);
        groups.servers[server].wait_for_exit(PATIENCE);
        groups.restart(server);
        groups.wait_until_ready(server);
    }
    assert!(
        groups
            .operate(HOME, "history dev/1 -o json")
            .0
            .contains("ann")
    );
    groups.assert_refused_with("acquire a --zone lab --try", "held");
    groups.assert_lock_was_kept(holder);
    groups
}

#[test]
fn home_refuses_what_a_group_of_the_earlier_level_could_not_copy() {
    let mut groups = Groups::without_servers(Machines::Loopback(Vec::new()), tenure(), &[]);
    groups.max_level = "5";
    let groups = groups.with_home();
    groups.add_permissions(256);
    let mut groups = groups.with_perth(1);
    let key = groups.operate(HOME, "user add ci").0;
    let changes = [
        &format!("user extend-key {}", key.trim()),
        "user allow ci read+*",
        "user trust qa --issuer https://login.example --audience a --claim sub=b --name sub",
    ];
    groups.max_level = "";
    groups.upgrade(HOME);
    groups.wait_for_latest_level(HOME);
    for words in changes {
        groups.assert_refused_with(words, "upgrade group perth");
    }
    groups.upgrade(1);
    groups.wait_for_latest_level(1);
    for words in changes {
        assert_eq!(groups.operate(HOME, words).1, "");
    }
    let bearer = format!("Bearer {}", key.trim());
    assert_eq!(
        groups
            .send(1, "GET /v1/me", &[("Authorization", &bearer)])
            .json()["rights"][256]["verb"],
        "read"
    );
}
