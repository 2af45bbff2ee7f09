//! Backups of groups are restored, and lost groups are forgotten.

use super::*;

impl Groups {
    pub(super) fn save_backup(&self, server: usize) -> PathBuf {
        let folder = tempfile::tempdir_in(&self.folder).expect("there is room");
        let file = folder.keep().join("backup");
        self.operate(server, &format!("snapshot save {}", file.display()));
        file
    }

    /// Leaves only the token key. That of home stays in place, since other servers read it when they start.
    fn empty_data_directory(&self, server: usize) {
        let data = self.data(server);
        std::fs::create_dir_all(&data).expect("there is room");
        for entry in std::fs::read_dir(&data).expect("it exists") {
            let path = entry.expect("it can be read").path();
            if path.is_dir() {
                std::fs::remove_dir_all(path).expect("its server has stopped");
            } else if !path.ends_with("token.key") {
                std::fs::remove_file(path).expect("its server has stopped");
            }
        }
        if server != HOME {
            let key = self.data(HOME).join("token.key");
            std::fs::copy(key, data.join("token.key")).expect("there is room");
        }
    }

    /// Starts a server from a backup, at the address of `server` and with its emptied data directory.
    pub(super) fn restore(&self, server: usize, backup: &Path, flags: &str) -> Process {
        self.empty_data_directory(server);
        let mut command = Command::new(tenure());
        command
            .args([
                "serve",
                "--listen",
                &self.http(server).to_string(),
                "--restore",
            ])
            .arg(backup);
        Process::start(
            command
                .arg("--data")
                .arg(self.data(server))
                .args(flags.split_whitespace()),
        )
    }

    fn fence_of_new_lock(&self, server: usize, zone: &str, lock: &str) -> u64 {
        let fence = std::cell::Cell::new(None);
        wait_until("the zone is served", || {
            let answer = self.try_send(
                server,
                &format!("POST /v1/zones/{zone}/locks/{lock}?ttl=1h"),
                &[],
            );
            fence.set(answer.and_then(|it| it.json()["fence"].as_u64()));
            fence.get().is_some()
        });
        fence.get().expect("it was granted")
    }

    pub(super) fn lock_names(&self, zone: &str) -> Vec<String> {
        let list = self.operate(HOME, &format!("ls --zone {zone}")).0;
        list.lines()
            .skip(1)
            .filter_map(|it| Some(it.split(' ').next()?.to_owned()))
            .collect()
    }
}

/// Returns the output of the server.
#[track_caller]
fn assert_refused(mut server: Process, reason: &str) -> String {
    assert_eq!(
        server.wait_for_exit(PATIENCE).code(),
        Some(78),
        "{}",
        server.output()
    );
    assert!(server.output().contains(reason), "{}", server.output());
    server.output()
}

#[test]
fn a_restored_group_serves_its_zones_except_those_that_have_moved_since() {
    let mut groups = Groups::start(&[], 1);
    groups.operate(HOME, "zone ci group=perth");
    for zone in ["shop", "ci"] {
        groups.fence_of_new_lock(HOME, zone, "saved");
    }
    let backup = groups.save_backup(1);
    groups.add_group("oslo", 1);
    groups.move_zones("ci", "oslo");
    let lost = groups.fence_of_new_lock(HOME, "shop", "lost");
    groups.fence_of_new_lock(HOME, "ci", "moved");
    let join = format!("--join {}", groups.http(2));
    assert_refused(groups.restore(9, &backup, ""), "add --join");
    assert_refused(
        groups.restore(9, &backup, &join),
        "a server of group perth runs at",
    );
    groups.servers[1].kill();
    // One server of `--join` that answers is enough.
    let join = format!("--join {},{}", groups.http(1), groups.http(2));
    let _restored = groups.restore(9, &backup, &join);
    assert!(groups.fence_of_new_lock(HOME, "shop", "new") > lost);
    assert_eq!(groups.lock_names("shop"), ["new", "saved"]);
    groups.fence_of_new_lock(9, "ci", "through");
    assert_eq!(groups.lock_names("ci"), ["moved", "saved", "through"]);
}

