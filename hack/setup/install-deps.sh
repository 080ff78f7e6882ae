#!/usr/bin/env bash
# Installs the missing Debian packages that the demo and the tests need. With the argument "demo"
# it installs only what the demo needs, and with "test" only what "make test" needs.
# "haproxy-tests" adds Chromium, Tomcat, Node, Django, gunicorn, uWSGI and testssl.sh.
# "neighbors" adds Pebble, and "gateway" adds iproute2. All other tools are built from Go modules.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly only=${1:-} tools=$PWD/bin/tools
PATH+=:$tools

# command:package
needed=(curl:curl git:git make:make openssl:openssl)
[[ ${HAPROXY:-} == installed ]] || needed+=(patchelf:patchelf)
[[ $only == demo ]] || needed+=(jq:jq h2load:nghttp2-client)
[[ -n $only ]] || needed+=(gcc:gcc shellcheck:shellcheck)
[[ $only != neighbors ]] || needed+=(pebble:pebble)
[[ $only != gateway ]] || needed+=(ip:iproute2 nsenter:util-linux)
missing=()
if [[ $only == haproxy-tests ]]; then
	needed+=(javac:default-jdk-headless node:nodejs chromium:chromium testssl:testssl.sh)
	needed+=(django-admin:python3-django gunicorn:gunicorn uwsgi_python3:uwsgi-plugin-python3)
	[[ -f /usr/share/java/tomcat10-embed-core.jar ]] || missing+=(libtomcat10-embed-java)
	[[ -f /usr/share/java/jakarta-annotation-api.jar ]] || missing+=(libjakarta-annotation-api-java)
fi
for pair in "${needed[@]}"; do
	command -v "${pair%%:*}" >/dev/null 2>&1 || [[ -x /usr/sbin/${pair%%:*} ]] || missing+=("${pair##*:}")
done
# hack/setup/haproxy-lock.sh verifies Debian's archive with these keys, which Ubuntu does not install.
if [[ ! -f /usr/share/keyrings/debian-archive-keyring.gpg ]] && command -v apt-get >/dev/null 2>&1; then
	missing+=(debian-archive-keyring)
fi
if ! command -v go >/dev/null 2>&1; then
	echo "install: go is missing: install Go 1.26 or later and put it in PATH" >&2
	exit 1
fi
# extract COMMAND PACKAGE [DIRECTORY] copies one binary of a package to bin/tools. Installing the package would set up a system service.
extract() {
	command -v "$1" >/dev/null 2>&1 && return
	command -v apt-get >/dev/null 2>&1 || return 0
	local dir
	dir=$(mktemp -d)
	if (cd "$dir" && apt-get download -qq "$2" && dpkg-deb -x ./*.deb .) >/dev/null 2>&1; then
		echo "install: $1"
		install -D -m 0755 "$dir/${3:-usr/bin}/$1" "$tools/$1"
	else
		echo "install: $1 could not be installed, so the tests that need it cannot run" >&2
	fi
	rm -rf "$dir"
}
extract_test_tools() {
	[[ $only != demo ]] || return 0
	extract promtool prometheus
	extract prometheus prometheus
	extract nginx nginx usr/sbin
	[[ -n $only ]] || extract docker-registry docker-registry
}

sudo=()
if ((EUID != 0)) && command -v sudo >/dev/null 2>&1; then
	sudo=(sudo)
fi
if ((${#missing[@]} == 0)); then
	extract_test_tools
	exit 0
fi
if ((EUID != 0 && ${#sudo[@]} == 0)); then
	echo "install: missing ${missing[*]}, and installing them requires root or sudo" >&2
	exit 1
fi
if ! command -v apt-get >/dev/null 2>&1; then
	echo "install: missing ${missing[*]}; install them with this system's package manager" >&2
	exit 1
fi
echo "install: ${missing[*]}"
"${sudo[@]}" apt-get update -qq
# RUNLEVEL=1 keeps packages from starting their system services.
"${sudo[@]}" env DEBIAN_FRONTEND=noninteractive RUNLEVEL=1 apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
extract_test_tools
