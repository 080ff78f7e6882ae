# Run "make help" for the list of targets.
SHELL := /usr/bin/env bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

GO ?= go
JOBS ?= 2
BIN := $(CURDIR)/bin
# k8s.io/component-base requires a semantic version.
VERSION ?= v0.1.0-$(shell git describe --always --dirty 2>/dev/null || echo unknown)
LDFLAGS := -s -w -X k8s.io/component-base/version.gitVersion=$(VERSION)
# Test selection and repeat count for "make acceptance". RUN also selects the scenarios of "make outages".
RUN ?= .
COUNT ?= 1
# The timeout only catches hangs. The lanes of "make test" share the CPU, which slows each of them severalfold.
GOTESTFLAGS ?= -vet=off -timeout 50m -ldflags=-w
# Build static binaries, as in the images. Only the race detector needs cgo.
export CGO_ENABLED := 0
# Debian installs HAProxy in /usr/sbin, which is not on the PATH of ordinary users.
export PATH := $(PATH):/usr/sbin

.PHONY: help
help: ## List the targets.
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | awk -F ':.*## ' '{printf "%-19s %s\n", $$1, $$2}'

CONTEXT ?=

.PHONY: demo
demo: $(if $(CONTEXT),,build) ## Start a local cluster with a proxy fleet and show a checkpoint. For an existing cluster, set CONTEXT and REGISTRY.
	@VERSION=$(VERSION) hack/demo.sh up

.PHONY: demo-outage
demo-outage: ## Cause two outages in the running demo, show that it keeps serving, and repair it.
	@hack/demo-outage.sh

.PHONY: demo-env
demo-env: ## Print the environment for using kubectl with the demo: eval "$(make -s demo-env)".
	@hack/demo.sh env

.PHONY: demo-down
demo-down: ## Stop the demo and delete its data. Set CONTEXT if you set it for make demo.
	@hack/demo.sh down

# The acceptance and outage tests use the shipped timeouts, so they run before the parallel lanes.
# At most two lanes run a cluster, because more of them starve each other on two cores.
# The build comes first, because the tests of the manifests and documents skip without bin/kubectl.
STAGES := build test-unit helm test-acceptance test-outages
PARALLEL_STAGES := 'test-api' 'test-demo test-chart sim'

.PHONY: test
test: ## Run the unit tests, the simulation and the most important integration tests. LANES=1 runs them serially.
	@MAKE='$(MAKE)' hack/test.sh 'deps $(STAGES)' $(PARALLEL_STAGES)

.PHONY: ci
ci: # What .ci/run runs: the static checks, then the stages of "make test".
	@MAKE='$(MAKE)' hack/test.sh 'deps verify lint $(STAGES)' $(PARALLEL_STAGES)

# Every stage that compiles the dependencies again, with other flags or for another platform, belongs here.
.PHONY: test-all
test-all: ## Run what make test runs, the slower integration tests, the race detector and make e2e-smoke.
	@MAKE='$(MAKE)' hack/test.sh \
		'deps build test-unit helm definitions etcd-tools lint-devcluster cross-check test-acceptance outages e2e-smoke' \
		'test-integration test-install' 'conformance test-release test-cluster test-browser' 'test-race tenants sim'

# These processes are short-lived, so trade memory for speed. Pods do not inherit the setting.
verify helm test-unit test-race test-chart test-release test-demo test-integration test-install acceptance outages: export GOGC := 400

# The upgrade test runs only if FROM is set, because it needs a built checkout of the previous release.
.PHONY: nightly
nightly: ## Run the tests that make test-all omits, which takes hours: make nightly [FROM=built-checkout].
	@LANES=1 MAKE='$(MAKE)' hack/test.sh 'deps build helm definitions' \
		'nightly-acceptance nightly-strict recovery-churn healthy-churn test-soak nightly-sim mutants viewcache-property fuzz path-readings nightly-agent test-plugin test-signing nightly-measure bench$(if $(FROM), test-upgrade)'

# TestAllAcceptanceParallel only repeats other tests.
ACCEPTANCE = HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -count=1 $(GOTESTFLAGS) -v -skip '^TestAllAcceptanceParallel$$' ./test/integration/acceptance

.PHONY: nightly-acceptance
nightly-acceptance: build # Every acceptance test, including the measurement with many routes.
	$(ACCEPTANCE) -routes 500

.PHONY: nightly-strict
nightly-strict: build # The acceptance tests in strict mode.
	$(ACCEPTANCE) -strict

