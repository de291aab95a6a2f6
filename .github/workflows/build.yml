# SPDX-License-Identifier: Apache-2.0
#
# Calls the same commands as a developer. Checked by `make lint-workflows`, but never run yet.
name: build

on:
  pull_request:
  push:
    branches: [main]
    tags: ['v*']
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
        debian: [12, 13]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    container:
      image: debian:${{ matrix.debian }}
      options: --init --privileged # for network namespaces
    env:
      LANGS: python node go java cpp dotnet # so that an unreachable registry is a failure
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the contract is compared with a released commit
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: apt-get install -y --no-install-recommends bzip2 curl
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/setup-java@v4
        with:
          distribution: temurin
          java-version: 25
      - uses: stCarolas/setup-maven@v5
        with:
          maven-version: 3.10.3
      - uses: actions/setup-dotnet@v4
        with:
          dotnet-version: 10.0.100
      # Formatting is defined by Debian 12's clang-format.
      - run: ${{ matrix.debian == 12 && '.ci/run' || 'make test-all' }}

  sanitizers:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: debian:12
      options: --init --cap-add=SYS_PTRACE # for LeakSanitizer
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates git make
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: make check-sanitizers

  image:
    if: startsWith(github.ref, 'refs/tags/') || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - run: docker build --build-arg "HOLDFAST_COMMIT=${GITHUB_SHA::7}" --tag holdfast:dev .
      - run: docker run --rm holdfast:dev --version

  package:
    if: startsWith(github.ref, 'refs/tags/') || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
        target: [check-dist check-deb check-image check-release, check-build] # the first four check one build
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 300
    container:
      image: debian:12
      options: --init --privileged # for chroot and mounts
      volumes: ['/var/lib/containers'] # buildah's overlay cannot be on Docker's
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates curl git make python3
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade checks build the previous release
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - if: startsWith(github.ref, 'refs/tags/')
        run: test "$GITHUB_REF_NAME" = "v$(cat VERSION)"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: make lint-workflows ${{ matrix.target }}
      - if: matrix.target != 'check-build'
        uses: actions/upload-artifact@v4
        with:
          name: dist-${{ runner.arch }}
          if-no-files-found: error
          path: |
            build-dist/holdfast*
            build-dist/SHA256SUMS
            build-dist/symbols
