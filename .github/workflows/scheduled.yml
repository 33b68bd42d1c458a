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
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: tests/run ${{ matrix.tier }}
  # MariaDB's own builds, each with the provider that it ships.
  upstream:
    strategy:
      fail-fast: false
      matrix:
        series: ["10.6", "11.4", "12.3"]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: mariadb:${{ matrix.series }}
      options: --init --tmpfs /dev/shm:rw,exec,size=12g
    env:
      CARGO_INCREMENTAL: 0
      DEBIAN_FRONTEND: noninteractive
    steps:
      - name: Install what the image lacks
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates curl gcc git haproxy libc6-dev rsync
          command -v wsrep_sst_rsync || apt-get install -y --no-install-recommends mariadb-server-galera
          curl --proto '=https' -sSf https://sh.rustup.rs | sh -s -- -y --profile minimal
          echo "$HOME/.cargo/bin" >> "$GITHUB_PATH"
      - uses: actions/checkout@v4
      - run: tests/tools/on-server /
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
