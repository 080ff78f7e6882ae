# Run "make help" for the list of targets.
SHELL := /usr/bin/env bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

GO ?= go
export JOBS := $(or $(JOBS),$(shell hack/build/jobs.sh))
BIN := $(CURDIR)/bin
# k8s.io/component-base requires a semantic version.
VERSION ?= v0.1.0-$(shell git describe --always --dirty 2>/dev/null || echo unknown)
LDFLAGS = -s -w $(shell hack/build/version-flags.sh $(VERSION))
# RUN selects tests or scenarios by a regular expression. COUNT repeats the acceptance tests.
RUN ?= .
COUNT ?= 1
# QUICK=1 selects the most important tests of acceptance, outages, conformance, gateway-conformance, test-integration and e2e.
QUICK ?=
# SHORT=0 runs the unit tests without -short, and all schedules of the simulation.
SHORT ?= 1
IS_SHORT := $(filter 1,$(SHORT))
CONTEXT ?=
# The timeout only catches hangs. The lanes of "make test" share the CPU, which slows each of them severalfold.
GOTESTFLAGS ?= -vet=off -timeout 50m -ldflags=-w
# Build static binaries, as in the images. Only the race detector needs cgo.
export CGO_ENABLED := 0
# Debug information takes time to compile. Compiler flags are part of the build cache's key, so all targets use the same ones.
NO_DWARF := -gcflags=all=-dwarf=false
export GOFLAGS := $(filter-out $(NO_DWARF),$(shell $(GO) env GOFLAGS)) $(NO_DWARF)
# Debian installs HAProxy in /usr/sbin, which is not on the PATH of ordinary users.
export PATH := $(PATH):/usr/sbin:$(BIN)/tools

.PHONY: help
help:
	@awk -F ':.*## ' '/^##@/ {print "\n" substr($$0, 5)} /^[a-z0-9-]+:.*## / {printf "  %-19s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

##@ Try Holdfast

.PHONY: demo
demo: $(if $(CONTEXT),,check-system build-all) ## Start a local cluster with a fleet, and show a checkpoint. [CONTEXT=name REGISTRY=host/path]
	@VERSION=$(VERSION) hack/demo/demo.sh up

.PHONY: demo-outage
demo-outage: ## Cause three outages in the running demo. It serves through two, and a rollback ends the third.
	@hack/demo/demo-outage.sh

.PHONY: demo-env
demo-env: ## Print the environment for using kubectl with the demo: eval "$(make -s demo-env)".
	@hack/demo/demo.sh env

.PHONY: demo-down
demo-down: ## Stop the demo and delete its data. Set CONTEXT if you set it for make demo.
	@hack/demo/demo.sh down

##@ Develop

.PHONY: build
build: ## Build Holdfast's binaries into bin/.
	@echo "build: Holdfast"
	@hack/build/build.sh . ./cmd/... $(BIN)/ -ldflags '$(LDFLAGS)'

# devcluster comes before build, so that a wrong CONTROL_PLANE fails before anything is compiled.
.PHONY: build-all
build-all: haproxy devcluster build ## Also provide HAProxy and the development cluster. [CONTROL_PLANE=source|conda-forge|directory]

# Measurements must be comparable between machines. The longer levels compare the fake API server with the same release of Kubernetes.
# The neighbors need a MutatingAdmissionPolicy, which the prebuilt release does not serve.
ci-extra test-all nightly stages test-neighbors bench bench-peers bench-commands bench-scale soak soak-views: export CONTROL_PLANE := source

.PHONY: generate
generate: ## Regenerate code, CRDs and the reference pages.
	@hack/generate/generate.sh

.PHONY: verify
verify: ## Check that generated files, formatting and go.mod files are up to date.
	@hack/generate/verify.sh

.PHONY: lint
lint: ## Run golangci-lint on the main and release modules, logcheck and shellcheck.
	@hack/lint/lint.sh . hack/release