.PHONY: nightly-sim
nightly-sim: # Run different simulation schedules every day, and measure their determinism.
	@$(MAKE) --no-print-directory sim SCHEDULES=20000 SEED=$$(date -u +%Y%m%d)00000
	$(GO) test -count=1 $(GOTESTFLAGS) -v -run '^TestRepeats$$' ./test/simulation -repeats 50

.PHONY: nightly-agent
nightly-agent: haproxy # The agent's tests, with more iterations.
	HOLDFAST_TEST_FULL=1 $(GO) test -count=1 $(GOTESTFLAGS) ./internal/agent/...

.PHONY: nightly-measure
nightly-measure: haproxy # The agent's latency and memory, and the Go benchmarks.
	HOLDFAST_BENCH=1 $(GO) test -count=1 $(GOTESTFLAGS) -v -run 'Latency$$|^TestAgent_StaysWithinMemoryBudget$$' ./internal/agent/server
	$(GO) test -p $(JOBS) $(GOTESTFLAGS) -run '^$$' -bench . -benchtime 1x ./...

.PHONY: deps
deps: # Debian packages that the tests need.
	@hack/install-deps.sh

# The HAProxy version of the demo and the tests. With "installed", the demo and the tests use the one on PATH,
# which must be 3.4 or later.
HAPROXY ?= 3.4

.PHONY: haproxy
haproxy: # HAProxy, from the packages that the images contain.
	@$(if $(filter installed,$(HAPROXY)),rm -f $(BIN)/haproxy $(BIN)/containers/haproxy,hack/haproxy.sh $(HAPROXY) $(BIN)/haproxy)

.PHONY: test-unit
test-unit: haproxy ## Run the tests that need no cluster, with the HAProxy that the images contain.
	@echo "test: unit tests (the first build takes several minutes)"
	$(GO) test -p $(JOBS) $(GOTESTFLAGS) ./...

# Packages that start goroutines. The race detector would only slow down the others.
CONCURRENT := ./pkg/controller/... ./internal/agent/client ./internal/agent/mtls ./internal/apiserver/... \
	./internal/haproxycheck ./internal/httpsource ./internal/issuer ./internal/render ./internal/watches \
	./internal/util/kubeconfig ./internal/util/probes \
	./test/framework/agenttest ./test/framework/fakeapi ./test/simulation/streams

# -cpu 1 avoids a crash in Go 1.26: under testing/synctest, timers that fire on two threads at once share one context
# of the race detector. It still finds races, because it compares the order of operations and not their timing.
.PHONY: test-race
test-race: haproxy ## Run the unit tests of concurrent packages with the race detector.
	$(GO) test $(GOTESTFLAGS) -run '^TestSimulation_' ./internal/apiserver/viewfeed -viewfeed.seeds 1000
	CGO_ENABLED=1 $(GO) test -p $(JOBS) -race -cpu 1 $(GOTESTFLAGS) $(CONCURRENT)
	CGO_ENABLED=1 $(GO) test -race $(GOTESTFLAGS) ./internal/agent/server ./internal/agent/haproxy

FUZZTIME ?= 10s

.PHONY: fuzz
fuzz: haproxy ## Run every fuzz target: make fuzz [FUZZTIME=10s] [RUN=regexp].
	@hack/fuzz.sh $(FUZZTIME) '$(RUN)'

SCHEDULES ?= 500
SEED ?= 1

.PHONY: sim
sim: ## Simulate controllers under faults: make sim SCHEDULES=100000 SEED=1. Failure traces go to _output/sim.
	@echo "sim: $(SCHEDULES) schedules from seed $(SEED)"
	nice $(GO) test -p $(JOBS) -count=1 $(GOTESTFLAGS) -timeout $$(( 50 + $(SCHEDULES) / 300 ))m -v -run '^TestSchedules$$' ./test/simulation -schedules $(SCHEDULES) -seed $(SEED)
	nice $(GO) test -count=1 $(GOTESTFLAGS) -timeout $$(( 50 + $(SCHEDULES) / 300 ))m -run '^TestSchedules$$' ./test/simulation/streams -schedules $(SCHEDULES) -seed $(SEED)

FOR ?= 90s

.PHONY: tenants
tenants: haproxy ## Check with HAProxy that hostile tenants cannot affect another tenant: make tenants FOR=1h SEED=1.
	@echo "tenants: generating hostile tenants for $(FOR) from seed $(SEED)"
	$(GO) test -p $(JOBS) -count=1 $(GOTESTFLAGS) -timeout 0 -v ./test/integration/tenants -for $(FOR) -seed $(SEED)

