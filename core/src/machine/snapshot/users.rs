//! Users as bytes, and references to them. A cluster without users writes neither.

use super::lock_records::SnapshotRecord;
use super::primitives::{ReadResult, StateReader, StateWriter};
use crate::base::ids::ZoneId;
use crate::base::limits::PRINCIPAL_BYTES_MAX;
use crate::collections::record_table::Ref;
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

/// The user, if any, and the kind that follows.
pub(super) fn read_user_ref(from: &mut StateReader<'_>) -> ReadResult<(Option<Ref<User>>, u8)> {
    match from.u8()? {
        OF_USER if from.version >= 11 => Ok((Some(from.record_ref()?), from.u8()?)),
        kind => Ok((None, kind)),
    }
}
