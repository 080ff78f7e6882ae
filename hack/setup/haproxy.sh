#!/usr/bin/env bash
# Installs HAProxy from Debian's packages, so that it runs on this machine.
#
#	hack/setup/haproxy.sh 3.4 FILE
#
# hack/release/haproxy-VERSION.lock pins the packages. Their libraries go to FILE.root. The directory
# "containers" beside FILE gets a copy for the pods of the development cluster.
set -euo pipefail

file=$(realpath -m "${2:?usage: hack/setup/haproxy.sh VERSION FILE}")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
readonly file version=$1 lock=hack/release/haproxy-$1.lock root=$file.root cache=_output/debs
readonly copy=${file%/*}/containers/${file##*/}

fail() {
	echo "haproxy: $*" >&2
	exit 1
}

[[ -f $lock ]] || fail "HAProxy $version is not supported; use 3.4"
inputs=$(cat "$lock" hack/setup/haproxy.sh | cksum)
if [[ -x $file && -x $copy ]] && cmp -s - "$root/inputs" <<<"$inputs"; then
	exit 0
fi
for program in dpkg curl patchelf; do
	command -v $program >/dev/null || fail "$program is not installed; install it, or run make with HAPROXY=installed to use the haproxy on PATH"
done
arch=$(dpkg --print-architecture)
grep -q "^$arch " "$lock" || fail "$lock has no packages for $arch"

matches() { [[ -f $1 ]] && sha256sum --check --status <<<"$2  $1"; }

# unpack LOCK downloads, verifies and extracts the packages. It returns 1 if the mirror lacks one.
unpack() {
	local sum path deb status mirror=''
	rm -rf "$file" "$copy" "$root"
	mkdir -p "${copy%/*}" "$root" "$cache"
	while read -r _ _ _ sum path; do
		deb=$cache/${path##*/}
		if ! matches "$deb" "$sum"; then
			mirror=${mirror:-$(hack/setup/debian-mirror.sh)} || exit 1
			status=$(curl -sSL --retry 3 -o "$deb" -w '%{http_code}' "$mirror/$path") || fail "cannot download $path"
			[[ $status != 404 ]] || return 1
			matches "$deb" "$sum" || fail "$path does not have SHA-256 $sum (HTTP status $status)"
		fi
		dpkg -x "$deb" "$root" || fail "cannot extract $deb"
	done < <(grep "^$arch " "$1" | grep -vE ' (base-files|ca-certificates|dash) ')
}

unpack "$lock" || {
	# Mirrors keep only the newest version of a package.
	hack/setup/haproxy-lock.sh "$version" "$cache/current.lock" >&2
	echo "haproxy: the mirror no longer has the packages of $lock, so newer ones are used" >&2
	unpack "$cache/current.lock" || fail "the mirror lacks a package that its index lists"
}

# link OUTPUT ROOT writes a binary that finds its loader and libraries below ROOT.
link() {
	local loader
	loader=$(cd "$root" && echo usr/lib/*-linux-gnu/ld-linux-*.so.*)
	cp "$root/usr/sbin/haproxy" "$1"
	# Use glibc's allocator, as the official image does.
	patchelf --remove-needed libjemalloc.so.2 "$1"
	patchelf --force-rpath --set-rpath "$2/${loader%/*}" --set-interpreter "$2/$loader" "$1"
}
link "$file" "$root"
# Pods cannot read a checkout that is in /tmp or in a home directory, but they mount its binaries here.
link "$copy" "/opt/holdfast/bin/${root##*/}"
echo "$inputs" >"$root/inputs"
