//! Applies the unified diff of a mutant by the text of its hunks, and not by their line numbers.
//! `git apply` takes the nearest of several places that fit, which may be in another function.

/// The least lines of context that must fit on each side of a change.
const CONTEXT_LINES_MIN: usize = 1;

/// A source file before and after a patch.
#[derive(Debug, Eq, PartialEq)]
pub(super) struct ChangedFile {
    /// The path from the root of the workspace.
    pub(super) name: String,
    pub(super) old: String,
    pub(super) new: String,
}

/// The files that `patch` changes. `read` returns the text of a file.
pub(super) fn apply(
    patch: &str,
    read: impl Fn(&str) -> Result<String, String>,
) -> Result<Vec<ChangedFile>, String> {
    let mut changed = Vec::new();
    for diff in format!("\n{patch}").split("\ndiff --git ").skip(1) {
        let name = diff.lines().find_map(|line| line.strip_prefix("+++ b/"));
        let name = name.ok_or("a diff names no file")?.to_owned();
        let old = read(&name)?;
        let mut lines = Vec::from_iter(old.lines());
        for hunk in diff.split("\n@@ ").skip(1) {
            let place = hunk.lines().next().unwrap_or_default();
            apply_hunk(&Vec::from_iter(hunk.lines().skip(1)), &mut lines)
                .map_err(|problem| format!("the hunk {place} {problem} of {name}"))?;
        }
        let new = lines.join("\n") + "\n";
        changed.push(ChangedFile { name, old, new });
    }
    Ok(changed)
}

/// Leaves out the outer lines of context, one on each side at a time, until the hunk fits.
fn apply_hunk<'a>(hunk: &[&'a str], lines: &mut Vec<&'a str>) -> Result<(), &'static str> {
    let is_context = |line: &&&str| !line.starts_with(['+', '-']);
    let leading = hunk.iter().take_while(is_context).count();
    let trailing = hunk.iter().rev().take_while(is_context).count();
    for context in (CONTEXT_LINES_MIN..=leading.max(trailing)).rev() {
        let end = hunk.len() - trailing.saturating_sub(context);
        let part = &hunk[leading.saturating_sub(context)..end];
        let side = |other: char| {
            let kept = part.iter().filter(|line| !line.starts_with(other));
            Vec::from_iter(kept.map(|line| line.get(1..).unwrap_or_default()))
        };
        let before = side('+');
        let places = (0..lines.len()).filter(|at| lines[*at..].starts_with(&before));
        match Vec::from_iter(places)[..] {
            [] => {}
            [at] => {
                lines.splice(at..at + before.len(), side('-'));
                return Ok(());
            }
            _ => return Err("fits several places"),
        }
    }
    Err("fits no place")
}

#[cfg(test)]
mod tests {
    use super::apply;

    const PATCH: &str = "group: A\ndiff --git a/x b/x\n--- a/x\n+++ b/x\n@@ -1,5 +1,5 @@\n a\n b\n-old\n+new\n c\n d\n";

    /// The patched file, with spaces in the place of line ends.
    fn patched(words: &str) -> Result<String, String> {
        let changed = apply(PATCH, |_| Ok(words.replace(' ', "\n")))?;
        Ok(changed[0].new.trim().replace('\n', " "))
    }

    #[test]
    fn one_line_of_context_on_each_side_is_enough() {
        assert_eq!(patched("z y b old c x").unwrap(), "z y b new c x");
    }

    #[test]
    fn more_context_decides_between_two_places() {
        let both = patched("b old c a b old c d");
        assert_eq!(both.unwrap(), "b old c a b new c d");
    }

    #[test]
    fn a_hunk_must_fit_exactly_one_place() {
        assert!(patched("a x old c d").unwrap_err().contains("no place"));
        assert!(patched("b old c b old c").unwrap_err().contains("several"));
    }
}
