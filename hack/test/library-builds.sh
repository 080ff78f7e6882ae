#!/usr/bin/env bash
# Builds the controllers for "make outages MODE=library-upgrade". All have the same version, and their name as the commit.
#
#	hack/test/library-builds.sh BIN-DIRECTORY VERSION
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly bin=$1 version=$2 template=library/ingress/haproxy.cfg.tmpl

# build NAME FILE SED-SCRIPT
build() {
	local out=$bin/$1
	mkdir -p "$out"
	sed "$3" "$2" >"$out/edited"
	if cmp -s "$2" "$out/edited"; then
		echo "library-builds: the edit for $1 no longer matches $2" >&2
		exit 1
	fi
	printf '{"Replace": {"%s": "%s"}}\n' "$PWD/$2" "$out/edited" >"$out/overlay.json"
	hack/build/build.sh . ./cmd/holdfast-controller "$out/" -overlay "$out/overlay.json" \
		-ldflags "-s -w $(hack/build/version-flags.sh "$version") -X k8s.io/component-base/version.gitCommit=$1"
}

build harmless "$template" '/include "requestRules"/a\    http-request return status 200 content-type text/plain string harmless if { path /marker }'
build deny-all "$template" '/include "requestRules"/a\    http-request deny if TRUE'

# The others change only Go code.
build wrong-key internal/routes/rows/access.go 's/setNetworks("allow"/setNetworks("allowed"/'
for name in patch-1 patch-2 patch-3; do
	build "$name" cmd/holdfast-controller/main.go "\$a func init() { println(\"$name\") }"
done