.PHONY: path-readings
path-readings: haproxy ## Search for paths that Tomcat, Node, Go or nginx read as protected although the router does not: make path-readings FOR=10m SEED=1.
	@hack/install-deps.sh path-readings
	$(GO) test -count=1 $(GOTESTFLAGS) -timeout 0 -v ./internal/render -run RealServers -real-servers-for $(FOR) -real-servers-seed $(SEED)

.PHONY: mutants
mutants: ## Remove each safety check from the controller in turn and verify that the simulation fails: make mutants [MUTANTS=regexp].
	$(GO) run ./test/simulation/mutants -run '$(MUTANTS)'

.PHONY: test-browser
test-browser: haproxy ## Open WebSockets from headless Chromium, which is installed if it is missing.
	@hack/install-deps.sh browser
	HOLDFAST_TEST_CHROMIUM=chromium $(GO) test -count=1 $(GOTESTFLAGS) -run Chromium ./internal/render

.PHONY: test-cluster
test-cluster: build ## Test the development cluster itself.
	@echo "test: development cluster"
	cd hack/devcluster && $(GO) test -p $(JOBS) $(GOTESTFLAGS) ./internal/...
	cd hack/devcluster && DEVCLUSTER_BIN=$(BIN)/devcluster $(GO) test -tags=integration -count=1 $(GOTESTFLAGS) ./e2e

.PHONY: definitions
definitions: # Third-party CRDs, for testing the manifests that use them.
	@hack/definitions.sh $(BIN)/definitions

.PHONY: etcd-tools
etcd-tools: # etcdctl and etcdutl, for the restore tests.
	@cd hack/devcluster && $(GO) build -p $(JOBS) -ldflags='-s -w' -o $(BIN)/ go.etcd.io/etcd/etcdctl/v3 go.etcd.io/etcd/etcdutl/v3

# Integration tests that start from an empty cluster instead of the demo.
INSTALLS := ^Test(Install|AuditOnly|FullOverlay|HAPTICReleases)_

.PHONY: test-integration
test-integration: build definitions etcd-tools ## Run the integration tests against the demo.
	@echo "test: integration with kube-apiserver, etcd, HAProxy and kubectl"
	HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -count=1 $(GOTESTFLAGS) -v -skip '$(INSTALLS)' ./test/integration/demo

.PHONY: test-demo
test-demo: build ## Start the demo, and run the tutorials and the access checks of test-integration.
	HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -count=1 $(GOTESTFLAGS) -v -run '^Test(Tutorials|RBAC|Authentication|FakeAPIServer)_' ./test/integration/demo

.PHONY: test-install
test-install: build definitions ## Test the documented installation steps, on an empty cluster and beside HAPTIC objects.
	HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -count=1 $(GOTESTFLAGS) -v -run '$(INSTALLS)' ./test/integration/demo -demo=false

.PHONY: test-acceptance
test-acceptance: override RUN := ^TestAllAcceptanceParallel$$
test-acceptance: acceptance ## Run the acceptance tests that ADR-0033 names, in parallel on one cluster.

.PHONY: acceptance
acceptance: build ## Run selected acceptance tests: make acceptance [RUN=regexp] [COUNT=n] [STRICT=1].
	@echo "test: acceptance with the real manifests, controllers, agents and HAProxy"
	HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -vet=off -ldflags=-w -timeout $$(( $(COUNT) * 20 ))m -v -run '$(RUN)' -count=$(COUNT) ./test/integration/acceptance $(if $(filter 1,$(STRICT)),-strict)

OUTAGES = cd test/integration/outages && HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -count=1 $(GOTESTFLAGS) -timeout 90m -v

.PHONY: outages
outages: $(if $(CONTEXT),,build etcd-tools) ## Cause outages under traffic and print one row for each: make outages [RUN=regexp] [CONTEXT=name].
	$(OUTAGES) -run '^TestOutages_/($(RUN))' -context='$(CONTEXT)'

.PHONY: test-outages
test-outages: build ## Run the outage scenarios that CI runs.
	$(OUTAGES) -run '^TestOutages_/(TypoAndRestarts|BadObjectsAmongMany|RejectedRenewal|HTTPResource|RenderBlockedAfterCrash|SenderFrozen|ClassTypo)'

