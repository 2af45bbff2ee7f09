//! Refuses to prune a user's last working API key by a file that is outdated, or is for another cluster.
//!
//! A pruned key never works again. A file that omits a user's keys means to revoke them. One that lists only
//! keys which cannot work does not.

use super::Target;
use crate::commands::admin::apply::state::{Item, State, key_expiry};
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use std::collections::BTreeSet;

impl Target<'_> {
    pub(super) fn check_last_keys(&self) -> Result<(), Exit> {
        let before = self.users_with_working_key(self.cluster.state());
        let after = self.users_with_working_key(&self.state);
        let locked_out = BTreeSet::from_iter(before.difference(&after).copied());
        let mut is_foreign = None;
        for item in self.file.state().keys() {
            let Item::Key { user, id } = item else {
                continue;
            };
            if locked_out.contains(user) {
                return Err(self.file.error(item, format!(
                    "no key of {user} in the file works, and --prune would remove the last one that does: apply the \
                     cluster's newest file, or add a key from `tenure api-key`. To revoke the user's keys, list none"
                )));
            }
            *is_foreign.get_or_insert(true) &= !self.cluster.has_token_key_of(id);
        }
        match locked_out.first().filter(|_| is_foreign == Some(true)) {
            Some(user) => Err(Exit::config(format!(
                "all keys in the file belong to another token key, and --prune would remove the last key of {}: apply \
                 this cluster's file, or remove those keys from the file",
                terminal_safe_text(user)
            ))),
            None => Ok(()),
        }
    }

    fn users_with_working_key<'s>(&self, state: &'s State) -> BTreeSet<&'s String> {
        let now = self.cluster.now();
        let users = state.iter().filter_map(|(item, fields)| match item {
            Item::Key { user, id } if self.cluster.has_token_key_of(id) => {
                (key_expiry(fields) > now).then_some(user)
            }
            _ => None,
        });
        users.collect()
    }
}