#[test]
fn a_restored_home_learns_all_groups_and_users_since_its_backup() {
    let mut groups = Groups::home_only(&[]);
    groups.operate(HOME, "zone shop locks=1000");
    groups.fence_of_new_lock(HOME, "shop", "saved");
    let backup = groups.save_backup(HOME);
    groups.add_group("perth", 1);
    groups.move_zones("shop", "perth");
    groups.add_group("oslo", 1);
    groups.operate(HOME, "zone ci group=oslo");
    groups.operate(HOME, "user add ann");
    groups.fence_of_new_lock(HOME, "shop", "moved");
    let join = format!("--join {}", groups.http(1));
    assert_refused(
        groups.restore(9, &backup, &join),
        "a server of group home runs at",
    );
    groups.servers[HOME].kill();
    for (name, reason) in [
        ("oslo", "a server of group oslo runs at"),
        ("olso", "a group \"olso\""),
    ] {
        let flags = format!("{join} --forget {name}");
        assert_refused(groups.restore(HOME, &backup, &flags), reason);
    }
    groups.servers[2].kill();
    let waits = groups.restore(HOME, &backup, &join);
    waits.wait_for_line(PATIENCE, "the silent group", |it| {
        it.contains("waits for group oslo").then_some(())
    });
    drop(waits);
    groups.servers[HOME] = groups.restore(HOME, &backup, &format!("{join} --forget oslo"));
    groups.wait_until_ready(HOME);
    assert_eq!(groups.lock_names("shop"), ["moved", "saved"]);
    assert_eq!(groups.state_of("oslo"), "forgotten");
    assert_eq!(groups.operate(1, "user rm ann").1, "");
    // The line with which it has joined names an address of the restored home.
    groups.restart(1);
    groups.fence_of_new_lock(1, "shop", "restarted");
}

#[test]
fn home_is_not_restored_through_a_group_that_has_had_no_copy() {
    let mut groups = Groups::home_only(&[]);
    groups.operate(HOME, "zone shop locks=1000");
    let backup = groups.save_backup(HOME);
    groups.add_group("perth", 1);
    groups.move_zones("shop", "perth");
    groups.fence_of_new_lock(HOME, "shop", "moved");
    let key = groups.operate(HOME, "user add ann --admin").0;
    // The founders of oslo learn of their zone one by one, so they have no leader while home runs.
    let oslo = groups.add_group("oslo", 2);
    oslo.clone().for_each(|it| groups.servers[it].kill());
    groups.operate(HOME, "zone ci group=oslo");
    for founder in oslo.clone() {
        groups.restart(founder);
        groups.servers[founder].wait_for_line(PATIENCE, "the other founder", |it| {
            it.contains("when all its members are up").then_some(())
        });
        groups.servers[founder].signal(Signal::STOP);
    }
    groups.servers[HOME].kill();
    oslo.clone()
        .for_each(|it| groups.servers[it].signal(Signal::CONT));

    let join = format!("--join {}", groups.http(oslo.start));
    assert_refused(
        groups.restore(HOME, &backup, &join),
        "add a server of another group to --join",
    );
    groups.assert_waits_for_first_copy(oslo.start, key.trim());
    // Only this address leads to perth.
    groups.servers[1].kill();
    groups.servers[HOME] = groups.restore(HOME, &backup, &format!("{join},{}", groups.http(1)));
    groups.servers[HOME].wait_for_line(PATIENCE, "the silent address", |it| {
        it.contains("waits for a server of --join").then_some(())
    });
    groups.restart(1);
    groups.wait_until_ready(HOME);
    assert_eq!(groups.lock_names("shop"), ["moved"]);
}

