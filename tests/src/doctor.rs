//! What tests expect of `tenure doctor`.

/// Whether a finding is about the speed of the machine, which depends on what else runs on it.
pub fn is_about_speed(finding: &str) -> bool {
    let phrases = ["a sync takes", "answered nothing for"];
    phrases.iter().any(|phrase| finding.contains(phrase))
}