# This is separate because the linters analyze all dependencies, which here include Kubernetes' control plane.
.PHONY: lint-all
lint-all: lint # Also lint the development cluster, the Gateway API and GitOps tests and the workflows, and compile for macOS and Windows.
	@hack/lint/lint.sh hack/devcluster test/integration/gateway test/integration/gitops
	$(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
	$(GO) -C hack/devcluster vet -tags=prebuilt ./internal/controlplane
	GOOS=darwin $(GO) vet ./...
	GOOS=windows $(GO) build -o /dev/null ./cmd/kubectl-retained

.PHONY: docs
docs: ## Build the documentation site into _output/docs/site. It needs micromamba and npm.
	@hack/site/docs.sh

.PHONY: clean
clean: ## Stop the local demo, and delete bin/ and _output/.
	@CONTEXT= hack/demo/demo.sh down
	rm -rf bin _output

##@ Test

# go test starts packages in the order of its arguments.
SLOWEST_PACKAGES := ./pkg/controller ./test/library ./internal/proxy/agent/server ./internal/apiserver ./test/simulation

# The target sim runs TestSchedules.
.PHONY: test-unit
test-unit: optional-haproxy ## Run the tests that need no cluster, with the pinned HAProxy 3.4. [SHORT=0]
	@echo "test: unit tests (the first build takes several minutes)"
	@$(GO) test -p $(JOBS) $(GOTESTFLAGS) $(if $(IS_SHORT),-short) -skip '^TestSchedules$$' $(SLOWEST_PACKAGES) ./... 2>&1 | \
		hack/build/summarize-downloads.sh | grep --line-buffered -vF '[no test files]'

# The build comes first, because the tests of the manifests and documents skip without bin/kubectl.
# The tests with a cluster mostly wait, so they run beside those that compute. Without -short, the unit tests run alone,
# because some of them overload HAProxy.
SHORT_TEST_LANES := 'test-deps build-all' 'acceptance,QUICK=1 test-views' 'test-unit sim,SCHEDULES=20'
FULL_TEST_LANES = 'test-deps build-all test-unit' 'acceptance,QUICK=1 test-views' sim,SCHEDULES=$(SCHEDULES)

.PHONY: test
test: check-system ## Also run a short simulation, and the tests of ADR-0033 and of the views in a cluster. [SHORT=0] [LANES=1]
	@MAKE='$(MAKE)' hack/test/test.sh $(if $(IS_SHORT),$(SHORT_TEST_LANES),$(FULL_TEST_LANES))

# Every stage that compiles the dependencies again, with other flags or for another platform, belongs here.
# At most two lanes run a cluster, because more of them starve each other on two cores.
# The outages come last in their lane, so that they overlap little with the third lane, which needs the most CPU.
.PHONY: test-all
test-all: check-system ## Also run the slower integration tests, the race detector and a part of e2e.
	@MAKE='$(MAKE)' hack/test/test.sh \
		'deps build-all test-unit,SHORT=0 helm definitions etcd-tools lint-all acceptance,QUICK=1' \
		'test-install test-cluster e2e,QUICK=1 outages' 'conformance gateway-conformance test-integration test-neighbors test-gitops test-backup test-release test-browser test-applications' 'test-race tenants sim'

# These processes are short-lived, so trade memory for speed. Pods do not inherit the setting.
verify helm test-unit test-race test-chart test-release test-views test-integration test-install acceptance outages gateway-conformance: export GOGC := 400

# test-upgrade runs only if FROM is set, because it needs a built checkout of the previous release.
.PHONY: nightly
nightly: ## Run the tests that make test-all omits, which takes hours. [FROM=built-checkout]
	@LANES=1 MAKE='$(MAKE)' hack/test/test.sh 'deps build-all helm definitions' \
		'acceptance acceptance,STRICT=1 recovery-churn healthy-churn healthy-apps bystander soak soak-views,SOAK=20s,CHECKPOINTS=20 nightly-sim mutants fuzz path-readings overload test-protocols test-oauth2-proxy test-upstream nightly-agent test-plugin test-signing nightly-measure test-library-upgrade e2e-upgrade,OPTIONAL=1 bench$(if $(FROM), test-upgrade)'

.PHONY: stages
stages: # Run some stages of test-all and nightly, as the nightly workflow does: make stages STAGES='tenants acceptance,STRICT=1'.
	@MAKE='$(MAKE)' hack/test/test.sh 'deps build-all helm definitions etcd-tools' '$(STAGES)'

.PHONY: ci-extra
ci-extra: # The stages that .ci/run adds to "make test".
	@MAKE='$(MAKE)' hack/test/test.sh 'deps verify lint build-all helm outages,QUICK=1 acceptance,QUICK=1,STRICT=1' 'conformance,QUICK=1 gateway-conformance,QUICK=1' 'test-integration,QUICK=1 test-chart'

# "make help" lists the targets in this order.
include hack/make/setup.mk
include hack/make/suites.mk
include hack/make/faults.mk
include hack/make/bench.mk
include hack/make/release.mk
include hack/make/stages.mk
include hack/make/upgrade.mk
