//! `tenure apply`, `export` and `api-key`.

use super::moves::run_under_lock;
use super::*;
use std::fs;
use tenure_tests::binary::read_page;
use tenure_tests::release::{GROUPS_LEVEL, SIGN_IN_LEVEL};

mod files;
mod gate;
mod property;

const END: &str = "\n# end of file\n";
const NO_CHANGES: &str = "no changes\n";

impl Groups {
    /// Saves a file, and returns the arguments that apply it.
    fn apply_line(&self, file: impl AsRef<[u8]>, flags: &str) -> String {
        let path = self.folder.path().join("cluster.toml");
        fs::write(&path, file).expect("there is room");
        format!("apply {} {flags}", path.display()).trim().into()
    }

    fn apply(&self, file: &str, flags: &str) -> (String, String) {
        self.operate(HOME, &self.apply_line(file, flags))
    }

    fn export(&self) -> String {
        self.operate(HOME, "export").0
    }

    /// No step is printed, so none was taken.
    #[track_caller]
    fn assert_refused(&self, file: impl AsRef<[u8]>, flags: &str, reason: &str) {
        let output = self.try_operate(HOME, &self.apply_line(file, flags));
        assert!(
            text(&output.stderr).contains(reason),
            "{reason}: {output:?}"
        );
        assert!(
            output.status.code() > Some(1) && output.stdout.is_empty(),
            "{output:?}"
        );
    }

    fn offline_key(&self, name: &str, ttl: &str) -> OfflineKey {
        let (file, token_key) = (
            self.folder.path().join(name),
            self.data(HOME).join("token.key"),
        );
        let line = format!(
            "api-key {} --token-key {} --ttl {ttl} --no-tls",
            file.display(),
            token_key.display()
        );
        let entry = self.operate(HOME, &line).0.trim().to_owned();
        OfflineKey {
            secret: fs::read_to_string(file).expect("it was saved"),
            id: entry.split('"').nth(1).expect("it has an ID").into(),
            entry,
        }
    }

    fn run_with_offline_key(&self, key: &OfflineKey, words: &str) -> Output {
        let mut command = self.command(tenure(), HOME, words);
        command
            .env("TENURE_API_KEY", &key.secret)
            .output()
            .expect("it runs")
    }
}

struct OfflineKey {
    secret: String,
    id: String,
    entry: String,
}

impl OfflineKey {
    /// The ID of another key for the same token key.
    fn other_id(&self, number: u64) -> String {
        format!("{number:016x}{}", &self.id[16..])
    }
}

fn file_of_manual() -> String {
    let page = read_page("operate/apply.md");
    let mut blocks = page.split("```");
    blocks
        .find_map(|it| it.strip_prefix("toml\n"))
        .expect("it has one")
        .into()
}

#[test]
fn the_manual_gives_a_key_that_was_made_offline_its_permissions() {
    use std::os::unix::fs::MetadataExt as _;
    let cluster = Groups::home_only(&["--require-keys"]);
    let key = cluster.offline_key("key", "2y");
    let file = file_of_manual().replace("keys = [", &format!("keys = [{},", key.entry));
    let before = cluster.export();
    let dry = cluster.try_operate(HOME, &cluster.apply_line(&file, "--dry-run"));
    assert_eq!((dry.status.code(), cluster.export()), (Some(1), before));
    let (printed, _) = cluster.apply(&file, "");
    assert_eq!(printed, text(&dry.stdout) + "applied\n");
    assert!(printed.contains("- settings: history_age=30d\n+ settings: history_age=90d\n"));
    assert_eq!(cluster.apply(&file, "--prune --dry-run").0, NO_CHANGES);
    let status = |line| cluster.run_with_offline_key(&key, line).status.code();
    assert_eq!(
        ["acquire deploy/a", "acquire b", "export"].map(status),
        [0, 77, 77].map(Some)
    );

    let here = cluster.folder.path();
    fs::copy(cluster.data(HOME).join("token.key"), here.join("token.key")).expect("there is room");
    let follow = |line: &str| {
        let mut shell = cluster.command(Path::new("sh"), HOME, "-c");
        shell
            .arg(format!("\"$0\" {line}"))
            .arg(tenure())
            .current_dir(here);
        shell
            .env("TENURE_ROOT", cluster.data(HOME))
            .output()
            .expect("it runs")
    };
    let page = read_page("operate/apply.md");
    for line in page.lines().filter_map(|it| it.strip_prefix("$ tenure ")) {
        assert!(follow(line).status.success(), "{line}");
    }
    let saved = || fs::read_to_string(here.join("ci.key")).expect("it was saved");
    let first = saved();
    assert!(tenure_rt::tls::is_key_for_tls(&first));
    assert_eq!(
        here.join("ci.key").metadata().expect("it exists").mode() & 0o777,
        0o600
    );
    assert!(
        !follow("api-key ci.key --token-key token.key")
            .status
            .success()
    );
    assert_eq!(saved(), first);
}

