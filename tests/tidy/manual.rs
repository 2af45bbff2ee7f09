//! Checks that each page of the manual can be found, and that the manual stays short.

use crate::source;

const INDEX: &str = "docs/README.md";
/// The navigation of the site.
const SUMMARY: &str = "docs/SUMMARY.md";

/// Counts like `wc -w`. A page has no words if its first line says that it is generated.
fn words(text: &str) -> usize {
    if text.starts_with("<!-- Generated ") {
        return 0;
    }
    text.split_whitespace().count()
}

#[track_caller]
fn assert_within_budget(words: usize, budget: usize) {
    assert!(words > 0, "the pages were moved");
    assert!(
        words <= budget,
        "{words} words exceed the budget of {budget}: leave out what another page says, or what \
         does not change what the reader does"
    );
}

#[test]
fn the_index_and_the_summary_link_to_every_page() {
    let pages = source::pages();
    for list in [INDEX, SUMMARY] {
        let text = source::read(list);
        let missing: Vec<&str> = pages
            .iter()
            .filter(|page| page.path != list && page.path != SUMMARY)
            .filter_map(|page| page.path.strip_prefix("docs/"))
            .filter(|path| !text.contains(&format!("]({path})")))
            .collect();
        assert!(missing.is_empty(), "add {missing:?} to {list}");
    }
}

#[test]
fn the_readme_and_the_caveats_keep_their_budgets() {
    assert_within_budget(words(&source::read("README.md")), 800);
    assert_within_budget(words(&source::read("docs/use/caveats.md")), 1_200);
}

#[test]
fn only_the_first_line_marks_a_page_as_generated() {
    assert_eq!(words("<!-- Generated from code. -->\n# Title"), 0);
    assert_eq!(words("# Title\n<!-- Generated from code. -->"), 7);
}
