# Packages and programs that other targets depend on.

.PHONY: check-system
check-system: # Say what to do if this system cannot run the demo and the tests.
	@hack/setup/check-system.sh $(HAPROXY)

.PHONY: deps
deps: # Debian packages that the tests and the linters need.
	@hack/setup/install-deps.sh

# The HAProxy version of the demo and the tests. With "installed", the demo and the tests use the one on PATH,
# which must be 3.4 or later.
HAPROXY ?= 3.4

PROVIDE_HAPROXY = $(if $(filter installed,$(HAPROXY)),rm -f $(BIN)/haproxy $(BIN)/containers/haproxy,hack/setup/haproxy.sh $(HAPROXY) $(BIN)/haproxy)

.PHONY: haproxy
haproxy: # HAProxy, from the pinned Debian packages. This also installs the packages that the demo needs.
	@hack/setup/install-deps.sh demo
	@$(PROVIDE_HAPROXY)

.PHONY: devcluster
devcluster: # The development cluster and kubectl.
	@hack/build/devcluster.sh

.PHONY: helm
helm: # Helm, for releases and the chart tests.
	@echo "build: Helm (the first time takes some minutes)"
	@mkdir -p $(BIN)
	@cd hack/release && $(GO) build -p $(JOBS) -ldflags=-w -o $(BIN)/ helm.sh/helm/v4/cmd/helm

.PHONY: definitions
definitions: # Third-party CRDs, for testing the manifests that use them.
	@hack/setup/definitions.sh $(BIN)/definitions

.PHONY: etcd-tools
etcd-tools: # etcdctl and etcdutl, for the restore tests.
	@cd hack/devcluster && $(GO) build -p $(JOBS) -ldflags='-s -w' -o $(BIN)/ go.etcd.io/etcd/etcdctl/v3 go.etcd.io/etcd/etcdutl/v3
