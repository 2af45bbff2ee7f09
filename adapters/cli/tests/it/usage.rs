//! What users of other command lines expect.

use crate::commands::Service;
use crate::limits::words;
use crate::runner::{output, program};

#[test]
fn usual_verbs_and_leading_options_work() {
    let service = Service::start();
    let good = |line: &str| service.run_ok(&Vec::from_iter(line.split(' ')));
    good("zone shop locks=7");
    good("user add ann");
    good("--zone shop acquire till");
    for (line, part) in [
        ("help member add", "Usage: tenure member add"),
        ("--zone shop list", "till"),
        ("--zone=shop lock a -- printenv LOCK_NAME", "a"),
        ("member --patience 9s list", "ROLE"),
        ("member rm --help", "Usage: tenure member remove"),
        ("limit remove --help", "Usage: tenure limit rm"),
        ("zone list", "shop"),
        ("user list", "ann"),
        ("user remove ann", "Change"),
        ("whoami", "admin"),
    ] {
        assert!(good(line).contains(part), "{line}");
    }
}

#[test]
fn a_user_gets_several_permissions_and_sees_them() {
    let service = Service::start();
    let key = service.run_ok(&["user", "add", "ci", "--allow=lock a", "--allow=read b"]);
    let whoami = |key: &str| {
        let mut command = service.command(&["whoami"]);
        command.env("TENURE_ROOT", service.file("missing"));
        command
            .env("TENURE_API_KEY", key)
            .output()
            .expect("it runs")
    };
    let stdout = String::from_utf8(whoami(key.trim()).stdout).expect("it is text");
    let rows = ["ci    lock a      default\n", "ci    read b      default\n"];
    assert!(rows.iter().all(|row| stdout.contains(row)), "{stdout}");
    assert_eq!(whoami("").status.code(), Some(78), "it opens TENURE_ROOT");
    for (user, is_unknown) in [("ci", false), ("c*", false), ("cj", true)] {
        let stderr = service.run(&["user", "allow", user, "lock c"]).stderr;
        let stderr = String::from_utf8_lossy(&stderr);
        assert_eq!(stderr.contains("there is no user"), is_unknown, "{stderr}");
    }
}

#[test]
fn a_zone_that_cannot_restrict_a_permission_causes_a_warning() {
    let service = Service::start();
    service.run_ok(&["zone", "shop", "locks=7"]);
    for (line, warns) in [
        ("add,a,--admin,--zone=shop", true),
        ("add,b,--allow=lock a,--allow=backup,--zone=shop", true),
        ("allow,b,admin,--zone=shop", true),
        ("allow,b,lock c,--zone=shop", false),
        ("disallow,b,admin,--zone=shop", true),
        ("disallow,b,lock c,--zone=shop", false),
        ("add,c,--admin,--zone=*", false),
        ("add,d,--admin", false),
    ] {
        let arguments = Vec::from_iter(["user"].into_iter().chain(line.split(',')));
        let output = service.run(&arguments);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{line}: {stderr}");
        assert_eq!(stderr.contains("all zones"), warns, "{line}: {stderr}");
    }
}

#[test]
fn the_session_of_a_lock_has_the_name_of_its_holder() {
    let service = Service::start();
    let lock = ["lock", "a", "--grace", "9s", "--holder", "nightly", "--"];
    let list = [program(), "sessions"];
    assert!(
        service
            .run_ok(&[&lock[..], &list].concat())
            .contains("nightly")
    );
}

#[test]
#[ignore = "needs root or PID namespaces"]
fn process_1_ends_at_term_and_int() {
    use crate::runner::{RunningProcess, signal};
    use std::process::Command;
    let unshare = || {
        let mut command = Command::new("unshare");
        command.args("--user --map-root-user --pid --fork --kill-child".split(' '));
        command
    };
    let has_namespaces = || unshare().arg("true").status().is_ok_and(|it| it.success());
    if !tenure_tests::skip::can_run("namespaces", has_namespaces) {
        return;
    }
    let service = Service::start();
    for (name, code) in [("-TERM", 143), ("-INT", 130)] {
        let observe = ["observe", "a", "--endpoints", &service.endpoint];
        let mut outer = RunningProcess::run(unshare().arg(program()).args(observe));
        outer.line_with("no leader");
        let children = format!("/proc/{0}/task/{0}/children", outer.child.id());
        let first = std::fs::read_to_string(&children).expect("it runs");
        signal(name, first.trim().parse().expect("it has one child"));
        let has_ended = || std::fs::read_to_string(&children).is_ok_and(|it| it.is_empty());
        crate::commands::wait_until("it ends", has_ended);
        assert_eq!(outer.child.wait().expect("it ends").code(), Some(code));
    }
}

