name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  make:
    strategy:
      fail-fast: false
      matrix:
        target: [ci-full, soak, seeds, test-long, conformance]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      # The tests of compatibility build earlier versions from the history.
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: actions/setup-go@v6
        with: {go-version: "1.26", check-latest: true, cache: false}
      - if: matrix.target == 'conformance'
        run: sudo apt-get update && sudo apt-get install -y haproxy socat
      # Most faults need root. All targets but ci-full get new seeds each night.
      - run: sudo env "PATH=$PATH" TEST_SEED=${{ github.run_id }} make ${{ matrix.target }} SOAK='-duration 2h'
  s3:
    runs-on: ubuntu-24.04
    container: golang:1.26-bookworm
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      # The checkout belongs to another user than the container's.
      - run: git config --global --add safe.directory "$PWD" && apt-get update && make s3-test
