# Tests of upgrades.

# The tag or commit of the last release, which is 0.1.0.
PREVIOUS_RELEASE ?= 71c9d4e9e5853d82ee645064e6446610e009ebed

# With OPTIONAL=1, it is skipped if this machine cannot run nodes.
.PHONY: e2e-upgrade
e2e-upgrade: check-push $(if $(CONTEXT),,deps) helm # Upgrade from PREVIOUS_RELEASE with Helm and roll back, under real kubelets.
	@UPGRADE_FROM='$(PREVIOUS_RELEASE)' hack/e2e/e2e.sh $(if $(OPTIONAL),--if-possible) PreviousRelease

.PHONY: test-library-upgrade
test-library-upgrade: build-all helm # Upgrade with Helm, under traffic, to harmless and harmful builds of the controller. [RUN=regexp]
	@hack/test/library-builds.sh $(BIN) $(VERSION)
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
	hack/setup/haproxy.sh "$$(sed -n 's/.*image: haproxy://p' '$(FROM)/manifests/base/proxy/deployment.yaml')" $(BIN)/previous-haproxy
	cp $(BIN)/containers/previous-haproxy $(BIN)/previous/haproxy
	$(OUTAGES) -run '^TestUpgrade_' -wait 2m -upgrade-from '$(abspath $(FROM))'
