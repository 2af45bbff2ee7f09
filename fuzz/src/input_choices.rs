//! Choices that are read from the input. A short input makes few and small choices.

/// Reads choices from the front of an input. At its end all choices are zero.
#[derive(Debug)]
pub(crate) struct Choices<'a> {
    rest: &'a [u8],
}

impl<'a> Choices<'a> {
    pub(crate) const fn new(input: &'a [u8]) -> Self {
        Self { rest: input }
    }

    /// Whether the whole input was read.
    pub(crate) const fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// The rest of the input.
    pub(crate) const fn rest(&self) -> &'a [u8] {
        self.rest
    }

    pub(crate) fn byte(&mut self) -> u8 {
        let Some((first, rest)) = self.rest.split_first() else {
            return 0;
        };
        self.rest = rest;
        *first
    }

    pub(crate) fn two_bytes(&mut self) -> u64 {
        u64::from(u16::from_be_bytes([self.byte(), self.byte()]))
    }

    /// Reads a number below `bound`, which is at most 65,536.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        assert!(bound > 0, "there is something to choose from");
        let value = if bound <= 256 {
            u64::from(self.byte())
        } else {
            self.two_bytes()
        };
        usize::try_from(value).expect("16 bits fit") % bound
    }

    /// Reads a number that is small, or near an end of its range.
    pub(crate) fn boundary_number(&mut self) -> u64 {
        match self.byte() {
            small @ 0..=239 => u64::from(small),
            below @ 240..=247 => u64::MAX - u64::from(below - 240),
            _ => (0..8).fold(0, |value, _| value << 8 | u64::from(self.byte())),
        }
    }
}
