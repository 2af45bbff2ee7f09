//! The file of the cluster's token key: 32 random bytes, as one line of 64 hex digits. All servers
//! have the same one. Tokens are computed from it (`docs/use/fencing.md`). So any program that can read
//! it can forge them, and a server with another key refuses the tokens of the others.
//!
//! During a rotation the file has a second line with another key, and the word `new` or `old`.
//! Tokens of both are accepted; new tokens are computed from the first one. `new` will be computed
//! from later, and `old` was until the last step.

use crate::server::StartError;
use crate::settings::{ClusterSource, Settings, TokenKeyLocation};
use crate::system::copy_acl;
use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_core::base::token::from_hex;
use tenure_core::base::value_parsers::{self, trim_pasted_value};
use tenure_core::node::{SecondKeyRole, Secrets};
use tenure_disk::{Disk, FILE_MODE, create_private_folder};
use tenure_http::client::{HttpRequest, send_to_address};
use tenure_rt::clock;
use tenure_rt::net::Dialer;
use tenure_rt::tls::is_other_cluster_error;

pub use dropped_keys::check_not_dropped;

mod dropped_keys;
pub(crate) mod live_rotation;
pub(crate) mod peer_comparison;
mod requested_stage;

/// How long another server may take to report the ID of its key.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Why the token key is not available.
#[derive(Debug, thiserror::Error)]
pub enum TokenKeyError {
    /// The file cannot be read or created.
    #[error("token key {0}: {1}")]
    Io(PathBuf, io::Error),
    /// The file is missing. Only an operator can know whether there is a copy.
    #[error(
        "token key {0} does not exist: put it back, or copy it from another server. Only for a new cluster, \
         or if every copy is lost, create one with `tenure token-key {word}`: existing lock tokens, API keys and ca.crt \
         do not work with a new key",
        word = crate::console::shell_quote::quote(.0.display())
    )]
    Missing(PathBuf),
    /// The file has other content.
    #[error("token key {0}: {1}. Restore the file, or copy it from another server")]
    Malformed(PathBuf, KeyParseError),
    /// Another step of the rotation is next. The text says what the file has, and what to do.
    #[error("token key {0} has {1}")]
    WrongStep(PathBuf, &'static str),
    /// The file has a key that is in this list of dropped keys.
    #[error(
        "the token key file has a key that a rotation has dropped: put the newest file back, also in any tool that \
         writes it. To accept the dropped key and its API keys again, delete {0}"
    )]
    Dropped(PathBuf),
    /// That list is unreadable.
    #[error("{0} can't be read: {1}. Check that the token key file is the newest, and delete {0}")]
    DroppedList(PathBuf, io::Error),
}

/// For `map_err` after a system call for the key in `path`.
fn io_error(path: &Path) -> impl Fn(io::Error) -> TokenKeyError {
    move |error| TokenKeyError::Io(path.to_owned(), error)
}

/// Why a text is not a token key.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum KeyParseError {
    /// The text has no key.
    #[error("it is empty")]
    Empty,
    /// The line of the first key has other content. Lines are numbered from 1.
    #[error("line {0} is not 64 hex digits")]
    InvalidFirst(usize),
    /// The line of the second key has other content.
    #[error("line {0} is not 64 hex digits and `new` or `old`")]
    InvalidSecond(usize),
    /// The text has more than two keys.
    #[error("it has more than two lines")]
    TooMany,
    /// Both keys are the same.
    #[error("it has the same key twice")]
    Duplicate,
}

/// The path of a key in the data directory, which this server made or got from the cluster.
pub(crate) fn path_in_data_dir(data: &Path) -> PathBuf {
    data.join("token.key")
}

/// Reads the token key.
///
/// # Errors
///
/// The file is missing or unreadable.
pub fn load(key: &TokenKeyLocation) -> Result<Secrets, TokenKeyError> {
    match key.path() {
        path if is_missing(path) => Err(TokenKeyError::Missing(path.to_owned())),
        path => read(path),
    }
}

/// Reads the token key of a server that starts with its data.
pub(crate) fn load_for_start(settings: &Settings) -> Result<Secrets, TokenKeyError> {
    let secrets = load(&settings.token_key)?;
    check_not_dropped(&settings.data, &secrets)?;
    dropped_keys::record_keys_in_use(&settings.data, &secrets);
    Ok(secrets)
}

