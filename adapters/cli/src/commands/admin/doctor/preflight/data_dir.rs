//! Checks the data directory, which need not exist yet, and its volume.

use crate::commands::admin::doctor::{Check, FREE_BYTES_MIN, SYNC_MS_MAX, explain_slow_disk};
use rustix::fs::{Access, access};
use std::fs::{File, TryLockError};
use std::io::{self, Seek as _, Write as _};
use std::path::Path;
use std::time::Instant;
use tenure_server::console::shell_quote;

/// How many syncs are measured.
const SYNCS: u32 = 20;
/// The file that a running server locks.
const LOCK: &str = "LOCK";

pub(super) fn run_checks(data: &Path) -> Vec<Check> {
    let there = data.ancestors().find(|folder| folder.is_dir());
    let there = there.unwrap_or(Path::new("."));
    let name = match data == there {
        true => data.display().to_string(),
        // Naming the existing parent shows whether a volume is not mounted.
        false => format!("{}, to be created in {},", data.display(), there.display()),
    };
    if is_in_use(data) {
        return vec![Check::error("data", format!("another process uses {name}"))
            .with_cause("only one server at a time can use a data directory")
            .with_fix("if this server is already running, check it with --root instead of --config; otherwise set `data` to another directory")];
    }
    let mut checks = vec![check_writable_and_sync_time(&name, there)];
    checks.extend(check_file_access(data).or_else(|| check_damage(data)));
    checks.extend(check_file_system_type(&name, there));
    checks.extend(check_free_space(&name, there));
    checks
}

/// The result for data with which the server would not start.
fn check_damage(data: &Path) -> Option<Check> {
    let error = tenure_server::verify_data_dir(data).err();
    // A server that has started meanwhile changes the files, and has checked them itself.
    let error = error.filter(|_| !is_in_use(data))?;
    let summary = format!("a server can't start with {}", data.display());
    let fix = "see docs/operate/data-directory.md for how to recover";
    Some(
        Check::error("data", summary)
            .with_cause(error.to_string())
            .with_fix(fix),
    )
}

/// Whether a running server uses the directory.
fn is_in_use(data: &Path) -> bool {
    let lock = File::open(data.join(LOCK));
    lock.is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

fn check_writable_and_sync_time(name: &str, there: &Path) -> Check {
    match measure_sync_ms(there) {
        Err(error) => Check::error("data", format!("{name} can't be written"))
            .with_cause(format!("{}: {error}", there.display()))
            .with_fix("create the directory, and give it to the user that runs the server"),
        Ok(ms) if ms > SYNC_MS_MAX => explain_slow_disk(Check::warning(
            "data",
            format!("{name}: a sync takes {ms:.1} ms"),
        )),
        Ok(ms) => {
            let summary = format!("{name} is writable; a sync takes {ms:.1} ms");
            Check::good("data", summary)
        }
    }
}

/// The result for a file that the current user cannot read and write.
fn check_file_access(data: &Path) -> Option<Check> {
    let files = std::fs::read_dir(data).ok()?.flatten();
    let mut files = files.map(|file| file.path());
    let file = files.find(|file| access(file, Access::READ_OK | Access::WRITE_OK).is_err())?;
    let file = file.display();
    let data = shell_quote::quote(data.display());
    let summary = format!("{file} can't be read and written");
    let cause = "it belongs to another user; perhaps the server was once started as root";
    let fix = format!("run `chown -R USER {data}`, where USER is the user that runs the server");
    Some(
        Check::error("data", summary)
            .with_cause(cause)
            .with_fix(fix),
    )
}

/// The result for a file system that loses its data, or stores it on another machine (statfs(2)).
fn check_file_system_type(name: &str, there: &Path) -> Option<Check> {
    let kind = crate::system::file_system_magic(there)?;
    let where_it_is = match kind {
        0x0102_1994 | 0x8584_58f6 => "in memory, and lost when the machine restarts",
        0x794c_7630 => "in the writable layer of a container, and lost with the container",
        0x6969 => "on another machine (NFS): its syncs may not reach a disk",
        0xff53_4d42 => "on another machine (CIFS): its syncs may not reach a disk",
        0xfe53_4d42 => "on another machine (SMB): its syncs may not reach a disk",
        _ => return None,
    };
    let check = Check::warning("data", format!("{name} is {where_it_is}"))
        .with_cause("a server that lost its data must not start again with an empty directory")
        .with_fix("set `data` to a directory on a disk of this machine");
    Some(check)
}

fn check_free_space(name: &str, there: &Path) -> Option<Check> {
    let volume = rustix::fs::statvfs(there).ok()?;
    let free = volume.f_bavail.saturating_mul(volume.f_frsize);
    if free >= FREE_BYTES_MIN {
        return Some(Check::good("data", format!("{} GiB free", free >> 30)));
    }
    let check = Check::warning("data", format!("{name}: only {} MiB free", free >> 20))
        .with_cause("the log and two snapshots may need more")
        .with_fix("free space, or set `data` to a directory on another disk");
    Some(check)
}

/// How long a sync of one block takes, in milliseconds. The file has no name, so it disappears in
/// any case. This matters because a server measures the size of its directory.
fn measure_sync_ms(folder: &Path) -> io::Result<f64> {
    let mut file = tempfile::tempfile_in(folder)?;
    let began = Instant::now();
    for _ in 0..SYNCS {
        file.rewind()?;
        file.write_all(&[1; 4096])?;
        file.sync_data()?;
    }
    Ok(began.elapsed().as_secs_f64() * 1000.0 / f64::from(SYNCS))
}
