#!/usr/bin/env bash
# Installs HAProxy from the packages that the images contain, so that it runs on this machine.
#
#	hack/haproxy.sh 3.0|3.2|3.4 FILE
#
# hack/release/haproxy-VERSION.lock pins the packages. Their libraries go to FILE.root. If FILE is
# bin/haproxy, the development cluster uses that version until you delete the file.
set -euo pipefail

file=$(realpath -m "${2:?usage: hack/haproxy.sh VERSION FILE}")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
readonly file version=$1 lock=hack/release/haproxy-$1.lock root=$file.root cache=_output/debs

fail() {
	echo "haproxy: $*" >&2
	exit 1
}

[[ -f $lock ]] || fail "HAProxy $version is not supported; use 3.0, 3.2 or 3.4"
if [[ -x $file ]] && cmp -s "$lock" "$root/lock"; then
	exit 0
fi
for tool in curl dpkg patchelf; do
	command -v $tool >/dev/null || fail "$tool is not installed; run hack/install-deps.sh"
done
arch=$(dpkg --print-architecture)
grep -q "^$arch " "$lock" || fail "$lock has no packages for $arch"

matches() { [[ -f $1 ]] && sha256sum --check --status <<<"$2  $1"; }

# unpack downloads, verifies and extracts the packages. It returns 1 if the mirror lacks one.
unpack() {
	local sum path deb status mirror=''
	rm -rf "$file" "$root"
	mkdir -p "$root" "$cache"
	while read -r _ _ _ sum path; do
		deb=$cache/${path##*/}
		if ! matches "$deb" "$sum"; then
			mirror=${mirror:-$(hack/debian-mirror.sh)} || exit 1
			status=$(curl -sSL --retry 3 -o "$deb" -w '%{http_code}' "$mirror/$path") || fail "cannot download $path"
			[[ $status != 404 ]] || return 1
			matches "$deb" "$sum" || fail "$path does not have SHA-256 $sum (HTTP status $status)"
		fi
		dpkg -x "$deb" "$root" || fail "cannot extract $deb"
	done < <(grep "^$arch " "$lock" | grep -vE ' (base-files|ca-certificates) ')
}

unpack || {
	# Mirrors keep only the newest version of a package.
	hack/haproxy-lock.sh "$version" >&2
	echo "haproxy: updated the pinned packages; commit $lock" >&2
	unpack || fail "the mirror lacks a package that its index lists"
}

# Point the binary at its own loader and libraries.
libraries=$(echo "$root"/usr/lib/*-linux-gnu)
patchelf --force-rpath --set-rpath "$libraries" --set-interpreter "$libraries"/ld-linux-*.so.* "$root/usr/sbin/haproxy"
mv "$root/usr/sbin/haproxy" "$file"
cp "$lock" "$root/lock"