#[test]
fn no_emergency_action_is_undone() {
    let cluster = Groups::home_only(&[]);
    let [leaked, extended, ended] = ["a", "b", "c"].map(|it| cluster.offline_key(it, "1d"));
    let keys = [&leaked, &extended, &ended].map(|it| &*it.entry).join(", ");
    let expired = format!("{{ id = '{}', expires = 2020-01-01 }}", leaked.other_id(1));
    let file = file_of_manual().replace("keys = [", &format!("keys = [{keys}, {expired},"));
    cluster.apply(&file, "");
    for request in [
        &format!("DELETE /v1/api-keys/{}", leaked.id),
        &format!("PUT /v1/api-keys/{}?ttl=30d", extended.id),
        &format!("PUT /v1/api-keys/{}?ttl=1ms", ended.id),
        "PUT /v1/zones/shop?state=frozen",
        "POST /v1/locks/phone/1:write?taints=broken=screen&value=kept",
    ] {
        assert_eq!(cluster.send(HOME, request, &[]).status, 200, "{request}");
    }
    wait_until("the key has ended", || cluster.export().contains("1970"));
    let (printed, warnings) = cluster.apply(&file, "--prune");
    assert_eq!(printed, NO_CHANGES);
    let counts = [
        "was withdrawn",
        "not shortened",
        "has expired",
        "servers lack",
    ];
    assert_eq!(
        counts.map(|it| warnings.matches(it).count()),
        [1, 1, 2, 1],
        "{warnings}"
    );
    assert_eq!(cluster.apply(&cluster.export(), "--prune").0, NO_CHANGES);

    cluster.apply(&format!("[zones.shop]{END}"), "--prune");
    assert_eq!(
        cluster.send(HOME, "GET /v1/zones/shop", &[]).json()["state"],
        "frozen"
    );
    let data = &cluster.send(HOME, "GET /v1/locks/phone/1", &[]).json()["written"];
    assert!(data["labels"].is_null() && data["taints"].is_string() && data["value"] == "kept");
}

#[test]
fn a_key_that_is_extended_during_a_run_is_not_shortened() {
    let cluster = Groups::home_only(&[]);
    let key = cluster.offline_key("key", "1d");
    let gate = gate::Gate::before(&cluster);
    let line = cluster.apply_line(format!("[users.ci]\nkeys = [{}]", key.entry), "");
    let mut by_hand = Some(format!("PUT /v1/api-keys/{}?user=ci&ttl=30d", key.id));
    let printed = gate.run(&cluster, &line, |is_change| {
        if let Some(request) = by_hand.take_if(|_| is_change) {
            assert_eq!(cluster.send(HOME, &request, &[]).status, 200);
        }
        gate::Verdict::Pass
    });
    assert!(
        printed
            .as_ref()
            .is_some_and(|it| it.contains("not shortened")),
        "{printed:?}"
    );
}

