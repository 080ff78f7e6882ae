# Pull requests from forks receive neither secrets nor repository variables, so this workflow must
# not use them.
name: Pull request

on:
  pull_request:
  # Only the caches of the default branch are shared with pull requests.
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with:
        go-version: 1.26.x
        cache-dependency-path: '**/go.sum'
    # The development cluster needs user namespaces.
    - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
    - run: bash .ci/run

  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with:
        go-version: 1.26.x
        cache-dependency-path: '**/go.sum'
    - run: make deps lint-all

  race:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with:
        go-version: 1.26.x
        cache-dependency-path: '**/go.sum'
    - run: make deps test-race

  # The runner provides Docker, kind and kubectl.
  e2e:
    runs-on: ubuntu-24.04
    timeout-minutes: 120 # it takes up to 75 minutes on two cores
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with:
        go-version: 1.26.x
        cache-dependency-path: '**/go.sum'
    - run: make e2e
    - if: failure()
      uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
      with:
        name: e2e-logs
        path: _output/e2e/logs
        if-no-files-found: ignore

  e2e-oldest-kubernetes:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with:
        go-version: 1.26.x
        cache-dependency-path: '**/go.sum'
    - run: make e2e LEVEL=quick K8S=1.30.13
    - if: failure()
      uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
      with:
        name: e2e-oldest-kubernetes-logs
        path: _output/e2e/logs
        if-no-files-found: ignore
