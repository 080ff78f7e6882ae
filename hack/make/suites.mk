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
	@hack/setup/install-deps.sh gateway
	@install hack/test/own-network.sh $(BIN)/own-network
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
e2e: check-push $(if $(CONTEXT),,deps definitions) helm kubectl-retained ## Test the chart and the images under real kubelets. [K8S=1.34.3|source] [CONTEXT=name REGISTRY=host/path]
	@hack/e2e/e2e.sh $(if $(QUICK),--if-possible 'Installation|HelmUpgrade|WrongImageTag|RenderBlockedAfterCrash','$(RUN)')
