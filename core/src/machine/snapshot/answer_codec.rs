//! Answers as bytes: snapshots keep some of them for retries, and the digest has all of them.
//!
//! A row of `stored_answers!` gives a variant its number. Its fields are written, read and hashed in the order of the
//! row. The variants without a row have arms of their own. Most answers get their row from `protocol/schema.rs`.

use super::limits_and_items::FULL_NAME_BYTES_MAX;
use super::lock_records::{read_lock_key, read_mode, read_tags, write_mode};
use super::primitives::{ReadResult, StateReader, StateWriter};
use crate::base::ids::{Fence, ItemId, SessionId, TicketId, Version};
use crate::base::limits::{
    BLOCKERS_SHOWN_MAX, CYCLE_SHOWN_MAX, HOLDER_BYTES_MAX, IDENTIFIER_BYTES_MAX,
    PRINCIPAL_BYTES_MAX, ZONE_NAME_BYTES_MAX,
};
use crate::machine::integrity::digest::{DigestInput, conflict_code};
use crate::protocol::answer::{Answer, Blocker, LimitFull, Refusal, Table, UserFull};
use crate::protocol::key::Key;
use crate::protocol::schema::schema;
use crate::protocol::tags::Tags;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use bytes::Bytes;

/// A part of an answer that snapshots keep.
pub(in crate::machine) trait SnapshotField: Sized {
    fn write_to(&self, to: &mut StateWriter<'_>);
    fn read_from(from: &mut StateReader<'_>) -> ReadResult<Self>;
    fn add_to_digest(&self, to: &mut DigestInput<'_>);
}

/// Implements [`SnapshotField`] for an enum. `$expected` is for the error about an unknown number.
macro_rules! stored_answers {
    (
        $({ $($number:literal $variant:ident $({ $($field:ident),* })? $(($value:ident))?;)* })+
        $enum:ident: $expected:literal;
        write($to:ident) { $($write_arms:tt)* }
        read($from:ident) { $($read_arms:tt)* }
        digest($digest:ident) { $($digest_arms:tt)* }
    ) => {
        impl SnapshotField for $enum {
            fn write_to(&self, $to: &mut StateWriter<'_>) {
                match self {
                    $($(Self::$variant $({ $($field),* })? $(($value))? => {
                        $to.u8($number);
                        $($($field.write_to($to);)*)?
                        $($value.write_to($to);)?
                    })*)+
                    $($write_arms)*
                }
            }

            fn read_from($from: &mut StateReader<'_>) -> ReadResult<Self> {
                Ok(match $from.u8()? {
                    $($($number => {
                        $($(let $field = SnapshotField::read_from($from)?;)*)?
                        $(let $value = SnapshotField::read_from($from)?;)?
                        Self::$variant $({ $($field),* })? $(($value))?
                    })*)+
                    $($read_arms)*
                    other => return $from.invalid_value_error(1, $expected, other.into()),
                })
            }

            fn add_to_digest(&self, $digest: &mut DigestInput<'_>) {
                match self {
                    $($(Self::$variant $({ $($field),* })? $(($value))? => {
                        $digest.write_kind_tag($number);
                        $($($field.add_to_digest($digest);)*)?
                        $($value.add_to_digest($digest);)?
                    })*)+
                    $($digest_arms)*
                }
            }
        }
    };
}

const FORCED: u8 = 13;
const KILLED: u8 = 16;
const REVOKED: u8 = 17;
const NOT_STORED_CONFIG_ANSWER: &str = "the configuration itself tells the answers to its changes";

schema! { snapshot [stored_answers!] {
    {
        10 Refused(refusal);
    }
    Answer: "an answer that is kept";
    write(to) {
        Self::Forced { fence, holder, remaining_ms, hard } => {
            to.u8(if *hard { FORCED } else { REVOKED });
            fence.write_to(to);
            holder.write_to(to);
            remaining_ms.write_to(to);
        }
        Self::Killed {
            session,
            identifier,
            remaining_ms,
        } => {
            to.u8(KILLED);
            session.write_to(to);
            to.string(identifier);
            remaining_ms.write_to(to);
        }
        Self::Configured { .. } => panic!("{NOT_STORED_CONFIG_ANSWER}"),
        Self::Granted(_)
        | Self::Queued { .. }
        | Self::Offered { .. }
        | Self::Released { .. }
        | Self::Renewed { .. }
        | Self::KeptAlive { .. } => panic!("an answer that changes later is never kept as a copy"),
    }
    read(from) {
        number @ (FORCED | REVOKED) => Self::Forced {
            fence: SnapshotField::read_from(from)?,
            holder: SnapshotField::read_from(from)?,
            remaining_ms: SnapshotField::read_from(from)?,
            hard: number == FORCED,
        },
        KILLED => Self::Killed {
            session: SnapshotField::read_from(from)?,
            identifier: Bytes::copy_from_slice(from.string(IDENTIFIER_BYTES_MAX)?),
            remaining_ms: SnapshotField::read_from(from)?,
        },
    }
    digest(to) {
        Self::Forced { fence, holder, remaining_ms, hard } => {
            to.write_kind_tag(if *hard { FORCED } else { REVOKED });
            fence.add_to_digest(to);
            holder.add_to_digest(to);
            remaining_ms.add_to_digest(to);
        }
        Self::Killed {
            session,
            identifier,
            remaining_ms,
        } => {
            to.write_kind_tag(KILLED);
            session.add_to_digest(to);
            remaining_ms.add_to_digest(to);
            to.write_bytes(identifier);
        }
        Self::Granted(grant) => to.write_grant(grant),
        Self::Queued { ticket, position } => {
            to.write_kind_tag(2);
            ticket.add_to_digest(to);
            position.add_to_digest(to);
        }
        Self::Offered { ticket } => {
            to.write_kind_tag(3);
            ticket.add_to_digest(to);
        }
        Self::Released {
            fence,
            already,
            entered,
        } => {
            to.write_kind_tag(4);
            fence.add_to_digest(to);
            already.add_to_digest(to);
            entered.add_to_digest(to);
        }
        Self::Renewed {
            fence,
            ttl_ms,
            revoked_ms,
            renewal,
            remaining_ms,
        } => {
            to.write_kind_tag(5);
            fence.add_to_digest(to);
            ttl_ms.add_to_digest(to);
            to.write_tagged_if_present(1, *revoked_ms);
            to.write_tagged_if_present(2, renewal.map(u64::from));
            to.write_tagged_if_present(3, *remaining_ms);
        }
        Self::KeptAlive {
            session,
            ttl_ms,
            taken,
        } => {
            to.write_kind_tag(8);
            session.add_to_digest(to);
            ttl_ms.add_to_digest(to);
            for taken in taken {
                taken.fence.add_to_digest(to);
                to.write_tagged_if_present(1, Some(taken.remaining_ms).filter(|left| *left > 0));
            }
        }
        Self::Configured { config_version } => {
            to.write_kind_tag(11);
            to.write_config_version(*config_version);
        }
    }
}}

stored_answers! {
    {
        1 Held { by };
        2 WaitTimeout { by };
        3 Cancelled;
        4 NotHeld;
        5 NotLeased;
        6 NoSuchTicket;
        7 SessionGone;
        8 IdentifierInUse;
        9 SessionBusy;
        10 Forgotten;
        11 RequestIdReused;
        12 Quota { what };
        16 HasCapacity { capacity };
        17 NoPermits;
        18 NotCovered { by };
        19 FenceChanged { by };
        20 Entered { entered };
        21 Converting;
        22 UpgradeDeadlock { by };
        28 Deadlock { by };
        29 SearchLimit;
        31 SessionKilled;
        32 NoSuchSession;
        33 Revoked;
        34 Tainted { taints };
        35 VersionMoved { now };
        36 FenceBehind { gate };
        37 ZoneClosed;
        40 UserFull(full);
        41 Limited { limit, by };
        42 NoSuchLimit;
        43 GroupInUse { by };
        44 OtherGroup;
        45 NoItem;
        46 NoSuchItem;
        47 ItemTaken;
        48 Owned { by };
        49 RestoreFreeze { left_ms };
        50 LimitNotApplicable { name };
        51 TicketHasLimits;
        52 MetadataFull { advice };
    }
    Refusal: "a refusal: 1 to 12, 16 to 22, 28, 29, 31 to 37, 40 to 52";
    write(to) {
        Self::ConfigMoved { .. } | Self::ConfigUnfit { .. } => panic!("{NOT_STORED_CONFIG_ANSWER}"),
        Self::Over => panic!("a retry whose grant has ended is answered anew each time"),
        Self::Outdated => panic!("a command that came too late is proposed again"),
        Self::Invalid { .. } => panic!("a command that is not valid is never remembered"),
    }
    read(from) {}
    digest(to) {
        // The text does not count, because a later version may improve it.
        Self::Invalid { .. } => to.write_kind_tag(13),
        Self::ConfigMoved { now } => {
            to.write_kind_tag(14);
            to.write_config_version(*now);
        }
        Self::ConfigUnfit { why } => {
            to.write_kind_tag(15);
            to.write_kind_tag(conflict_code(*why));
        }
        Self::Over => to.write_kind_tag(38),
        Self::Outdated => to.write_kind_tag(39),
    }
}

macro_rules! numbers {
    ($($type:ty: $width:ident $value:ident => $number:expr, $read:expr;)*) => {
        $(impl SnapshotField for $type {
            fn write_to(&self, to: &mut StateWriter<'_>) {
                let $value = *self;
                to.$width($number);
            }

            fn read_from(from: &mut StateReader<'_>) -> ReadResult<Self> {
                from.$width().map($read)
            }

            fn add_to_digest(&self, to: &mut DigestInput<'_>) {
                let $value = *self;
                to.write_number(u64::from($number));
            }
        })*
    };
}

numbers! {
    u32: u32 value => value, |number| number;
    u64: u64 value => value, |number| number;
    Fence: u64 value => value.get(), Self::new;
    ItemId: u64 value => value.get(), Self::new;
    TicketId: u64 value => value.get(), Self::new;
    Version: u64 value => value.get(), Self::new;
}

impl SnapshotField for SessionId {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.u128(self.get());
    }

    fn read_from(from: &mut StateReader<'_>) -> ReadResult<Self> {
        from.u128().map(Self::new)
    }

    fn add_to_digest(&self, to: &mut DigestInput<'_>) {
        to.write_session(Some(*self));
    }
}

impl SnapshotField for Option<u64> {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.optional_u64(*self);
    }

    fn read_from(from: &mut StateReader<'_>) -> ReadResult<Self> {
        from.optional_u64()
    }

    fn add_to_digest(&self, to: &mut DigestInput<'_>) {
        to.write_option(*self);
    }
}

/// The name of a holder.
impl SnapshotField for Bytes {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.short_string(self);
    }

