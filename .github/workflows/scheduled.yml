# What is too slow for each change, or can fail without one.
name: scheduled
on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        tier: [long, search]
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: rust:1-bookworm
      # As in ci.yml. Some of these tests also mount file systems.
      options: --init --privileged --tmpfs /dev/shm:rw,exec,size=12g
    env:
      CARGO_INCREMENTAL: 0
    steps:
      - uses: actions/checkout@v4
      - run: tests/run ${{ matrix.tier }}
  deny:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: cargo install --locked cargo-deny
      - run: cargo deny --locked check
  oldest-rust:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - name: Build with the rust-version of Cargo.toml
        run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install --profile minimal "$version"
          cargo "+$version" build --locked
