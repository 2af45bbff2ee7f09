//! Users as bytes, references to them, and owners. A cluster without them writes none of these.

use super::lock_records::SnapshotRecord;
use super::primitives::{ReadResult, StateReader, StateWriter};
use super::versions::{VERSION_WITH_OWNERS, VERSION_WITH_USERS};
use crate::base::collections::record_table::Ref;
use crate::base::ids::ZoneId;
use crate::base::limits::{OWNER_BYTES_MAX, PRINCIPAL_BYTES_MAX};
use crate::machine::store::records::User;

impl SnapshotRecord for User {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.u32(self.zone.get());
        to.short_string(&self.name);
    }

    fn read_from(from: &mut StateReader<'_>, _: Ref<Self>) -> ReadResult<Self> {
        Ok(Self {
            zone: ZoneId::new(from.u32()?),
            name: from.short_string(PRINCIPAL_BYTES_MAX)?.into(),
            locks: 0,
        })
    }
}

/// Stands before the kind of a grant or ticket that belongs to a user.
const OF_USER: u8 = 7;

pub(super) fn write_user_ref(to: &mut StateWriter<'_>, user: Option<Ref<User>>) {
    if let Some(user) = user {
        to.u8(OF_USER);
        to.record_ref(user);
    }
}

pub(super) fn read_user_ref(from: &mut StateReader<'_>) -> ReadResult<Option<Ref<User>>> {
    from.optional(OF_USER, VERSION_WITH_USERS, StateReader::record_ref)
}

/// Stands before the kind of a grant or ticket that has an owner.
const WITH_OWNER: u8 = 12;

pub(super) fn write_owner(to: &mut StateWriter<'_>, owner: &[u8]) {
    if !owner.is_empty() {
        to.u8(WITH_OWNER);
        to.short_string(owner);
    }
}

/// Empty if there is no owner.
pub(super) fn read_owner<'a>(from: &mut StateReader<'a>) -> ReadResult<&'a [u8]> {
    if !from.skip_marker(WITH_OWNER, VERSION_WITH_OWNERS)? {
        return Ok(&[]);
    }
    match from.short_string(OWNER_BYTES_MAX)? {
        [] => from.invalid_value_error(0, "an owner's name", 0),
        owner => Ok(owner),
    }
}