/// Whether there is no such file. A folder that this user may not enter does not count as empty.
pub(crate) fn is_missing(path: &Path) -> bool {
    matches!(path.try_exists(), Ok(false))
}

/// Creates the key of a server that is about to found a cluster alone, unless it has one. This comes
/// before its data, so a server with data and without a key has lost it.
pub(crate) fn create_for_new_cluster(settings: &Settings) -> Result<(), StartError> {
    let founds = matches!(
        settings.origin,
        ClusterSource::Bootstrap(_) | ClusterSource::Dev(_)
    );
    if let TokenKeyLocation::Own(path) = &settings.token_key
        && founds
        && !path.exists()
        && Disk::read_owner(&settings.data)?.is_none()
    {
        store_key(path, &Secrets::new(random_key()?))?;
    }
    Ok(())
}

/// The ID of the token keys. It is the same on all servers with the same file, and does not reveal
/// the keys.
pub fn key_id(secrets: &Secrets) -> String {
    tenure_http::token_key_ids(secrets)
}

/// The part of such an ID that stands for the first key.
pub(crate) fn signing_key_id(name: &str) -> &str {
    name.split('+').next().unwrap_or_default()
}

/// The ID of the token keys of the server at `address`, if it reports one. It consists of the IDs of
/// the keys that sign receipts, which are derived from the token keys. If the server's certificate
/// belongs to an unknown authority, the ID is empty.
pub async fn fetch_server_key_id(
    dialer: &Dialer,
    address: SocketAddr,
    name: &str,
) -> Option<String> {
    let request = HttpRequest::get("/.well-known/jwks.json");
    let answer = clock::timeout(
        ANSWER_TIMEOUT,
        send_to_address(dialer, address, name, &request),
    );
    let (status, keys) = match answer.await? {
        Err(error) if is_other_cluster_error(&error) => return Some(String::new()),
        answer => answer.ok()?,
    };
    let ids = keys["keys"].as_array()?.iter();
    let ids: Vec<&str> = ids.filter_map(|key| key["kid"].as_str()).collect();
    (status == 200 && !ids.is_empty()).then(|| ids.join("+"))
}

/// Creates a new key in a new file that only its owner can read. The file gets its name when it is
/// complete. If the process is killed before, an unused file with another name remains.
///
/// # Errors
///
/// The file exists already, or cannot be written.
pub fn generate(path: &Path) -> Result<Secrets, TokenKeyError> {
    let made = Secrets::new(random_key().map_err(io_error(path))?);
    store_atomically(path, &made).map_err(io_error(path))?;
    Ok(made)
}

/// A new key with `old` as the second one, as servers have them after the swap.
///
/// # Errors
///
/// The system has no random numbers.
pub fn generate_successor(old: &Secrets) -> io::Result<Secrets> {
    Ok(Secrets::new(random_key()?).with_second_key(SecondKeyRole::Old, old.token_key()))
}

fn random_key() -> io::Result<[u8; 32]> {
    let mut key = [0; 32];
    getrandom::fill(&mut key)?;
    Ok(key)
}

/// A name for a file that is not complete.
fn temp_path(path: &Path) -> io::Result<PathBuf> {
    let suffix = getrandom::u64()?;
    Ok(path.with_added_extension(format!("{suffix:016x}.new")))
}

fn store_atomically(path: &Path, secrets: &Secrets) -> io::Result<()> {
    let unfinished = temp_path(path)?;
    // Unlike a rename, a link never replaces a key that another process has created meanwhile.
    let linked =
        write_new_file(&unfinished, secrets).and_then(|()| fs::hard_link(&unfinished, path));
    let removed = fs::remove_file(&unfinished);
    linked.and(removed).and_then(|()| sync_folder(path))
}

/// Stores a key in the same way as [`generate`], and creates its folder if needed.
///
/// # Errors
///
/// The file exists already, or cannot be written.
pub fn store_key(path: &Path, secrets: &Secrets) -> Result<(), TokenKeyError> {
    let folder = path.parent().map_or(Ok(()), create_private_folder);
    let stored = folder.and_then(|()| store_atomically(path, secrets));
    stored.map_err(io_error(path))
}

