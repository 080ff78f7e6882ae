# Run "make help" for the list of targets.
SHELL := /usr/bin/env bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

GO ?= go
export JOBS := $(or $(JOBS),$(shell hack/jobs.sh))
BIN := $(CURDIR)/bin
# k8s.io/component-base requires a semantic version.
VERSION ?= v0.1.0-$(shell git describe --always --dirty 2>/dev/null || echo unknown)
LDFLAGS = -s -w $(shell hack/version-flags.sh $(VERSION))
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
	@VERSION=$(VERSION) hack/demo.sh up

.PHONY: demo-outage
demo-outage: ## Cause three outages in the running demo. It serves through two, and a rollback ends the third.
	@hack/demo-outage.sh

.PHONY: demo-env
demo-env: ## Print the environment for using kubectl with the demo: eval "$(make -s demo-env)".
	@hack/demo.sh env

.PHONY: demo-down
demo-down: ## Stop the demo and delete its data. Set CONTEXT if you set it for make demo.
	@hack/demo.sh down

##@ Develop

.PHONY: build
build: ## Build Holdfast's binaries into bin/.
	@echo "build: Holdfast"
	@hack/build.sh . ./cmd/... $(BIN)/ -ldflags '$(LDFLAGS)'

# devcluster comes before build, so that a wrong CONTROL_PLANE fails before anything is compiled.
.PHONY: build-all
build-all: haproxy devcluster build ## Also provide HAProxy and the development cluster. [CONTROL_PLANE=source|conda-forge|directory]

.PHONY: devcluster
devcluster: # The development cluster and kubectl.
	@hack/devcluster.sh

# Measurements must be comparable between machines. The longer levels compare the fake API server with the same release of Kubernetes.
# The neighbors need a MutatingAdmissionPolicy, which the prebuilt release does not serve.
ci-extra test-all nightly stages test-neighbors bench bench-peers bench-scale soak soak-views: export CONTROL_PLANE := source

.PHONY: generate
generate: ## Regenerate code, CRDs and the reference pages.
	@hack/generate.sh

.PHONY: verify
verify: ## Check that generated files, formatting and go.mod files are up to date.
	@hack/verify.sh

.PHONY: lint
lint: ## Run golangci-lint on the main and release modules, logcheck and shellcheck.
	@hack/lint.sh . hack/release

