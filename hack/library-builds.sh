#!/usr/bin/env bash
# Builds two controllers whose Ingress libraries have one more rule, for "make test-library-upgrade".
#
#	hack/library-builds.sh BIN-DIRECTORY
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly bin=$1 template=$PWD/library/ingress/haproxy.cfg.tmpl

# build NAME RULE
build() {
	local out=$bin/$1
	mkdir -p "$out"
	awk -v rule="    $2" '{ print } /include "requestRules"/ { print rule }' "$template" >"$out/haproxy.cfg.tmpl"
	printf '{"Replace": {"%s": "%s"}}\n' "$template" "$out/haproxy.cfg.tmpl" >"$out/overlay.json"
	hack/build.sh . ./cmd/holdfast-controller "$out/" -overlay "$out/overlay.json" \
		-ldflags "-s -w -X k8s.io/component-base/version.gitVersion=v0.1.0-$1"
}

build harmless 'http-request return status 200 content-type text/plain string harmless if { path /marker }'
build deny-all 'http-request deny if TRUE'