# Without CONTEXT, e2e and e2e-smoke create their own nodes, of Kubernetes version K8S.
.PHONY: e2e
e2e: check-push helm ## Test the chart and the images under real kubelets: make e2e [K8S=1.34.3] [RUN=regexp] [CONTEXT=name REGISTRY=host/path].
	@hack/e2e.sh '$(RUN)'

.PHONY: e2e-smoke
e2e-smoke: check-push helm ## Run the part of make e2e that make test-all runs. It is skipped if this machine cannot run nodes.
	@hack/e2e.sh --if-possible 'Installation|HelmUpgrade|WrongImageTag|RenderBlockedAfterCrash'

SAMPLE_FOR ?= 5m
KILLS ?= 20
KILLS_WITHOUT_PROXIES ?= 5

.PHONY: recovery-churn
recovery-churn: build ## Measure recoverability and kill leaders while endpoints change: make recovery-churn [SAMPLE_FOR=5m] [KILLS=20].
	$(OUTAGES) -timeout 0 -run '^TestRecovery_' -sample-for $(SAMPLE_FOR) -kills $(KILLS) -kills-without-proxies $(KILLS_WITHOUT_PROXIES)

.PHONY: healthy-churn
healthy-churn: build ## Check that routine operations never make Serving False: make healthy-churn [SAMPLE_FOR=5m].
	$(OUTAGES) -timeout 0 -run '^TestServing_' -healthy-for $(SAMPLE_FOR)

TENANT_PAUSE ?= 0s

.PHONY: bystander
bystander: build ## Check that a busy tenant does not harm another: make bystander [SAMPLE_FOR=5m] [TENANT_PAUSE=0s].
	$(OUTAGES) -timeout 0 -run '^TestBystander_' -bystander-for $(SAMPLE_FOR) -tenant-pause $(TENANT_PAUSE)

.PHONY: test-upgrade
test-upgrade: build ## Test an upgrade under traffic: make test-upgrade FROM=built-checkout.
	$(if $(FROM),,$(error set FROM to a checkout of the previous release in which you have run make build))
	rm -rf $(BIN)/previous && mkdir $(BIN)/previous
	cp '$(FROM)'/bin/holdfast-* $(BIN)/previous
	hack/haproxy.sh "$$(sed -n 's/.*image: haproxy://p' '$(FROM)/manifests/base/proxy/deployment.yaml')" $(BIN)/previous-haproxy
	cp $(BIN)/containers/previous-haproxy $(BIN)/previous/haproxy
	$(OUTAGES) -run '^TestUpgrade_' -wait 2m -upgrade-from '$(abspath $(FROM))'

OAUTH2_PROXY ?= $(BIN)/oauth2-proxy

$(BIN)/oauth2-proxy:
	GOBIN=$(BIN) $(GO) install github.com/oauth2-proxy/oauth2-proxy/v7@v7.15.6

.PHONY: test-oauth2-proxy
test-oauth2-proxy: haproxy $(OAUTH2_PROXY) ## Sign in through a real oauth2-proxy: make test-oauth2-proxy [OAUTH2_PROXY=path].
	$(GO) test $(GOTESTFLAGS) -count=1 ./internal/render -run OAuth2Proxy -oauth2-proxy $(abspath $(OAUTH2_PROXY))

.PHONY: build
build: haproxy ## Build all binaries into bin/.
	@mkdir -p $(BIN)
	@JOBS=$(JOBS) hack/build.sh $(BIN) '$(LDFLAGS)'

.PHONY: man
man: ## Generate the plugin's man pages into bin/man.
	@rm -rf $(BIN)/man
	SOURCE_DATE_EPOCH=$${SOURCE_DATE_EPOCH:-$$(git log -1 --format=%ct)} TZ=UTC \
		$(GO) test -count=1 $(GOTESTFLAGS) -run '^TestManualPages$$' ./cmd/kubectl-retained -man $(BIN)/man

ARCHS ?= amd64 arm64
REGISTRY ?=

.PHONY: check-push
check-push: # Fail before anything is built if REGISTRY would refuse the images or the chart.
	@REGISTRY=$(REGISTRY) hack/check-push.sh charts/holdfast

.PHONY: images
images: ## Build images and SBOMs into _output/images, without Docker. Set REGISTRY to push them.
	@ARCHS="$(ARCHS)" REGISTRY=$(REGISTRY) JOBS=$(JOBS) hack/images.sh $(VERSION) $(CURDIR)/_output/images

