//! An operator and a reason, as bytes.

use super::primitives::{ReadResult, StateReader, StateWriter};
use crate::base::limits::{HOLDER_BYTES_MAX, REASON_BYTES_MAX};
use crate::machine::len_to_u64;
use crate::machine::store::records::OperatorCause;
use crate::protocol::command::Cause;
use alloc::string::String;

/// The name of a user need not be text, and each wrong byte became a character of three.
const NAME_BYTES_MAX: usize = 3 * HOLDER_BYTES_MAX;

pub(super) fn write_operator_cause(to: &mut StateWriter<'_>, operator: &OperatorCause) {
    to.bool(operator.is_authenticated);
    to.string(operator.cause.by.as_bytes());
    to.string(operator.cause.reason.as_bytes());
}

pub(super) fn read_operator_cause(from: &mut StateReader<'_>) -> ReadResult<OperatorCause> {
    Ok(OperatorCause {
        is_authenticated: from.bool()?,
        cause: Cause {
            by: read_text(from, NAME_BYTES_MAX)?,
            reason: read_text(from, REASON_BYTES_MAX)?,
        },
    })
}

fn read_text(from: &mut StateReader<'_>, len_max: usize) -> ReadResult<String> {
    let bytes = from.string(len_max)?;
    match str::from_utf8(bytes) {
        Ok(text) => Ok(text.into()),
        Err(_) => from.invalid_value_error(bytes.len(), "UTF-8", len_to_u64(bytes.len())),
    }
}
