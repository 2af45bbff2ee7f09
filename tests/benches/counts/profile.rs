//! Reads a profile of callgrind: <https://valgrind.org/docs/manual/cl-format.html>.

/// The functions of the C library with which Rust allocates.
const ALLOCATORS: [&str; 3] = ["malloc", "calloc", "posix_memalign"];
const REALLOCATOR: &str = "realloc";
const SYNCS: [&str; 3] = ["fdatasync", "fsync", "msync"];

/// The totals of a profile.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    /// Instructions outside the kernel, except those of SHA-256.
    pub(crate) instructions: u64,
    /// Valgrind lacks the processor's instructions for SHA-256, so it runs far more than a server.
    pub(crate) sha_instructions: u64,
    pub(crate) allocations: u64,
    pub(crate) reallocations: u64,
    pub(crate) syncs: u64,
}

impl Counts {
    /// The profile must have uncompressed names, and instructions as its only event.
    pub(crate) fn parse(profile: &str) -> Self {
        let mut counts = Self::default();
        let (mut function, mut callee) = ("", "");
        let mut lines = profile.lines();
        while let Some(line) = lines.next() {
            if let Some(name) = line.strip_prefix("fn=") {
                function = name;
            } else if let Some(name) = line.strip_prefix("cfn=") {
                // Some names have a version, as in `malloc@@GLIBC_2.2.5`.
                callee = name.split('@').next().unwrap_or(name);
            } else if let Some(call) = line.strip_prefix("calls=") {
                counts.add_calls(callee, number(call, 0));
                // The next line has the cost of the callee, which also has lines of its own.
                lines.next();
            } else if line.starts_with(|first: char| "0123456789+-*".contains(first)) {
                match function.starts_with("sha2::sha256::") {
                    true => counts.sha_instructions += number(line, 1),
                    false => counts.instructions += number(line, 1),
                }
            }
        }
        counts
    }

    fn add_calls(&mut self, callee: &str, calls: u64) {
        if ALLOCATORS.contains(&callee) {
            self.allocations += calls;
        } else if callee == REALLOCATOR {
            self.reallocations += calls;
        } else if SYNCS.contains(&callee) {
            self.syncs += calls;
        }
    }
}

/// The number in a column of a line. Callgrind leaves out zeros at the end.
fn number(line: &str, column: usize) -> u64 {
    let word = line.split(' ').nth(column).unwrap_or("0");
    word.parse().expect("callgrind writes a number there")
}