.PHONY: helm
helm: # Helm, for releases and the chart tests.
	@echo "build: Helm (the first time takes some minutes)"
	@mkdir -p $(BIN)
	@cd hack/release && $(GO) build -p $(JOBS) -ldflags=-w -o $(BIN)/ helm.sh/helm/v4/cmd/helm

.PHONY: release
release: check-push helm ## Build images, chart and install files into _output/release: make release VERSION=v0.1.0 [REGISTRY=...] [PULL_SECRET=name].
	@ARCHS="$(ARCHS)" REGISTRY=$(REGISTRY) JOBS=$(JOBS) hack/release.sh $(VERSION) $(CURDIR)/_output/release

# Compiling GoReleaser takes minutes. To use an installed one, set GORELEASER=goreleaser.
GORELEASER ?= $(GO) run github.com/goreleaser/goreleaser/v2@v2.11.2

.PHONY: plugin
plugin: man ## Build the plugin's archives and Krew manifest into _output/plugin: make plugin VERSION=v0.1.0.
	GORELEASER_CURRENT_TAG=$(VERSION) $(GORELEASER) release --clean --parallelism 1 --snapshot $(if $(COSIGN_KEY),,--skip=sign)

# The tests that need cosign.
SIGNING := ^TestSigning_

.PHONY: test-plugin
test-plugin: man ## Build the plugin with GoReleaser for this platform and test the result.
	$(GO) test -count=1 $(GOTESTFLAGS) ./hack/krew -as-released -goreleaser '$(GORELEASER)' -skip '$(SIGNING)'

.PHONY: test-signing
test-signing: helm man ## Sign a release and the plugin with a new key pair, and verify them. It needs cosign.
	cd hack/release && HOLDFAST_BIN=$(BIN) $(GO) test -count=1 $(GOTESTFLAGS) -run '$(SIGNING)' ./images
	$(GO) test -count=1 $(GOTESTFLAGS) -run '$(SIGNING)' ./hack/krew -goreleaser '$(GORELEASER)'

.PHONY: install-cosign install-grype
install-cosign: # Compile cosign into GOBIN, for machines without a package of it.
	$(GO) install github.com/sigstore/cosign/v3/cmd/cosign@v3.0.4
install-grype: # The same for Grype.
	$(GO) install github.com/anchore/grype/cmd/grype@v0.110.0

