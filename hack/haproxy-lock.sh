#!/usr/bin/env bash
# Pins the current Debian packages of HAProxy and its runtime libraries. apt verifies the
# archive's signature.
#
#	hack/haproxy-lock.sh 3.4   # writes hack/release/haproxy-3.4.lock
#
# Builds run this script when the mirror no longer has a pinned package. Set FROZEN=1 to make them
# fail instead, so that a release contains only the packages that its commit pins.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly version=${1:?a version of HAProxy, such as 3.4} lock=hack/release/haproxy-$1.lock
readonly suite=forky
if [[ -n ${FROZEN:-} ]]; then
	echo "haproxy-lock: $lock is out of date; run hack/haproxy-lock.sh $version and commit the result" >&2
	exit 1
fi
readonly keyring=/usr/share/keyrings/debian-archive-keyring.gpg
if [[ ! -f $keyring ]]; then
	echo "haproxy-lock: cannot update $lock without the package debian-archive-keyring" >&2
	exit 1
fi
mirror=$(hack/debian-mirror.sh)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
keys=signed-by=$keyring
cat >"$dir/sources.list" <<LIST
deb [$keys] $mirror/debian $suite main
deb [$keys] $mirror/debian-security $suite-security main
LIST
# Only experimental has 3.4. It is not a complete suite, so the libraries come from testing.
echo "deb [$keys] $mirror/debian experimental main" >>"$dir/sources.list"
printf 'Package: haproxy\nPin: release a=experimental\nPin-Priority: 990\n' >"$dir/preferences"

for arch in amd64 arm64; do
	mkdir -p "$dir/$arch/lists/partial" "$dir/$arch/archives/partial"
	touch "$dir/$arch/status"
	options=(-o Dir::Etc::sourcelist="$dir/sources.list" -o Dir::Etc::sourceparts=/dev/null -o Dir::State::lists="$dir/$arch/lists"
		-o Dir::State::status="$dir/$arch/status" -o Dir::Cache="$dir/$arch" -o APT::Architecture="$arch" -o APT::Architectures="$arch"
		-o Dir::Etc::preferences="$dir/preferences" -o APT::Sandbox::User=root -o Acquire::Languages=none -o Acquire::Check-Valid-Until=false)
	apt-get "${options[@]}" update >&2
	# Follow library dependencies only. The others are needed to run HAProxy as a system service.
	packages=$(apt-cache "${options[@]}" depends --recurse --important haproxy | awk '
		/^[^ ]/ { from = $1 }
		/Depends: / && $NF ~ /^(lib|gcc-|zlib)/ && !/gconv/ { to[from] = to[from] " " $NF }
		function take(name, names, n, i) {
			if (name in taken) return
			taken[name]; print name
			n = split(to[name], names, " ")
			for (i = 1; i <= n; i++) take(names[i])
		}
		END { take("haproxy") }')
	# shellcheck disable=SC2086
	apt-cache "${options[@]}" show --no-all-versions $packages base-files ca-certificates | awk -v arch=$arch '
		{ field[$1] = $2 }
		/^$/ {
			archive = field["Filename:"] ~ /^pool\/updates/ ? "debian-security/" : "debian/"
			print arch, field["Package:"], field["Version:"], field["SHA256:"], archive field["Filename:"]
		}'
done | sort >"$dir/lock"
if ! grep -q " haproxy $version\." "$dir/lock"; then
	echo "haproxy-lock: $suite has $(grep -m1 -o ' haproxy [^ ]*' "$dir/lock"), expected $version" >&2
	exit 1
fi
mv "$dir/lock" "$lock"
