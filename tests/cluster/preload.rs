//! Libraries in C that tests preload into servers.

use std::path::Path;
use std::process::Command;

/// Compiles the file `source` of this folder into `library`.
pub(crate) fn compile(source: &str, library: &Path) {
    let source = tenure_tests::binary::tests().join("cluster").join(source);
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-o"]);
    let built = compiler.args([library, &source]).status();
    assert!(built.expect("cc runs").success(), "{compiler:?}");
}
