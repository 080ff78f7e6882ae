#!/usr/bin/env bash
# Pins the newest package of an HAProxy branch, from whichever Debian suite has it, and its runtime
# libraries. apt verifies the archive's signature.
#
#	hack/setup/haproxy-lock.sh 3.4 [FILE]   # the default is hack/release/haproxy-3.4.lock
#
# Builds run this script when the mirror no longer has a pinned package.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly version=${1:?a version of HAProxy, such as 3.4} lock=${2:-hack/release/haproxy-$1.lock}
# If several suites have the same version, the first one wins.
readonly suites=(stable stable-security stable-backports testing testing-security unstable experimental)
readonly keyring=/usr/share/keyrings/debian-archive-keyring.gpg
if [[ ! -f $keyring ]]; then
	echo "haproxy-lock: cannot update $lock without the package debian-archive-keyring" >&2
	exit 1
fi
mirror=$(hack/setup/debian-mirror.sh)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

# Mirrors need not have every suite.
for suite in "${suites[@]}"; do
	archive=$mirror/debian
	[[ $suite != *-security ]] || archive+=-security
	status=$(curl -sSL --retry 3 -o /dev/null -w '%{http_code}' "$archive/dists/$suite/Release")
	[[ $status == 404 ]] || echo "deb [signed-by=$keyring] $archive $suite main"
done >"$dir/sources.list"

# run_apt ARCH COMMAND ARGUMENT... runs apt-get or apt-cache without using this machine's package lists.
run_apt() {
	"$2" -o Dir::Etc::sourcelist="$dir/sources.list" -o Dir::Etc::sourceparts=/dev/null -o Dir::State::lists="$dir/$1/lists" \
		-o Dir::State::status=/dev/null -o Dir::Cache="$dir/$1" -o Dir::Cache::pkgcache=pkgcache.bin \
		-o APT::Architecture="$1" -o APT::Architectures="$1" -o Dir::Etc::preferences="$dir/preferences" -o Dir::Etc::preferencesparts=/dev/null \
		-o APT::Sandbox::User=root -o Acquire::Languages=none -o Acquire::Check-Valid-Until=false "${@:3}"
}

# 1. List the available packages as "VERSION SUITE". apt sorts by version, newest first, and then in the order of the suites.
for arch in amd64 arm64; do
	mkdir -p "$dir/$arch/lists/partial" "$dir/$arch/archives/partial"
	run_apt $arch apt-get update --error-on=any >&2
	run_apt $arch apt-cache madison haproxy | awk '{ sub("/main", "", $6); print $3, $6 }' >"$dir/$arch/available"
done

# 2. Choose the first package of the branch that both architectures have.
if ! read -r chosen suite < <(grep -xFf "$dir/arm64/available" "$dir/amd64/available" | grep "^${version//./\\.}\."); then
	echo "haproxy-lock: no Debian suite has HAProxy $version for both amd64 and arm64; put one on PATH and run make with HAPROXY=installed" >&2
	exit 1
fi

# 3. Take the libraries from the suite that the package was built for, with its security updates.
base=${suite%-*}
[[ $suite != experimental ]] || base=unstable
echo "haproxy-lock: HAProxy $chosen from $suite, libraries from $base" >&2
sed -i -E "/ ($suite|$base|$base-security) main$/!d" "$dir/sources.list"
printf 'Package: haproxy\nPin: version %s\nPin-Priority: 990\n' "$chosen" >"$dir/preferences"
for arch in amd64 arm64; do
	# Follow library dependencies only. The others are needed to run HAProxy as a system service.
	packages=$(run_apt $arch apt-cache depends --recurse --important haproxy | awk '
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
	run_apt $arch apt-cache show --no-all-versions $packages base-files ca-certificates dash | awk -v arch=$arch '
		{ field[$1] = $2 }
		/^$/ {
			archive = field["Filename:"] ~ /^pool\/updates/ ? "debian-security/" : "debian/"
			print arch, field["Package:"], field["Version:"], field["SHA256:"], archive field["Filename:"]
		}'
done | sort >"$dir/lock"
mv "$dir/lock" "$lock"
