//! Stored answers to retries, as bytes.

use super::answer_codec::SnapshotField;
use super::primitives::{ReadResult, StateReader, StateWriter};
use crate::base::ids::{Fence, RequestSeq};
use crate::base::limits::SESSION_WINDOW;
use crate::machine::store::records::{NumberedOutcome, RequestOutcome};
use alloc::boxed::Box;
use alloc::vec::Vec;

impl RequestOutcome {
    pub(super) fn write_to(&self, to: &mut StateWriter<'_>) {
        match self {
            Self::Undecided => panic!("a request is decided within its entry"),
            Self::Granted { fence } => {
                to.u8(1);
                to.u64(fence.get());
            }
            Self::Waiting(ticket) => {
                to.u8(2);
                to.record_ref(*ticket);
            }
            Self::Released {
                fence,
                already,
                entered,
            } => {
                to.u8(3);
                to.u64(fence.get());
                to.bool(*already);
                to.u32(*entered);
            }
            Self::Final(answer) => {
                to.u8(4);
                answer.write_to(to);
            }
        }
    }

    pub(super) fn read_from(from: &mut StateReader<'_>) -> ReadResult<Self> {
        Ok(match from.u8()? {
            1 => Self::Granted {
                fence: Fence::new(from.u64()?),
            },
            2 => Self::Waiting(from.record_ref()?),
            3 => Self::Released {
                fence: Fence::new(from.u64()?),
                already: from.bool()?,
                entered: from.u32()?,
            },
            4 => Self::Final(Box::new(SnapshotField::read_from(from)?)),
            other => return from.invalid_value_error(1, "an outcome, 1 to 4", other.into()),
        })
    }
}

pub(super) fn write_session_answers(to: &mut StateWriter<'_>, answers: &[NumberedOutcome]) {
    to.list_len(answers.len());
    for answer in answers {
        to.u64(answer.seq.get());
        to.u64(answer.hash);
        answer.outcome.write_to(to);
    }
}

pub(super) fn read_session_answers(from: &mut StateReader<'_>) -> ReadResult<Vec<NumberedOutcome>> {
    let count = from.list_len(SESSION_WINDOW, "as many answers as a session's window")?;
    let answer = |_| {
        Ok(NumberedOutcome {
            seq: RequestSeq::new(from.u64()?),
            hash: from.u64()?,
            outcome: RequestOutcome::read_from(from)?,
        })
    };
    (0..count).map(answer).collect()
}
