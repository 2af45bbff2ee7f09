//! The calls for which `rustix` and `nix` have no safe form. Each only fills a buffer of ours. The crates
//! that list processes need Apple's SDK to build, so no check could link them.

#![expect(unsafe_code, reason = "calls of the C library")]

use nix::libc;
use std::{mem, ptr};

pub(crate) fn ignored_signals() -> u64 {
    // SAFETY: zeros are a valid `sigaction`. Without a new action, the call only writes the present one.
    let is_ignored = |signal: &i32| unsafe {
        let mut action: libc::sigaction = mem::zeroed();
        libc::sigaction(*signal, ptr::null(), &raw mut action) == 0
            && action.sa_sigaction == libc::SIG_IGN
    };
    (1..32)
        .filter(is_ignored)
        .map(|signal| 1 << (signal - 1))
        .sum()
}

/// These calls have no manual pages: see `libproc.c`, `proc_info.c` and `kern_sysctl.c` of XNU.
#[cfg(target_os = "macos")]
pub(super) mod process_table {
    use super::super::TableRow;
    use super::{libc, mem, ptr};

    /// No process has a higher number (`PID_MAX`).
    const PROCESSES_MAX: usize = 100_000;

    pub(crate) fn pids() -> Vec<i32> {
        let mut pids = vec![0_i32; PROCESSES_MAX];
        let bytes = size_of_val(&*pids) as i32;
        // SAFETY: the buffer has this size. The call takes a number of bytes, and returns one of processes.
        let count = unsafe { libc::proc_listallpids(pids.as_mut_ptr().cast(), bytes) };
        pids.truncate(count.try_into().unwrap_or(0));
        pids
    }

    /// Only the short form is open to other users. It is read last, so a missing start time never means
    /// that the process has just ended.
    pub(in crate::system::macos) fn row(pid: i32) -> Option<TableRow> {
        // SAFETY: both structures consist of integers.
        let long = unsafe { read_info::<libc::proc_bsdinfo>(pid, libc::PROC_PIDTBSDINFO) };
        let short =
            unsafe { read_info::<libc::proc_bsdshortinfo>(pid, libc::PROC_PIDT_SHORTBSDINFO) }?;
        let name = short.pbsi_comm.map(i8::cast_unsigned);
        Some(TableRow {
            name: String::from_utf8_lossy(name.split(|byte| *byte == 0).next()?).into_owned(),
            parent: short.pbsi_ppid.cast_signed(),
            group: short.pbsi_pgid.cast_signed(),
            effective_user: short.pbsi_uid,
            is_suspended: short.pbsi_status == libc::SSTOP,
            start_time: long.map(|info| info.pbi_start_tvsec * 1_000_000 + info.pbi_start_tvusec),
        })
    }

    /// With the argument 0, the call finds no zombie. It returns the bytes that it has written.
    ///
    /// # Safety
    ///
    /// Any bytes must be a valid `T`.
    unsafe fn read_info<T>(pid: i32, flavor: i32) -> Option<T> {
        let bytes = size_of::<T>() as i32;
        // SAFETY: the buffer has this size.
        unsafe {
            let mut info: T = mem::zeroed();
            (libc::proc_pidinfo(pid, flavor, 0, (&raw mut info).cast(), bytes) == bytes)
                .then_some(info)
        }
    }

    /// The answer has `argc`, the program's path, zeros, and the arguments. A short buffer would get its
    /// end, so this one has the largest size (`ARG_MAX`).
    pub(crate) fn first_argument(pid: i32) -> Option<Vec<u8>> {
        let mut name = [libc::CTL_KERN, libc::KERN_PROCARGS2, pid];
        let mut answer = vec![0_u8; 1 << 20];
        let mut len = answer.len();
        let buffer = answer.as_mut_ptr().cast();
        // SAFETY: the name has three parts, the buffer has `len` bytes, and no value is set.
        let status = unsafe {
            libc::sysctl(
                name.as_mut_ptr(),
                3,
                buffer,
                &raw mut len,
                ptr::null_mut(),
                0,
            )
        };
        let texts = answer.get(size_of::<i32>()..len).filter(|_| status == 0)?;
        let mut texts = texts
            .split(|byte| *byte == 0)
            .filter(|text| !text.is_empty());
        texts.nth(1).map(<[u8]>::to_vec)
    }
}