#[test]
fn pruning_never_locks_out_the_caller() {
    let cluster = Groups::home_only(&["--require-keys"]);
    let [key, other] = ["a", "b"].map(|it| cluster.offline_key(it, "1y"));
    let file = |key: &OfflineKey, admin: &str| {
        format!(
            "users.ops.keys = [{}]\nusers.'{admin}'.allow = ['admin']{END}",
            key.entry
        )
    };
    cluster.apply(&file(&key, "ops"), "");
    let prune = |file| cluster.run_with_offline_key(&key, &cluster.apply_line(file, "--prune"));
    for file in [file(&other, "ops"), file(&key, "dev*"), END.into()] {
        let output = prune(file);
        assert!(text(&output.stderr).contains("lock you out"), "{output:?}");
    }
    for admin in ["op*", "ops"] {
        assert!(text(&prune(file(&key, admin)).stdout).ends_with("applied\n"));
    }
}

#[test]
fn a_last_key_is_pruned_only_by_a_file_that_lists_none_for_its_user() {
    let cluster = Groups::home_only(&["--require-keys"]);
    let key = cluster.offline_key("key", "1y");
    let file = |entry: &str| format!("users.ci = {{ allow = ['lock *'], keys = [{entry}] }}{END}");
    cluster.apply(&file(&key.entry), "");
    let expired = file(&format!(
        "{{ id = '{}', expires = 2020-01-01 }}",
        key.other_id(1)
    ));
    cluster.assert_refused(&expired, "--prune", "no key of ci in the file works");
    let works = || {
        cluster
            .run_with_offline_key(&key, "lock a -- true")
            .status
            .success()
    };
    assert!(works());
    cluster.apply(&file(""), "--prune");
    assert!(!works());
    let (printed, warnings) = cluster.apply(&expired, "--prune");
    assert!(printed == NO_CHANGES && warnings.contains("has expired"));
}

#[test]
fn a_run_says_what_a_shorter_history_deletes() {
    let cluster = Groups::home_only(&[]);
    cluster.operate(HOME, "lock a -- true");
    wait_until("it is recorded", || {
        cluster.operate(HOME, "history a").0.contains("release")
    });
    for flags in ["--dry-run", ""] {
        let line = cluster.apply_line("settings.history_age = '0s'", flags);
        let output = cluster.try_operate(HOME, &line);
        assert!(text(&output.stderr).contains("deletes about"), "{output:?}");
    }
    assert!(cluster.export().contains("history_age = \"0"));
}

/// Applies a label, which another client overwrites after each of the first `times` changes.
fn apply_overwritten_label(cluster: &Groups, mut times: usize) -> String {
    let line = cluster.apply_line("zones.default.labels.phone = 'os=14'", "");
    let mut has_changed = false;
    let printed = gate::Gate::before(cluster).run(cluster, &line, |is_change| {
        if std::mem::replace(&mut has_changed, is_change) && !is_change && times > 0 {
            times -= 1;
            cluster.operate(HOME, "label phone os=13");
        }
        gate::Verdict::Pass
    });
    printed.expect("it is not killed")
}

#[test]
fn a_label_that_is_overwritten_during_a_run_is_set_again_or_reported() {
    const WARNING: &str = "may differ from the file";
    let cluster = Groups::home_only(&[]);
    assert!(apply_overwritten_label(&cluster, usize::MAX).contains(WARNING));
    cluster.operate(HOME, "label phone os=12");
    assert!(!apply_overwritten_label(&cluster, 2).contains(WARNING));
    assert!(cluster.export().contains("os=\"14\""));
}

#[test]
fn what_others_add_during_a_run_is_not_pruned() {
    let cluster = Groups::home_only(&[]);
    let changes = ["user add bob", "label phone battery=9", "label tablet os=1"];
    for (os, change) in (1..).zip(changes) {
        let file = format!("zones.default.labels.phone = 'os={os}'{END}");
        let line = cluster.apply_line(file, "--prune");
        let mut has_changed = false;
        let mut export = None;
        gate::Gate::before(&cluster).run(&cluster, &line, |is_change| {
            if std::mem::replace(&mut has_changed, is_change) && !is_change && export.is_none() {
                cluster.operate(HOME, change);
                export = Some(cluster.export());
            }
            gate::Verdict::Pass
        });
        assert_eq!(Some(cluster.export()), export);
    }
}

