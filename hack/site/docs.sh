#!/usr/bin/env bash
# Builds the documentation site into _output/docs/site. Any warning, such as a broken link, fails
# the build. It needs npm, and either micromamba or MKDOCS, the path of a mkdocs with the Material theme.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly material_version=9.7.6 mkdocs_version=1.6.1
# "npm view mermaid@VERSION dist.integrity" prints the checksum.
readonly mermaid_version=11.17.2
readonly mermaid_checksum=sha512-V6K3C8EBdEsPFZXSKMJe6ppQOENxuHARr9GvHX4hh47lAbhMRD9qf4oEK7LoaRQxULMa80/qt5gHO73aCleBBg==
readonly out=$PWD/_output/docs
readonly pages=$out/pages prefix=$out/mkdocs-$mkdocs_version-material-$material_version mermaid=$out/mermaid-$mermaid_version.tgz

fail() {
	echo "docs: $*" >&2
	exit 1
}

mkdir -p "$out"
if [[ -z ${MKDOCS:-} && ! -x $prefix/bin/mkdocs ]]; then
	command -v micromamba >/dev/null || fail "install micromamba, or install mkdocs-material $material_version and set MKDOCS=mkdocs"
	micromamba create -qy -p "$prefix" --override-channels -c conda-forge "mkdocs=$mkdocs_version" "mkdocs-material=$material_version"
fi
if [[ ! -f $mermaid ]]; then
	command -v npm >/dev/null || fail "install npm, which downloads Mermaid"
	npm pack --loglevel=error --pack-destination "$out" "mermaid@$mermaid_version" >/dev/null
fi
checksum=sha512-$(openssl dgst -sha512 -binary "$mermaid" | openssl base64 -A)
[[ $checksum == "$mermaid_checksum" ]] || fail "$mermaid does not have the pinned checksum; delete it and try again"

# The pages keep their paths in the repository, so that the links between them work unchanged.
rm -rf "$pages"
mkdir -p "$pages/assets"
tar -cf - ./*.md docs {charts/holdfast,examples,hack/devcluster,library/ingress}/README.md | tar -xf - -C "$pages"
tar -xzOf "$mermaid" package/dist/mermaid.min.js >"$pages/assets/mermaid.min.js"
tar -xzOf "$mermaid" package/LICENSE >"$pages/assets/mermaid-license.txt"
cp hack/site/site.css "$pages/assets"

NO_MKDOCS_2_WARNING=1 PYTHONDONTWRITEBYTECODE=1 "${MKDOCS:-$prefix/bin/mkdocs}" build --strict --config-file hack/site/mkdocs.yaml
echo "docs: to view the site, run: python3 -m http.server --bind 127.0.0.1 --directory _output/docs/site"