/// The content of a file with these secrets.
pub fn to_file_text(secrets: &Secrets) -> String {
    let second = match secrets.second_key_role() {
        None => "",
        Some(SecondKeyRole::New) => " new",
        Some(SecondKeyRole::Old) => " old",
    };
    let line = |(one, word): (Secrets, &str)| {
        let digits = one.token_key().map(|byte| format!("{byte:02x}"));
        format!("{}{word}\n", digits.concat())
    };
    secrets.per_key().zip(["", second]).map(line).collect()
}

fn write_new_file(path: &Path, secrets: &Secrets) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let new = options.write(true).create_new(true).mode(FILE_MODE);
    let mut file = new.open(path)?;
    file.write_all(to_file_text(secrets).as_bytes())?;
    file.sync_all()
}

/// Makes the name of the file durable. Otherwise tokens could become invalid after a crash.
fn sync_folder(path: &Path) -> io::Result<()> {
    let folder = path.parent().filter(|folder| *folder != Path::new(""));
    File::open(folder.unwrap_or(Path::new(".")))?.sync_all()
}

/// Reads an existing file.
///
/// # Errors
///
/// It is unreadable, or has no token key.
pub fn read(path: &Path) -> Result<Secrets, TokenKeyError> {
    let text = read_secret_file(path).map_err(io_error(path))?;
    parse(&text).map_err(|wrong| TokenKeyError::Malformed(path.to_owned(), wrong))
}

pub(crate) fn read_secret_file(path: &Path) -> io::Result<String> {
    let bytes = fs::read(path)?;
    Ok(value_parsers::decode_text(&bytes)
        .map_err(io::Error::other)?
        .to_owned())
}

/// Parses the text of a file. Editors may have added whitespace and quotes.
pub(crate) fn parse(text: &str) -> Result<Secrets, KeyParseError> {
    let lines = (1..).zip(text.lines().map(trim_pasted_value));
    let lines: Vec<(usize, &str)> = lines.filter(|(_, line)| !line.is_empty()).collect();
    let first = |(line, digits)| from_hex(digits).ok_or(KeyParseError::InvalidFirst(line));
    match lines[..] {
        [] => Err(KeyParseError::Empty),
        [only] => first(only).map(Secrets::new),
        [one, (line, text)] => {
            let one = first(one)?;
            let two = parse_second_key(text).ok_or(KeyParseError::InvalidSecond(line))?;
            match one == two.1 {
                true => Err(KeyParseError::Duplicate),
                false => Ok(Secrets::new(one).with_second_key(two.0, two.1)),
            }
        }
        [..] => Err(KeyParseError::TooMany),
    }
}

fn parse_second_key(line: &str) -> Option<(SecondKeyRole, [u8; 32])> {
    let (digits, word) = line.split_once(char::is_whitespace)?;
    let second = match word.trim() {
        "new" => SecondKeyRole::New,
        "old" => SecondKeyRole::Old,
        _ => return None,
    };
    Some((second, from_hex(digits)?))
}

/// The second key during a rotation, with its role.
pub(crate) fn second_key(secrets: &Secrets) -> Option<(SecondKeyRole, [u8; 32])> {
    Some((
        secrets.second_key_role()?,
        secrets.per_key().nth(1)?.token_key(),
    ))
}

/// A step of a rotation, which changes the file. Each step must reach all servers before the next
/// one.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum RotationStep {
    /// Adds a new key, whose tokens are accepted too.
    Add,
    /// Computes new tokens from the new key. Those of the old one are still accepted.
    Swap,
    /// Removes the old key.
    Drop,
}

impl RotationStep {
    /// Changes the file of a token key. Its owner and its access rights stay the same. A repeated step
    /// changes nothing.
    ///
    /// # Errors
    ///
    /// Another step is next, or the file cannot be read or written. It stays as it was.
    pub fn apply(self, path: &Path) -> Result<(), TokenKeyError> {
        let next = self.next_secrets(path, &read(path)?)?;
        replace_file(path, &next).map_err(io_error(path))
    }