#[test]
fn a_waiting_booking_ends_with_its_user_and_outlasts_a_new_key() {
    let cluster = Groups::home_only(&["--require-keys"]);
    let [ann, bob, next] = ["a", "b", "c"].map(|it| cluster.offline_key(it, "1y"));
    let common = "users.'*'.allow = 'lock *'\nusers.ann.keys =";
    let of_bob = format!("[users.bob]\nallow = 'backup'\nkeys = {}", bob.entry);
    cluster.apply(&format!("{common} {}\n{of_bob}", ann.entry), "");
    cluster.operate(HOME, "acquire rig --ttl 1h");
    for (key, name) in [(&ann, "ann"), (&bob, "bob")] {
        cluster.run_with_offline_key(
            key,
            &format!("acquire rig --ttl 1h --owner {name} --when-free"),
        );
    }
    let waits = |name| cluster.operate(HOME, "show rig").0.contains(name);
    assert!(waits("ann") && waits("bob"));
    cluster.apply(&format!("{common} {}{END}", next.entry), "--prune");
    wait_until("the booking of bob ends", || !waits("bob"));
    assert!(waits("ann"));
}

#[test]
fn zones_and_limits_in_use_go_only_by_name() {
    let cluster = Groups::start(&[], 1);
    let file = file_of_manual();
    cluster.operate(1, &cluster.apply_line(&file, ""));
    assert_eq!(
        cluster.apply(&file, "").0,
        NO_CHANGES,
        "the settings are those of home"
    );
    cluster.operate(1, "acquire --limits repo=web --ttl 1h --zone shop");
    let regrouped = file.replace("group = \"repo\"", "group = \"repo, os\"");
    cluster.assert_refused(&regrouped, "", "add --prune");
    cluster.assert_refused(&regrouped, "--prune", "add --remove-limit shop/per-repo");
    cluster.assert_refused(END, "--prune --zone shop", "all zones");
    assert!(
        cluster
            .apply(END, "--prune")
            .1
            .contains("--remove-zone shop")
    );
    assert!(cluster.export().contains("calls"));
    cluster.assert_refused(END, "--prune --remove-zone shop", "not draining");
    cluster.assert_refused(END, "--prune --remove-zone default", "cannot be removed");
    cluster.operate(HOME, "zone shop state=draining");
    cluster.assert_refused(&file, "--prune --remove-zone shop", "is in the file");
    cluster.assert_refused(END, "--prune --remove-zone shop", "in use");

    let bare = format!("[zones.shop]{END}");
    assert!(
        cluster
            .apply(&bare, "--prune")
            .1
            .contains("--remove-limit shop/per-repo")
    );
    // A name that only begins like that of a limit permits nothing.
    for name in ["shop/per", "shop/per-repo-eu"] {
        cluster.apply(&bare, &format!("--prune --remove-limit {name}"));
    }
    let kept = cluster.export();
    assert!(
        kept.contains("per-repo/web") && !kept.contains("calls"),
        "{kept}"
    );
    cluster.apply(&bare, "--prune --remove-limit shop/per-repo");
    assert!(!cluster.export().contains("per-repo"));
    cluster.assert_refused(END, "--prune --remove-zone shop", "is not empty");
}