#[test]
fn the_zone_of_a_forgotten_group_is_created_anew_with_higher_fences_or_restored_alone() {
    let mut groups = Groups::start(&[], 1);
    let old = groups.fence_of_new_lock(HOME, "shop", "saved");
    let backup = groups.save_backup(1);
    let refusal = text(&groups.try_operate(HOME, "group forget perth").stderr);
    assert!(
        refusal.contains("a server of group perth runs at"),
        "{refusal}"
    );
    groups.servers[1].kill();
    groups.operate(HOME, "group forget perth");
    assert!(
        text(&groups.try_operate(HOME, "doctor").stdout)
            .contains("no group serves these zones: shop")
    );
    groups.add_group("oslo", 1);
    let warning = groups.operate(HOME, "zone shop group=oslo").1;
    assert!(warning.contains("zone shop is frozen"), "{warning}");
    let report = text(&groups.try_operate(HOME, "doctor").stdout);
    assert!(report.contains("created it anew"), "{report}");
    let refusal = groups.send(HOME, "POST /v1/zones/shop/locks/saved", &[]);
    assert!(refusal.body.contains("zone-closed"), "{refusal:?}");
    groups.operate(HOME, "taint staging/* rebook=yes --zone shop");
    groups.operate(HOME, "zone shop state=open");
    let refusal = groups.send(HOME, "POST /v1/zones/shop/locks/staging/1", &[]);
    assert_eq!(refusal.json()["code"], "tainted");
    groups.operate(
        HOME,
        "acquire staging/1 --zone shop --ttl 30d --owner ann --tolerates rebook=yes",
    );
    assert!(groups.fence_of_new_lock(HOME, "shop", "saved") > old);

    groups.servers.iter_mut().for_each(Process::kill);
    groups.servers[HOME] = groups.restore(HOME, &backup, "--alone");
    groups.fence_of_new_lock(HOME, "default", "a");
    assert_eq!(groups.lock_names("shop"), ["saved"]);
    assert_eq!(groups.operate(HOME, "group ls").0.lines().count(), 2);
}

#[test]
fn a_backup_from_before_the_first_move_needs_a_flag() {
    let mut groups = Groups::home_only(&[]);
    groups.add_group("perth", 1);
    let backup = groups.save_backup(HOME);
    assert_refused(groups.restore(9, &backup, ""), "add --join");
}

#[test]
fn all_groups_are_restored_unless_a_backup_knows_more_zones_than_that_of_home() {
    let mut groups = Groups::start(&[], 1);
    groups.fence_of_new_lock(HOME, "shop", "saved");
    let (older, home) = (groups.save_backup(1), groups.save_backup(HOME));
    groups.operate(HOME, "zone late group=perth");
    groups.fence_of_new_lock(HOME, "late", "saved");
    let newer = groups.save_backup(1);
    groups.servers.iter_mut().for_each(Process::kill);

    assert_refused(
        groups.restore(1, &older, "--forget perth"),
        "a backup of home",
    );
    groups.servers[HOME] = groups.restore(HOME, &home, "--forget perth");
    groups.wait_until_ready(HOME);
    let join = format!("--join {}", groups.http(HOME));
    let refusal = assert_refused(groups.restore(1, &newer, &join), "before the zone late");
    assert!(refusal.contains("with --alone"), "{refusal}");
    groups.servers[1] = groups.restore(1, &older, &join);
    groups.fence_of_new_lock(HOME, "shop", "new");
    assert_eq!(groups.lock_names("shop"), ["new", "saved"]);

    groups.servers.iter_mut().for_each(Process::kill);
    groups.servers[HOME] = groups.restore(HOME, &newer, "--alone");
    groups.fence_of_new_lock(HOME, "late", "new");
    assert_eq!(groups.lock_names("late"), ["new", "saved"]);
}

#[test]
fn the_restore_of_a_group_finds_a_home_that_is_restored_meanwhile() {
    let mut groups = Groups::start(&[], 1);
    groups.add_group("oslo", 1);
    groups.operate(HOME, "zone ci group=oslo");
    groups.fence_of_new_lock(2, "ci", "saved");
    groups.fence_of_new_lock(HOME, "shop", "saved");
    let (perth, home) = (groups.save_backup(1), groups.save_backup(HOME));
    groups.servers[..2].iter_mut().for_each(Process::kill);
    let join = format!("--join {}", groups.http(2));
    let waits = groups.restore(1, &perth, &join);
    waits.wait_for_line(PATIENCE, "the lost home", |it| {
        it.contains("waits for home").then_some(())
    });
    let _home = groups.restore(9, &home, &format!("{join} --forget perth"));
    groups.fence_of_new_lock(1, "shop", "new");
}

