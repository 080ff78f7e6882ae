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
# Like the development cluster, try without a user namespace first, which works only for root.
namespaces() { unshare "$@" --net --mount --pid --uts --ipc --fork true 2>/dev/null; }
if command -v unshare >/dev/null && ! namespaces && ! namespaces --map-root-user; then
	fail "the demo and the tests create Linux namespaces, and this system forbids that" \
		"run make as root, or allow user namespaces. On Ubuntu 24.04:

    sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0

A container needs --privileged"
fi
if [ "${1:-}" = installed ]; then
	haproxy -cc 'version_atleast(3.4)' >/dev/null 2>&1 ||
		fail "HAPROXY=installed needs HAProxy 3.4 or later on PATH" "install it, or run make without HAPROXY=installed"
	exit 0
fi
command -v apt-get >/dev/null ||
	fail "the demo and the tests install Debian packages, and this system has no apt" \
		"put HAProxy 3.4 on PATH and run make with HAPROXY=installed"
"${0%/*}/debian-mirror.sh" >/dev/null 2>&1 ||
	fail "the demo and the tests download HAProxy from Debian, and apt has no Debian mirror" \
		"set DEBIAN_MIRROR to the URL of a server that has debian/ and debian-security/"
