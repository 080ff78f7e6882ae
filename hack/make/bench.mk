##@ Measure

APPLICATIONS ?= 3000
BENCHFLAGS ?=
WINDOW ?= 1m

.PHONY: bench-peers
bench-peers: build-all ## Compare Holdfast with the traefik on PATH. [APPLICATIONS=300,3000]
	@hack/bench/bench.sh peers -applications $(APPLICATIONS) -window $(WINDOW) $(BENCHFLAGS)

.PHONY: bench-commands
bench-commands: APPLICATIONS = 300,3000
bench-commands: build-all ## Time kubectl get and the plugin's commands. [APPLICATIONS=300,3000] [RUN='^plain: history']
	@hack/bench/bench.sh commands -applications $(APPLICATIONS) -commands '$(RUN)' -repeats 3 $(BENCHFLAGS)

# Each benchmark runs even if an earlier one has missed a target.
.PHONY: bench-scale
bench-scale: deps build-all helm ## Measure 3,000 applications on one fleet, 10,000 on four, up to 50 proxies, and ten fleets.
	@status=0; for name in ordinary platform scale; do hack/bench/bench.sh $$name -window $(WINDOW) $(BENCHFLAGS) || status=1; done; exit $$status

.PHONY: bench-requests
bench-requests: build haproxy # Compare the cost of a request with a minimal HAProxy, nginx and Traefik. Needs h2load, nginx and traefik on PATH.
	@PATH="$(CURDIR)/bin:$$PATH:/usr/sbin" $(GO) run ./test/bench -only requests $(BENCHFLAGS)

.PHONY: bench-passthrough
bench-passthrough: build haproxy # Measure what TLS passthrough costs decrypted requests. Needs h2load and nginx on PATH.
	@PATH="$(CURDIR)/bin:$$PATH:/usr/sbin" $(GO) run ./test/bench -only passthrough $(BENCHFLAGS)

.PHONY: bench-docs
bench-docs: # Put the last results of bench-requests, bench-peers, bench-scale and soak into the README and docs/.
	@$(GO) run ./test/bench -only docs
