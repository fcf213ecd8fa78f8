# Publishes image, chart, manifest and kubectl plugin under the name of this repository. MAINTAINING.md has the steps.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]

permissions: {}

concurrency:
  group: release-${{ github.ref }}

jobs:
  version:
    name: Version
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: make release-check

  ci:
    name: CI
    needs: version
    uses: ./.github/workflows/ci.yaml
    permissions:
      contents: read

  # The build scripts of dependencies run in the next two jobs, so these can neither publish nor sign.
  macos:
    name: Plugin for macOS
    needs: version
    # The release then has no plugin for macOS.
    continue-on-error: true
    runs-on: macos-15
    timeout-minutes: 90
    permissions:
      contents: read
    outputs:
      artifact: ${{ steps.upload.outputs.artifact-id }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: make toolchain
      - run: scripts/macos-plugin.sh
        env:
          IRONLB_DOCS: https://github.com/${{ github.repository }}/blob/${{ github.ref_name }}/docs
      - run: image/darwin-arm64/kubectl-ironlb --help
      - id: upload
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: macos
          path: image/kubectl-ironlb-darwin-*.tar.gz
          if-no-files-found: error

  build:
    name: Build
    needs: macos
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: read
    outputs:
      artifact: ${{ steps.upload.outputs.artifact-id }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      - run: make toolchain
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        # Without an id, this action would download all artifacts of the run.
        if: needs.macos.outputs.artifact
        with:
          artifact-ids: ${{ needs.macos.outputs.artifact }}
          path: image
          merge-multiple: true
      # As root, because make installs the cross compiler. sudo removes every variable that is not named here.
      - run: sudo env "HOME=$HOME" "PATH=$PATH" "GITHUB_REPOSITORY=$GITHUB_REPOSITORY" make release
      - id: upload
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: dist
          path: dist
          if-no-files-found: error

  publish:
    name: Publish
    needs: [ci, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment: release
    permissions:
      contents: write # the release and its files
      packages: write # image, chart and their signatures
      id-token: write # cosign signs with the identity of this workflow, without a key
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # By id, because another job of this run could replace an artifact of the same name.
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          artifact-ids: ${{ needs.build.outputs.artifact }}
          path: dist
          merge-multiple: true
      - run: make publish
        env:
          GH_TOKEN: ${{ github.token }}