#[test]
fn the_backup_of_a_group_does_not_replace_a_later_group_with_its_number() {
    let mut groups = Groups::start(&[], 1);
    let home = groups.save_backup(HOME);
    groups.add_group("oslo", 1);
    groups.operate(HOME, "zone ci group=oslo");
    groups.fence_of_new_lock(2, "ci", "old");
    let oslo = groups.save_backup(2);
    groups.servers.iter_mut().for_each(Process::kill);
    groups.servers[HOME] = groups.restore(HOME, &home, "--forget perth");
    groups.wait_until_ready(HOME);
    groups.add_group("lima", 1);
    groups.operate(HOME, "zone ci group=lima");
    let join = format!("--join {}", groups.http(HOME));
    let refusal = assert_refused(groups.restore(2, &oslo, &join), "before the group oslo");
    assert!(refusal.contains("with --alone"), "{refusal}");

    groups.servers.iter_mut().for_each(Process::kill);
    groups.servers[HOME] = groups.restore(HOME, &oslo, "--alone");
    groups.fence_of_new_lock(HOME, "ci", "new");
    assert_eq!(groups.lock_names("ci"), ["new", "old"]);
}

#[test]
fn a_newer_backup_of_home_is_refused_while_groups_follow_an_older_one() {
    let mut groups = Groups::start(&[], 1);
    groups.fence_of_new_lock(HOME, "shop", "saved");
    let (perth, older) = (groups.save_backup(1), groups.save_backup(HOME));
    groups.add_group("oslo", 1);
    groups.move_zones("shop", "oslo");
    let newer = groups.save_backup(HOME);
    groups.servers.iter_mut().for_each(Process::kill);
    groups.servers[HOME] = groups.restore(HOME, &older, "--forget perth");
    groups.wait_until_ready(HOME);
    groups.servers[1] = groups.restore(1, &perth, &format!("--join {}", groups.http(HOME)));
    groups.fence_of_new_lock(1, "shop", "held");

    groups.servers[HOME].kill();
    let flags = format!("--join {} --forget oslo", groups.http(1));
    assert_refused(
        groups.restore(HOME, &newer, &flags),
        "restored from before the zone shop was created or moved: use a backup of that home",
    );
}

#[test]
fn home_asks_a_server_of_join_whose_address_another_group_lists() {
    let mut groups = Groups::start(&[], 1);
    let oslo = groups.add_group("oslo", 3);
    groups.operate(HOME, "zone ci group=oslo");
    groups.fence_of_new_lock(oslo.start, "ci", "saved");
    groups.fence_of_new_lock(HOME, "shop", "saved");
    let (perth, home) = (groups.save_backup(1), groups.save_backup(HOME));
    groups.servers[1].kill();
    groups.operate(HOME, "group forget perth");
    // A change of users returns when oslo has it, and all earlier changes.
    assert_eq!(groups.operate(HOME, "user add ann").1, "");
    oslo.clone().for_each(|it| groups.servers[it].kill());

    let reused = oslo.end - 1;
    let join = format!("--join {}", groups.http(HOME));
    groups.servers[reused] = groups.restore(reused, &perth, &join);
    groups.fence_of_new_lock(reused, "shop", "restored");
    groups.servers[HOME].kill();
    (oslo.start..reused).for_each(|it| groups.restart(it));
    let join = format!("--join {},{}", groups.http(oslo.start), groups.http(reused));
    groups.servers[HOME] = groups.restore(HOME, &home, &join);
    groups.wait_until_ready(HOME);
    assert_eq!(groups.lock_names("shop"), ["restored", "saved"]);
}

#[test]
fn no_group_is_forgotten_while_a_server_runs_without_a_majority_or_waits_for_zones() {
    let mut groups = Groups::start(&["--require-keys"], 2);
    let founders = groups.add_group("oslo", 1);
    groups.servers[2].kill();
    let path = "POST /v1/groups/oslo:move?zones=shop";
    let bearer = format!(
        "Bearer {}",
        groups.operate(HOME, "user add ann --admin").0.trim()
    );
    assert_eq!(
        groups
            .send(HOME, path, &[("Authorization", &bearer)])
            .status,
        200
    );
    for (name, server) in [("oslo", founders.start), ("perth", 1)] {
        let refusal = text(
            &groups
                .try_operate(HOME, &format!("group forget {name}"))
                .stderr,
        );
        let reason = format!("a server of group {name} runs at {}", groups.http(server));
        assert!(refusal.contains(&reason), "{refusal}");
    }
}

