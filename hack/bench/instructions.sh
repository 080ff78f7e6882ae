#!/usr/bin/env bash
# Prints the instructions that HAProxy needs for one request, with the built-in template of each given commit.
# It needs valgrind, h2load and openssl. Usage: [WITHOUT=regexp] [ROUTES=plain] [GATEWAY=1] hack/bench/instructions.sh COMMIT...
# WITHOUT deletes the matching lines of the configuration, which shows what they cost.
# GATEWAY turns gatewayAPI on, and adds the route "httproute", which is like "plain".
# The route "ordinary" has a long host, two paths, proxy-body-size and proxy-read-timeout, and gets a browser's
# headers over HTTP/2 and TLS. The others get only a user agent, over plain HTTP/1.1.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
work=$(mktemp -d)
trap 'jobs -p | xargs -r kill; rm -rf "$work"' EXIT

printf 'defaults\n mode http\n timeout client 1m\nfrontend app\n bind %s\n http-request return status 200\n' "$work/app" >"$work/app.cfg"
bin/haproxy -q -f "$work/app.cfg" &
readonly browser='Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36'
readonly host=storefront.production.eu-central.shop.example
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$host" -out "$work/site.crt" -keyout "$work/site.crt.key" 2>/dev/null

# send ROUTE COUNT sends requests on one connection, and fails unless all succeed.
send() {
	local arguments=(-B "unix:$work/web" --h1 "http://test/$1/1") header
	[[ $1 != httproute ]] || arguments[-1]=http://gate/plain/1
	if [[ $1 == ordinary ]]; then
		arguments=(-B "unix:$work/tls" "https://$host/static/small")
		while read -r header; do
			arguments+=(-H "$header")
		done <test/bench/browser-headers.txt
	fi
	h2load -n "$2" -H "user-agent: $browser" "${arguments[@]}" >"$work/report"
	if ! grep -q "status codes: $2 2xx" "$work/report"; then
		cat "$work/report" >&2
		return 1
	fi
}

for commit; do
	git archive "$commit:test/library/testdata/ingress" | tar -xC "$work"
	if [[ -n ${GATEWAY:-} ]]; then
		git archive "$commit:test/library/testdata/gateway" | tar -xC "$work"
		sed -i 's/ blog_blog_80|blog|httproute:a|blog/ a|n|httproute:a|s/' "$work/maps/holdfast.gateway-paths.map"
	fi
	sed -i -e "s|bind \"0.0.0.0:8080\".*|bind $work/web|; s|bind \"0.0.0.0:\(840.\)\".*|bind $work/\1|; /bind \"/d" \
		-e "s|/var/lib/holdfast/run|$work|; s|hard-stop-after.*|nbthread 1\nwarn-blocked-traffic-after 1s|" "$work/haproxy.cfg"
	[[ -z ${WITHOUT:-} ]] || sed -i -E "/$WITHOUT/d" "$work/haproxy.cfg"
	grep -q 'log stdout.*profile access' "$work/haproxy.cfg" || sed -i 's|^    log-format .*|    log-format -|' "$work/haproxy.cfg"
	light=light
	grep -q '^defaults light ' "$work/haproxy.cfg" || light=features
	backend=shop-production_storefront_80.$light
	printf 'backend %s from %s\n server app %s\n' a plain "$work/app" b features "$work/app" "$backend" "$light" "$work/app" >>"$work/haproxy.cfg"
	printf '%s no_route\n' test "$host" >>"$work/maps/hosts.map"
	echo "$host yes" >>"$work/maps/tls.map"
	id=shop-production/storefront
	ordinary="$backend|shop-production|storefront|storefront|$id|,body-size,timeout,client-timeout,"
	printf '%s\n' 'test/plain/ a|n|a|s' "test/timeout/ $backend|n|b|s|n/b|,timeout," 'test/allowlist/ b|n|c|s|n/c|,allowlist,client,||0' \
		"$host/static/ $ordinary" "$host/ $ordinary" >>"$work/maps/prefix.map"
	printf '%s\n' 'n/b|timeout 50000' "$id|timeout 300000" "$id|body-size 8388608" >>"$work/maps/settings.map"
	echo 'n/c|allow|4: pass' >>"$work/maps/sources.map"
	sed -i "s|^    bind $work/web|&\n    bind $work/tls ssl crt $work/site.crt alpn h2\n    tcp-request connection set-src ipv4(192.0.2.1)|" "$work/haproxy.cfg"
	rm -f "$work"/tls "$work"/out*
	valgrind -q --tool=callgrind --callgrind-out-file="$work/out" bin/haproxy -db -f "$work/haproxy.cfg" >/dev/null &
	until [[ -S $work/tls ]]; do
		kill -0 $!
		sleep 1
	done
	dump=0
	for route in ${ROUTES:-plain timeout allowlist ordinary ${GATEWAY:+httproute}}; do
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
