//! With the feature `generate`, checks that `src/peers/generated.rs` matches `peers/peers.proto`. The generated code is in the
//! repository, so that other builds need no protobuf compiler.

#[cfg(feature = "generate")]
#[expect(clippy::disallowed_methods, reason = "a build script reads and writes files")]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    const GENERATED: &str = "src/peers/generated.rs";
    println!("cargo::rerun-if-changed=peers");
    println!("cargo::rerun-if-changed={GENERATED}");
    println!("cargo::rerun-if-env-changed=UPDATE_GOLDENFILES");

    let files = protox::compile(["peers/peers.proto"], ["."])?;
    tonic_prost_build::configure().build_transport(false).compile_fds(files)?;
    let code = std::fs::read(format!("{}/quorate.peers.v1.rs", std::env::var("OUT_DIR")?))?;
    if std::env::var("UPDATE_GOLDENFILES").is_ok() {
        std::fs::write(GENERATED, code)?;
    } else if std::fs::read(GENERATED)? != code {
        println!("cargo::error=proto/{GENERATED} is out of date; run UPDATE_GOLDENFILES=1 scripts/test protobuf");
    }
    Ok(())
}

#[cfg(not(feature = "generate"))]
fn main() {
    println!("cargo::rerun-if-changed=build.rs");
}
