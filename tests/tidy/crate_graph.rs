//! Which crate may depend on which, and which crates know the simulator.
//!
//! `tcp` and `http` depend on `host`, since they put inputs into its queues. `host` depends on
//! neither and knows nothing about sockets: it defines traits for what it needs. `disk` depends
//! only on `core`, and is tested without a runtime.

use crate::source;

/// A folder of the workspace, and the crates of the workspace on which it may depend.
const ALLOWED_DEPENDENCIES: &[(&str, &[&str])] = &[
    ("core", &[]),
    ("adapters/rt", &["core"]),
    ("adapters/disk", &["core"]),
    ("adapters/history", &["core", "rt"]),
    ("adapters/host", &["core", "rt", "history"]),
    ("adapters/tcp", &["core", "rt", "host"]),
    ("adapters/http", &["core", "rt", "history", "host"]),
    ("adapters/client", &["core", "rt"]),
    ("adapters/service", &["core", "rt", "client", "http"]),
    (
        "adapters/server",
        &["core", "rt", "history", "host", "disk", "tcp", "http"],
    ),
    (
        "adapters/cli",
        &["core", "rt", "server", "client", "service", "tests"],
    ),
    (
        "sim",
        &["core", "rt", "history", "host", "tcp", "http", "client"],
    ),
    ("fuzz", &["core", "rt", "history", "http", "cli"]),
    ("tests", &["core", "service"]),
    ("tests/tidy", &[]),
];

/// What only the tests of a folder may use besides. Those of the program write data that no server would.
const ONLY_IN_TESTS: &[(&str, &str)] = &[("adapters/cli", "tenure-disk")];

/// The crates that may know whether they run under the simulator.
const SIMULATED: &[&str] = &["adapters/rt", "sim"];
/// Programs as users write them, with the runtime that they have.
const EXAMPLES: &str = "adapters/client/examples";

#[test]
fn crates_name_only_what_the_arrows_allow() {
    let mut offences = Vec::new();
    for (folder, mut manifest) in source::manifests() {
        if let Some(toml::Value::Table(of_tests)) = manifest.get_mut("dev-dependencies") {
            of_tests.retain(|name, _| !ONLY_IN_TESTS.contains(&(&*folder, name)));
        }
        let entry = ALLOWED_DEPENDENCIES
            .iter()
            .find(|(known, _)| *known == folder);
        let Some((_, allowed)) = entry else {
            offences.push(format!("{folder} is new: say in ARROWS what it may name"));
            continue;
        };
        for name in dependencies(&manifest) {
            let Some(ours) = name.strip_prefix("tenure-") else {
                continue;
            };
            if !allowed.contains(&ours) {
                offences.push(format!("{folder} -> {ours}"));
            }
        }
    }
    assert!(
        offences.is_empty(),
        "against the arrows:\n{}",
        offences.join("\n")
    );
}

#[test]
fn only_rt_and_sim_know_the_simulator() {
    let mut offences = Vec::new();
    for (folder, manifest) in source::manifests() {
        if SIMULATED.contains(&folder.as_str()) {
            continue;
        }
        for name in dependencies(&manifest) {
            let is_for_examples = EXAMPLES.starts_with(&folder) && !is_linked(&manifest, name);
            if (name == "tokio" || name.contains("madsim")) && !is_for_examples {
                offences.push(format!("{folder} depends on {name}: go through rt"));
            }
        }
    }
    for file in source::all() {
        let mut folders = SIMULATED.iter().chain([&EXAMPLES]);
        let known = folders.any(|folder| file.path.starts_with(folder));
        for (index, line) in file.text.lines().enumerate() {
            let code = source::code(line);
            if !known && (code.contains("madsim") || code.contains("tokio::")) {
                offences.push(format!("{}:{}: {}", file.path, index + 1, line.trim()));
            }
        }
    }
    assert!(
        offences.is_empty(),
        "only rt and sim know what runs below:\n{}",
        offences.join("\n")
    );
}

/// Whether the crate itself depends on `name`, and not only its tests and examples.
fn is_linked(manifest: &toml::Table, name: &str) -> bool {
    let mut manifest = manifest.clone();
    manifest.remove("dev-dependencies");
    dependencies(&manifest).contains(&name)
}

/// The names in all dependency tables of a manifest, including those for a single target.
fn dependencies(manifest: &toml::Table) -> Vec<&str> {
    let mut found = Vec::new();
    for (key, value) in manifest {
        let Some(table) = value.as_table() else {
            continue;
        };
        if key.ends_with("dependencies") {
            found.extend(table.keys().map(String::as_str));
        } else if key == "target" {
            let targets = table.values().filter_map(toml::Value::as_table);
            found.extend(targets.flat_map(dependencies));
        }
    }
    found
}
