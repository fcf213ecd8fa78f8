# Checks and tests. This workflow runs the code of pull requests, so it has no secret, no right to write, and no cache.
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
      - run: make toolchain check-programs check
      - run: cargo test --locked

  test:
    name: All tests
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: make toolchain
      # With the runner's HOME and PATH, root finds the runner's Rust.
      - run: sudo env "HOME=$HOME" "PATH=$PATH" make test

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
