//! Each mutant is a patch for the present source: it must apply, and change something.

use std::collections::BTreeMap;
use std::fs;
use tenure_sim::mutants::{
    check_patches, list_patches, patch_hash, read_results, results_table_path,
};

#[test]
fn every_mutant_applies() {
    assert_eq!(check_patches(), Ok(()));
}

/// After a change of a mutant, or for a new one, run `cargo mutants-table --only NAME`.
#[test]
fn each_mutant_as_it_is_has_died() {
    let mut rows: BTreeMap<_, _> = read_results(&results_table_path())
        .into_iter()
        .map(|verdict| (verdict.name.clone(), verdict))
        .collect();
    for (name, path) in list_patches().expect("the mutants are there") {
        let patch = fs::read_to_string(path).expect("a patch is text");
        let row = rows.remove(&name);
        let row = row.unwrap_or_else(|| panic!("{name} has no row"));
        assert_eq!(
            row.patch_hash,
            patch_hash(&patch),
            "{name} was another bug then"
        );
        assert!(row.killed_by.is_some(), "{name} lives");
    }
    let left: Vec<_> = rows.keys().collect();
    assert!(left.is_empty(), "{left:?} are no more");
}
