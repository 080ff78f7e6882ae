#!/bin/sh
# Fails with advice if this system cannot run the demo and the tests, before anything is built.
# The argument is the Makefile's HAPROXY. This is a POSIX script, because macOS has only Bash 3.
set -eu

# fail PROBLEM ALTERNATIVE
fail() {
	echo "check-system: $1.
Open this checkout in its Debian development container (.devcontainer), from your editor or with:

    devcontainer up --workspace-folder .
    devcontainer exec --workspace-folder . bash

Then repeat the command there. Alternatively, $2." >&2
	exit 1
}

[ "$(uname -s)" = Linux ] || fail "the demo and the tests need Linux" "use a Debian virtual machine"
[ "${1:-}" != installed ] || exit 0
command -v apt-get >/dev/null ||
	fail "the demo and the tests install Debian packages, and this system has no apt" \
		"put HAProxy 3.4 on PATH and run make with HAPROXY=installed"
"${0%/*}/debian-mirror.sh" >/dev/null 2>&1 ||
	fail "the demo and the tests download HAProxy from Debian, and apt has no Debian mirror" \
		"set DEBIAN_MIRROR to the URL of a server that has debian/ and debian-security/"
