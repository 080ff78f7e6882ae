# Everything a person or a machine does with this repository, one target each.
SHELL := /usr/bin/env bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

GO ?= go
JOBS ?= 2
BIN := $(CURDIR)/bin
# The libraries insist on a semantic version.
VERSION ?= v0.1.0-$(shell git describe --always --dirty 2>/dev/null || echo unknown)
LDFLAGS := -s -w -X k8s.io/component-base/version.gitVersion=$(VERSION)
# What make acceptance runs, and how often.
RUN ?= .
COUNT ?= 1
GOTESTFLAGS ?= -vet=off -timeout 20m -ldflags=-w
# Static, as in the images. Only the race detector needs C.
export CGO_ENABLED := 0

.PHONY: help
help: ## List the targets.
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | awk -F ':.*## ' '{printf "%-12s %s\n", $$1, $$2}'

CONTEXT ?=

.PHONY: demo
demo: $(if $(CONTEXT),,build) ## Start a whole cluster with a proxy fleet and show a checkpoint; into yours: make demo CONTEXT=name REGISTRY=where it pulls from.
	@VERSION=$(VERSION) hack/demo.sh up

.PHONY: demo-outage
demo-outage: ## On the running demo: break what it renders from, kill the controllers, see a new proxy start, repair.
	@hack/demo-outage.sh

.PHONY: demo-env
demo-env: ## Print shell lines that point kubectl at the demo: eval "$(make -s demo-env)".
	@hack/demo.sh env

.PHONY: demo-down
demo-down: ## Stop the demo and delete everything it made: make demo-down [CONTEXT=name].
	@hack/demo.sh down

.PHONY: test
test: ## Run every test that CI runs, and print how long each part took.
	@MAKE='$(MAKE)' hack/test.sh 'build helm definitions etcd-tools' \
		test-unit test-integration 'conformance test-acceptance' 'test-install test-release test-cluster' 'tenants test-sim'

# What has no goroutines needs no race detector, which makes it ten times slower.
SERIAL := /cmd/|/hack/|/pkg/(agent/api|apis|checkpoint|fencing|inspect|intern|inventory|logflags|plan|record|registry|selection)(/|$$)|/controller/ingress$$|/test/(alerts|arch|bench|certificates|docs|mutants|owncluster)$$

# Linkers, tests and control planes end before their garbage matters. Pods do not inherit it.
test-unit test-release test-integration test-install test-acceptance: export GOGC := 400

.PHONY: test-unit
test-unit: ## Run the unit tests, those of what has goroutines with the race detector.
	@echo "test: unit tests (the first build takes some minutes)"
	$(GO) test -p $(JOBS) $(GOTESTFLAGS) $$($(GO) list ./... | grep -E '$(SERIAL)')
	$(GO) test $(GOTESTFLAGS) -run '^TestRandomHistories' ./pkg/viewfeed -viewfeed.seeds 1000
	@echo "test: unit tests with the race detector"
	CGO_ENABLED=1 $(GO) test -p $(JOBS) -race $(GOTESTFLAGS) $$($(GO) list ./... | grep -v -E '$(SERIAL)|/test/(integration|acceptance|conformance|aggregation|sim|tenants)|/pkg/agent/server|/generated/')
	@echo "test: the agent against HAProxy, with the race detector"
	CGO_ENABLED=1 $(GO) test -race $(GOTESTFLAGS) ./pkg/agent/server

SCHEDULES ?= 3000
SEED ?= 1

.PHONY: test-sim
test-sim: ## Run the simulation and its named histories as CI does.
	$(GO) test -count=1 $(GOTESTFLAGS) -run '^TestScenarios$$' ./test/sim
	@$(MAKE) --no-print-directory sim