GOVULNCHECK ?= $(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0

.PHONY: vulncheck
vulncheck: ## Report known vulnerabilities in the Go code that the released binaries call.
	$(GOVULNCHECK) ./cmd/...

.PHONY: scan-images
scan-images: images ## Build the images and scan them for known vulnerabilities. It needs grype.
	@hack/scan-images.sh _output/images/layout

.PHONY: registry-login
registry-login: helm ## Log in to a registry, without Docker: make registry-login REGISTRY=host. It asks for the user name and password.
	@REGISTRY=$(REGISTRY) hack/registry-login.sh

.PHONY: publish
publish: ## Push and sign the images and the chart of the tag VERSION to REGISTRY, and draft its GitHub release.
	@: "$${REGISTRY:?}" "$${GITHUB_TOKEN:?}" "$${COSIGN_KEY:?}"
	@[[ '$(VERSION)' =~ ^v[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$$ ]] || { echo "publish: $(VERSION) is not a semantic version such as v0.1.0" >&2; exit 1; }
	@git tag --points-at HEAD | grep -qxF '$(VERSION)' && [[ -z $$(git status --porcelain) ]] || { echo "publish: needs a clean checkout of the tag $(VERSION)" >&2; exit 1; }
	rm -rf _output/release
	FROZEN=1 $(MAKE) --no-print-directory check-push man release
	GORELEASER_CURRENT_TAG=$(VERSION) $(GORELEASER) release --clean --parallelism 1

.PHONY: test-chart
test-chart: helm ## Run the tests of test-release that build no image: the rendered chart, and registry access.
	cd hack/release && HOLDFAST_BIN=$(BIN) $(GO) test -count=1 $(GOTESTFLAGS) ./chart
	cd hack/release && HOLDFAST_BIN=$(BIN) $(GO) test -count=1 $(GOTESTFLAGS) -run '^Test(Push|Layer)_' ./images

.PHONY: test-release
test-release: build helm ## Test the release images and compare the chart with the manifests.
	cd hack/release && HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -p $(JOBS) -count=1 $(GOTESTFLAGS) -skip '$(SIGNING)' ./...

.PHONY: generate
generate: ## Regenerate clients, deep copies, OpenAPI, CRDs, the Ingress library, the chart's copied files and docs/reference.
	@hack/generate.sh

.PHONY: verify
verify: ## Check that generated files, formatting and go.mod files are up to date.
	@hack/verify.sh

.PHONY: lint
lint: ## Run golangci-lint on the main and release modules, logcheck and shellcheck.
	@hack/lint.sh . hack/release

# This is separate because the linters analyze all dependencies, which here include Kubernetes' control plane.
.PHONY: lint-devcluster
lint-devcluster: ## Run golangci-lint on the development cluster.
	@hack/lint.sh hack/devcluster

ACTIONLINT ?= $(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

.PHONY: lint-workflows
lint-workflows: ## Check the GitHub workflows with actionlint.
	$(ACTIONLINT)

.PHONY: cross-check
cross-check: ## Check that the code compiles for macOS and that the plugin builds for Windows.
	GOOS=darwin $(GO) vet ./...
	GOOS=windows $(GO) build -o /dev/null ./cmd/kubectl-retained

.PHONY: bench
bench: build ## Run the benchmarks and print one line per performance target.
	@hack/bench.sh
	@hack/bench.sh demo

APPLICATIONS ?= 3000
BENCHFLAGS ?=
WINDOW ?= 1m

.PHONY: bench-peers
bench-peers: build ## Compare Holdfast with the traefik on PATH: make bench-peers [APPLICATIONS=300,3000].
	@hack/bench.sh peers -applications $(APPLICATIONS) -window $(WINDOW) $(BENCHFLAGS)

.PHONY: bench-scale
bench-scale: build ## Measure up to 50 proxies, ten fleets, and the cost of objects that a fleet does not serve.
	@hack/bench.sh scale -window $(WINDOW) $(BENCHFLAGS)

.PHONY: bench-docs
bench-docs: ## Put the last results of bench-peers and bench-scale into the README and docs/.
	@$(GO) run ./test/bench -only docs

.PHONY: bench-requests
bench-requests: build haproxy ## Compare the CPU time per request with a minimal HAProxy and the traefik on PATH.
	@PATH="$(CURDIR)/bin:$$PATH" $(GO) run ./test/bench -only requests -window $(WINDOW)

API_TESTS := ./test/integration/conformance ./test/integration/aggregation

.PHONY: conformance
conformance: build helm ## Compare the API server with a built-in resource and test it behind the aggregator.
	HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -p 1 -count=1 $(GOTESTFLAGS) -v $(API_TESTS)

# The skipped tests install and uninstall Holdfast many times, apply heavy load, or wait for a minute.
.PHONY: test-api
test-api: build ## Run the faster tests of make conformance.
	HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -p 1 -count=1 $(GOTESTFLAGS) -v -skip '^Test(Helm|ReleaseManifests|Uninstall|Memory|ManyNamespaces|Partition)_' $(API_TESTS)

SOAK ?= 10m
CHECKPOINTS ?= 100

.PHONY: soak
soak: build ## Inject faults into a fleet under load and into the API server: make soak SOAK=1h.
	@$(MAKE) --no-print-directory -j2 soak-fleet soak-views

.PHONY: soak-fleet
soak-fleet: # Evictions, tampering, restarts and deleted Leases, under client load.
	HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -count=1 -vet=off -ldflags=-w -timeout 0 -v -run '^TestSoak$$' ./test/integration/acceptance -soak $(SOAK)

.PHONY: soak-views
soak-views: # Tampering, deletions and restarts, comparing an informer with the stored objects.
	@hack/bench.sh -only soak -soak $(SOAK) -checkpoints $(CHECKPOINTS)

.PHONY: test-soak
test-soak: ## Run a 20-second soak test.
	@$(MAKE) --no-print-directory soak SOAK=20s CHECKPOINTS=20

SEEDS ?= 100000

.PHONY: viewcache-property
viewcache-property: ## Run the property tests of the view cache: make viewcache-property SEEDS=100000.
	$(GO) test -count=1 -vet=off -timeout 0 -run '^TestSimulation_ClientsConverge$$' ./internal/apiserver/viewcache -viewcache.seeds $(SEEDS)
	$(GO) test -count=1 -vet=off -timeout 0 -v -run '^TestSimulation_ReplicasAndClientsConverge$$' ./internal/apiserver/viewfeed -viewfeed.seeds $(SEEDS)
