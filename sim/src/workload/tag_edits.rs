//! A client that sets and removes labels and taints by name.

use super::operation::OpKind;
use super::taints::{FREEZE, NIGHT, PREFIXES, tags};
use super::{Client, ClientContext, SPARE_PREFIX, SPARE_SUBPREFIX};
use crate::check::log_replay::POOL_LABEL;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::protocol::key::{Key, Value};
use tenure_core::protocol::tag_edit::TagEdit;
use tenure_core::protocol::tags::Tags;

fn removing(edit: TagEdit, names: &[&str]) -> TagEdit {
    edit.removing(names).expect("these are different names")
}

fn pool_label() -> Tags {
    tags(&[(POOL_LABEL, Value::String("phone".into()))])
}

impl Client {
    /// Adds the next few of this client's share of the locks to the pool.
    pub(super) fn fill_pool(&mut self, scene: &mut ClientContext<'_>) {
        let keys = self.keys.clone();
        let share = keys.iter().skip(self.index).step_by(self.knobs.clients);
        for key in share.skip(self.labelled_count).take(4) {
            self.labelled_count += 1;
            self.start_edit(TagEdit::labels(key.clone(), pool_label()), true, scene);
        }
    }

    pub(super) fn edit_labels(&mut self, scene: &mut ClientContext<'_>) {
        let key = self.random_lock_key();
        self.relabel(key, scene);
    }

    pub(super) fn relabel(&mut self, key: Key, scene: &mut ClientContext<'_>) {
        let edit = match self.rand.below(10) {
            0 => removing(TagEdit::labels(key, Tags::NONE), &[POOL_LABEL]),
            os @ 1..4 => TagEdit::labels(key, tags(&[("os", Value::U8(os as u8))])),
            4..7 if self.knobs.sends_selectors => {
                TagEdit::labels(key, tags(&[("os", Value::U8(2))]))
            }
            _ => removing(TagEdit::labels(key, pool_label()), &["os"]),
        };
        self.start_edit(edit, false, scene);
    }

    pub(super) fn edit_prefix_taints(&mut self, scene: &mut ClientContext<'_>) {
        let as_operator = self.rand.chance(600_000);
        let prefix = match as_operator {
            true => self.random_element(&PREFIXES),
            false => self.random_element(&[SPARE_PREFIX, SPARE_SUBPREFIX]),
        };
        let prefix = Key::for_path_prefix(prefix).expect("this is a short prefix");
        self.edit_taints(prefix, as_operator, scene);
    }

    pub(super) fn edit_taints(
        &mut self,
        key: Key,
        as_operator: bool,
        scene: &mut ClientContext<'_>,
    ) {
        let edit = match self.rand.below(8) {
            _ if !scene.checkers.replay.can_check_taints() => {
                removing(TagEdit::taints(key, Tags::NONE), &[FREEZE.0])
            }
            0 => TagEdit::taints(key, tags(&[NIGHT])),
            1 => TagEdit::taints(key, tags(&[FREEZE])),
            2 => removing(TagEdit::taints(key, Tags::NONE), &[FREEZE.0]),
            3 if self.knobs.sets_two_taints => TagEdit::taints(key, tags(&[FREEZE, NIGHT])),
            _ => removing(TagEdit::taints(key, Tags::NONE), &[FREEZE.0, NIGHT.0]),
        };
        self.start_edit(edit, as_operator, scene);
    }

    fn start_edit(&mut self, edit: TagEdit, as_operator: bool, scene: &mut ClientContext<'_>) {
        let name = RetryIdentity::Key(self.next_request_id());
        let request = ClientRequest::EditTags { edit };
        self.start_operation(OpKind::EditTags { as_operator }, name, request, scene);
    }
}