.PHONY: sim
sim: ## Simulate controllers in virtual time: make sim SCHEDULES=100000 SEED=1; a failure leaves a trace in _output/sim.
	@echo "sim: $(SCHEDULES) schedules from seed $(SEED)"
	nice $(GO) test -p $(JOBS) -count=1 $(GOTESTFLAGS) -timeout $$(( 50 + $(SCHEDULES) / 300 ))m -v -run '^TestSchedules$$' ./test/sim -schedules $(SCHEDULES) -seed $(SEED)

FOR ?= 90s

.PHONY: tenants
tenants: ## Set hostile tenants beside a sound one, on the real HAProxy: make tenants FOR=1h SEED=1; a failure prints its seed.
	@echo "tenants: random sets for $(FOR) from seed $(SEED)"
	$(GO) test -p $(JOBS) -count=1 $(GOTESTFLAGS) -timeout 0 -v ./test/tenants -for $(FOR) -seed $(SEED)

.PHONY: mutants
mutants: ## Take one guard after another out of the controllers and see the simulation notice.
	$(GO) run ./test/mutants

.PHONY: test-cluster
test-cluster: build ## Test the development cluster by itself.
	@echo "test: development cluster"
	cd test/cluster && $(GO) test -p $(JOBS) $(GOTESTFLAGS) ./internal/...
	cd test/cluster && DEVCLUSTER_BIN=$(BIN)/devcluster $(GO) test -count=1 $(GOTESTFLAGS) ./e2e

.PHONY: definitions
definitions: # Of others' kinds in the manifests, for the tests of those.
	@hack/definitions.sh $(BIN)/definitions

.PHONY: etcd-tools
etcd-tools: # For the tests of restores.
	@cd test/cluster && $(GO) build -p $(JOBS) -ldflags='-s -w' -o $(BIN)/ go.etcd.io/etcd/etcdctl/v3 go.etcd.io/etcd/etcdutl/v3

# The integration tests that begin with an empty cluster.
INSTALLS := ^Test(EveryDocumentedCommand|AuditOnlyBeside|FullIsRefused|InstallationsOf)

.PHONY: test-integration
test-integration: build definitions etcd-tools ## Run the demo and test it against its real parts.
	@echo "test: integration with kube-apiserver, etcd, HAProxy and kubectl"
	HOLDFAST_BIN=$(BIN) $(GO) test -count=1 $(GOTESTFLAGS) -timeout 40m -v -skip '$(INSTALLS)' ./test/integration

.PHONY: test-install
test-install: build definitions ## Install as documented, on empty clusters and beside HAPTIC's objects.
	HOLDFAST_BIN=$(BIN) $(GO) test -count=1 $(GOTESTFLAGS) -v -run '$(INSTALLS)' ./test/integration -demo=false

.PHONY: test-acceptance
test-acceptance: build ## Run what ADR-0033 names, side by side on one cluster.
	@$(MAKE) --no-print-directory acceptance RUN='^TestAllAcceptanceParallel$$'

.PHONY: acceptance
acceptance: build ## Run the acceptance tests on a cluster of their own: make acceptance [RUN=name] [COUNT=n].
	@echo "test: acceptance with the real manifests, controllers, agents and HAProxy"
	HOLDFAST_BIN=$(BIN) $(GO) test -vet=off -ldflags=-w -timeout $$(( $(COUNT) * 20 ))m -v -run '$(RUN)' -count=$(COUNT) ./test/acceptance

.PHONY: haproxy-matrix
haproxy-matrix: ## Run the agent's tests against every supported HAProxy: 2.6, 3.0, 3.2, 3.4 (root; builds three Debian directories once).
	@hack/haproxy-matrix.sh

.PHONY: build
build: ## Build every binary into bin/.
	@mkdir -p $(BIN)
	@JOBS=$(JOBS) hack/build.sh $(BIN) '$(LDFLAGS)'

.PHONY: man
man: ## Write the plugin's manual pages into bin/man.
	$(GO) test -count=1 $(GOTESTFLAGS) -run '^TestManualPages$$' ./cmd/kubectl-retained -man $(BIN)/man
