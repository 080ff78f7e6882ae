##@ Test with HAProxy, a cluster or a release. RUN=regexp selects tests or scenarios.

# GO_TEST is for tests whose results depend on other programs, and so must not be cached.
GO_TEST = HOLDFAST_BIN=$(BIN) $(GO) test -count=1 $(GOTESTFLAGS) $(SHORT_FLAG) -v
INTEGRATION_TEST = $(GO_TEST) -tags=integration

$(BIN)/oauth2-proxy:
	GOBIN=$(BIN) $(GO) install github.com/oauth2-proxy/oauth2-proxy/v7@v7.15.6

.PHONY: test-haproxy
test-haproxy: haproxy $(BIN)/oauth2-proxy ## Test the built-in template beside Chromium, Django, Tomcat, nginx, oauth2-proxy and scanners. [FOR=90s] [SEED=1]
	@hack/setup/install-deps.sh haproxy-tests
	$(GO) -C hack/tools build -p $(JOBS) -o $(BIN)/ github.com/summerwind/h2spec/cmd/h2spec
	HOLDFAST_TEST_CHROMIUM=chromium $(GO_TEST) -timeout 4h -run '$(RUN)' ./test/library -django -oauth2-proxy $(BIN)/oauth2-proxy \
		-h2spec $(BIN)/h2spec -testssl testssl -real-servers-for $(FOR) -real-servers-seed $(SEED)

.PHONY: test-upstream
test-upstream: haproxy ## Check that HAProxy still has the limits that the manual states.
	$(GO_TEST) -run '$(RUN)' ./test/upstream -reproduce

# Each of these directories in test/integration starts a cluster of its own.
SUITE ?= acceptance aggregation conformance demo backup gitops

.PHONY: test-integration
test-integration: build-all $(if $(IS_NIGHTLY)$(filter backup,$(SUITE)),helm definitions etcd-tools) ## Run suites in the development cluster. [SUITE=demo] [TESTFLAGS=-count=5]
	status=0; for suite in $(or $(SUITE),$(error SUITE is empty)); do \
		(cd test/integration/$$suite && $(INTEGRATION_TEST) -timeout 4h -run '$(RUN)' $(TESTFLAGS)) || status=1; \
	done; exit $$status

OUTAGES = cd test/integration/outages && $(INTEGRATION_TEST) -timeout 90m -run '/($(RUN))' $(TESTFLAGS)
# test/integration/outages/doc.go lists the modes.
MODE ?= outages

.PHONY: outages
outages: $(if $(CONTEXT),build,build-all $(if $(IS_NIGHTLY)$(filter library-upgrade,$(MODE)),helm etcd-tools definitions)) ## Cause outages under traffic and print one row for each. [CONTEXT=name] [MODE=name]
	$(if $(filter library-upgrade,$(MODE)),@hack/test/library-builds.sh $(BIN) $(VERSION))
	$(OUTAGES) -mode $(MODE) -context='$(CONTEXT)' $(if $(filter healthy-apps library-upgrade,$(MODE)),-wait 3m)

.PHONY: bystander
bystander: build-all # Check that a busy tenant does not harm another. [TESTFLAGS=-tenant-pause=1s]
	$(OUTAGES) -mode bystander

# The tag or commit of the last release, which is 0.2.0.
PREVIOUS_RELEASE ?= 857aaffda3eb747a7d77f23d84822885d54b3f89

.PHONY: test-upgrade
test-upgrade: build-all helm ## Upgrade from PREVIOUS_RELEASE and downgrade, under traffic. [FROM=built-checkout]
	@hack/test/previous-release.sh $(PREVIOUS_RELEASE) $(FROM)
	$(OUTAGES) -mode upgrade -wait 2m -upgrade-from '$(abspath $(or $(FROM),_output/previous))'

GATEWAY_GO = $(GO) -C test/integration/gateway

.PHONY: gateway-conformance
gateway-conformance: build-all helm definitions ## Run the Gateway API's conformance suite, and write its report to _output/gateway-conformance.
	@hack/setup/install-deps.sh gateway
	@install hack/test/own-network.sh $(BIN)/own-network
	$(GATEWAY_GO) build -p $(JOBS) -ldflags='-s -w' -o $(BIN)/ tool
	cd test/integration/gateway && $(INTEGRATION_TEST) -timeout 2h -run '$(RUN)' -version $(VERSION) \
		-gateway-api-source "$$($(GO) list -m -f '{{.Dir}}' sigs.k8s.io/gateway-api)"

.PHONY: test-neighbors
test-neighbors: build-all helm definitions ## Test the chart beside cert-manager, Pebble, Prometheus and Flagger.
	@hack/setup/install-deps.sh neighbors
	$(GO) -C hack/neighbors/certmanager build -p $(JOBS) -ldflags='-s -w' -o $(BIN)/certmanager .
	$(GO) -C hack/neighbors/flagger build -p $(JOBS) -ldflags='-s -w' -o $(BIN)/flagger github.com/fluxcd/flagger/cmd/flagger
	$(INTEGRATION_TEST) -run '/($(RUN))' ./test/integration/neighbors \
		-cert-manager-source "$$($(GO) -C hack/neighbors/certmanager list -m -f '{{.Dir}}' github.com/cert-manager/cert-manager)" \
		-flagger-source "$$($(GO) -C hack/neighbors/flagger list -m -f '{{.Dir}}' github.com/fluxcd/flagger)"

.PHONY: test-cluster
test-cluster: build-all # Test the development cluster itself.
	cd hack/devcluster && DEVCLUSTER_BIN=$(BIN)/devcluster $(INTEGRATION_TEST) -run '$(RUN)' ./internal/... ./e2e

# Without CONTEXT, these two create their own nodes, of Kubernetes version K8S. With OPTIONAL=1, they are skipped if they cannot.
E2E = RUN='$(RUN)' hack/e2e/e2e.sh $(if $(OPTIONAL),--if-possible) $(if $(SHORT_FLAG),-test.short)

.PHONY: e2e
e2e: check-push $(if $(CONTEXT),,deps definitions) helm build ## Test the chart and the images under real kubelets. [K8S=1.34.3|source] [CONTEXT=name REGISTRY=host/path]
	@$(E2E)

.PHONY: e2e-upgrade
e2e-upgrade: check-push $(if $(CONTEXT),,deps) helm ## Upgrade from PREVIOUS_RELEASE with Helm and roll back, under real kubelets.
	@UPGRADE_FROM='$(PREVIOUS_RELEASE)' $(E2E)

.PHONY: test-release
test-release: helm $(if $(IS_NIGHTLY),build-all man) ## Test the chart, the images, the plugin's archives and their signatures. It needs cosign. LEVEL=pull-request tests only the chart and registry access.
	cd hack/release && $(INTEGRATION_TEST) -p $(JOBS) -run '$(RUN)' ./...
	$(if $(IS_NIGHTLY),$(GO_TEST) -run '$(RUN)' ./hack/krew -as-released -goreleaser '$(GORELEASER)')