#[test]
#[ignore = "needs TENURE_RELEASES=all"]
fn nothing_changes_until_all_groups_have_level_6() {
    for release in Release::built_in_levels(GROUPS_LEVEL..SIGN_IN_LEVEL) {
        let mut groups = Groups::home_on(Machines::Loopback(Vec::new()), &release.program(), &[]);
        groups.add_group("perth", 1);
        groups.operate(HOME, "zone shop group=perth");
        wait_until("it has started", || groups.state_of("perth") == "started");
        for server in [HOME, 1] {
            groups.assert_refused("[zones.new]", "--patience 2s", "level 6");
            assert!(
                text(&groups.try_operate(HOME, "export --patience 2s").stderr).contains("level 6")
            );
            groups.upgrade(server);
            groups.wait_for_latest_level(server);
        }
        assert_eq!(groups.apply("[zones.new]", "").0, "+ zone new\napplied\n");
    }
}

#[test]
fn both_programs_apply_files_at_each_step_of_a_later_upgrade() {
    for release in Release::built_from_level(SIGN_IN_LEVEL) {
        let released = release.program();
        let mut groups = Groups::home_on(Machines::Loopback(Vec::new()), &released, &[]);
        groups.add_group("perth", 1);
        groups.operate(HOME, "zone shop group=perth");
        wait_until("it has started", || groups.state_of("perth") == "started");
        for upgraded in [None, Some(HOME), Some(1)] {
            if let Some(server) = upgraded {
                groups.upgrade(server);
                groups.wait_for_latest_level(server);
            }
            for (program, max) in [(tenure(), 2), (released.as_path(), 3)] {
                let file = format!("[zones.shop.limits]\nci = {{ group = 'repo', max = {max} }}");
                let mut apply = groups.command(program, HOME, &groups.apply_line(&file, ""));
                let output = apply.output().expect("it runs");
                assert!(text(&output.stdout).ends_with("applied\n"), "{output:?}");
                assert_eq!(groups.apply(&file, "").0, NO_CHANGES);
            }
        }
    }
}

#[test]
#[ignore = "makes 7,000 changes"]
fn a_thousand_users_are_applied_while_holders_keep_their_locks() {
    let mut groups = Groups::home_only(&["--require-keys"]);
    groups.add_two_home_servers();
    let groups = groups.with_perth(1);
    let key = groups.offline_key("key", "1y");
    let mut file = format!(
        "[zones.shop]\n[users.ci]\nallow = ['admin']\nkeys = [{}]\n",
        key.entry
    );
    groups.apply(&file, "");
    wait_until("perth has the key", || {
        groups
            .run_with_offline_key(&key, "ls --zone shop")
            .status
            .success()
    });
    let of_perth = run_under_lock(&groups, tenure(), "kept", &key.secret);
    let mut lock = groups.command(tenure(), 1, "lock kept --ttl 5s -- sh -c");
    lock.arg("echo held; until [ -e ~/stop ]; do sleep 0.2; done");
    let of_home = Process::start(lock.env("TENURE_API_KEY", &key.secret));
    of_home.wait_for_line(PATIENCE, "its lock", |it| (it == "held").then_some(()));
    for user in 0..1000 {
        let allow = [1, 2, 3, 4, 5].map(|it| format!("lock team-{user}/service-{it}/*"));
        let keys = [0, 1].map(|it| key.entry.replace(&key.id, &key.other_id(2 * user + it)));
        file += &format!(
            "[users.user-{user}]\nallow = {allow:?}\nkeys = [{}]\n",
            keys.join(", ")
        );
    }
    file += END;
    let mut apply = groups.command(tenure(), HOME, &groups.apply_line(&file, "--prune"));
    tenure_tests::watchdog::restart(Duration::from_mins(30));
    let output = apply
        .env("TENURE_API_KEY", &key.secret)
        .output()
        .expect("it runs");
    assert!(output.status.success(), "{}", text(&output.stderr));
    assert_eq!(groups.apply(&file, "--prune").0, NO_CHANGES);
    let exported = groups.export();
    assert_eq!(
        ["lock team-", "id = "].map(|it| exported.matches(it).count()),
        [5000, 2001]
    );
    groups.assert_lock_was_kept(of_home);
    groups.assert_lock_was_kept(of_perth);
}
