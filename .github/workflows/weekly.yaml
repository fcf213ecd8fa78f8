# Checks that take too long for each pull request, or that can start to fail without a change in this repository.
name: Weekly

on:
  schedule:
    # Not on the hour, when GitHub delays or drops scheduled runs.
    - cron: "23 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: weekly-${{ github.ref }}

jobs:
  deny:
    name: Licenses and security advisories
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # GitHub sets the variable CI, so this fails without the advisory database.
      - run: make toolchain deny

  fuzz:
    name: Fuzzing
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: make toolchain fuzz FUZZ_SECONDS=600
      - if: failure()
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: fuzz-inputs
          path: fuzz/artifacts

  histories:
    name: New histories in the simulation
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # MAINTAINING.md says what a failure means.
      - run: make toolchain histories "FIRST=${GITHUB_RUN_ID}00000" COUNT=10000

  chaos:
    name: Random faults
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      - run: make toolchain
      # Each run has a new seed, and prints it. With the runner's HOME and PATH, root finds the runner's Rust.
      - run: sudo env "HOME=$HOME" "PATH=$PATH" make chaos MINUTES=30
      - if: failure()
        run: sudo tar --create --gzip --file chaos-logs.tar.gz /tmp/ironlb-chaos-*
      - if: failure()
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: chaos-logs
          path: chaos-logs.tar.gz

  kubernetes:
    name: Kubernetes ${{ matrix.kubernetes }}
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        # The oldest supported version, the oldest one with all features, and the version in tests/controlplane/go.mod.
        kubernetes: ["1.23", "1.31", "1.37"]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      - run: make toolchain
      # This kubelet needs a containerd before 2.0, and the runner has Docker's newest one.
      - if: matrix.kubernetes == '1.23'
        run: |
          sudo apt-get update
          sudo apt-get remove --yes containerd.io
          sudo apt-get install --yes 'containerd=1.7*'
      - run: sudo env "HOME=$HOME" "PATH=$PATH" IRONLB_REQUIRE_SITE=1 make test-all "KUBERNETES=$KUBERNETES" "PROPTEST_RNG_SEED=$GITHUB_RUN_ID"
        env:
          KUBERNETES: ${{ matrix.kubernetes }}

  kind:
    name: Try it on kind
    # This image has Docker, kind, kubectl and Helm.
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Run the commands of docs/kind.md
        run: |
          awk '/^```/ { inside = /^```sh$/; next } inside' docs/kind.md >"$RUNNER_TEMP/kind.sh"
          test -s "$RUNNER_TEMP/kind.sh"
          bash -euxo pipefail "$RUNNER_TEMP/kind.sh"
      - if: failure()
        run: kind export logs kind-logs --name ironlb
      - if: failure()
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: kind-logs
          path: kind-logs
