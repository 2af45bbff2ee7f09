# Publishes a release for a tag. A manual run is a rehearsal, which publishes nothing: see docs/internals/hacking.md.
name: Release
on:
  push:
    tags: ["v[0-9]*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  check-tag:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - run: adapters/packaging/release/notes "$TAG"
        env:
          TAG: ${{ github.event_name == 'push' && github.ref_name || '--rehearse' }}

  linux:
    needs: check-tag
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    # With the runner's own glibc, the program would not start on Debian 12.
    container: rust:1.100-bookworm
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      # The container's user does not own the clone.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup component add llvm-tools
      - run: rustup target add "$(uname -m)-unknown-linux-musl"
      - run: apt-get update && apt-get install -y --no-install-recommends musl-tools
      - run: adapters/packaging/build --train
      - run: adapters/packaging/release/try-archive target/dist/*-gnu.tar.gz
      - run: adapters/packaging/release/try-archive target/dist/*-musl.tar.gz
      # That folder has no C library.
      - run: cd target/dist && chroot . ./*-musl --version
      - uses: actions/upload-artifact@v7
        with:
          name: results-${{ matrix.runner }}
          path: target/dist
          if-no-files-found: error
          overwrite: true

  macos:
    needs: check-tag
    strategy:
      matrix:
        runner: [macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install 1.100 --profile minimal --no-self-update && rustup default 1.100
      - run: adapters/packaging/build
      - run: adapters/packaging/release/try-archive target/dist/*.tar.gz
      - uses: actions/upload-artifact@v7
        with:
          name: results-${{ matrix.runner }}
          path: target/dist
          if-no-files-found: error
          overwrite: true

  clients:
    needs: check-tag
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: adapters/packaging/release/build-clients target/dist
      - uses: actions/upload-artifact@v7
        with:
          name: results-clients
          path: target/dist
          if-no-files-found: error
          overwrite: true

  collect:
    needs: [linux, macos, clients]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          pattern: results-*
          path: target/results
      - run: adapters/packaging/release/pack_program.py target/results/program target/results/*
      - run: adapters/packaging/release/collect target/assets target/results/*
      - uses: actions/upload-artifact@v7
        with:
          name: assets
          path: target/assets
          if-no-files-found: error
          overwrite: true

  try:
    needs: collect
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          name: assets
          path: target/assets
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: adapters/packaging/release/try-files target/assets

  publish:
    if: github.event_name == 'push'
    needs: try
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          name: assets
          path: target/assets
      - run: adapters/packaging/release/notes "$GITHUB_REF_NAME" >target/notes.md
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --title "$GITHUB_REF_NAME" --notes-file target/notes.md target/assets/*
        env:
          GH_TOKEN: ${{ github.token }}
