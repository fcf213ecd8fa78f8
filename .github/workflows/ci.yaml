# Checks and tests. This workflow runs the code of pull requests, so it has no secret, no permission to write, and no cache.
name: CI

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    name: Checks, and tests without root
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      - run: make toolchain check-programs check
      # The default limit for a test program is longer than that of this job. The seed is that of the Makefile.
      - run: PROPTEST_RNG_SEED=1 TEST_TIMEOUT=20m scripts/cargo-test.sh

  test:
    name: Tests
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        # About one shard for each of SITES in scripts/parallel_tests.py. With any number, the shards still run every test.
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      - run: make toolchain
      # With the runner's HOME and PATH, root finds the runner's Rust.
      - run: sudo env "HOME=$HOME" "PATH=$PATH" IRONLB_REQUIRE_SITE=1 make test-all "SHARD=$((INDEX + 1))/$TOTAL"
        env:
          INDEX: ${{ strategy.job-index }}
          TOTAL: ${{ strategy.job-total }}

  dockerfile:
    name: Dockerfile
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: docker build --tag ironlb .
      - run: docker run --rm ironlb --version | grep -F "(commit ${GITHUB_SHA:0:12})"

  macos:
    name: Plugin for macOS
    # A release needs this workflow, but not this plugin.
    continue-on-error: true
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: make toolchain
      - run: cargo test --locked --package ironlb --test workstation
