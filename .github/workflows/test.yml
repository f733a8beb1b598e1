# The tests with and without root, the packages on Ubuntu, the trial on macOS, and the client on Windows.
name: test
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  root:
    uses: ./.github/workflows/debian.yml
    with:
      target: test
  machine:
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu-22.04, ubuntu-24.04, ubuntu-24.04-arm, ubuntu-26.04]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          check-latest: true
          cache: false # root builds, with caches of its own
      # Everything runs in one sudo, because enforcing cancels the runner's sudo rule.
      - run: sudo env "PATH=$PATH" sh -ec 'packaging/test/machine/prepare-runner.sh; make test-machine DISPOSABLE=yes'
  without-root:
    runs-on: ubuntu-24.04 # these tests are written for the original sudo, and 26.04 has sudo-rs
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          check-latest: true
      - run: sudo make deps PACKAGES=libpam0g-dev
      - run: go test -timeout 30m ./...
  laptop:
    strategy:
      fail-fast: false
      matrix:
        system: [macos-26, windows-2025]
    runs-on: ${{ matrix.system }}
    env:
      CGO_ENABLED: "0"
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          check-latest: true
      - run: go test ./packaging/test/laptop
      - run: make install
        if: runner.os == 'macOS'
