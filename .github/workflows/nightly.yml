# Checks that take too long for each change, or whose result changes without one.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: 1.95.0

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: micromamba create --yes --prefix "$RUNNER_TEMP/tools" --override-channels --channel conda-forge "$(grep ^cargo-deny= scripts/checks/tools.txt)"
      - run: '"$RUNNER_TEMP/tools/bin/cargo-deny" --locked --workspace check advisories'

  simulation:
    runs-on: ubuntu-24.04
    # `make sim-long` stops after four hours, and the build comes first.
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      - run: make sim-long
