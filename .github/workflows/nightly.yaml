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
          stages: test-unit,SHORT=0 lint-all tenants test-browser test-applications nightly-agent
        - name: race
          stages: test-race
        - name: simulation
          stages: sim nightly-sim mutants
        - name: fuzz
          stages: fuzz path-readings test-protocols test-oauth2-proxy test-upstream
        - name: acceptance
          stages: acceptance,QUICK=1 acceptance acceptance,STRICT=1
        - name: outages
          stages: outages recovery-churn healthy-churn healthy-apps bystander
        - name: conformance
          stages: conformance gateway-conformance
        - name: integration
          stages: test-cluster test-install test-integration test-neighbors test-gitops test-backup
        - name: release
          stages: test-release test-plugin install-cosign test-signing
        - name: upgrade
          stages: e2e,QUICK=1 e2e-upgrade test-library-upgrade test-upgrade
        - name: load
          stages: overload soak soak-views,SOAK=20s,CHECKPOINTS=20 nightly-measure bench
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
    - if: matrix.name == 'upgrade'
      run: make previous-release FROM="$RUNNER_TEMP/previous"
    - run: make stages FROM="$RUNNER_TEMP/previous"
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
