##@ Release

# The oldest Go that may build a release. Raise it when Go publishes a security fix.
RELEASE_GO ?= go1.26.12
WITH_RELEASE_GO = $(if $(UNRELEASED),,hack/release/with-go.sh $(RELEASE_GO))

.PHONY: release
release: check-push helm ## Build images, chart and install files into _output/release. VERSION=v0.3.0 [REGISTRY=...] [PULL_SECRET=name] [HAPROXY_IMAGE=...]
	@ARCHS="$(ARCHS)" REGISTRY=$(REGISTRY) $(WITH_RELEASE_GO) hack/release/release.sh $(VERSION) $(CURDIR)/_output/release

# Compiling GoReleaser takes minutes. To use an installed one, set GORELEASER=goreleaser.
GORELEASER ?= $(GO) run github.com/goreleaser/goreleaser/v2@v2.11.2

.PHONY: plugin
plugin: man ## Build the plugin's archives and Krew manifest into _output/plugin. VERSION=v0.3.0
	GORELEASER_CURRENT_TAG=$(VERSION) $(WITH_RELEASE_GO) $(GORELEASER) release --clean --parallelism 1 --snapshot $(if $(COSIGN_KEY),,--skip=sign)

.PHONY: registry-login
registry-login: helm ## Log in to a registry, without Docker. REGISTRY=host
	@REGISTRY=$(REGISTRY) hack/release/registry-login.sh

.PHONY: publish
publish: ## Push and sign the images and the chart of the tag VERSION to REGISTRY, and draft its GitHub release.
	@: "$${REGISTRY:?}" "$${GITHUB_TOKEN:?}" "$${COSIGN_KEY:?}"
	@[[ '$(VERSION)' =~ ^v[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$$ ]] || { echo "publish: $(VERSION) is not a semantic version such as v0.3.0" >&2; exit 1; }
	@git tag --points-at HEAD | grep -qxF '$(VERSION)' && [[ -z $$(git status --porcelain) ]] || { echo "publish: needs a clean checkout of the tag $(VERSION)" >&2; exit 1; }
	rm -rf _output/release
	$(MAKE) --no-print-directory check-push man release
	GORELEASER_CURRENT_TAG=$(VERSION) $(WITH_RELEASE_GO) $(GORELEASER) release --clean --parallelism 1

.PHONY: images
images: # Build images and SBOMs into _output/images, without Docker. Set REGISTRY to push them.
	@ARCHS="$(ARCHS)" REGISTRY=$(REGISTRY) $(WITH_RELEASE_GO) hack/release/images.sh $(VERSION) $(CURDIR)/_output/images

.PHONY: man
man: # Generate the plugin's man pages into bin/man.
	@rm -rf $(BIN)/man
	SOURCE_DATE_EPOCH=$${SOURCE_DATE_EPOCH:-$$(git log -1 --format=%ct)} TZ=UTC \
		$(GO) test -count=1 $(GOTESTFLAGS) ./cmd/kubectl-retained -man $(BIN)/man

ARCHS ?= amd64 arm64
REGISTRY ?=

.PHONY: check-push
check-push: # Fail before anything is built if REGISTRY would refuse the images or the chart.
	@REGISTRY=$(REGISTRY) hack/release/check-push.sh charts/holdfast

GOVULNCHECK ?= $(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0

.PHONY: vulncheck
vulncheck: # Report known vulnerabilities in the Go code that the released binaries call.
	$(WITH_RELEASE_GO) $(GOVULNCHECK) ./cmd/...

.PHONY: scan-images
scan-images: images # Build the images and scan them for known vulnerabilities. It needs grype.
	@hack/release/scan-images.sh _output/images/layout

.PHONY: install-cosign install-grype
install-cosign: # Compile cosign into GOBIN, for machines without a package of it.
	$(GO) install github.com/sigstore/cosign/v3/cmd/cosign@v3.0.4
install-grype: # The same for Grype.
	$(GO) install github.com/anchore/grype/cmd/grype@v0.110.0
