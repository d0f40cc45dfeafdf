# Checks that take too long for each change, or whose result changes without one.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: 1.100.1

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: micromamba create --yes --prefix "$RUNNER_TEMP/tools" --override-channels --channel conda-forge "$(grep ^cargo-deny= scripts/checks/tools.txt)"
      - run: '"$RUNNER_TEMP/tools/bin/cargo-deny" --locked --workspace check advisories'

  parts:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: |
          parts=$(scripts/test --list-parts)
          echo "names=$(jq --raw-input --null-input --compact-output '[inputs]' <<<"$parts")" >>"$GITHUB_OUTPUT"

  release-checks:
    needs: parts
    runs-on: ubuntu-24.04
    # Each check has its own limit in scripts/test.
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade builds the last release from the history.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      - if: matrix.part == 'platforms'
        run: rustup target add aarch64-unknown-linux-gnu
      # Network faults, full disks and Kubernetes need root.
      - run: sudo --preserve-env env "PATH=$PATH" make test-release PARTS=${{ matrix.part }}