#[test]
fn a_group_stops_beside_a_home_from_before_the_first_group_and_that_can_be_undone() {
    let mut groups = Groups::home_only(&[]);
    let backup = groups.save_backup(HOME);
    groups.add_group("perth", 1);
    groups.move_zones("default", "perth");
    groups.fence_of_new_lock(1, "default", "held");
    groups.servers[HOME].kill();
    groups.servers[HOME] = groups.restore(HOME, &backup, "");
    assert_eq!(groups.servers[1].wait_for_exit(PATIENCE).code(), Some(78));
    assert!(
        groups.servers[1]
            .output()
            .contains("remove the file `superseded`")
    );
    assert!(
        groups.servers[HOME]
            .output()
            .contains("without --freeze: a lock can get two holders")
    );

    let data = groups.data(1);
    let save = format!("snapshot save {0}.backup --data {0}", data.display());
    let saved = groups
        .command(tenure(), 1, &save)
        .output()
        .expect("it runs");
    assert!(text(&saved.stdout).contains("grants 1"), "{saved:?}");
    groups.servers[HOME].kill();
    std::fs::remove_file(data.join("superseded")).expect("it is there");
    groups.restart(1);
    groups.servers[HOME] = groups.restore(HOME, &backup, &format!("--join {}", groups.http(1)));
    groups.wait_until_ready(HOME);
    assert_eq!(groups.lock_names("default"), ["held"]);
}

#[test]
fn a_freeze_covers_new_zones_and_outlasts_a_restart_and_a_move() {
    let mut groups = Groups::home_only(&[]);
    let backup = groups.save_backup(HOME);
    groups.servers[HOME].kill();
    groups.servers[HOME] = groups.restore(HOME, &backup, "--freeze 30d");
    groups.wait_until_ready(HOME);
    groups.restart(HOME);
    groups.wait_until_ready(HOME);
    groups.operate(HOME, "zone add shop");
    groups.operate(HOME, "zone shop state=draining");
    groups.assert_zone_stays("shop", "wait until its freeze ends");
    let warning = groups.operate(HOME, "zone shop state=open").1;
    assert!(warning.contains("freeze of a restore goes on"), "{warning}");
    for wrong in ["freeze=on", "freeze=1h", "freeze=off&members_min=1"] {
        let answer = groups.send(HOME, &format!("PATCH /v1/config?{wrong}"), &[]);
        assert_eq!(answer.status, 400, "{wrong}");
    }
    assert_eq!(
        groups.send(HOME, "PUT /v1/zones/*?state=open", &[]).status,
        400
    );
    groups.add_group("perth", 1);
    groups.move_zones("shop", "perth");
    assert!(groups.lock_names("shop").is_empty());
    let refusal = groups.send(1, "POST /v1/zones/shop/locks/a", &[]);
    assert_eq!(refusal.json()["code"], "zone-closed");
    assert!(refusal.json()["retry_after_ms"].as_u64() > Some(0));
    let shown = groups.operate(1, "config show").0;
    assert!(shown.contains("\nfreeze "), "{shown}");
    groups.operate(1, "config set freeze=off");
    let warning = groups.operate(1, "config set freeze=off").1;
    assert!(warning.contains("has no freeze"), "{warning}");
    groups.operate(HOME, "zone late group=perth");
    let refusal = groups.send(1, "POST /v1/zones/late/locks/a", &[]);
    assert_eq!(refusal.json()["code"], "zone-closed");
    groups.fence_of_new_lock(HOME, "shop", "a");
}

#[test]
fn a_freeze_ends_by_itself() {
    let mut groups = Groups::home_only(&[]);
    let backup = groups.save_backup(HOME);
    groups.servers[HOME].kill();
    let lost_at = Instant::now();
    groups.servers[HOME] = groups.restore(HOME, &backup, "--freeze 2s");
    groups.fence_of_new_lock(HOME, "default", "a");
    assert!(lost_at.elapsed() >= Duration::from_secs(2));
}

