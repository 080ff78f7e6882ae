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
nightly-measure: haproxy # Run each Go benchmark once.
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
	CGO_ENABLED=1 $(GO) test -p $(JOBS) -race -cpu 1 $(GOTESTFLAGS) -timeout 4h $(CONCURRENT)
	CGO_ENABLED=1 $(GO) test -race $(GOTESTFLAGS) ./internal/proxy/agent/server ./internal/proxy/agent/runtimeapi ./internal/proxy/agent/haproxy

.PHONY: test-browser
test-browser: haproxy # Open WebSockets from headless Chromium, which is installed if it is missing.
	@hack/setup/install-deps.sh browser
	HOLDFAST_TEST_CHROMIUM=chromium $(GO) test -count=1 $(GOTESTFLAGS) -run Chromium ./test/library

.PHONY: test-applications
test-applications: haproxy # Serve Debian's Django with gunicorn and uWSGI.
	@hack/setup/install-deps.sh applications
	$(GO) test -count=1 $(GOTESTFLAGS) -v -run '^TestDjango_' ./test/library -django

.PHONY: test-protocols
test-protocols: haproxy # Check the shipped configuration with testssl.sh and h2spec.
	@hack/setup/install-deps.sh protocols
	$(GO) -C hack/tools build -p $(JOBS) -o $(BIN)/ github.com/summerwind/h2spec/cmd/h2spec
	$(GO) test -count=1 $(GOTESTFLAGS) -v -run '^TestScanners_' ./test/library -h2spec $(BIN)/h2spec -testssl testssl

.PHONY: test-upstream
test-upstream: haproxy # Check that HAProxy still has the limits that the manual states.
	$(GO) test -count=1 $(GOTESTFLAGS) -v ./test/upstream -reproduce

.PHONY: test-neighbors
test-neighbors: build-all helm definitions # Test the chart beside cert-manager, Pebble, Prometheus and Flagger. [RUN=regexp]
	@hack/setup/install-deps.sh neighbors
	$(GO) -C hack/neighbors/certmanager build -p $(JOBS) -ldflags='-s -w' -o $(BIN)/certmanager .
	$(GO) -C hack/neighbors/flagger build -p $(JOBS) -ldflags='-s -w' -o $(BIN)/flagger github.com/fluxcd/flagger/cmd/flagger
	HOLDFAST_BIN=$(BIN) $(GO) test -tags=integration -count=1 $(GOTESTFLAGS) -timeout 30m -v -run '^TestNeighbors$$/($(RUN))' ./test/integration/neighbors \
		-cert-manager-source "$$($(GO) -C hack/neighbors/certmanager list -m -f '{{.Dir}}' github.com/cert-manager/cert-manager)" \
		-flagger-source "$$($(GO) -C hack/neighbors/flagger list -m -f '{{.Dir}}' github.com/fluxcd/flagger)"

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

APPS ?= 1000

.PHONY: healthy-apps
healthy-apps: build-all # Check that ordinary troubles of applications are not reported as unreachable pods: make healthy-apps [APPS=1000].
	$(OUTAGES) -run '^TestServedRoutes_' -wait 3m -healthy-apps $(APPS)

TENANT_PAUSE ?= 0s

.PHONY: bystander
bystander: build-all # Check that a busy tenant does not harm another: make bystander [SAMPLE_FOR=5m] [TENANT_PAUSE=0s].
	$(OUTAGES) -timeout 0 -run '^TestBystander_' -bystander-for $(SAMPLE_FOR) -tenant-pause $(TENANT_PAUSE)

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
