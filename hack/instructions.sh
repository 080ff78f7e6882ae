#!/usr/bin/env bash
# Prints the instructions that HAProxy needs for one request, with the Ingress library of each given commit, without
# TLS. It needs valgrind and curl. Usage: [WITHOUT=regexp] [ROUTES=plain] hack/instructions.sh COMMIT...
# WITHOUT deletes the matching lines of the configuration, which shows what they cost.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
work=$(mktemp -d)
trap 'jobs -p | xargs -r kill; rm -rf "$work"' EXIT

printf 'defaults\n mode http\n timeout client 1m\nfrontend app\n bind %s\n http-request return status 200\n' "$work/app" >"$work/app.cfg"
bin/haproxy -q -f "$work/app.cfg" &
readonly browser='Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36'
send() { curl -fsS -A "$browser" --unix-socket "$work/web" "http://test/$1/[1-$2]"; }

for commit; do
	git archive "$commit:test/library/testdata/ingress" | tar -xC "$work"
	sed -i -e "s|bind \"0.0.0.0:8080\".*|bind $work/web|; s|bind \"0.0.0.0:\(840.\)\".*|bind $work/\1|; /bind \"/d" \
		-e "s|/var/lib/holdfast/run|$work|; s|hard-stop-after.*|nbthread 1|" "$work/haproxy.cfg"
	[[ -z ${WITHOUT:-} ]] || sed -i -E "/$WITHOUT/d" "$work/haproxy.cfg"
	grep -q 'log stdout.*profile access' "$work/haproxy.cfg" || sed -i 's|^    log-format .*|    log-format -|' "$work/haproxy.cfg"
	printf 'backend %s from %s\n server app %s\n' a plain "$work/app" b features "$work/app" >>"$work/haproxy.cfg"
	echo 'test no_route' >>"$work/maps/hosts.map"
	printf '%s\n' 'test/plain/ a|n|a|s' 'test/timeout/ b|n|b|s|n/b|,timeout,' 'test/allowlist/ b|n|c|s|n/c|,allowlist,client,||0' >>"$work/maps/prefix.map"
	echo 'n/b|timeout 50000' >>"$work/maps/settings.map"
	echo 'n/c|allow|4: pass' >>"$work/maps/sources.map"
	sed -i "s|^    bind $work/web|&\n    tcp-request connection set-src ipv4(192.0.2.1)|" "$work/haproxy.cfg"
	rm -f "$work"/web "$work"/out*
	valgrind -q --tool=callgrind --callgrind-out-file="$work/out" bin/haproxy -db -f "$work/haproxy.cfg" >/dev/null &
	until [[ -S $work/web ]]; do
		kill -0 $!
		sleep 1
	done
	dump=0
	for route in ${ROUTES:-plain timeout allowlist}; do
		send "$route" 50
		callgrind_control -z $! >/dev/null 2>&1
		send "$route" 1000
		callgrind_control -d $! >/dev/null 2>&1
		dump=$((dump + 1))
		awk -v name="$commit $route" '/^summary:/ { print name, int($2 / 1000) }' "$work/out.$dump"
	done
	kill $!
	wait $! || true
done
