# Publishes a tag such as v1.2.3 to the repository in which it runs (docs/contributors/adr/releases.md#publishing).
# The steps are scripts, so that `make check NAME=publish` can run them without GitHub.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: 1.100.1
  REGISTRY: ghcr.io

jobs:
  checks:
    uses: ./.github/workflows/ci.yml

  packages:
    # Each architecture has its own machine, since the optimization runs the program.
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt,llvm-tools
      - run: scripts/setup --publish
      # Ubuntu restricts user namespaces, so mmdebstrap needs root.
      - run: sudo deploy/package/tools-base "$RUNNER_TEMP/tools-base.tar.gz"
      - run: TOOLS_BASE="$RUNNER_TEMP/tools-base.tar.gz" deploy/package/release/packages dist
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ matrix.runner }}
          path: dist
          compression-level: 0

  publish:
    needs: [checks, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      - run: scripts/setup --publish
      - uses: actions/download-artifact@v4
        with:
          pattern: packages-*
          merge-multiple: true
          path: dist
      - run: deploy/package/release/assemble dist "$RUNNER_TEMP/site"
      - run: deploy/package/release/push dist
        env:
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_TOKEN: ${{ github.token }}
      - run: >-
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --title "Quorate ${GITHUB_REF_NAME#v}"
          --notes "Read the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md) before you upgrade."
        env:
          GH_TOKEN: ${{ github.token }}
      - uses: actions/upload-pages-artifact@v3
        with:
          path: ${{ runner.temp }}/site

  site:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      pages: write
      id-token: write
    environment: github-pages
    steps:
      - uses: actions/deploy-pages@v4
