#!/usr/bin/env bash
# Prints the base URL of a Debian mirror that serves debian/ and debian-security/. It uses
# DEBIAN_MIRROR if set, and otherwise the mirror that apt is configured with. On other systems, such
# as GitHub's Ubuntu runners, it uses the mirror of Debian's container image.
set -euo pipefail

# apt_sources prints the URLs of apt's repositories. Debian's cloud images keep them in mirror lists.
apt_sources() {
	local uri
	# --no-release-info also lists a mirror before the first "apt-get update".
	# shellcheck disable=SC2016 # apt-get expands $(REPO_URI)
	apt-get indextargets --no-release-info --format '$(REPO_URI)' 'Created-By: Packages' | while read -r uri; do
		if [[ $uri =~ ^mirror\+file:(.*)/$ ]]; then
			awk '!/^#/ {print $1}' "${BASH_REMATCH[1]}"
		else
			echo "$uri"
		fi
	done
}

mirror=${DEBIAN_MIRROR:-$(apt_sources 2>/dev/null | sed -nE 's|/debian/?$||p' | head -1)} || true
if [[ -z $mirror ]] && command -v docker >/dev/null; then
	mirror=$(docker run --rm debian:13-slim sed -n 's|^URIs: \(.*\)/debian$|\1|p' /etc/apt/sources.list.d/debian.sources) || true
fi
if [[ -z $mirror ]]; then
	echo "debian-mirror: apt has no Debian mirror configured; set DEBIAN_MIRROR" >&2
	exit 1
fi
echo "$mirror"
