//! A set of combinations of needs, with one bit for each combination. Twelve needs have 4,096 combinations, which are 64 words.
//!
//! For example, with two needs, bit 0 stands for "none is met", bits 1 and 2 for one of them, and bit 3 for both. A gate that
//! requires the first need keeps only bits 1 and 3.

use super::Needs;

/// The first six needs choose the bit within a word, and the others choose the word. These are the bits with each of the six.
const WITH_NEED: [u64; 6] = [
    0xaaaa_aaaa_aaaa_aaaa,
    0xcccc_cccc_cccc_cccc,
    0xf0f0_f0f0_f0f0_f0f0,
    0xff00_ff00_ff00_ff00,
    0xffff_0000_ffff_0000,
    0xffff_ffff_0000_0000,
];

#[derive(Clone, Default)]
pub(super) struct Subsets(Vec<u64>);

impl Subsets {
    pub(super) fn none(needs: usize) -> Self {
        Self(vec![0; 1 << needs.saturating_sub(WITH_NEED.len())])
    }

    pub(super) fn fill(&mut self) {
        self.0.fill(u64::MAX);
    }

    pub(super) fn contains(&self, met: Needs) -> bool {
        self.0[usize::from(met / 64)] & (1 << (met % 64)) != 0
    }

    pub(super) fn insert(&mut self, met: Needs) {
        self.0[usize::from(met / 64)] |= 1 << (met % 64);
    }

    pub(super) fn extend(&mut self, other: &Self) {
        for (own, other) in self.0.iter_mut().zip(&other.0) {
            *own |= other;
        }
    }

    /// The needs of a gate that some combination lacks.
    pub(super) fn lacking(&self, gate: Needs) -> Needs {
        let is_lacking = |need: &usize| self.0.iter().enumerate().any(|(index, word)| word & !with(*need, index) != 0);
        each(gate).filter(is_lacking).fold(0, |all, need| all | (1 << need))
    }

    /// Keeps the combinations that have all needs of a gate.
    pub(super) fn require(&mut self, gate: Needs) {
        for need in each(gate) {
            for (index, word) in self.0.iter_mut().enumerate() {
                *word &= with(need, index);
            }
        }
    }

    /// Makes these needs irrelevant: adds each combination that differs from a member only in them.
    pub(super) fn ignore(&mut self, needs: Needs) {
        for need in each(needs) {
            for index in 0..self.0.len() {
                let word = self.0[index];
                self.0[index] |= match WITH_NEED.get(need) {
                    Some(with) => ((word & with) >> (1 << need)) | ((word & !with) << (1 << need)),
                    None => self.0[index ^ (1 << (need - WITH_NEED.len()))],
                };
            }
        }
    }
}

/// The bits of a word whose combinations have a need.
fn with(need: usize, word: usize) -> u64 {
    match WITH_NEED.get(need) {
        Some(bits) => *bits,
        None if word & (1 << (need - WITH_NEED.len())) != 0 => u64::MAX,
        None => 0,
    }
}

fn each(needs: Needs) -> impl Iterator<Item = usize> {
    (0..Needs::BITS as usize).filter(move |need| needs & (1 << need) != 0)
}
