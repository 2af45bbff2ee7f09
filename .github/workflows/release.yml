# Publishes a release for a tag: see docs/internals/hacking.md.
name: Release
on:
  push:
    tags: ["v[0-9]*"]
permissions:
  contents: read
jobs:
  check-tag:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - run: adapters/packaging/release/notes "$GITHUB_REF_NAME"

  linux:
    needs: check-tag
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    # With the runner's own glibc, the program would not start on Debian 12.
    container: rust:1.95-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      # The container's user does not own the clone.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup component add llvm-tools
      - run: adapters/packaging/build --train
      - run: adapters/packaging/release/try-archive target/dist/*.tar.gz
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.runner }}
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
      - run: rustup toolchain install 1.95 --profile minimal --no-self-update && rustup default 1.95
      - run: adapters/packaging/build
      - run: adapters/packaging/release/try-archive target/dist/*.tar.gz
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.runner }}
          path: target/dist
          if-no-files-found: error
          overwrite: true

  clients:
    needs: check-tag
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - run: adapters/packaging/release/build-clients target/dist
      - uses: actions/upload-artifact@v7
        with:
          name: clients
          path: target/dist
          if-no-files-found: error
          overwrite: true

  publish:
    needs: [linux, macos, clients]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          path: target/results
      - run: adapters/packaging/release/collect target/assets target/results/*
      - run: adapters/packaging/release/notes "$GITHUB_REF_NAME" >target/notes.md
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --title "$GITHUB_REF_NAME" --notes-file target/notes.md target/assets/*
        env:
          GH_TOKEN: ${{ github.token }}
