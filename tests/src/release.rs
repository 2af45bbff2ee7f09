//! The released versions of the program, which `tests/released/build` makes from the git history.

use crate::binary::{tenure, tests};
use crate::skip::can_run;
use std::ops::Range;
use std::path::PathBuf;

/// The level of the first release with TLS, users and backups.
pub const USERS_LEVEL: u8 = 2;
/// The level of the first release with groups and a history.
pub const GROUPS_LEVEL: u8 = 3;
/// The level of the first release with owners, freezes, rates and `client.toml`.
pub const SHARING_LEVEL: u8 = 4;
/// The level of the first release with counts, long leases and the removal of zones.
pub const COUNTS_LEVEL: u8 = 5;
/// The level of the first release with sign-in, waiting bookings, `apply` and the tunnel.
pub const SIGN_IN_LEVEL: u8 = 6;

/// A released version.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Release {
    commit: &'static str,
    level: u8,
}

impl Release {
    /// All releases, the oldest first. Their programs may not be built: see [`Release::built`].
    ///
    /// # Panics
    ///
    /// The list of releases is damaged.
    pub fn all() -> Vec<Self> {
        let rows = include_str!("../released/releases.txt").lines();
        let release = |row: &'static str| {
            let (commit, level) = row.split_once(' ').expect("a commit and its level");
            let level = level.parse().expect("a level is a number");
            Self { commit, level }
        };
        let rows = rows.filter(|row| !row.starts_with('#'));
        rows.map(release).collect()
    }

    /// The releases whose programs a test runs: the last one, or all with `TENURE_RELEASES=all`.
    /// Call this once in a test. The list is empty if `TENURE_SKIP` has `releases`.
    ///
    /// # Panics
    ///
    /// One of the programs is not built.
    pub fn built() -> Vec<Self> {
        let mut releases = Self::all();
        match std::env::var("TENURE_RELEASES").as_deref() {
            Ok("all") => {}
            Ok("last") | Err(_) => releases = releases.split_off(releases.len() - 1),
            Ok(other) => panic!("TENURE_RELEASES is `all` or `last`, not `{other}`"),
        }
        let are_built = || releases.iter().all(|release| release.program().is_file());
        match can_run("releases", are_built) {
            true => releases,
            false => Vec::new(),
        }
    }

    /// Those of [`Release::all`] with at least this level.
    ///
    /// # Panics
    ///
    /// No release has that level, so a test would check nothing.
    pub fn all_from_level(level: u8) -> Vec<Self> {
        let releases = Vec::from_iter(Self::all().into_iter().filter(|it| it.level >= level));
        assert_ne!(releases, [], "no release has level {level}");
        releases
    }

    /// Those of [`Release::built`] with at least this level.
    ///
    /// # Panics
    ///
    /// As that function and [`Release::all_from_level`].
    pub fn built_from_level(level: u8) -> Vec<Self> {
        let built = Self::built();
        let mut releases = Self::all_from_level(level);
        releases.retain(|release| built.contains(release));
        releases
    }

    /// Those of [`Release::built`] with these levels, for a test of what they lack.
    ///
    /// # Panics
    ///
    /// As that function, or it has only other releases, so the test would check nothing.
    pub fn built_in_levels(levels: Range<u8>) -> Vec<Self> {
        let mut releases = Self::built_from_level(levels.start);
        let is_skipped = releases.is_empty();
        releases.retain(|release| levels.contains(&release.level));
        assert!(
            is_skipped || !releases.is_empty(),
            "set TENURE_RELEASES=all"
        );
        releases
    }

    /// The one of [`Release::built`] with this level. `None` if `TENURE_SKIP` has `releases`.
    ///
    /// # Panics
    ///
    /// As [`Release::built_in_levels`].
    pub fn built_at_level(level: u8) -> Option<Self> {
        Self::built_in_levels(level..level + 1).pop()
    }

    /// The abbreviated commit, which names the release.
    pub const fn commit(self) -> &'static str {
        self.commit
    }

    /// The highest level of the lock machine that the release knows.
    pub const fn level(self) -> u8 {
        self.level
    }

    /// The path of a file that the release wrote, in `tests/released/data`.
    pub fn file(self, name: &str) -> PathBuf {
        tests().join("released/data").join(self.commit).join(name)
    }

    /// The text of such a file.
    ///
    /// # Panics
    ///
    /// The file can't be read.
    pub fn text(self, name: &str) -> String {
        let file = self.file(name);
        std::fs::read_to_string(&file).unwrap_or_else(|error| panic!("{file:?}: {error}"))
    }

    /// The path of its `tenure`: in the folder `TENURE_RELEASED`, or else in `released` of cargo's
    /// target directory.
    pub fn program(self) -> PathBuf {
        let folder = std::env::var_os("TENURE_RELEASED");
        let folder = folder.map_or_else(|| tenure().with_file_name("../released"), PathBuf::from);
        folder.join(format!("tenure-{}", self.commit))
    }
}