    fn read_from(from: &mut StateReader<'_>) -> ReadResult<Self> {
        from.short_string(HOLDER_BYTES_MAX)
            .map(Self::copy_from_slice)
    }

    fn add_to_digest(&self, to: &mut DigestInput<'_>) {
        to.write_bytes(self);
    }
}

impl SnapshotField for Tags {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.string(self.as_bytes());
    }

    fn read_from(from: &mut StateReader<'_>) -> ReadResult<Self> {
        read_tags(from).map(Self::from_canonical)
    }

    fn add_to_digest(&self, to: &mut DigestInput<'_>) {
        to.write_bytes(self.as_bytes());
    }
}

impl SnapshotField for Table {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.u8(self.stored_code());
    }

    fn read_from(from: &mut StateReader<'_>) -> ReadResult<Self> {
        from.enum_variant(&Self::ALL, Self::stored_code, "a table, 1 to 14")
    }

    fn add_to_digest(&self, to: &mut DigestInput<'_>) {
        to.write_kind_tag(self.stored_code());
    }
}

impl SnapshotField for Box<UserFull> {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        self.max.write_to(to);
        to.short_string(self.user.as_bytes());
        to.short_string(self.zone.as_bytes());
    }

    fn read_from(from: &mut StateReader<'_>) -> ReadResult<Self> {
        Ok(Self::new(UserFull {
            max: SnapshotField::read_from(from)?,
            user: read_text(from, PRINCIPAL_BYTES_MAX)?,
            zone: read_text(from, ZONE_NAME_BYTES_MAX)?,
        }))
    }

    fn add_to_digest(&self, to: &mut DigestInput<'_>) {
        self.max.add_to_digest(to);
        to.write_bytes(self.user.as_bytes());
        to.write_bytes(self.zone.as_bytes());
    }
}

