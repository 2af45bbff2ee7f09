//! The programs of the README are those that the conformance suite runs.

#[test]
fn the_readme_has_the_examples() {
    let readme = include_str!("../../README.md");
    for example in [
        include_str!("../../examples/worker.rs"),
        include_str!("../../examples/leader.rs"),
    ] {
        let (title, program) = example.split_once("\n\n").expect("it has a comment");
        assert!(
            readme.contains(&format!("```rust,no_run\n{program}```")),
            "{title}"
        );
    }
}
