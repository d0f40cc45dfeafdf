//! See `simtests/run`.

fn main() -> std::process::ExitCode {
    #[cfg(madsim)]
    return quorate_simtests::main();
    #[cfg(not(madsim))]
    {
        eprintln!("simulate: build it with simtests/run, which sets --cfg madsim");
        std::process::ExitCode::from(2)
    }
}
