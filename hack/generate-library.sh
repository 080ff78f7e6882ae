#!/usr/bin/env bash
# Assembles library/ingress into one HAProxyTemplateConfig. Its README describes the source files.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../library/ingress"
export LC_ALL=C # for the order of the files

indent() { sed "s/^./$1&/" "$2"; }

snippets() {
	awk -F '"' '
		function fail() {
			printf "%s:%d: expected a comment, or a define with a new name, an indented body and an end\n", FILENAME, FNR >"/dev/stderr"
			name = ""
			exit 1
		}
		!name && /^$/ { next }
		!name && /^#/ { print "    " $0; next }
		!name && /^[{][{] define "[A-Za-z0-9]+" [}][}]$/ && !seen[$2]++ { name = $2; body = ""; next }
		name && /^$/ { body = body "\n"; next }
		name && /^  / { body = body "      " $0 "\n"; next }
		name && /^[{][{]-? end [}][}]$/ {
			printf "    %s:\n      template: %s\n%s", name, (index($0, "-") ? "|-" : "|"), body
			name = ""
			next
		}
		{ fail() }
		END { if (name) fail() }
	' "$@"
}

entries=$(snippets routes.tmpl features/*.tmpl)
{
	echo '# Generated from library/ingress by "make generate". To customize a fleet, edit a copy.'
	cat settings.yaml
	printf '%s\n' "$entries"
	indent '  ' files.yaml
	printf '  haproxyConfig:\n    template: |\n'
	indent '      ' haproxy.cfg.tmpl
} >../../manifests/examples/ingress.yaml
