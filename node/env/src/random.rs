//! Random bytes: from the operating system, or from the seed of the simulation.

pub fn fill(bytes: &mut [u8]) -> Result<(), String> {
    #[cfg(madsim)]
    let filled = madsim::rand::RngCore::try_fill_bytes(&mut madsim::rand::thread_rng(), bytes);
    #[cfg(not(madsim))]
    let filled = getrandom::fill(bytes);
    filled.map_err(|error| error.to_string())
}