# This is separate because the linters analyze all dependencies, which here include Kubernetes' control plane.
.PHONY: lint-all
lint-all: lint # Also lint the development cluster, the Gateway API and GitOps tests and the workflows, and compile for macOS and Windows.
	@hack/lint.sh hack/devcluster test/integration/gateway test/integration/gitops
	$(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
	$(GO) -C hack/devcluster vet -tags=prebuilt ./internal/controlplane
	GOOS=darwin $(GO) vet ./...
	GOOS=windows $(GO) build -o /dev/null ./cmd/kubectl-retained

.PHONY: docs
docs: ## Build the documentation site into _output/docs/site. It needs micromamba and npm.
	@hack/docs.sh

.PHONY: clean
clean: ## Stop the local demo, and delete bin/ and _output/.
	@CONTEXT= hack/demo.sh down
	rm -rf bin _output

.PHONY: check-system
check-system: # Say what to do if this system cannot run the demo and the tests.
	@hack/check-system.sh $(HAPROXY)

.PHONY: deps
deps: # Debian packages that the tests and the linters need.
	@hack/install-deps.sh

.PHONY: test-deps
test-deps: # Only those that "make test" needs.
	@hack/install-deps.sh test

# The HAProxy version of the demo and the tests. With "installed", the demo and the tests use the one on PATH,
# which must be 3.4 or later.
HAPROXY ?= 3.4

PROVIDE_HAPROXY = $(if $(filter installed,$(HAPROXY)),rm -f $(BIN)/haproxy $(BIN)/containers/haproxy,hack/haproxy.sh $(HAPROXY) $(BIN)/haproxy)

.PHONY: haproxy
haproxy: # HAProxy, from the pinned Debian packages. This also installs the packages that the demo needs.
	@hack/install-deps.sh demo
	@$(PROVIDE_HAPROXY)

.PHONY: optional-haproxy
optional-haproxy: # HAProxy, if that is possible without installing a package.
	@$(PROVIDE_HAPROXY) || hack/skip.sh "the pinned HAProxy" "it could not be downloaded and unpacked"
	@PATH="$(BIN):$$PATH" "$${HOLDFAST_TEST_HAPROXY:-haproxy}" -cc 'version_atleast(3.4)' &>/dev/null || \
		hack/skip.sh "the tests that run HAProxy" "HAProxy 3.4 is not installed"

.PHONY: helm
helm: # Helm, for releases and the chart tests.
	@echo "build: Helm (the first time takes some minutes)"
	@mkdir -p $(BIN)
	@cd hack/release && $(GO) build -p $(JOBS) -ldflags=-w -o $(BIN)/ helm.sh/helm/v4/cmd/helm

.PHONY: definitions
definitions: # Third-party CRDs, for testing the manifests that use them.
	@hack/definitions.sh $(BIN)/definitions

.PHONY: etcd-tools
etcd-tools: # etcdctl and etcdutl, for the restore tests.
	@cd hack/devcluster && $(GO) build -p $(JOBS) -ldflags='-s -w' -o $(BIN)/ go.etcd.io/etcd/etcdctl/v3 go.etcd.io/etcd/etcdutl/v3

.PHONY: kubectl-retained
kubectl-retained: # Only the plugin, for the tests that do not use the development cluster.
	@$(GO) build -p $(JOBS) -ldflags='$(LDFLAGS)' -o $(BIN)/ ./cmd/kubectl-retained

##@ Test

# go test starts packages in the order of its arguments.
SLOWEST_PACKAGES := ./pkg/controller ./test/library ./internal/proxy/agent/server ./internal/apiserver ./test/simulation

# The target sim runs TestSchedules.
.PHONY: test-unit
test-unit: optional-haproxy ## Run the tests that need no cluster, with the pinned HAProxy 3.4. [SHORT=0]
	@echo "test: unit tests (the first build takes several minutes)"
	@$(GO) test -p $(JOBS) $(GOTESTFLAGS) $(if $(IS_SHORT),-short) -skip '^TestSchedules$$' $(SLOWEST_PACKAGES) ./... 2>&1 | \
		hack/summarize-downloads.sh | grep --line-buffered -vF '[no test files]'

# The build comes first, because the tests of the manifests and documents skip without bin/kubectl.
# The tests with a cluster mostly wait, so they run beside those that compute. Without -short, the unit tests run alone,
# because some of them overload HAProxy.
SHORT_TEST_LANES := 'test-deps build-all' 'acceptance,QUICK=1 test-views' 'test-unit sim,SCHEDULES=20'
FULL_TEST_LANES = 'test-deps build-all test-unit' 'acceptance,QUICK=1 test-views' sim,SCHEDULES=$(SCHEDULES)

.PHONY: test
test: check-system ## Also run a short simulation, and the tests of ADR-0033 and of the views in a cluster. [SHORT=0] [LANES=1]
	@MAKE='$(MAKE)' hack/test.sh $(if $(IS_SHORT),$(SHORT_TEST_LANES),$(FULL_TEST_LANES))

# Every stage that compiles the dependencies again, with other flags or for another platform, belongs here.
# At most two lanes run a cluster, because more of them starve each other on two cores.
# The outages come last in their lane, so that they overlap little with the third lane, which needs the most CPU.
.PHONY: test-all
test-all: check-system ## Also run the slower integration tests, the race detector and a part of e2e.
	@MAKE='$(MAKE)' hack/test.sh \
		'deps build-all test-unit,SHORT=0 helm definitions etcd-tools lint-all acceptance,QUICK=1' \
		'test-install test-cluster e2e,QUICK=1 outages' 'conformance gateway-conformance test-integration test-neighbors test-gitops test-backup test-release test-browser test-applications' 'test-race tenants sim'

# These processes are short-lived, so trade memory for speed. Pods do not inherit the setting.
verify helm test-unit test-race test-chart test-release test-views test-integration test-install acceptance outages gateway-conformance: export GOGC := 400

# test-upgrade runs only if FROM is set, because it needs a built checkout of the previous release.
.PHONY: nightly
nightly: ## Run the tests that make test-all omits, which takes hours. [FROM=built-checkout]
	@LANES=1 MAKE='$(MAKE)' hack/test.sh 'deps build-all helm definitions' \
		'acceptance acceptance,STRICT=1 recovery-churn healthy-churn soak soak-views,SOAK=20s,CHECKPOINTS=20 nightly-sim mutants fuzz path-readings overload test-protocols nightly-agent test-plugin test-signing nightly-measure test-library-upgrade e2e-upgrade,OPTIONAL=1 bench$(if $(FROM), test-upgrade)'

.PHONY: stages
stages: # Run some stages of test-all and nightly, as the nightly workflow does: make stages STAGES='tenants acceptance,STRICT=1'.
	@MAKE='$(MAKE)' hack/test.sh 'deps build-all helm definitions etcd-tools' '$(STAGES)'

.PHONY: ci-extra
ci-extra: # The stages that .ci/run adds to "make test".
	@MAKE='$(MAKE)' hack/test.sh 'deps verify lint build-all helm outages,QUICK=1 acceptance,QUICK=1,STRICT=1' 'conformance,QUICK=1 gateway-conformance,QUICK=1' 'test-integration,QUICK=1 test-chart'

##@ Run one suite with a cluster. RUN=regexp selects tests, and QUICK=1 the most important ones.

QUICK_OUTAGES := TypoAndRestarts|BadObjectsAmongMany|RejectedRenewal|HTTPResource|RenderBlockedAfterCrash|SenderFrozen|ClassTypo
OUTAGES = cd test/integration/outages && HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -count=1 $(GOTESTFLAGS) -timeout 90m -v

.PHONY: outages
outages: $(if $(CONTEXT),kubectl-retained,build-all $(if $(QUICK),,etcd-tools definitions)) ## Cause outages under traffic and print one row for each. [CONTEXT=name]
	$(OUTAGES) -run '^TestOutages_/($(if $(QUICK),$(QUICK_OUTAGES),$(RUN)))' -context='$(CONTEXT)'

# TestAllAcceptanceParallel repeats the tests that ADR-0033 names, on one cluster.
.PHONY: acceptance
acceptance: build-all ## Run the acceptance tests of ADR-0033. [COUNT=n] [STRICT=1]
	@echo "test: acceptance with the real manifests, controllers, agents and HAProxy"
	HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -vet=off -ldflags=-w -timeout $$(( $(COUNT) * 50 ))m -v -count=$(COUNT) ./test/integration/acceptance \
		$(if $(QUICK),-run,-run '$(RUN)' -skip) '^TestAllAcceptanceParallel$$' $(if $(filter 1,$(STRICT)),-strict)

# With QUICK=1, conformance omits these tests, because CI runs both targets.
VIEWS_KUBECTL := Kubectl|Plugin

.PHONY: test-views
test-views: build-all ## Test the views behind the aggregator, with kubectl and RBAC.
	HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -count=1 $(GOTESTFLAGS) -v -run '^Test($(VIEWS_KUBECTL))_' ./test/integration/aggregation

API_TESTS := ./test/integration/conformance ./test/integration/aggregation

# QUICK=1 skips the tests that install and uninstall Holdfast many times, apply heavy load, or wait for a minute.
.PHONY: conformance
conformance: build-all $(if $(QUICK),,helm definitions) ## Compare the API server with a built-in resource and test it behind the aggregator.
	HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -p 1 -count=1 $(GOTESTFLAGS) -v -run '$(RUN)' $(API_TESTS) \
		$(if $(QUICK),-skip '^Test(Helm|ReleaseManifests|Uninstall|Memory|ManyNamespaces|Partition|$(VIEWS_KUBECTL))_')

GATEWAY_GO = $(GO) -C test/integration/gateway

# RUN selects among the four tests below, and each gets a cluster of its own. QUICK=1 runs only the suite's core profiles.
.PHONY: gateway-conformance
gateway-conformance: build-all helm definitions ## Run the Gateway API's conformance suite, and write its report to _output/gateway-conformance.
	@hack/install-deps.sh gateway
	@install hack/own-network.sh $(BIN)/own-network
	$(GATEWAY_GO) build -p $(JOBS) -ldflags='-s -w' -o $(BIN)/ tool
	names=$$(printf '%s\n' TestConformance $(if $(QUICK),,TestHelm TestKustomize TestInternalGateway) | grep -E '$(RUN)'); for name in $$names; do \
		HOLDFAST_BIN=$(BIN) $(GATEWAY_GO) test -tags=integration -count=1 $(GOTESTFLAGS) -v -run "^$$name$$" -version $(VERSION) $(if $(QUICK),-core-only) \
			-gateway-api-source "$$($(GATEWAY_GO) list -m -f '{{.Dir}}' sigs.k8s.io/gateway-api)"; \
	done

# Integration tests that start from an empty cluster instead of the demo.
INSTALLS := ^Test(Install|AuditOnly|FullOverlay|HAPTICReleases)_

.PHONY: test-integration
test-integration: build-all $(if $(QUICK),,definitions etcd-tools) ## Run the integration tests against the demo.
	@echo "test: integration with kube-apiserver, etcd, HAProxy and kubectl"
	HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -count=1 $(GOTESTFLAGS) -v -skip '$(INSTALLS)' ./test/integration/demo \
		-run '$(if $(QUICK),^Test(Tutorials|Authentication|RBAC|FakeAPIServer)_,$(RUN))'

# Without CONTEXT, e2e creates its own nodes, of Kubernetes version K8S. With QUICK=1, it is skipped if it cannot.
.PHONY: e2e
e2e: check-push $(if $(CONTEXT),,deps definitions) helm kubectl-retained ## Test the chart and the images under real kubelets. [K8S=1.34.3] [CONTEXT=name REGISTRY=host/path]
	@hack/e2e.sh $(if $(QUICK),--if-possible 'Installation|HelmUpgrade|WrongImageTag|RenderBlockedAfterCrash','$(RUN)')

##@ Search for faults

SCHEDULES ?= 500
SEED ?= 1

.PHONY: sim
sim: ## Simulate controllers under faults. SCHEDULES=100000 SEED=1
	@echo "sim: $(SCHEDULES) schedules from seed $(SEED)"
	nice $(GO) test -p $(JOBS) -count=1 $(GOTESTFLAGS) -timeout $$(( 50 + $(SCHEDULES) / 300 ))m -v -run '^TestSchedules$$' ./test/simulation -schedules $(SCHEDULES) -seed $(SEED)
	nice $(GO) test -count=1 $(GOTESTFLAGS) -timeout $$(( 50 + $(SCHEDULES) / 300 ))m -run '^TestSchedules$$' ./test/simulation/streams -schedules $(SCHEDULES) -seed $(SEED)

.PHONY: mutants
mutants: ## Check that the simulation fails without each safety check. [MUTANTS=regexp]
	$(GO) run ./test/simulation/mutants -run '$(MUTANTS)'

FOR ?= 90s

.PHONY: tenants
tenants: haproxy ## Check with HAProxy that hostile tenants cannot affect another tenant. FOR=1h SEED=1
	@echo "tenants: generating hostile tenants for $(FOR) from seed $(SEED)"
	$(GO) test -p $(JOBS) -count=1 $(GOTESTFLAGS) -timeout 0 -v ./test/integration/tenants -for $(FOR) -seed $(SEED)

.PHONY: overload
overload: deps haproxy ## Overload a proxy on loopback and print one row for each case. It needs 4 GB of memory. [RUN=regexp]
	cd test/library && $(GO) test -count=1 $(GOTESTFLAGS) -run '^TestOverload$$/($(RUN))' -full-overload

FUZZTIME ?= 10s

.PHONY: fuzz
fuzz: haproxy ## Run every fuzz target. [FUZZTIME=10s] [RUN=regexp]
	@hack/fuzz.sh $(FUZZTIME) '$(RUN)'

SOAK ?= 1h
CHECKPOINTS ?= 100

.PHONY: soak
soak: build-all etcd-tools ## Look for leaks and failed requests while 1,000 applications change and faults occur. [SOAK=1h]
	@hack/bench.sh soak -soak $(SOAK) $(BENCHFLAGS)

.PHONY: soak-views
soak-views: build-all # Tampering, deletions and restarts, comparing an informer with the stored objects.
	@hack/bench.sh -only soak-views -soak $(SOAK) -checkpoints $(CHECKPOINTS)

.PHONY: path-readings
path-readings: haproxy # Search for paths that Tomcat, Node, Go or nginx read as protected although the router does not: make path-readings FOR=10m SEED=1.
	@hack/install-deps.sh path-readings
	$(GO) test -count=1 $(GOTESTFLAGS) -timeout 0 -v ./test/library -run RealServers -real-servers-for $(FOR) -real-servers-seed $(SEED)

##@ Measure

.PHONY: bench
bench: build-all ## Run the benchmarks and print one line per performance target.
	@hack/bench.sh
	@hack/bench.sh demo

APPLICATIONS ?= 3000
BENCHFLAGS ?=
WINDOW ?= 1m

.PHONY: bench-peers
bench-peers: build-all ## Compare Holdfast with the traefik on PATH. [APPLICATIONS=300,3000]
	@hack/bench.sh peers -applications $(APPLICATIONS) -window $(WINDOW) $(BENCHFLAGS)

.PHONY: bench-scale
bench-scale: deps build-all helm ## Measure 3,000 applications on one fleet, 10,000 on four, up to 50 proxies, and ten fleets.
	@hack/bench.sh ordinary -window $(WINDOW) $(BENCHFLAGS)
	@hack/bench.sh ordinary -window $(WINDOW) $(BENCHFLAGS) -rows other-class
	@hack/bench.sh platform $(BENCHFLAGS)
	@hack/bench.sh scale -window $(WINDOW) $(BENCHFLAGS)

.PHONY: bench-requests
bench-requests: build haproxy # Compare the cost of a request with a minimal HAProxy, nginx and Traefik. Needs h2load, nginx and traefik on PATH.
	@PATH="$(CURDIR)/bin:$$PATH:/usr/sbin" $(GO) run ./test/bench -only requests $(BENCHFLAGS)

.PHONY: bench-passthrough
bench-passthrough: build haproxy # Measure what TLS passthrough costs decrypted requests. Needs h2load and nginx on PATH.
	@PATH="$(CURDIR)/bin:$$PATH:/usr/sbin" $(GO) run ./test/bench -only passthrough $(BENCHFLAGS)

.PHONY: bench-docs
bench-docs: # Put the last results of bench-requests, bench-peers, bench-scale and soak into the README and docs/.
	@$(GO) run ./test/bench -only docs

##@ Release

# The oldest Go that may build a release. Raise it when Go publishes a security fix.
RELEASE_GO ?= go1.26.12
WITH_RELEASE_GO = $(if $(UNRELEASED),,hack/with-go.sh $(RELEASE_GO))

.PHONY: release
release: check-push helm ## Build images, chart and install files into _output/release. VERSION=v0.1.0 [REGISTRY=...] [PULL_SECRET=name] [HAPROXY_IMAGE=...]
	@ARCHS="$(ARCHS)" REGISTRY=$(REGISTRY) $(WITH_RELEASE_GO) hack/release.sh $(VERSION) $(CURDIR)/_output/release

# Compiling GoReleaser takes minutes. To use an installed one, set GORELEASER=goreleaser.
GORELEASER ?= $(GO) run github.com/goreleaser/goreleaser/v2@v2.11.2

.PHONY: plugin
plugin: man ## Build the plugin's archives and Krew manifest into _output/plugin. VERSION=v0.1.0
	GORELEASER_CURRENT_TAG=$(VERSION) $(WITH_RELEASE_GO) $(GORELEASER) release --clean --parallelism 1 --snapshot $(if $(COSIGN_KEY),,--skip=sign)

.PHONY: registry-login
registry-login: helm ## Log in to a registry, without Docker. REGISTRY=host
	@REGISTRY=$(REGISTRY) hack/registry-login.sh

.PHONY: publish
publish: ## Push and sign the images and the chart of the tag VERSION to REGISTRY, and draft its GitHub release.
	@: "$${REGISTRY:?}" "$${GITHUB_TOKEN:?}" "$${COSIGN_KEY:?}"
	@[[ '$(VERSION)' =~ ^v[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$$ ]] || { echo "publish: $(VERSION) is not a semantic version such as v0.1.0" >&2; exit 1; }
	@git tag --points-at HEAD | grep -qxF '$(VERSION)' && [[ -z $$(git status --porcelain) ]] || { echo "publish: needs a clean checkout of the tag $(VERSION)" >&2; exit 1; }
	rm -rf _output/release
	$(MAKE) --no-print-directory check-push man release
	GORELEASER_CURRENT_TAG=$(VERSION) $(WITH_RELEASE_GO) $(GORELEASER) release --clean --parallelism 1

.PHONY: images
images: # Build images and SBOMs into _output/images, without Docker. Set REGISTRY to push them.
	@ARCHS="$(ARCHS)" REGISTRY=$(REGISTRY) $(WITH_RELEASE_GO) hack/images.sh $(VERSION) $(CURDIR)/_output/images

.PHONY: man
man: # Generate the plugin's man pages into bin/man.
	@rm -rf $(BIN)/man
	SOURCE_DATE_EPOCH=$${SOURCE_DATE_EPOCH:-$$(git log -1 --format=%ct)} TZ=UTC \
		$(GO) test -count=1 $(GOTESTFLAGS) -run '^TestManualPages$$' ./cmd/kubectl-retained -man $(BIN)/man

ARCHS ?= amd64 arm64
REGISTRY ?=

.PHONY: check-push
check-push: # Fail before anything is built if REGISTRY would refuse the images or the chart.
	@REGISTRY=$(REGISTRY) hack/check-push.sh charts/holdfast

GOVULNCHECK ?= $(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0

.PHONY: vulncheck
vulncheck: # Report known vulnerabilities in the Go code that the released binaries call.
	$(WITH_RELEASE_GO) $(GOVULNCHECK) ./cmd/...

.PHONY: scan-images
scan-images: images # Build the images and scan them for known vulnerabilities. It needs grype.
	@hack/scan-images.sh _output/images/layout

.PHONY: install-cosign install-grype
install-cosign: # Compile cosign into GOBIN, for machines without a package of it.
	$(GO) install github.com/sigstore/cosign/v3/cmd/cosign@v3.0.4
install-grype: # The same for Grype.
	$(GO) install github.com/anchore/grype/cmd/grype@v0.110.0

# The other stages of test-all and nightly, and tests that need more setup. CONTRIBUTING.md lists them.

.PHONY: nightly-sim
nightly-sim: # Run different simulation schedules every day, and check their determinism.
	@$(MAKE) --no-print-directory sim SCHEDULES=20000 SEED=$$(date -u +%Y%m%d)00000
	$(GO) test -count=1 $(GOTESTFLAGS) -v -run '^TestSeeds_' ./test/simulation -repeats 50
	$(GO) test -count=1 -vet=off -timeout 0 -v -run '^TestSimulation_ReplicasAndClientsConverge$$' ./internal/apiserver/viewfeed -viewfeed.seeds 100000

.PHONY: nightly-agent
nightly-agent: haproxy # The agent's tests, with more iterations.
	HOLDFAST_TEST_FULL=1 $(GO) test -count=1 $(GOTESTFLAGS) ./internal/proxy/agent/...

.PHONY: nightly-measure
nightly-measure: haproxy # The agent's memory, and the Go benchmarks.
	$(GO) test -count=1 $(GOTESTFLAGS) -v -run '^TestAgent_StaysWithinMemoryBudget$$' ./internal/proxy/agent/server
	$(GO) test -p $(JOBS) $(GOTESTFLAGS) -run '^$$' -bench . -benchtime 1x ./...

# Packages that start goroutines. The race detector would only slow down the others.
CONCURRENT := ./pkg/controller/... ./internal/proxy/agent/client ./internal/proxy/agent/mtls ./internal/apiserver/... \
	./internal/haproxy/check ./internal/render/httpsource ./internal/issuer ./internal/render ./internal/render/watches \
	./internal/util/kubeconfig ./internal/util/probes \
	./test/framework/fakeapi ./test/library ./test/simulation/streams

# -cpu 1 avoids a crash in Go 1.26: under testing/synctest, timers that fire on two threads at once share one context
# of the race detector. It still finds races, because it compares the order of operations and not their timing.
# pkg/controller takes 40 to 80 minutes on a core of its own, and longer beside the other lanes of test-all.
.PHONY: test-race
test-race: haproxy # Run the unit tests of concurrent packages with the race detector.
	$(GO) test $(GOTESTFLAGS) -run '^TestSimulation_' ./internal/apiserver/viewfeed -viewfeed.seeds 1000
	CGO_ENABLED=1 $(GO) test -p $(JOBS) -race -cpu 1 $(GOTESTFLAGS) -timeout 4h $(CONCURRENT)
	CGO_ENABLED=1 $(GO) test -race $(GOTESTFLAGS) ./internal/proxy/agent/server ./internal/proxy/agent/runtimeapi ./internal/proxy/agent/haproxy

.PHONY: test-browser
test-browser: haproxy # Open WebSockets from headless Chromium, which is installed if it is missing.
	@hack/install-deps.sh browser
	HOLDFAST_TEST_CHROMIUM=chromium $(GO) test -count=1 $(GOTESTFLAGS) -run Chromium ./test/library

.PHONY: test-applications
test-applications: haproxy # Serve Debian's Django with gunicorn and uWSGI.
	@hack/install-deps.sh applications
	$(GO) test -count=1 $(GOTESTFLAGS) -v -run '^TestDjango_' ./test/library -django

.PHONY: test-protocols
test-protocols: haproxy # Check the shipped configuration with testssl.sh and h2spec.
	@hack/install-deps.sh protocols
	$(GO) -C hack/tools build -p $(JOBS) -o $(BIN)/ github.com/summerwind/h2spec/cmd/h2spec
	$(GO) test -count=1 $(GOTESTFLAGS) -v -run '^TestScanners_' ./test/library -h2spec $(BIN)/h2spec -testssl testssl

.PHONY: test-neighbors
test-neighbors: build-all helm definitions # Test the chart beside cert-manager, Pebble, Prometheus and Flagger. [RUN=regexp]
	@hack/install-deps.sh neighbors
	$(GO) -C hack/certmanager build -p $(JOBS) -ldflags='-s -w' -o $(BIN)/certmanager .
	$(GO) -C hack/flagger build -p $(JOBS) -ldflags='-s -w' -o $(BIN)/flagger github.com/fluxcd/flagger/cmd/flagger
	HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -count=1 $(GOTESTFLAGS) -timeout 30m -v -run '^TestNeighbors$$/($(RUN))' ./test/integration/neighbors \
		-cert-manager-source "$$($(GO) -C hack/certmanager list -m -f '{{.Dir}}' github.com/cert-manager/cert-manager)" \
		-flagger-source "$$($(GO) -C hack/flagger list -m -f '{{.Dir}}' github.com/fluxcd/flagger)"

.PHONY: test-gitops
test-gitops: build-all # Sync the full overlay with Flux's library, and run the documented Argo CD health check.
	HOLDFAST_BIN=$(BIN) $(GO) -C test/integration/gitops test -tags=integration -count=1 $(GOTESTFLAGS) -v

.PHONY: test-backup
test-backup: build-all helm # Follow the backup page from one cluster into a second, empty one.
	HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -count=1 $(GOTESTFLAGS) -timeout 30m -v ./test/integration/backup

.PHONY: test-cluster
test-cluster: build-all # Test the development cluster itself.
	@echo "test: development cluster"
	cd hack/devcluster && $(GO) test -p $(JOBS) $(GOTESTFLAGS) ./internal/...
	cd hack/devcluster && DEVCLUSTER_BIN=$(BIN)/devcluster $(GO) test -tags=integration -count=1 $(GOTESTFLAGS) ./e2e

.PHONY: test-install
test-install: build-all definitions # Test the documented installation steps, on an empty cluster and beside HAPTIC objects.
	HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -count=1 $(GOTESTFLAGS) -v -run '$(INSTALLS)' ./test/integration/demo -demo=false

SAMPLE_FOR ?= 5m
KILLS ?= 20
KILLS_WITHOUT_PROXIES ?= 5

.PHONY: recovery-churn
recovery-churn: build-all # Measure recoverability and kill leaders while endpoints change: make recovery-churn [SAMPLE_FOR=5m] [KILLS=20].
	$(OUTAGES) -timeout 0 -run '^TestRecovery_' -sample-for $(SAMPLE_FOR) -kills $(KILLS) -kills-without-proxies $(KILLS_WITHOUT_PROXIES)

.PHONY: healthy-churn
healthy-churn: build-all # Check that routine operations never make Serving False: make healthy-churn [SAMPLE_FOR=5m].
	$(OUTAGES) -timeout 0 -run '^TestServing_' -healthy-for $(SAMPLE_FOR)

TENANT_PAUSE ?= 0s

.PHONY: bystander
bystander: build-all # Check that a busy tenant does not harm another: make bystander [SAMPLE_FOR=5m] [TENANT_PAUSE=0s].
	$(OUTAGES) -timeout 0 -run '^TestBystander_' -bystander-for $(SAMPLE_FOR) -tenant-pause $(TENANT_PAUSE)

# The tag of the last release, or a commit until there is one.
PREVIOUS_RELEASE ?= 638703b35e6b07aa06376b91126c713c3b414cc6

# With OPTIONAL=1, it is skipped if this machine cannot run nodes.
.PHONY: e2e-upgrade
e2e-upgrade: check-push $(if $(CONTEXT),,deps) helm # Upgrade from PREVIOUS_RELEASE with Helm and roll back, under real kubelets.
	@UPGRADE_FROM='$(PREVIOUS_RELEASE)' hack/e2e.sh $(if $(OPTIONAL),--if-possible) PreviousRelease

.PHONY: test-library-upgrade
test-library-upgrade: build-all helm # Upgrade with Helm, under traffic, to harmless and harmful builds of the controller. [RUN=regexp]
	@hack/library-builds.sh $(BIN) $(VERSION)
	$(OUTAGES) -run '^TestLibraryUpgrade_/($(RUN))' -wait 2m -library-builds

.PHONY: previous-release
previous-release: # Check out and build PREVIOUS_RELEASE, for test-upgrade: make previous-release FROM=new-directory.
	$(if $(FROM),,$(error set FROM to a directory that does not exist yet))
	git clone --quiet --no-checkout . '$(FROM)'
	git -C '$(FROM)' checkout --quiet --detach $(PREVIOUS_RELEASE)
	$(MAKE) -C '$(FROM)' build

.PHONY: test-upgrade
test-upgrade: build-all helm # Test an upgrade under traffic: make test-upgrade FROM=built-checkout.
	$(if $(FROM),,$(error set FROM to a checkout of the previous release in which you have run make build))
	rm -rf $(BIN)/previous && mkdir $(BIN)/previous
	cp '$(FROM)'/bin/holdfast-* '$(FROM)'/bin/kubectl-retained $(BIN)/previous
	hack/haproxy.sh "$$(sed -n 's/.*image: haproxy://p' '$(FROM)/manifests/base/proxy/deployment.yaml')" $(BIN)/previous-haproxy
	cp $(BIN)/containers/previous-haproxy $(BIN)/previous/haproxy
	$(OUTAGES) -run '^TestUpgrade_' -wait 2m -upgrade-from '$(abspath $(FROM))'

OAUTH2_PROXY ?= $(BIN)/oauth2-proxy

$(BIN)/oauth2-proxy:
	GOBIN=$(BIN) $(GO) install github.com/oauth2-proxy/oauth2-proxy/v7@v7.15.6

.PHONY: test-oauth2-proxy
test-oauth2-proxy: haproxy $(OAUTH2_PROXY) # Sign in through a real oauth2-proxy: make test-oauth2-proxy [OAUTH2_PROXY=path].
	$(GO) test $(GOTESTFLAGS) -count=1 ./test/library -run OAuth2Proxy -oauth2-proxy $(abspath $(OAUTH2_PROXY))

# The tests that need cosign.
SIGNING := ^TestSigning_

.PHONY: test-plugin
test-plugin: man # Build the plugin with GoReleaser for this platform and test the result.
	$(GO) test -count=1 $(GOTESTFLAGS) ./hack/krew -as-released -goreleaser '$(GORELEASER)' -skip '$(SIGNING)'

.PHONY: test-signing
test-signing: helm man # Sign a release and the plugin with a new key pair, and verify them. It needs cosign.
	cd hack/release && HOLDFAST_BIN=$(BIN) $(GO) test -count=1 $(GOTESTFLAGS) -run '$(SIGNING)' ./images
	$(GO) test -count=1 $(GOTESTFLAGS) -run '$(SIGNING)' ./hack/krew -goreleaser '$(GORELEASER)'

.PHONY: test-chart
test-chart: helm # Run the tests of test-release that build no image: the rendered chart, and registry access.
	cd hack/release && HOLDFAST_BIN=$(BIN) $(GO) test -count=1 $(GOTESTFLAGS) ./chart
	cd hack/release && HOLDFAST_BIN=$(BIN) $(GO) test -count=1 $(GOTESTFLAGS) -run '^Test(Push|Layer)_' ./images

.PHONY: test-release
test-release: build-all helm # Test the release images and compare the chart with the manifests.
	cd hack/release && HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -p $(JOBS) -count=1 $(GOTESTFLAGS) -skip '$(SIGNING)' ./...