#[test]
fn a_rehearsal_checks_the_key_and_replaces_nothing() {
    let mut groups = Groups::start(&[], 1);
    groups.fence_of_new_lock(1, "shop", "saved");
    let backup = groups.save_backup(1);
    groups.servers[1].kill();
    let scratch = tempfile::tempdir().expect("there is room");
    let rehearse = |key: &Path| {
        let words = format!(
            "snapshot rehearse {} --token-key {}",
            backup.display(),
            key.display()
        );
        let mut command = groups.command(tenure(), HOME, &words);
        command
            .env("TMPDIR", scratch.path())
            .output()
            .expect("it runs")
    };
    let done = rehearse(&groups.data(HOME).join("token.key"));
    assert!(
        done.status.success() && text(&done.stdout).contains("grants 1"),
        "{done:?}"
    );
    let other_key = groups.folder.path().join("other.key");
    groups.operate(HOME, &format!("token-key {}", other_key.display()));
    let refused = rehearse(&other_key);
    assert_eq!(refused.status.code(), Some(1));
    assert!(text(&refused.stderr).contains("not that of the backup"));
    std::fs::remove_dir(scratch.path()).expect("nothing is left in it");
    groups.restart(1);
    groups.fence_of_new_lock(HOME, "shop", "later");
}

#[test]
fn a_rehearsal_shows_the_longest_ttl_with_its_lock_delay() {
    let groups = Groups::home_only(&[]);
    groups.operate(HOME, "acquire job --ttl 1h --lock-delay 10s");
    let words = format!("snapshot rehearse {}", groups.save_backup(HOME).display());
    let shown = groups.operate(HOME, &words).0;
    assert!(shown.contains("lock delay, is 61 min."), "{shown}");
    let json = groups.operate(HOME, &format!("{words} -o json")).0;
    assert!(json.contains("\"longest_ttl_ms\":3610000"), "{json}");
}

#[test]
fn home_tells_of_the_freeze_of_a_restored_group() {
    const FROZEN: &str = "has frozen the zones of group perth for another";
    let mut groups = Groups::start(&[], 1);
    groups.fence_of_new_lock(1, "shop", "saved");
    let backup = groups.save_backup(1);
    groups.servers[1].kill();
    let options = format!("--freeze 1h --join {}", groups.http(HOME));
    groups.servers[1] = groups.restore(1, &backup, &options);
    groups.wait_until_ready(1);
    for words in ["doctor", "zone ls", "zone shop state=open"] {
        wait_until(words, || {
            let output = groups.try_operate(HOME, words);
            (text(&output.stdout) + &text(&output.stderr)).contains(FROZEN)
        });
    }
    groups.operate(1, "config set freeze=off");
    assert!(!groups.operate(HOME, "zone ls").1.contains(FROZEN));
}

#[test]
fn a_key_that_came_and_went_after_the_backup_of_home_stays_withdrawn() {
    let mut groups = Groups::start(&[], 1);
    let backup = groups.save_backup(HOME);
    groups.operate(HOME, "user add leaked");
    let id = groups.first_key()["id"].clone();
    groups.operate(HOME, "user rm leaked");
    groups.servers[HOME].kill();
    groups.servers[HOME] = groups.restore(HOME, &backup, &format!("--join {}", groups.http(1)));
    groups.wait_until_ready(HOME);
    let request = format!(
        "PUT /v1/api-keys/{}?user=leaked",
        id.as_str().expect("it is text")
    );
    let answer = groups.send(HOME, &request, &[]).json().to_string();
    assert!(answer.contains("was withdrawn"), "{answer}");
}

#[test]
fn a_lost_group_blocks_no_change_of_level_6_and_is_not_restored_below_it() {
    let mut groups = Groups::start(&[], 1);
    let key = groups.operate(HOME, "user add ci").0;
    let backup = groups.save_backup(1);
    groups.operate(HOME, "export");
    groups.servers[1].kill();
    groups.operate(HOME, &format!("user extend-key {}", key.trim()));
    let flags = format!("--max-level 5 --join {}", groups.http(HOME));
    assert_refused(
        groups.restore(1, &backup, &flags),
        "the users of home need level 6",
    );
}
