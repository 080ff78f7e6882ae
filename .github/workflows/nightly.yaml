# Runs every stage of "make test-all" and "make nightly". A test in test/scripts compares the lists.
name: Nightly

on:
  schedule:
  - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  stages:
    name: ${{ matrix.name }}
    # The runner provides Docker, kind and kubectl.
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        include:
        - name: unit
          stages: test-unit,LEVEL=pull-request test-unit,LEVEL=nightly lint-all tenants
        - name: race
          stages: test-race test-race,LEVEL=nightly
        - name: simulation
          stages: sim sim,LEVEL=nightly mutants
        - name: fuzz
          stages: fuzz test-haproxy test-upstream
        - name: integration
          stages: test-integration test-integration,SUITE=acceptance,TESTFLAGS=-strict
        - name: outages
          stages: outages outages,MODE=recovery-churn outages,MODE=healthy-churn outages,MODE=healthy-apps bystander
        - name: neighbors
          stages: test-cluster gateway-conformance test-neighbors
        - name: release
          stages: test-release,LEVEL=pull-request install-cosign test-release
        - name: upgrade
          stages: e2e,LEVEL=quick e2e-upgrade outages,MODE=library-upgrade test-upgrade
        - name: load
          stages: overload soak
    env:
      STAGES: ${{ matrix.stages }}
      FUZZTIME: 2m
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
        fetch-depth: 0 # the tests of upgrades build the previous release
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with:
        go-version: 1.26.x
        cache-dependency-path: '**/go.sum'
    # The development cluster needs user namespaces.
    - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
    - run: make stages
    - if: failure()
      uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
      with:
        name: ${{ matrix.name }}-logs
        path: |
          _output/test
          _output/sim
          _output/e2e/logs
          **/testdata/fuzz
        if-no-files-found: ignore
