#[path = "../../../../tests/src/skip.rs"]
#[expect(unreachable_pub, reason = "the file belongs to a library")]
mod skip;

use super::{
    KeyParseError, RotationStep, TokenKeyError, generate, load, parse, read, to_file_text,
};
use crate::settings::TokenKeyLocation;
use rustix::fs::{XattrFlags, getxattr, setxattr};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::Command;
use tenure_core::node::{SecondKeyRole, Secrets};

/// The signal for a process that exceeds its file size limit.
const SIGXFSZ: i32 = 25;

#[test]
fn a_key_is_made_once_and_for_its_owner() {
    let folder = tempfile::tempdir().expect("there is room");
    let path = folder.path().join("token.key");
    let own = TokenKeyLocation::Own(path.clone());
    assert!(matches!(load(&own), Err(TokenKeyError::Missing { .. })));
    let first = generate(&path).expect("it is made");
    assert_eq!(load(&own).expect("it is read"), first);
    assert_ne!(first.token_key(), [0; 32]);
    let mode = path.metadata().expect("it is there").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    assert!(generate(&path).is_err(), "a key is never overwritten");
    assert_eq!(
        load(&TokenKeyLocation::Shared(path)).expect("it is read"),
        first
    );
}

#[test]
fn a_key_is_read_however_it_was_saved() {
    let folder = tempfile::tempdir().expect("there is room");
    let path = folder.path().join("token.key");
    let shared = TokenKeyLocation::Shared(path.clone());
    let digits = "0f".repeat(32);
    for text in [
        format!("\u{feff}{digits}\r\n\r\n"),
        format!(" \"{digits}\""),
    ] {
        std::fs::write(&path, text).expect("there is room");
        assert_eq!(
            load(&shared).expect("it is whole"),
            Secrets::new([0x0f; 32])
        );
    }
}

/// The file that [`run_killed_on_write`] passes to the process.
const PATH: &str = "TENURE_CUT_OFF_KEY";

/// Runs this test in a process that is killed when it writes its first byte to a file.
fn run_killed_on_write(test: &str, path: &Path) {
    let cut = Command::new("sh")
        .args(["-c", "ulimit -f 0 && exec \"$0\" --exact \"$1\""])
        .arg(std::env::current_exe().expect("a test knows its file"))
        .arg(format!("token_key::tests::{test}"))
        .env(PATH, path)
        .output()
        .expect("there is a shell");
    assert_eq!(cut.status.signal(), Some(SIGXFSZ), "{cut:?}");
}

#[test]
fn a_key_that_is_cut_off_is_made_anew() {
    if let Some(path) = std::env::var_os(PATH) {
        drop(generate(Path::new(&path)));
        return;
    }
    let folder = tempfile::tempdir().expect("there is room");
    let path = folder.path().join("token.key");
    run_killed_on_write("a_key_that_is_cut_off_is_made_anew", &path);
    let made = generate(&path).expect("a later start makes it");
    assert_eq!(read(&path).expect("it is read"), made);
}

#[test]
fn a_step_that_is_cut_off_changes_nothing_and_can_be_repeated() {
    let steps = [RotationStep::Add, RotationStep::Swap, RotationStep::Drop];
    if let Some(path) = std::env::var_os(PATH) {
        let path = Path::new(&path);
        let is_next = |step: &RotationStep| matches!(step.check_is_next(path), Ok(Some(_)));
        let next = steps.into_iter().find(is_next).expect("one is next");
        drop(next.apply(path));
        return;
    }
    let folder = tempfile::tempdir().expect("there is room");
    let path = folder.path().join("token.key");
    let mut before = generate(&path).expect("there is room");
    for step in steps {
        run_killed_on_write(
            "a_step_that_is_cut_off_changes_nothing_and_can_be_repeated",
            &path,
        );
        assert_eq!(read(&path).expect("it is whole"), before);
        step.apply(&path).expect("it is next");
        before = read(&path).expect("it is whole");
    }
}

#[test]
fn a_shared_key_is_never_made_up() {
    let folder = tempfile::tempdir().expect("there is room");
    let path = folder.path().join("token.key");
    let shared = TokenKeyLocation::Shared(path.clone());
    assert!(matches!(load(&shared), Err(TokenKeyError::Missing { .. })));
    for garbage in ["", "zz", &"g".repeat(64), &"0".repeat(63), &"é".repeat(32)] {
        std::fs::write(&path, garbage).expect("there is room");
        assert!(matches!(
            load(&shared),
            Err(TokenKeyError::Malformed { .. })
        ));
    }
}

