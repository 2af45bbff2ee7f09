//! Checks that `cargo test --workspace` needs only what the README lists. `.ci/readme` tries that.

use crate::source;

/// The tests in these folders run only by name.
const LONG_TESTS: [&str; 3] = ["tests/cluster/", "tests/refusals/", "tests/released/"];
/// The helpers in `tests/src` by which a test asks for more, and the calls that need further accounts or
/// a special file system.
const REQUIREMENTS: [&str; 6] = [
    "can_run",
    "in_network_namespace",
    "with_small_disks",
    "Release::built",
    "chown(",
    "setxattr(",
];
/// Programs that Debian does not always have, or that need a privilege.
const OPTIONAL_PROGRAMS: [&str; 9] = [
    "curl", "jq", "nsenter", "openssl", "pgrep", "pkill", "ps", "python3", "unshare",
];

fn runs_optional_program(item: &str) -> bool {
    let runs = |name: &&str| {
        item.contains(&format!("Command::new(\"{name}\")")) || item.contains(&format!("\"{name} -"))
    };
    // Shells have their own `kill`.
    OPTIONAL_PROGRAMS.iter().any(runs) || item.contains("Command::new(\"kill\")")
}

fn function_name(item: &str) -> Option<&str> {
    item.split_once("fn ")?.1.split(['(', '<']).next()
}

/// The functions of a file that need more than the README lists, and are neither ignored tests nor their
/// private helpers.
fn unmarked_functions(file: &str) -> Vec<&str> {
    let items = Vec::from_iter(file.split("\n}\n"));
    let mut demanding: Vec<&str> = Vec::new();
    while let Some(item) = items.iter().find(|item| {
        let body = item.split_once("fn ").unwrap_or_default().1;
        let mut helpers = demanding.iter().filter_map(|it| function_name(it));
        let needs_more = runs_optional_program(body)
            || REQUIREMENTS.iter().any(|it| body.contains(it))
            || helpers.any(|name| body.contains(&format!("{name}(")));
        needs_more && !demanding.contains(item)
    }) {
        demanding.push(item);
    }
    demanding.retain(|item| match item.contains("#[test]") {
        true => !item.contains("#[ignore = \"needs "),
        false => !item.contains("\nfn "),
    });
    demanding.into_iter().filter_map(function_name).collect()
}

#[test]
fn a_test_that_needs_more_than_the_readme_lists_is_ignored_with_its_reason() {
    let mut found = Vec::new();
    for file in source::all() {
        let is_long = LONG_TESTS.iter().any(|it| file.path.starts_with(it));
        let has_tests = file.text.contains("#[test]") || file.path.contains("/tests/");
        if has_tests && !is_long {
            let names = unmarked_functions(&file.text).into_iter();
            found.extend(names.map(|name| format!("{}: {name}", file.path)));
        }
    }
    assert!(
        found.is_empty(),
        "mark these tests `#[ignore = \"needs …\"]`, and make these helpers private:\n{}",
        found.join("\n")
    );
}

#[test]
fn a_requirement_is_found_through_a_helper() {
    let file = "\nfn fetch() {\n    Command::new(\"curl\");\n}\n\
                #[test]\nfn indirect() {\n    fetch();\n}\n\
                #[test]\nfn direct() {\n    can_run_program(\"jq\");\n}\n\
                #[test]\n#[ignore = \"needs curl\"]\nfn marked() {\n    fetch();\n}\n\
                #[test]\nfn plain() {\n}\n\
                pub fn shared() {\n    run(\"ps -e\");\n}\n";
    assert_eq!(unmarked_functions(file), ["indirect", "direct", "shared"]);
}

#[test]
fn the_checks_of_a_commit_run_the_ignored_tests() {
    let script = source::read(".ci/run");
    for step in ["default_tests()", "core_tests()"] {
        let line = script.lines().find(|it| it.starts_with(step)).expect(step);
        assert!(line.contains("--include-ignored"), "{line}");
    }
}
