//! Trust rules in `apply` and `export`, and what `apply` refuses before its first change.

use super::*;

const FILE: &str = "[users.ci]
allow = ['lock *']
[[users.ci.trust]]
issuer = 'https://issuer.invalid'
audience = 'locks'
claims = { team = 42 }
name = 'sub'
# end of file
";

impl Site {
    fn apply(&self, file: &str, flags: &str) -> Command {
        self.write("cluster.toml", file);
        self.job(format!("apply cluster.toml {flags}").trim())
    }
}

#[test]
fn a_rule_keeps_its_id_until_it_matches_other_tokens() {
    let site = Site::new("1h");
    let id = site.rule_id();
    assert!(succeed(&mut site.apply(FILE, "--root data --prune")).contains("ttl=12h"));
    assert_eq!(site.rule_id(), id);
    assert!(succeed(&mut site.apply("", "--root data")).contains("stays unless you add --prune"));

    let claims = r#"42, '/a.b/c' = ['x=1, "y"', 'z'] }
        redirects = 'http://127.0.0.1/callback'"#;
    let narrow = FILE.replace("42 }", claims).replace("lock *", "force *");
    assert_fails(
        &run(&mut site.apply(&narrow, "--root data")),
        78,
        &["cluster.toml:3:", "would stay", &id],
    );
    let steps = succeed(&mut site.apply(&narrow, "--root data --prune"));
    assert_eq!(
        Vec::from_iter(steps.lines().map(|it| &it[..7])),
        ["- trust", "+ permi", "- permi", "+ trust", "applied"]
    );
    assert_ne!(site.rule_id(), id);
    for file in [narrow, site.operate("export")] {
        assert_eq!(
            succeed(&mut site.apply(&file, "--root data --prune")),
            "no changes\n"
        );
    }
}

#[test]
fn pruning_does_not_warn_of_a_permission_that_it_removes() {
    let site = Site::new("1h");
    let file = FILE.replace("'lock *'", "{ permission = 'lock a/*', max_locks = 1 }");
    let output = succeed(&mut site.apply(&file, "--root data --prune"));
    assert!(
        output.contains("- permi") && !output.contains("warning"),
        "{output}"
    );
}

#[test]
fn what_the_servers_would_refuse_halfway_changes_nothing() {
    let site = Site::new("12h");
    site.operate("user allow ci admin");
    let before = site.operate("export");
    let rule = &FILE[FILE.find("[[").expect("it has one")..];
    let long = |it| format!("users.{it:0120}.allow = 'lock {it:0240}/*'\n");
    for (file, code, reason) in [
        (FILE.replace("team", "ref"), 78, "every account"),
        (FILE.replace("42", "42, groups = []"), 78, "and a value"),
        (
            FILE.to_owned() + &rule.replace("sub", "email"),
            78,
            "same issuer and name",
        ),
        (
            (0..65)
                .map(|it| rule.replace("42", &it.to_string()))
                .collect(),
            78,
            "65 trust rules",
        ),
        (
            (0..2900).map(long).collect(),
            78,
            "bytes of zones and users",
        ),
        (FILE.replace("lock *", "read *"), 77, "a sign-in cannot"),
        (
            FILE.replace("name =", "ttl = '7d'\nname ="),
            77,
            "a sign-in cannot",
        ),
        ("settings.rights = 'off'".into(), 77, "a sign-in cannot"),
    ] {
        let output = run(&mut site.apply(&format!("{file}\n[zones.shop]"), ""));
        assert!(
            output.status.code() == Some(code) && format!("{output:?}").contains(reason),
            "{reason}: {output:?}"
        );
    }
    assert_eq!(site.operate("export"), before);
    succeed(&mut site.apply(&format!("[zones.shop]\n{before}"), "--prune"));
}
