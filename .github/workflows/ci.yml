name: ci
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      # The tests install Debian's MariaDB, and keep its data in memory. Docker's own /dev/shm lets no script run from it.
      image: rust:1-bookworm
      options: --init --tmpfs /dev/shm:rw,exec,size=12g
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: .ci/run
