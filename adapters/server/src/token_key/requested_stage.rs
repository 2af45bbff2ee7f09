//! Checks an operator's request for a stage of a rotation, and writes the key file for it.

use super::{check_not_dropped, key_id, read, replace_file};
use std::path::Path;
use tenure_core::node::{SecondKeyRole, Secrets};
use tenure_http::RotationStage::{self, Added, Dropped, Swapped, Unchanged};
use tenure_http::StageRequest;

/// Stores the keys with which a server that uses `used` fulfils the request, and returns them. It also
/// rewrites unchanged keys, since nothing else proves that the file can be replaced.
pub(super) fn store(
    request: &StageRequest,
    used: &Secrets,
    file: &Path,
    data: &Path,
) -> Result<Secrets, String> {
    let new_id = key_id(&request.new_key);
    let stage_of = |keys: &Secrets| RotationStage::of(&key_id(keys), &request.old_key_id, &new_id);
    let stage =
        stage_of(used).ok_or("it has a token key of another rotation: finish that one first")?;
    let new = request.new_key.clone();
    let next = match (stage, request.stage) {
        (Unchanged, Added) => used
            .clone()
            .with_second_key(SecondKeyRole::New, new.token_key()),
        (Added, Swapped) => new.with_second_key(SecondKeyRole::Old, used.token_key()),
        (Swapped, Dropped) => new,
        _ if request.stage <= stage => used.clone(),
        _ => return Err("it has missed a stage of the rotation".to_owned()),
    };
    check_not_dropped(data, &request.new_key).map_err(|error| error.to_string())?;
    let name = file.display();
    let stored = read(file).map_err(|error| error.to_string())?;
    if stage_of(&stored) < Some(stage) {
        return Err(format!(
            "token key {name} has other keys than those in use: `tenure doctor` tells what to do"
        ));
    }
    // Another server with the same file may be ahead.
    let newest = std::cmp::max_by_key(&stored, &next, |keys| stage_of(keys));
    let written = file
        .metadata()
        .and_then(|about| match about.permissions().readonly() {
            true => Err(std::io::Error::other("it is read-only")),
            false => replace_file(file, newest),
        });
    written.map_err(|error| format!(
        "token key {name} can't be replaced: {error}. Let the server own and write the file and its directory, \
         or rotate with --add, --swap and --drop"
    ))?;
    Ok(next)
}

#[cfg(test)]
mod tests;