    /// Checks that this step is next. Returns the ID of the keys in the file, which servers with the
    /// same file report; none if the step was taken already.
    ///
    /// # Errors
    ///
    /// The same as for [`RotationStep::apply`].
    pub fn check_is_next(self, path: &Path) -> Result<Option<String>, TokenKeyError> {
        let now = read(path)?;
        let next = self.next_secrets(path, &now)?;
        Ok((next != now).then(|| key_id(&now)))
    }

    fn next_secrets(self, path: &Path, now: &Secrets) -> Result<Secrets, TokenKeyError> {
        let wrong = |has| TokenKeyError::WrongStep(path.to_owned(), has);
        let first = now.token_key();
        match (self, second_key(now)) {
            (Self::Add, None) => {
                let new = random_key().map_err(io_error(path))?;
                Ok(Secrets::new(first).with_second_key(SecondKeyRole::New, new))
            }
            (Self::Swap, Some((SecondKeyRole::New, new))) => {
                Ok(Secrets::new(new).with_second_key(SecondKeyRole::Old, first))
            }
            (Self::Drop, Some((SecondKeyRole::Old, _))) => Ok(Secrets::new(first)),
            // The step was taken already.
            (Self::Add, Some((SecondKeyRole::New, _)))
            | (Self::Swap, Some((SecondKeyRole::Old, _)))
            | (Self::Drop, None) => Ok(now.clone()),
            (Self::Swap, None) => Err(wrong("one key: begin with --add")),
            (Self::Drop, Some((SecondKeyRole::New, _))) => Err(wrong(
                "a new key that is not used for signing yet: the next step is --swap",
            )),
            (Self::Add, Some((SecondKeyRole::Old, _))) => Err(wrong(
                "an old key in addition to the signing key: the next step is --drop",
            )),
        }
    }
}

/// Replaces the content of the file. If `path` is a link, this changes the file behind it.
fn replace_file(path: &Path, secrets: &Secrets) -> io::Result<()> {
    let path = &path.canonicalize()?;
    let before = fs::metadata(path)?;
    let unfinished = temp_path(path)?;
    let written = write_new_file(&unfinished, secrets)
        .and_then(|()| fs::metadata(&unfinished))
        // The systemd unit forbids this call, even if it changes nothing.
        .and_then(
            |new| match new.uid() == before.uid() && new.gid() == before.gid() {
                true => Ok(()),
                false => chown(&unfinished, Some(before.uid()), Some(before.gid())),
            },
        )
        // With a list, the group's bits are its mask. Without the list they would be the group's.
        .and_then(|()| copy_acl(path, &unfinished))
        .and_then(|()| fs::set_permissions(&unfinished, before.permissions()))
        .and_then(|()| fs::rename(&unfinished, path));
    if written.is_err() {
        drop(fs::remove_file(&unfinished)); // the first error is reported
    }
    written
        .and_then(|()| remove_temp_files(path))
        .and_then(|()| sync_folder(path))
}

/// Removes the files with keys that killed processes have left beside this one.
fn remove_temp_files(path: &Path) -> io::Result<()> {
    let (Some(folder), Some(name)) = (path.parent(), path.file_name()) else {
        return Ok(());
    };
    for entry in fs::read_dir(folder)? {
        let found = entry?.path();
        let stem = Path::new(found.file_stem().unwrap_or_default());
        let suffix = stem.extension().and_then(OsStr::to_str);
        if found.extension() == Some(OsStr::new("new"))
            && stem.file_stem() == Some(name)
            && suffix.and_then(from_hex::<8>).is_some()
        {
            fs::remove_file(found)?;
        }
    }
    Ok(())
}

/// Lets the accounts that may read the token key in `path` also read `file`, which this user owns.
pub(crate) fn copy_read_permissions(path: &Path, file: &Path) -> io::Result<()> {
    const READ_BY_OTHERS: u32 = 0o044;
    let key = fs::metadata(path)?;
    let readers = key.mode() & READ_BY_OTHERS;
    if readers == 0 {
        return Ok(());
    }
    if fs::metadata(file)?.gid() != key.gid() {
        chown(file, None, Some(key.gid()))?;
    }
    copy_acl(path, file)?;
    fs::set_permissions(file, Permissions::from_mode(FILE_MODE | readers))
}

#[cfg(test)]
mod tests;
