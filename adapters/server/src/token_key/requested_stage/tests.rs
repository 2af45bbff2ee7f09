use super::{
    Added, Dropped, RotationStage, SecondKeyRole, Secrets, StageRequest, Swapped, Unchanged,
    key_id, read, store,
};
use crate::token_key::dropped_keys::record_keys_in_use;
use crate::token_key::{path_in_data_dir, to_file_text};
use std::path::Path;

const STAGES: [RotationStage; 4] = [Unchanged, Added, Swapped, Dropped];

/// The keys at each stage of a rotation.
fn keys(old: u8, new: u8) -> [Secrets; 4] {
    let [old, new] = [[old; 32], [new; 32]];
    [
        Secrets::new(old),
        Secrets::new(old).with_second_key(SecondKeyRole::New, new),
        Secrets::new(new).with_second_key(SecondKeyRole::Old, old),
        Secrets::new(new),
    ]
}

/// Requests a stage of the rotation from key 1 to key 2. Returns the keys to use, and those in the file.
fn request(
    data: &Path,
    stage: RotationStage,
    used: &Secrets,
    stored: &Secrets,
) -> Option<[Secrets; 2]> {
    let file = path_in_data_dir(data);
    std::fs::write(&file, to_file_text(stored)).expect("there is room");
    let [old, .., new_key] = keys(1, 2);
    let request = StageRequest {
        stage,
        old_key_id: key_id(&old),
        new_key,
        reply_to: tenure_rt::sync::oneshot::channel().0,
    };
    let result = store(&request, used, &file, data);
    let after = read(&file).expect("it is a key");
    assert!(
        result.is_ok() || after == *stored,
        "a refusal changes nothing"
    );
    Some([result.ok()?, after])
}

#[test]
fn a_server_skips_no_stage_and_neither_it_nor_its_file_goes_back() {
    let data = tempfile::tempdir().expect("there is room");
    let keys = keys(1, 2);
    for case in 0..64_usize {
        let [wanted, used, stored] = [case / 16, case / 4 % 4, case % 4];
        let is_possible = wanted <= used + 1 && used <= stored;
        let expected = is_possible.then(|| [used, stored].map(|it| keys[it.max(wanted)].clone()));
        let found = request(data.path(), STAGES[wanted], &keys[used], &keys[stored]);
        assert_eq!(found, expected, "{wanted}, {used}, {stored}");
    }
}

#[test]
fn another_rotation_and_a_dropped_key_are_refused() {
    let data = tempfile::tempdir().expect("there is room");
    let [old, others @ ..] = keys(1, 3);
    for other in &others {
        for stage in STAGES {
            assert_eq!(request(data.path(), stage, other, other), None);
            assert_eq!(request(data.path(), stage, &old, other), None);
        }
    }
    for earlier in keys(2, 1) {
        record_keys_in_use(data.path(), &earlier);
    }
    assert_eq!(request(data.path(), Unchanged, &old, &old), None);
}
