//! Secrets in files that can be read only once, such as `<(vault read …)`.
//!
//! This process remembers them, and `lock` and `work` hand them on to their keepers.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Mutex;
use tenure_rt::lock;

/// The content of each such file, by its path.
pub(crate) type PipedSecrets = BTreeMap<String, String>;

static SECRETS: Mutex<PipedSecrets> = Mutex::new(BTreeMap::new());

/// Reads a file with `read`, unless it is a pipe that was read before.
pub(crate) fn read_secret(
    path: &str,
    read: impl FnOnce(&Path) -> io::Result<String>,
) -> io::Result<String> {
    if let Some(secret) = lock(&SECRETS).get(path) {
        return Ok(secret.clone());
    }
    let secret = read(Path::new(path))?;
    // A keeper has another standard input, even if this one is a regular file.
    let is_stdin = matches!(path, "/dev/stdin" | "/dev/fd/0" | "/proc/self/fd/0");
    if is_stdin || !Path::new(path).is_file() {
        lock(&SECRETS).insert(path.to_owned(), secret.clone());
    }
    Ok(secret)
}

/// Whether [`read_secret`] has found that this file cannot be read again.
pub(crate) fn is_piped(path: &str) -> bool {
    lock(&SECRETS).contains_key(path)
}

pub(crate) fn export() -> PipedSecrets {
    lock(&SECRETS).clone()
}

pub(crate) fn import(secrets: PipedSecrets) {
    *lock(&SECRETS) = secrets;
}