impl SnapshotField for bool {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.bool(*self);
    }

    fn read_from(from: &mut StateReader<'_>) -> ReadResult<Self> {
        from.bool()
    }

    fn add_to_digest(&self, to: &mut DigestInput<'_>) {
        to.write_kind_tag((*self).into());
    }
}

/// The name of a limit or an override.
impl SnapshotField for String {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.short_string(self.as_bytes());
    }

    fn read_from(from: &mut StateReader<'_>) -> ReadResult<Self> {
        read_text(from, FULL_NAME_BYTES_MAX)
    }

    fn add_to_digest(&self, to: &mut DigestInput<'_>) {
        to.write_bytes(self.as_bytes());
    }
}

impl SnapshotField for Box<LimitFull> {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.string(self.counter.as_bytes());
        self.max.write_to(to);
        self.used.write_to(to);
    }

    fn read_from(from: &mut StateReader<'_>) -> ReadResult<Self> {
        Ok(Self::new(LimitFull {
            counter: Key::copied(read_lock_key(from)?),
            max: SnapshotField::read_from(from)?,
            used: SnapshotField::read_from(from)?,
        }))
    }

    fn add_to_digest(&self, to: &mut DigestInput<'_>) {
        to.write_bytes(self.counter.as_bytes());
        self.max.add_to_digest(to);
        self.used.add_to_digest(to);
    }
}

