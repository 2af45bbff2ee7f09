//! Finds and reads the files of settings. Only "not found" means that a file is absent.

use super::layer::Layer;
use super::{Origin, Sources};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

const MACHINE_FILE: &str = "/etc/tenure/client.toml";
const LOGIN_IN_HOME: &str = ".config/tenure/client.toml";

/// What is at the place of a file.
pub(super) enum Found {
    Nothing,
    File(Box<Layer>),
    Unreadable(io::Error),
    /// The process has no `HOME`, or may not enter it, as after `sudo -u`. The text is a warning.
    IgnoredLogin(String),
}

/// Where the login is.
pub(super) struct LoginPlace {
    /// The folder that a variable names.
    home: PathBuf,
    pub(super) file: PathBuf,
}

impl Sources {
    pub(super) fn login_place(&self) -> Option<LoginPlace> {
        let place = |variable, file| {
            let home = PathBuf::from(self.variable(variable)?);
            let file = home.join::<&str>(file);
            home.is_absolute().then_some(LoginPlace { home, file })
        };
        place("XDG_CONFIG_HOME", "tenure/client.toml").or_else(|| place("HOME", LOGIN_IN_HOME))
    }

    pub(super) fn read_login(&self) -> io::Result<Found> {
        let Some(LoginPlace { home, file }) = self.login_place() else {
            return Ok(self.find_login_without_home());
        };
        let text = self.login_text.clone();
        match text.map_or_else(|| fs::read(&file), |text| Ok(text.into_bytes())) {
            Ok(bytes) => parse(Origin::Login, &file, &bytes),
            Err(error) if is_not_found(&error) => Ok(Found::Nothing),
            Err(_) if is_closed(&home) => Ok(Found::IgnoredLogin(format!(
                "{} and its zone are ignored, because this process may not enter {}. Set HOME to the home of this account, and unset XDG_CONFIG_HOME",
                file.display(),
                home.display()
            ))),
            Err(error) => {
                let cure = "make it and its folders readable, or remove it";
                Ok(Found::Unreadable(explain(&error, &file, cure)))
            }
        }
    }

    /// A service without `HOME` may rely on the machine's file, so it does not use its account's login.
    /// Python, Node.js and Java do, and their jobs could be in another zone.
    fn find_login_without_home(&self) -> Found {
        let file = (self.account_home)().map(|home| home.join(LOGIN_IN_HOME));
        file.filter(|path| path.exists()).map_or(Found::Nothing, |file| {
            Found::IgnoredLogin(format!(
                "{} and its zone are ignored, because HOME is not set. Set HOME, or TENURE_ENDPOINTS and TENURE_ZONE",
                file.display()
            ))
        })
    }

    pub(super) fn read_machine_file(&self) -> io::Result<Found> {
        let named = self.variable("TENURE_CLIENT_FILE");
        let named = named.as_ref().map(Path::new);
        read_named_or_default(named, Path::new(MACHINE_FILE), cfg!(windows))
    }
}

/// On Windows, any user may create the default file. It cannot count as absent, since the clients for
/// other languages take their zone from it.
fn read_named_or_default(
    named: Option<&Path>,
    default: &Path,
    is_windows: bool,
) -> io::Result<Found> {
    let file = named.unwrap_or(default);
    match fs::read(file) {
        Ok(_) if is_windows && named.is_none() => {
            let error = io::Error::other("on Windows, any user may have created it");
            let cure = "name a file that you trust in TENURE_CLIENT_FILE";
            Ok(Found::Unreadable(explain(&error, file, cure)))
        }
        Ok(bytes) => parse(Origin::Machine, file, &bytes),
        Err(error) if !is_not_found(&error) => {
            let cure =
                "make it and its folders readable, or name another file in TENURE_CLIENT_FILE";
            Ok(Found::Unreadable(explain(&error, file, cure)))
        }
        Err(error) if named.is_some() => {
            let cure = "create it, or name another file in TENURE_CLIENT_FILE";
            Err(explain(&error, file, cure))
        }
        Err(_) => Ok(Found::Nothing),
    }
}

fn parse(origin: fn(PathBuf) -> Origin, file: &Path, bytes: &[u8]) -> io::Result<Found> {
    let layer = Layer::from_file(origin(file.to_owned()), file, bytes)?;
    Ok(Found::File(Box::new(layer)))
}

fn is_not_found(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

/// Whether this process may not enter the folder.
fn is_closed(folder: &Path) -> bool {
    fs::metadata(folder.join(".")).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
}

fn explain(error: &io::Error, file: &Path, cure: &str) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}; {cure}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::{Found, Path, read_named_or_default};

    #[test]
    fn on_windows_only_a_named_file_is_trusted() {
        let [empty, absent] = ["/dev/null", "/dev/null/absent"].map(Path::new);
        let read = read_named_or_default;
        assert!(matches!(read(None, empty, true), Ok(Found::Unreadable(_))));
        assert!(matches!(read(None, absent, true), Ok(Found::Nothing)));
        assert!(matches!(read(Some(empty), empty, true), Ok(Found::File(_))));
        assert!(matches!(read(None, empty, false), Ok(Found::File(_))));
    }
}
