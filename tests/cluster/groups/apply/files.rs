//! Files as people save them, cut files, and wrong files.

use super::*;

#[test]
fn files_as_people_save_them_mean_the_same() {
    let cluster = Groups::home_only(&[]);
    let key = cluster.offline_key("key", "1y");
    let file = file_of_manual().replace("keys = [", &format!("keys = [{},", key.entry));
    cluster.apply(&file, "");
    let replacements = [
        ("\n", " \t\r\n\r\n  "),
        ("[settings]", "\u{feff}[settings]"),
        ("# end of file\n", "# End of file"),
        ("\"", "'"),
        ("90d", " 2160 Hours"),
        ("100000", "100_000\ntickets = 'None'\ngroup = 'home'"),
        ("max = 3", "max = '3.0'"),
        (
            "\"lock deploy/*\"",
            "' LOCK  deploy/* ', { permission = 'lock deploy/*', zone = 'default' }",
        ),
        ("\"kind=android, os=14\"", "'{os=\"14\",kind=\"android\"}'"),
        (&key.id, &key.id.to_uppercase()),
    ];
    for (old, new) in replacements {
        assert!(file.contains(old), "{old}");
        assert_eq!(
            cluster.apply(&file.replace(old, new), "--prune").0,
            NO_CHANGES,
            "{new}"
        );
    }
    let utf16 = [0xfeff].into_iter().chain(file.encode_utf16());
    cluster.assert_refused(
        Vec::from_iter(utf16.flat_map(u16::to_le_bytes)),
        "",
        "UTF-16",
    );
}

#[test]
fn a_cut_file_changes_nothing() {
    let cluster = Groups::home_only(&[]);
    cluster.apply(&file_of_manual(), "");
    let file = cluster.export();
    let line_ends = file.trim_end().match_indices('\n').map(|it| it.0);
    let in_number = file.find("0000").expect("it has a quota");
    for length in line_ends.step_by(3).chain([0, in_number, file.len() - 2]) {
        cluster.assert_refused(&file[..length], "--prune", "cluster.toml:");
        let output = cluster.try_operate(HOME, &cluster.apply_line(&file[..length], ""));
        assert!(
            ["", NO_CHANGES].contains(&&*text(&output.stdout)),
            "{output:?}"
        );
    }
    assert_eq!(cluster.export(), file);
}

/// `^` marks the place of the error, and `;` stands for a line end.
const WRONG_FILES: &str = r#"[^user.ci] => unknown field
[users.ann.^lee] => needs quotes
zones.a.^state = 'open' => unknown field
[zones.^'a b'] => zone's name
zones.a.locks = ^-1 => expected a number
zones.a.rate = ^0 => from 1
zones.^a.group = 'nowhere' => group is unknown
settings.history_age = ^30 => needs a unit
settings.history_age = ^“30d” => curly
settings.history_size = ^5 => from 1MiB
settings.election_timeout = ^'1m' => 150ms to 5s
^settings.members_min = 2 => number of servers
users.a.allow = ['read é', ^'lock'] => with the locks
users.root.allow = [^'admin'] => reserved
users.a.allow = [^{ permission = 'admin', zone = 'first' }] => all zones
users.a.allow = [^{ permission = 'read *', rate = 1 }] => only the permission lock
users.a.allow = [^{ permission = 'read *', zone = "a\u001bb" }] => a\u001bb: there is no such zone
users.a.allow = ['lock *', ^{ permission = 'lock *', rate = 1 }] => twice
users.a.keys = [{ id = ^'tnr_secret', expires = 2030-01-01 }] => not the key itself
users.a.keys = [^{ id = 'ID' }] => expires is missing
users.a.keys = [{ id = 'ID', expires = ^2030-01-01T12:00:00 }] => offset
users.a.keys = [^{ id = 'ID', expires = 2999-01-01 }] => ten years
users.'cert:a'.keys = [^KEY] => need no API key
users.a.keys = [KEY];users.b.keys = [^KEY] => belongs to a
zones.a.labels.^'phone/*' = 'c=d' => a prefix has no labels
zones.a.limits.^a = { group = 'a', max = 2000000000 } => 2^30
zones.a.limits.a = { group = 'a', max = 1, per = ^'2d' } => 24h
zones.a.limits.^'a/b' = { group = 'a=b', max = 1 } => needs the limit a
[zones.a.limits];a = { group = 'a=a', max = 1 };^'a/b' = { group = 'a=b', max = 1 } => contradict
[zones.a.limits];a = { group = 'a', max = 1 };^b = { group = 'a', max = 2 } => same group"#;

#[test]
fn a_mistake_is_reported_with_its_place_before_the_first_change() {
    let cluster = Groups::home_only(&[]);
    let (key, before) = (cluster.offline_key("key", "1y"), cluster.export());
    for case in WRONG_FILES.lines() {
        let (file, reason) = case.split_once(" => ").expect("it has both");
        let file = format!("zones.first = {{}};{file}").replace(';', "\n");
        let file = file.replace("ID", &key.id).replace("KEY", &key.entry);
        let column = file
            .lines()
            .find_map(|line| line.chars().position(|it| it == '^'));
        let place = format!(
            "cluster.toml:{}:{}: ",
            file.lines().count(),
            column.expect("it has a mark") + 1
        );
        let output = cluster.try_operate(HOME, &cluster.apply_line(file.replace('^', ""), ""));
        let error = text(&output.stderr);
        assert!(
            error.contains(&place) && error.contains(reason),
            "{case}: {place}{error}"
        );
        assert!(
            output.status.code() == Some(78) && !error.contains("tnr_"),
            "{output:?}"
        );
    }
    let zones = String::from_iter((0..1024).map(|it| format!("[zones.z{it}]\n")));
    cluster.assert_refused(zones, "--dry-run", "1025 zones");
    assert_eq!(cluster.export(), before);
}
