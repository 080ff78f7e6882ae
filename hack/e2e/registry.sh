#!/usr/bin/env bash
# Runs a registry for tests, on a free port of 127.0.0.1, until the process is killed. It requires
# a password for pushing and for pulling.
#
#	hack/e2e/registry.sh DIRECTORY
#
# The directory must exist. It receives the images and these files:
#
#	address      the host and port, written when the registry responds
#	config.json  the credentials; set DOCKER_CONFIG to the directory to use them
#	config.yml   the configuration of docker-registry
#
# LISTEN=0.0.0.0 also makes the registry reachable from containers.
set -euo pipefail

dir=$(realpath "${1:?a directory}")
if ! command -v docker-registry >/dev/null; then
	echo "registry: docker-registry is missing: run make deps" >&2
	exit 1
fi

# The range is below the node ports and the ephemeral ports.
port=$((20500 + RANDOM % 9000))
while (: <"/dev/tcp/127.0.0.1/$port") 2>/dev/null; do port=$((port + 1)); done
readonly dir address=127.0.0.1:$port user=holdfast

umask 077
password=$(openssl rand -hex 16)
# The registry accepts only bcrypt hashes, which openssl cannot compute.
perl -e 'print "$ARGV[0]:", crypt(<STDIN> =~ s/\n//r, q($2b$04$) . $ARGV[1]), "\n"' $user "$(openssl rand -hex 11)" <<<"$password" >"$dir/htpasswd"
printf '{"auths": {"%s": {"auth": "%s"}}}\n' "$address" "$(printf %s "$user:$password" | openssl base64 -A)" >"$dir/config.json"
cat >"$dir/config.yml" <<END
version: 0.1
log: {level: error}
storage: {filesystem: {rootdirectory: "$dir/data"}}
http: {addr: "${LISTEN:-127.0.0.1}:$port"}
auth: {htpasswd: {realm: holdfast, path: "$dir/htpasswd"}}
END

(
	until curl -s --noproxy '*' --max-time 5 -o /dev/null "http://$address/v2/"; do
		kill -0 $$ 2>/dev/null || exit
		sleep 0.1
	done
	echo "$address" >"$dir/address"
) &
# docker-registry would read variables such as REGISTRY_PASSWORD as settings.
exec env -i "$(command -v docker-registry)" serve "$dir/config.yml"
