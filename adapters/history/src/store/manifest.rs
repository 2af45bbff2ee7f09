//! The file that lists the segments and gaps of all zones.

use crate::files::Files;
use crate::format::frame::{decode_extended_frame, encode_frame};
use crate::zone_log::{Archive, ZoneLog};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use tenure_core::base::ids::{ClusterId, ZoneId};
use tenure_core::config::Retention;
use tenure_core::protocol::history_record::LogPoint;

const NAME: &str = "manifest";
const MAGIC: &[u8] = b"TNRHIST";
/// The version of the manifest, the blocks and the records.
const VERSION: u8 = 1;
/// No store reaches these values. Below them, no sum of sizes and no next number overflows.
const SEGMENT_BYTES_LIMIT: u64 = 1 << 32;
const SEGMENT_NUMBER_LIMIT: u64 = 1 << 63;

/// Why a history can't be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The folder or the manifest can't be read.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// There are segments without a manifest.
    #[error("its manifest is missing")]
    Missing,
    /// The manifest has a wrong checksum, or an impossible value.
    #[error("its manifest is damaged")]
    Damaged,
    /// A newer Tenure wrote it.
    #[error("it has version {0}, and this program supports version {VERSION}")]
    Version(u8),
    /// Its slots are those of another log.
    #[error("it belongs to cluster {0}")]
    OtherCluster(ClusterId),
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Manifest {
    cluster: ClusterId,
    /// The last entry that the store has got.
    pub(super) through: LogPoint,
    pub(super) retention: Retention,
    pub(super) next_segment: u64,
    /// The start and the gaps of all zones that have no segment yet.
    blank: ZoneLog,
    pub(super) zones: BTreeMap<ZoneId, ZoneLog>,
}

impl Manifest {
    pub(super) fn empty(cluster: ClusterId) -> Self {
        Self {
            cluster,
            ..Self::default()
        }
    }

    pub(super) const fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// Reads the manifest, if there is one. A restored cluster continues that of its backup's cluster,
    /// since its slots are above all of that one.
    pub(super) fn load(files: &dyn Files, cluster: ClusterId) -> Result<Option<Self>, OpenError> {
        let stored = match files.read(NAME) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            read => Self::decode(&read?)?,
        };
        if stored.cluster != cluster && !cluster.succeeds(stored.cluster) {
            return Err(OpenError::OtherCluster(stored.cluster));
        }
        Ok(Some(Self { cluster, ..stored }))
    }

    fn decode(bytes: &[u8]) -> Result<Self, OpenError> {
        match bytes.strip_prefix(MAGIC).and_then(<[u8]>::split_first) {
            Some((&VERSION, frame)) => Self::decode_frame(frame).ok_or(OpenError::Damaged),
            Some((&version, _)) => Err(OpenError::Version(version)),
            None => Err(OpenError::Damaged),
        }
    }

    fn decode_frame(frame: &[u8]) -> Option<Self> {
        let (mut manifest, archives) = decode_extended_frame::<Self, Vec<Archive>>(frame)?;
        for (log, archive) in manifest
            .zones
            .values_mut()
            .zip(archives.unwrap_or_default())
        {
            log.archive = archive;
        }
        manifest.is_plausible().then_some(manifest)
    }

    fn is_plausible(&self) -> bool {
        let mut segments = self.logs().flat_map(ZoneLog::all_segments);
        self.next_segment < SEGMENT_NUMBER_LIMIT
            && segments.all(|segment| segment.bytes < SEGMENT_BYTES_LIMIT)
    }

    pub(super) fn save(&self, files: &dyn Files) -> io::Result<()> {
        let archives = Vec::from_iter(self.zones.values().map(|log| &log.archive));
        let frame = encode_frame(&(self, archives));
        files.replace(NAME, &[MAGIC, &[VERSION], &frame].concat())
    }

    pub(super) fn log(&self, zone: ZoneId) -> &ZoneLog {
        self.zones.get(&zone).unwrap_or(&self.blank)
    }

    pub(super) fn log_mut(&mut self, zone: ZoneId) -> &mut ZoneLog {
        self.zones.entry(zone).or_insert_with(|| self.blank.clone())
    }

    pub(super) fn logs(&self) -> impl Iterator<Item = &ZoneLog> {
        self.zones.values().chain([&self.blank])
    }

    /// The logs of all zones. That without a zone stands for those that have none of their own.
    pub(super) fn logs_mut(&mut self) -> impl Iterator<Item = (Option<ZoneId>, &mut ZoneLog)> {
        let own = self.zones.iter_mut().map(|(zone, log)| (Some(*zone), log));
        own.chain([(None, &mut self.blank)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemoryFiles;
    use crate::format::summary::{Bounds, Summary};
    use crate::zone_log::Segment;

    fn segment(bytes: u64) -> Segment {
        fn zero<T: Default>() -> Bounds<T> {
            Bounds {
                min: T::default(),
                max: T::default(),
            }
        }
        let summary = Summary {
            slots: zero(),
            times: zero(),
            ended: None,
            record_bytes: 0,
        };
        Segment {
            number: 0,
            bytes,
            summary,
            is_damaged: false,
        }
    }

    #[test]
    fn a_manifest_with_an_impossible_value_is_damaged() {
        const ZONE: ZoneId = ZoneId::new(0);
        let setters: [fn(&mut Manifest, u64); 5] = [
            |manifest, value| manifest.next_segment = value,
            |manifest, value| manifest.blank.insert_segment(segment(value)),
            |manifest, value| manifest.log_mut(ZONE).insert_segment(segment(value)),
            |manifest, value| manifest.log_mut(ZONE).archive.spared.push(segment(value)),
            |manifest, value| manifest.log_mut(ZONE).archive.changes.push(segment(value)),
        ];
        for set in setters {
            let save_and_load = |value| {
                let files = MemoryFiles::default();
                let mut manifest = Manifest::default();
                set(&mut manifest, value);
                manifest.save(&files).unwrap();
                Manifest::load(&files, manifest.cluster)
            };
            assert!(matches!(save_and_load(1 << 30), Ok(Some(_))));
            assert!(matches!(save_and_load(u64::MAX), Err(OpenError::Damaged)));
        }
    }
}
