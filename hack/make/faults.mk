##@ Search for faults

SCHEDULES ?= 500
SEED ?= 1
# One core runs 130 to 180 schedules per minute.
SIM_TIMEOUT = $$(( 50 + $(SCHEDULES) / 100 ))m

.PHONY: sim
sim: ## Simulate controllers under faults. SCHEDULES=100000 SEED=1
	@echo "sim: $(SCHEDULES) schedules from seed $(SEED)"
	nice $(GO) test -p $(JOBS) -count=1 $(GOTESTFLAGS) -timeout $(SIM_TIMEOUT) -v -run '^TestSchedules$$' ./test/simulation -schedules $(SCHEDULES) -seed $(SEED)
	nice $(GO) test -count=1 $(GOTESTFLAGS) -timeout $(SIM_TIMEOUT) -run '^TestSchedules$$' ./test/simulation/streams -schedules $(SCHEDULES) -seed $(SEED)

.PHONY: mutants
mutants: ## Check that the simulation fails without each safety check. [MUTANTS=regexp]
	$(GO) run ./test/simulation/mutants -run '$(MUTANTS)'

FOR ?= 90s

.PHONY: tenants
tenants: haproxy ## Check with HAProxy that hostile tenants cannot affect another tenant. FOR=1h SEED=1
	@echo "tenants: generating hostile tenants for $(FOR) from seed $(SEED)"
	$(GO) test -p $(JOBS) -count=1 $(GOTESTFLAGS) -timeout 0 -parallel 3 -v ./test/integration/tenants -for $(FOR) -seed $(SEED)

.PHONY: overload
overload: deps haproxy ## Overload a proxy on loopback and print one row for each case. It needs 4 GB of memory. [RUN=regexp]
	cd test/library && $(GO) test -count=1 $(GOTESTFLAGS) -run '^TestOverload$$/($(RUN))' -full-overload

FUZZTIME ?= 10s

.PHONY: fuzz
fuzz: haproxy ## Run every fuzz target. [FUZZTIME=10s] [RUN=regexp]
	@hack/test/fuzz.sh $(FUZZTIME) '$(RUN)'

SOAK ?= 1h
CHECKPOINTS ?= 100

.PHONY: soak
soak: build-all etcd-tools ## Look for leaks and failed requests while 1,000 applications change and faults occur. [SOAK=1h]
	@hack/bench/bench.sh soak -soak $(SOAK) $(BENCHFLAGS)

.PHONY: soak-views
soak-views: build-all # Tampering, deletions and restarts, comparing an informer with the stored objects.
	@hack/bench/bench.sh -only soak-views -soak $(SOAK) -checkpoints $(CHECKPOINTS)

.PHONY: path-readings
path-readings: haproxy # Search for paths that Tomcat, Node, Go or nginx read as protected although the router does not: make path-readings FOR=10m SEED=1.
	@hack/setup/install-deps.sh path-readings
	$(GO) test -count=1 $(GOTESTFLAGS) -timeout 0 -v ./test/library -run RealServers -real-servers-for $(FOR) -real-servers-seed $(SEED)
