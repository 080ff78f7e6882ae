# Run "make help" for the list of targets.
SHELL := /usr/bin/env bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

GO ?= go
export JOBS := $(or $(JOBS),$(shell hack/build/jobs.sh))
BIN := $(CURDIR)/bin
# k8s.io/component-base requires a semantic version.
VERSION ?= v0.3.0-$(shell git describe --always --dirty 2>/dev/null || echo unknown)
LDFLAGS = -s -w $(shell hack/build/version-flags.sh $(VERSION))
# RUN selects tests or scenarios by a regular expression. TESTFLAGS are passed to the tests with a cluster.
RUN ?=
TESTFLAGS ?=
# LEVEL says how thorough the tests are: quick, pull-request or nightly. Each test states the level that it needs, with
# test/framework/effort. The default depends on the target.
LEVEL := nightly
test test-unit test-race: LEVEL := quick
ci-extra sim mutants fuzz tenants: LEVEL := pull-request
$(if $(filter quick pull-request nightly,$(LEVEL)),,$(error LEVEL is "$(LEVEL)"; set it to quick, pull-request or nightly))
SHORT_FLAG = $(if $(filter quick,$(LEVEL)),-short)
IS_NIGHTLY = $(filter nightly,$(LEVEL))
export HOLDFAST_TEST_LEVEL = $(LEVEL)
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
ci-extra test-all nightly stages test-neighbors bench-peers bench-commands bench-scale soak: export CONTROL_PLANE := source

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

##@ Test. LEVEL=quick, pull-request or nightly sets how thorough the tests are.

# go test starts packages in the order of its arguments.
SLOWEST_PACKAGES := ./test/library ./pkg/controller ./test/controller/... ./internal/proxy/agent/server ./internal/apiserver ./test/simulation
WITHOUT_NOISE := 2>&1 | hack/build/summarize-downloads.sh | grep --line-buffered -vF '[no test files]'

.PHONY: test-unit
test-unit: ## Run the tests that need no cluster, with the pinned HAProxy 3.4. LEVEL=nightly also runs each benchmark once.
	@$(PROVIDE_HAPROXY) || hack/test/skip.sh "the pinned HAProxy" "it could not be downloaded and unpacked"
	@PATH="$(BIN):$$PATH" "$${HOLDFAST_TEST_HAPROXY:-haproxy}" -cc 'version_atleast(3.4)' &>/dev/null || \
		hack/test/skip.sh "the tests that run HAProxy" "HAProxy 3.4 is not installed"
	@echo "test: unit tests (the first build takes several minutes)"
	@$(GO) test -p $(JOBS) $(GOTESTFLAGS) $(SHORT_FLAG) $(SLOWEST_PACKAGES) ./... $(WITHOUT_NOISE)
	$(if $(IS_NIGHTLY),$(GO) test -p $(JOBS) $(GOTESTFLAGS) -run NONE -bench . -benchtime 1x ./...)

# One thread avoids a crash in Go 1.26: under testing/synctest, timers that fire on two threads at once share one context
# of the race detector. It still finds races, because it compares the order of operations and not their timing.
RACE = CGO_ENABLED=1 $(GO) test -p $(JOBS) -race -cpu 1 -parallel 4 $(GOTESTFLAGS)

.PHONY: test-race
test-race: haproxy ## Run the quick unit tests with the race detector. LEVEL=nightly adds the long tests of the controller, the API server and the agent.
	@$(RACE) -short $(SLOWEST_PACKAGES) ./... $(WITHOUT_NOISE)
	$(if $(IS_NIGHTLY),@HOLDFAST_TEST_LEVEL=pull-request $(RACE) -timeout 4h ./pkg/controller/... ./internal/apiserver/... ./internal/proxy/... $(WITHOUT_NOISE))

# The build comes first, because the tests of the manifests and documents skip without bin/kubectl.
# The tests with a cluster mostly wait, so they run beside those that compute. Above the level quick, the unit tests run
# alone, because some of them overload HAProxy.
CLUSTER_LANE := 'test-integration,SUITE=acceptance,LEVEL=quick test-integration,SUITE=aggregation,LEVEL=quick'

.PHONY: test
test: check-system ## Also run the tests of ADR-0033 and of the views in a cluster. [LEVEL=pull-request] [LANES=1]
	@hack/setup/install-deps.sh test
	@MAKE='$(MAKE)' hack/test/test.sh $(if $(SHORT_FLAG),build-all $(CLUSTER_LANE) test-unit,'build-all test-unit' $(CLUSTER_LANE) sim)

.PHONY: ci-extra
ci-extra: # The stages that .ci/run adds to "make test".
	@MAKE='$(MAKE)' MAKEFLAGS="$$MAKEFLAGS LEVEL=$(LEVEL)" hack/test/test.sh 'deps verify lint build-all helm outages test-integration,SUITE=acceptance,TESTFLAGS=-strict' \
		'test-integration,SUITE=conformance test-integration,SUITE=aggregation gateway-conformance' 'test-integration,SUITE=demo test-release'

# At most two lanes run a cluster, because more of them starve each other on two cores.
.PHONY: test-all
test-all: check-system ## Also run all outages and integration tests, the race detector and a part of e2e.
	@MAKE='$(MAKE)' hack/test/test.sh \
		'deps build-all helm definitions etcd-tools test-unit,LEVEL=pull-request lint-all test-integration' \
		'test-cluster e2e,LEVEL=quick,OPTIONAL=1 outages' 'gateway-conformance test-neighbors' 'test-race test-release,LEVEL=pull-request tenants sim'

# These processes are short-lived, so trade memory for speed. Pods do not inherit the setting.
verify helm test-unit test-race test-release test-integration outages gateway-conformance: export GOGC := 400

.PHONY: nightly
nightly: ## Run the tests that make test-all omits, which takes hours.
	@LANES=1 MAKE='$(MAKE)' hack/test/test.sh 'deps build-all helm definitions etcd-tools' \
		'test-unit,LEVEL=nightly test-race,LEVEL=nightly sim,LEVEL=nightly mutants fuzz overload test-haproxy test-upstream test-release' \
		'test-integration,SUITE=acceptance,TESTFLAGS=-strict outages,MODE=recovery-churn outages,MODE=healthy-churn outages,MODE=healthy-apps bystander soak' \
		'outages,MODE=library-upgrade test-upgrade e2e-upgrade,OPTIONAL=1'

.PHONY: stages
stages: # Run some stages of test-all and nightly, as the nightly workflow does: make stages STAGES='tenants outages,MODE=healthy-churn'.
	@MAKE='$(MAKE)' hack/test/test.sh 'deps build-all helm definitions etcd-tools' '$(STAGES)'

# "make help" lists the targets in this order.
include hack/make/setup.mk
include hack/make/suites.mk
include hack/make/faults.mk
include hack/make/bench.mk
include hack/make/release.mk