ARCHS ?= amd64 arm64
HAPROXY ?= 3.2
REGISTRY ?=

.PHONY: images
images: ## Build images without a Docker daemon into _output/images, with digests and SBOMs: make images [REGISTRY=where to push].
	@ARCHS="$(ARCHS)" HAPROXY=$(HAPROXY) REGISTRY=$(REGISTRY) JOBS=$(JOBS) hack/images.sh $(VERSION) $(CURDIR)/_output/images

.PHONY: helm
helm: # For releases and the chart's tests.
	@echo "build: Helm (the first time takes some minutes)"
	@mkdir -p $(BIN)
	@cd hack/release && $(GO) build -p $(JOBS) -ldflags=-w -o $(BIN)/ helm.sh/helm/v4/cmd/helm

.PHONY: release
release: helm ## Write images, chart and install files into _output/release: make release VERSION=v0.1.0 [REGISTRY=where to push].
	@ARCHS="$(ARCHS)" HAPROXY=$(HAPROXY) REGISTRY=$(REGISTRY) JOBS=$(JOBS) hack/release.sh $(VERSION) $(CURDIR)/_output/release

.PHONY: test-release
test-release: build helm ## Start the binaries of images that were pushed and pulled, and compare the chart with the manifests.
	cd hack/release && HOLDFAST_BIN=$(BIN) $(GO) test -p $(JOBS) -count=1 $(GOTESTFLAGS) ./...

.PHONY: generate
generate: ## Regenerate clients, deep copies, OpenAPI and custom resource definitions.
	@hack/generate.sh

.PHONY: verify
verify: ## Fail when generated code, formatting or go.mod is stale.
	@hack/verify.sh

.PHONY: lint
lint: ## Run go vet, staticcheck and the structured-logging check.
	@hack/lint.sh

.PHONY: bench
bench: build ## Run the benchmarks; ends with one line per performance target.
	@hack/bench.sh
	@hack/bench.sh demo

.PHONY: conformance
conformance: build helm definitions ## Compare our API server with a built-in resource, and break what lies between it and its clients.
	HOLDFAST_BIN=$(BIN) $(GO) test -p $(JOBS) -count=1 $(GOTESTFLAGS) -v ./test/conformance ./test/aggregation

SOAK ?= 10m
CHECKPOINTS ?= 100

.PHONY: soak
soak: build ## Disturb a fleet under load and the API server at once, and lose nothing: make soak SOAK=1h.
	@$(MAKE) --no-print-directory -j2 soak-fleet soak-views

.PHONY: soak-fleet
soak-fleet: # Clients, evictions, tampering, restarts, deleted Leases.
	HOLDFAST_BIN=$(BIN) $(GO) test -count=1 -vet=off -ldflags=-w -timeout 0 -v -run '^TestSoak$$' ./test/acceptance -soak $(SOAK)

.PHONY: soak-views
soak-views: # Tampering, deletions and restarts, and an informer's store compared with the truth.
	@hack/bench.sh -only soak -soak $(SOAK) -checkpoints $(CHECKPOINTS)

.PHONY: test-soak
test-soak: ## The same for 20 seconds, with few checkpoints.
	@$(MAKE) --no-print-directory soak SOAK=20s CHECKPOINTS=20

SEEDS ?= 100000

.PHONY: viewcache-property
viewcache-property: ## Try random histories of streams, restarts and clients over the views: make viewcache-property SEEDS=100000.
	$(GO) test -count=1 -vet=off -timeout 0 -run '^TestClientsEndEqualToTheTruth$$' ./pkg/viewcache -viewcache.seeds $(SEEDS)
	$(GO) test -count=1 -vet=off -timeout 0 -v -run '^TestRandomHistoriesEndEqualToTheTruth$$' ./pkg/viewfeed -viewfeed.seeds $(SEEDS)
