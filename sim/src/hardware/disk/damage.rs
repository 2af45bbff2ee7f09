//! Faults of disks that no sync prevents.

use super::{CrashMode, Disk};
use crate::rand::Rand;
use crate::run::coverage::Marks;
use tenure_core::wal::ATOM_BYTES;

impl Disk {
    /// An image of the durable content, like a backup.
    pub fn durable_copy(&self) -> Self {
        let mut image = self.clone();
        let mut rand = Rand::stream(0, "image");
        let mut marks = Marks::default();
        image.crash(CrashMode::Lost, &mut rand, &mut marks);
        image
    }

    /// Flips one bit of the written data. Returns false if nothing was written.
    pub fn flip_a_bit(&mut self, rand: &mut Rand) -> bool {
        let mut written = Vec::new();
        for (number, file) in &self.files {
            let sectors = file.cache.chunks(ATOM_BYTES).enumerate();
            let used = sectors.filter(|(_, sector)| sector.iter().any(|byte| *byte != 0));
            written.extend(used.map(|(sector, bytes)| (*number, sector * ATOM_BYTES, bytes.len())));
        }
        if written.is_empty() {
            return false;
        }
        let (number, from, len) = written[rand.index(written.len())];
        let at = from + rand.index(len);
        let bit = 1 << rand.below(8);
        let Some(file) = self.files.get_mut(&number) else {
            return false;
        };
        file.cache[at] ^= bit;
        if let Some(byte) = file.durable.get_mut(at) {
            *byte ^= bit;
        }
        true
    }
}
