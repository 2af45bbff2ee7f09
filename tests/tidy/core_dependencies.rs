//! Checks that `core` has no dependency that could read a clock, wait, or draw random numbers.

use crate::source;
use std::process::Command;

/// The dependencies of `core`, direct and indirect. All are `no_std`.
const ALLOWED: &[&str] = &[
    "block-buffer",
    "bytes",
    "cfg-if",
    "cmov",
    "cpufeatures",
    "crc32fast",
    "crypto-common",
    "ctutils",
    "curve25519-dalek",
    "digest",
    "ed25519",
    "ed25519-dalek",
    "hashbrown",
    "hmac",
    "hybrid-array",
    "libc", // on some processors cpufeatures asks it for the SHA instructions
    "postcard",
    "postcard-core",
    "serde",
    "serde_core",
    "sha2",
    "signature",
    "smallvec",
    "subtle",
    "tenure-core",
    "thiserror",
    "typenum",
    "xxhash-rust",
];

#[test]
fn core_depends_on_the_allowed_crates_only() {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--offline", "--locked", "--package", "tenure-core"])
        .args(["--prefix", "none", "--edges", "normal,no-proc-macro"])
        .current_dir(source::root())
        .output()
        .expect("cargo runs");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "cargo tree failed:\n{errors}");
    let text = String::from_utf8(output.stdout).expect("cargo prints UTF-8");
    let names: Vec<&str> = text
        .lines()
        .filter_map(|line| line.split(' ').next())
        .collect();
    assert!(names.contains(&"tenure-core"), "cargo tree shows core");
    let unknown: Vec<_> = names
        .iter()
        .filter(|name| !ALLOWED.contains(name))
        .collect();
    assert!(
        unknown.is_empty(),
        "core may depend on these only if they are `no_std`: list them here, {unknown:?}"
    );
}

#[test]
fn every_dependency_is_pinned_in_one_place() {
    let mut offences = Vec::new();
    for (folder, manifest) in source::manifests() {
        for kind in ["dependencies", "dev-dependencies", "build-dependencies"] {
            let Some(table) = manifest.get(kind).and_then(toml::Value::as_table) else {
                continue;
            };
            for (name, how) in table {
                let inherited = how.get("workspace").and_then(toml::Value::as_bool);
                if inherited != Some(true) {
                    offences.push(format!("{folder}: {name}"));
                }
            }
        }
    }
    assert!(
        offences.is_empty(),
        "move the version to the workspace:\n{}",
        offences.join("\n")
    );
}

#[test]
fn every_dependency_has_its_reason() {
    let text = source::read("Cargo.toml");
    let lines = text
        .lines()
        .skip_while(|line| *line != "[workspace.dependencies]")
        .skip(1)
        .take_while(|line| !line.starts_with('['));
    let mut above = "";
    let mut pinned = 0;
    let mut missing = Vec::new();
    for line in lines {
        if let Some((name, _)) = line.split_once(" = ")
            && !line.starts_with('#')
            && !name.starts_with("tenure-")
        {
            pinned += 1;
            if !above.starts_with("# ") {
                missing.push(name);
            }
        }
        above = line;
    }
    assert!(pinned > 0, "the workspace pins dependencies");
    assert!(
        missing.is_empty(),
        "Cargo.toml needs a comment above each of {missing:?}: why is it used?"
    );
}
