//! Random choices. The plan and each fault have their own generator, so leaving out a fault changes no other choice.

use std::time::Duration;

/// `SplitMix64`.
#[derive(Clone, Debug)]
pub struct Dice(pub u64);

/// A generator for choices that depend on the course of the simulation.
pub fn dice() -> Dice {
    Dice(madsim::rand::random())
}

impl Dice {
    pub fn roll(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// Includes both ends.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.roll() % (high - low + 1)
    }

    pub fn ms(&mut self, low: u64, high: u64) -> Duration {
        Duration::from_millis(self.between(low, high))
    }

    pub fn percent(&mut self, chance: u64) -> bool {
        self.roll() % 100 < chance
    }

    pub fn any<T: Clone>(&mut self, items: &[T]) -> Option<T> {
        items.get(usize::try_from(self.roll().checked_rem(items.len() as u64)?).ok()?).cloned()
    }

    pub fn of<T: Clone>(&mut self, items: &[T]) -> T {
        self.any(items).expect("at least one item")
    }

    pub fn bytes<const N: usize>(&mut self) -> [u8; N] {
        std::array::from_fn(|_| self.roll().to_le_bytes()[0])
    }
}
