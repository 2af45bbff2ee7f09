//! The program under test, and the files that its tests read.

use crate::process::prepare_start;
use crate::skip::can_run;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// The path of the program `tenure`, which cargo builds before the tests and benchmarks of its
/// package. `TENURE_PROGRAM` names another build. This also resets ignored signals and restarts the
/// [watchdog](crate::watchdog), so that no test of the program can leave that out.
///
/// # Panics
///
/// Another package calls this.
pub fn tenure() -> &'static Path {
    static PATH: LazyLock<PathBuf> = LazyLock::new(|| {
        let other = std::env::var_os("TENURE_PROGRAM");
        let path = other.or_else(|| std::env::var_os("CARGO_BIN_EXE_tenure"));
        path.expect("cargo tells its path to the tests of tenure-cli")
            .into()
    });
    prepare_start();
    &PATH
}

/// The folder `tests` of the source.
pub fn tests() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The text of a file in `docs`. It is not built in, since an edit of it would then rebuild the tests.
///
/// # Panics
///
/// The file can't be read.
pub fn read_page(name: &str) -> String {
    let file = tests().join("../docs").join(name);
    std::fs::read_to_string(&file).unwrap_or_else(|error| panic!("{file:?}: {error}"))
}

/// Like [`can_run`], for a test that needs a program of this name on the `PATH`.
///
/// # Panics
///
/// The program is not there, and the test is not skipped.
pub fn can_run_program(name: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    can_run(name, || {
        std::env::split_paths(&path).any(|folder| folder.join(name).is_file())
    })
}
