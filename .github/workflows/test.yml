# The README's tests: all on Linux, and the portable crates' on macOS. `.ci/run` has all checks of a commit.
name: Test
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
env:
  CARGO_INCREMENTAL: 0 # saves disk space
jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install 1.100 --profile minimal --no-self-update && rustup default 1.100
      - run: cargo test --workspace --locked --no-fail-fast

  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install 1.100 --profile minimal --no-self-update && rustup default 1.100
      - run: cargo build --locked -p tenure-cli
      - run: adapters/packaging/build --program target/debug/tenure
      - run: adapters/packaging/release/try-archive target/dist/*.tar.gz
      # Tests of production servers, disks and processes need Linux.
      - run: cargo test --locked --no-fail-fast -p tenure-core -p tenure-client -p tenure-host -p tenure-http -p tenure-tcp