#[test]
fn a_mistaken_option_gets_a_tip_that_works() {
    for (line, tip) in [
        ("ls --json", "`-o json`"),
        ("ls -l", "--help"),
        ("lock -timeout=5s a -- true", "`--wait TIME`"),
        ("lock a --owner ann -- true", "books a lock"),
        ("acquire a --at-least 1m", "`tenure release`"),
        ("renew a --owner ann --expires 7d", "`--ttl TIME`"),
        ("release staging/1", "`--owner NAME`"),
    ] {
        let errors = String::from_utf8(output(&words(line)).stderr).expect("it is text");
        assert!(
            errors.contains(tip) && !errors.contains("as a value"),
            "{line}: {errors}"
        );
    }
}

#[test]
fn acquire_takes_try_and_quiet_like_lock() {
    let service = Service::start();
    assert_eq!(service.notices("acquire a --try -q --ttl none"), "");
    service.assert_fails("acquire a --try --quiet", 73, "the lock is held");
    service.assert_fails("acquire a --try --wait 1s", 2, "cannot be used with");
}

#[test]
fn the_short_help_fits_one_screen_and_the_full_help_has_the_rest() {
    let help = |line: &str| {
        let printed = output(&words(line));
        assert!(printed.status.success() && printed.stderr.is_empty());
        String::from_utf8(printed.stdout).expect("it is text")
    };
    // Eight options, and `--help`.
    for (line, heading, rows) in [("-h", "Common commands:", 10), ("lock -h", "Options:", 9)] {
        let short = help(line);
        assert!(short.lines().count() < 24, "{short}");
        assert!(short.lines().all(|it| it.chars().count() <= 80), "{short}");
        let section = short.lines().skip_while(|it| *it != heading).skip(1);
        assert_eq!(section.take_while(|it| !it.is_empty()).count(), rows);
    }
    assert!(help("--help").contains("token-key"));
    assert_eq!(help("help"), help("--help"));
    assert!(help("lock --help").contains("--lock-delay"));
    let bare = output(&[]);
    assert_eq!(bare.status.code(), Some(2));
    assert!(bare.stdout.is_empty());
    assert_eq!(String::from_utf8_lossy(&bare.stderr), help("-h"));
}

#[test]
fn ls_limits_the_rows_that_its_filters_leave() {
    let service = Service::start();
    for claim in ["a", "b --owner ann", "c --owner ann"] {
        service.run_line(&format!("acquire {claim} --ttl 1h"));
    }
    for zone in ["default", "*"] {
        for (options, expected) in [
            ("--limit 2", "ab"),
            ("-n 9", "abc"),
            ("--limit 1 --owner ann", "b"),
            ("--limit 0", ""),
        ] {
            let line = format!("ls --zone {zone} {options}");
            let locks = service.json_values(&line);
            let names = locks.iter().filter_map(|it| it["lock"].as_str());
            assert_eq!(String::from_iter(names), expected, "{line}");
            assert_eq!(service.run_line(&line).lines().count(), 1 + locks.len());
        }
    }
}

#[test]
fn a_table_of_all_zones_only_adds_a_column() {
    let service = Service::start();
    service.run_line("acquire a --permits 3/5 --ttl none");
    service.run_line("taint a broken=disk");
    service.run_line("limit add calls --group user --max 9 --per 1m");
    // A failed item has no age, which could differ between two tables.
    service.run_line("push mails --attempts 1");
    service.run(&words("work mails --once -- false"));
    for (list, part) in [
        ("ls", "3 of 5"),
        ("limit ls", "9/1 min"),
        ("items", "mails"),
    ] {
        let one = service.run_line(list);
        assert!(one.contains(part), "{one}");
        let all = service.run_line(&format!("{list} --zone *"));
        let without_zone = all.lines().map(|row| &row["default  ".len()..]);
        assert!(without_zone.eq(one.lines()), "{all}{one}");
    }
}
