##@ Search for faults

# Each night runs different schedules.
SCHEDULES ?= $(if $(IS_NIGHTLY),20000,500)
SEED ?= $(if $(and $(filter sim,$@),$(IS_NIGHTLY)),$(shell date -u +%Y%m%d)00000,1)
# One core runs 130 to 180 schedules per minute.
SIMULATE = nice $(GO) test -p $(JOBS) -count=1 $(GOTESTFLAGS) -timeout $$(( 50 + $(SCHEDULES) / 100 ))m

.PHONY: sim
sim: ## Simulate controllers under faults. SCHEDULES=100000 SEED=1
	@echo "sim: $(SCHEDULES) schedules from seed $(SEED)"
	$(SIMULATE) -v ./test/simulation -only-schedules -schedules $(SCHEDULES) -seed $(SEED)
	$(SIMULATE) ./test/simulation/streams -schedules $(SCHEDULES) -seed $(SEED)
	$(if $(IS_NIGHTLY),$(SIMULATE) ./internal/apiserver/viewfeed -viewfeed.seeds 100000)

.PHONY: mutants
mutants: ## Check that the simulation fails without each safety check. [MUTANTS=regexp]
	$(GO) run ./test/simulation/mutants -run '$(MUTANTS)'

FOR ?= 90s

# Each test runs for FOR, so all of them must start at once.
.PHONY: tenants
tenants: haproxy ## Check with HAProxy that hostile tenants cannot affect another tenant. FOR=1h SEED=1
	@echo "tenants: generating hostile tenants for $(FOR) from seed $(SEED)"
	$(GO) test -p $(JOBS) -count=1 $(GOTESTFLAGS) -timeout 0 -parallel 16 -v ./test/integration/tenants -for $(FOR) -seed $(SEED)

.PHONY: overload
overload: deps haproxy ## Overload a proxy on loopback and print one row for each case. It needs 4 GB of memory. [RUN=regexp]
	cd test/library && $(GO) test -count=1 $(GOTESTFLAGS) -run '/($(RUN))' -full-overload

FUZZTIME ?= 10s

.PHONY: fuzz
fuzz: haproxy ## Run every fuzz target. [FUZZTIME=10s] [RUN=regexp]
	@hack/test/fuzz.sh $(FUZZTIME) '$(or $(RUN),.)'

SOAK ?= 1h

.PHONY: soak
soak: build-all etcd-tools ## Look for leaks and failed requests while 1,000 applications change and faults occur. [SOAK=1h]
	@hack/bench/bench.sh soak -soak $(SOAK) $(BENCHFLAGS)
