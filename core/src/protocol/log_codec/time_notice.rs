//! Encodes and decodes the notice by which a leader logs the time of day.

use super::level_notice::NOTICE;
use crate::base::time::TimeOfDay;
use bytes::Bytes;

/// Follows [`NOTICE`]. The notices about levels have the numbers from 0.
const TIME_OF_DAY: u8 = 0x40;

/// Encodes the notice that the stamp of its entry is this time of day.
pub fn encode_time_notice(time: TimeOfDay) -> Bytes {
    let parts: [&[u8]; 3] = [&NOTICE, &[TIME_OF_DAY], &time.as_millis().to_le_bytes()];
    parts.concat().into()
}

/// Decodes the bytes that [`encode_time_notice`] wrote. `None` if they are anything else.
pub fn decode_time_notice(command: &[u8]) -> Option<TimeOfDay> {
    let millis = command
        .strip_prefix(&NOTICE)?
        .strip_prefix(&[TIME_OF_DAY])?;
    let millis = u64::from_le_bytes(millis.try_into().ok()?);
    Some(TimeOfDay::from_millis(millis))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::log_codec::decode_level_notice;

    #[test]
    fn a_notice_keeps_its_bytes() {
        let time = TimeOfDay::from_millis(0x0102_0304_0506);
        let golden = b"\xff\xff\xff\xff\xff\x40\x06\x05\x04\x03\x02\x01\0\0";
        assert_eq!(encode_time_notice(time), golden[..]);
        assert_eq!(decode_time_notice(golden), Some(time));
        assert_eq!(decode_level_notice(golden), None);
        assert_eq!(decode_time_notice(&golden[..13]), None);
        assert_eq!(decode_time_notice(&[&golden[..], &[0]].concat()), None);
    }
}