#[test]
fn two_keys_are_read_and_what_is_wrong_is_named() {
    let folder = tempfile::tempdir().expect("there is room");
    let path = folder.path().join("token.key");
    let (first, second) = ("0f".repeat(32), "F0".repeat(32));
    for (word, kind) in [("new", SecondKeyRole::New), ("old", SecondKeyRole::Old)] {
        let text = format!("\u{feff}{first}\r\n\r\n{second}  {word} \r\n\r\n");
        std::fs::write(&path, text).expect("there is room");
        let both = Secrets::new([0x0f; 32]).with_second_key(kind, [0xf0; 32]);
        assert_eq!(read(&path).expect("it is whole"), both);
        assert_eq!(parse(&to_file_text(&both)), Ok(both));
    }
    for (text, wrong) in [
        (" \r\n".to_owned(), KeyParseError::Empty),
        (
            format!("\nnew\n{first} old"),
            KeyParseError::InvalidFirst(2),
        ),
        (format!("{first}\n\nnew"), KeyParseError::InvalidSecond(3)),
        (
            format!("{first}\n{second}"),
            KeyParseError::InvalidSecond(2),
        ),
        (
            format!("{first}\n{second} ol"),
            KeyParseError::InvalidSecond(2),
        ),
        (
            format!("{first}\n{second} old\n{}", "00".repeat(32)),
            KeyParseError::TooMany,
        ),
        (
            format!("{first}\n{} new", first.to_uppercase()),
            KeyParseError::Duplicate,
        ),
    ] {
        std::fs::write(&path, text).expect("there is room");
        match read(&path) {
            Err(TokenKeyError::Malformed(_, found)) => assert_eq!(found, wrong),
            other => panic!("{wrong}: {other:?}"),
        }
    }
}

#[test]
fn a_rotation_goes_step_by_step_and_leaves_the_file_to_its_readers() {
    let folder = tempfile::tempdir().expect("there is room");
    let (path, link) = (folder.path().join("token.key"), folder.path().join("link"));
    let old = generate(&path).expect("there is room");
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o640)).expect("it is ours");
    std::os::unix::fs::symlink(&path, &link).expect("there is room");
    let take = |step: RotationStep| {
        step.apply(&link)
            .map(|()| read(&path).expect("it is whole"))
    };
    let is_refused = |step| {
        assert!(
            matches!(take(step), Err(TokenKeyError::WrongStep { .. })),
            "{step:?}"
        )
    };
    is_refused(RotationStep::Swap);
    let added = take(RotationStep::Add).expect("there is one key");
    assert_eq!(added.token_key(), old.token_key());
    assert_eq!(added.second_key_role(), Some(SecondKeyRole::New));
    assert_eq!(take(RotationStep::Add).expect("it may be repeated"), added);
    // This would remove the new key.
    is_refused(RotationStep::Drop);
    let swapped = take(RotationStep::Swap).expect("there are two");
    assert_eq!(swapped.second_key_role(), Some(SecondKeyRole::Old));
    assert_eq!(swapped.per_key().collect::<Vec<_>>(), {
        let mut before: Vec<_> = added.per_key().collect();
        before.reverse();
        before
    });
    assert_eq!(
        take(RotationStep::Swap).expect("it may be repeated"),
        swapped
    );
    is_refused(RotationStep::Add);
    let dropped = take(RotationStep::Drop).expect("there are two");
    assert_eq!(dropped, Secrets::new(swapped.token_key()));
    assert_eq!(
        take(RotationStep::Drop).expect("it may be repeated"),
        dropped
    );
    assert_ne!(dropped, old);
    let mode = path.metadata().expect("it is there").permissions().mode();
    assert_eq!(mode & 0o777, 0o640);
    let files = std::fs::read_dir(folder.path()).expect("it is there");
    assert_eq!(files.count(), 2, "nothing unfinished is left");
}

/// A server that may read the file only by its access control list must be able to start again.
#[test]
#[ignore = "needs a file system with access control lists"]
fn a_rotation_keeps_the_access_control_list() {
    let folder = tempfile::tempdir().expect("there is room");
    let path = folder.path().join("token.key");
    generate(&path).expect("there is room");
    // A user namespace may have no other account.
    let account = path.metadata().expect("it is there").uid();
    // Version 2, then the tag, the rights and the account of each entry:
    // `user::rw-,user:ACCOUNT:r--,group::---,mask::r--,other::---`.
    const NO_ID: u32 = u32::MAX;
    let entries = [
        (0x01_u16, 6_u16, NO_ID),
        (0x02, 4, account),
        (0x04, 0, NO_ID),
        (0x10, 4, NO_ID),
        (0x20, 0, NO_ID),
    ];
    let mut list = 2_u32.to_le_bytes().to_vec();
    for (tag, rights, id) in entries {
        list.extend(tag.to_le_bytes());
        list.extend(rights.to_le_bytes());
        list.extend(id.to_le_bytes());
    }
    const ACL: &str = "system.posix_acl_access";
    let set_list = || setxattr(&path, ACL, &list, XattrFlags::empty()).is_ok();
    if !skip::can_run("acl", set_list) {
        return;
    }
    RotationStep::Add.apply(&path).expect("there is one key");
    let mut stored = [0_u8; 64];
    let bytes = getxattr(&path, ACL, &mut stored).expect("there is a list");
    assert_eq!(stored[..bytes], list[..]);
}

#[test]
fn a_step_removes_the_keys_that_a_killed_one_left() {
    let folder = tempfile::tempdir().expect("there is room");
    let at = |name: &str| folder.path().join(name);
    let file = at("token.key");
    generate(&file).expect("there is room");
    let names = ["token.key.0123456789abcdef.new", "token.key.mine.new"];
    for name in names {
        std::fs::copy(&file, at(name)).expect("there is room");
    }
    RotationStep::Add.apply(&file).expect("it is next");
    assert_eq!(names.map(|name| at(name).exists()), [false, true]);
}