pub(super) fn read_text(from: &mut StateReader<'_>, len_max: usize) -> ReadResult<String> {
    let bytes = from.short_string(len_max)?;
    match core::str::from_utf8(bytes) {
        Ok(text) => Ok(text.into()),
        Err(_) => from.invalid_value_error(bytes.len(), "a text", 0),
    }
}

impl SnapshotField for Vec<Blocker> {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        let Ok(count) = u8::try_from(self.len()) else {
            panic!("a refusal names few blockers");
        };
        to.u8(count);
        for blocker in self {
            blocker.fence.write_to(to);
            write_mode(to, blocker.mode);
            blocker.holder.write_to(to);
            blocker.delay_ms.write_to(to);
        }
    }

    fn read_from(from: &mut StateReader<'_>) -> ReadResult<Self> {
        let count = from.u8()?;
        if usize::from(count) > BLOCKERS_SHOWN_MAX.max(CYCLE_SHOWN_MAX) {
            return from.invalid_value_error(1, "as many blockers as are shown", count.into());
        }
        let blocker = |_| {
            Ok(Blocker {
                fence: SnapshotField::read_from(from)?,
                mode: read_mode(from)?,
                holder: SnapshotField::read_from(from)?,
                delay_ms: SnapshotField::read_from(from)?,
            })
        };
        (0..count).map(blocker).collect()
    }

    fn add_to_digest(&self, to: &mut DigestInput<'_>) {
        for blocker in self {
            blocker.holder.add_to_digest(to);
            blocker.fence.add_to_digest(to);
            to.write_tagged_if_present(9, blocker.delay_ms);
            to.write_mode(blocker.mode);
        }
    }
}
