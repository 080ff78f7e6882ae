#!/usr/bin/env bash
# Causes three outages in the running demo, and repairs each of them.
#
# Act 1: the template has a typo and both controllers die. The new leader renders with the last
# known good template, so an application rollout and a new proxy both work.
#
# Act 2: the block list, which the demo does not retain, is unreachable and both controllers die.
# The new leader cannot render anything, but an application rollout still works, and a new proxy
# starts from the checkpoint.
#
# Act 3: an Ingress is deleted by mistake. That is a valid change, so the site goes down. A rollback
# serves it again until the Ingress is restored.
#
# ACTS selects the acts, as in ACTS="1 3".
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly cluster=$PWD/bin/devcluster
readonly fleet=edge web=web template=edge host=shop.example
readonly controllers=app.kubernetes.io/name=holdfast-controller
readonly proxies=app.kubernetes.io/name=holdfast-proxy
readonly correct='src,map_ip' typo='scr,map_ip'
# The timeout for each step, in seconds. The slowest step, a leader election after a crash, takes
# about 20 s.
readonly limit=90
readonly began=${EPOCHREALTIME/[.,]/}
killed_at=0 new_proxy='' needs_repair='' deleted_ingress=''

# On a terminal, the output has colors and is wrapped between words.
width=0 bold='' red='' green='' cyan='' plain=''
if [[ -t 1 ]]; then
	width=$(stty size </dev/tty 2>/dev/null | cut -d' ' -f2) || width=0
	if [[ -z ${NO_COLOR:-} && ${TERM:-} != dumb ]]; then
		bold=$'\e[1m' red=$'\e[91m' green=$'\e[92m' cyan=$'\e[96m' plain=$'\e[0m'
	fi
fi

now() { echo "${EPOCHREALTIME/[.,]/}"; }
# elapsed prints the seconds since the given result of now.
elapsed() {
	local us=$(($(now) - $1))
	printf '%d.%d' $((us / 1000000)) $((us / 100000 % 10))
}
# say prints the time and a message, in the color that the second argument gives.
say() {
	local text=$1 indent='          '
	if ((width > 2 * ${#indent})); then
		text=$(fold -s -w $((width - ${#indent})) <<<"$text")
	fi
	printf '%6s s  %s\n' "$(elapsed "$began")" "${2:-}${text//$'\n'/$'\n'$indent}$plain"
}
say_bad() { say "$1" "$red"; }
say_good() { say "$1" "$green"; }
heading() { printf '\n%s\n\n' "$bold$1$plain"; }
conclude() { printf '\n%s\n' "$bold$green$1$plain"; }
show_command() { printf '\n%s\n' "$cyan\$ $1$plain"; }
die() {
	printf 'demo-outage: %s\n' "$*" >&2
	exit 1
}
kube() { "$cluster" kubectl "$@"; }

# retained shows and runs a command of the plugin.
retained() {
	show_command "kubectl retained $* -n $fleet"
	PATH=$PWD/bin:$PATH kube retained "$@" -n "$fleet"
}

# show_status ignores the plugin's exit code, which is not 0 during an outage.
show_status() {
	show_command "kubectl get deploymentintents -n $fleet"
	kube get deploymentintents -n "$fleet"
	retained status || true
	echo
}

# await DESCRIPTION COMMAND... repeats the command until it succeeds.
await() {
	local what=$1 deadline=$((SECONDS + limit))
	shift
	until "$@"; do
		((SECONDS < deadline)) || die "timed out waiting for $what; for details run: $cluster kubectl -n $fleet get pods,events"
		sleep 0.2
	done
}

# These queries print nothing if the request fails, because await retries them.
field() { kube -n "$fleet" get "$1" "$2" -o "jsonpath=$3" 2>/dev/null || true; }
condition() { field haproxytemplateconfig "$template" "{.status.conditions[?(@.type==\"$1\")].$2}"; }
pods() { kube -n "${2:-$fleet}" get pods -l "$1" -o 'jsonpath={range .items[*]}{.metadata.name}{"\n"}{end}' 2>/dev/null || true; }

condition_is() { [[ $(condition "$1" status) == "$2" ]]; }
intent_is() { [[ $(field deploymentintent "$template" "{.status.conditions[?(@.type==\"$1\")].status}") == "$2" ]]; }
recovery_is() { [[ $(field deploymentintent "$template" '{.status.recovery}') == "$1" ]]; }
has_checkpoint() { [[ $(field deploymentintent "$template" '{.status.conditions[?(@.type=="Recoverable")].reason}') == Recoverable ]]; }
template_is_held() { [[ $(field deploymentintent "$template" '{.status.held[?(@.input.type=="Template")].earlierRevision}') == true ]]; }
pod_count_is() { [[ $(pods "$1" | wc -l) == "$2" ]]; }
pod_is_ready() { [[ $(field pod "$1" '{.status.conditions[?(@.type=="Ready")].status}') == True ]]; }
two_are_ready() { [[ $(field deployment "$1" '{.status.readyReplicas}/{.status.replicas}') == 2/2 ]] && pod_count_is "$2" 2; }
blocklist_is_stopped() {
	local left
	left=$(kube -n "$web" get pods -l app=blocklist -o name) && [[ -z $left ]]
}

lease_holder() { field lease "$template-leader" '{.spec.holderIdentity}' | cut -d_ -f1; }
# leader prints the holder of the Lease if its pod exists.
leader() { pods "$controllers" | grep -Fx "$(lease_holder)" || true; }
has_leader() { [[ -n $(leader) ]]; }

# gauge prints the leader's metric that is 1 while a checkpoint is in use.
gauge() {
	local ip
	ip=$(field pod "$(leader)" '{.status.podIP}')
	[[ -z $ip ]] || "$cluster" exec -- curl -s --max-time 5 "http://$ip:8081/metrics" | grep '^haptic_retained_config_active ' || true
}
gauge_is() { [[ $(gauge) == "haptic_retained_config_active $1" ]]; }

# recovery_event prints the newest RetainedConfigActive event since the given time.
recovery_event() {
	kube -n "$fleet" get events --field-selector reason=RetainedConfigActive --sort-by=.lastTimestamp \
		-o 'jsonpath={range .items[*]}{.lastTimestamp} {.message}{"\n"}{end}' |
		awk -v since="$1" '$1 >= since' | tail -1 | cut -d' ' -f2-
}
has_recovery_event() { [[ -n $(recovery_event "$1") ]]; }

# request sends an HTTPS request through the given proxy.
request() {
	local ip
	ip=$(field pod "$1" '{.status.podIP}')
	kube -n "$web" get secret web-tls -o jsonpath='{.data.ca\.crt}' | base64 -d |
		"$cluster" exec -- curl -sS --fail --max-time 5 --cacert /dev/stdin --resolve "$host:8443:$ip" "https://$host:8443/"
}

# show_traffic sends one request through every proxy.
show_traffic() {
	local proxy response
	for proxy in $(pods "$proxies"); do
		response=$(request "$proxy") || die "$proxy does not serve $host"
		say_good "https://$host/ through $proxy: $response"
	done
}

# served_without PODS succeeds if every proxy responds from a pod that is not in the list.
served_without() {
	local proxy response
	for proxy in $(pods "$proxies"); do
		response=$(request "$proxy" 2>/dev/null) && ! grep -qF "$1" <<<"$response" || return 1
	done
}

# route_is_gone succeeds if every proxy responds with 404. It uses HTTP, because a host without an
# Ingress has no certificate.
route_is_gone() {
	local proxy ip
	for proxy in $(pods "$proxies"); do
		ip=$(field pod "$proxy" '{.status.podIP}')
		[[ $("$cluster" exec -- curl -s -o /dev/null -w '%{http_code}' --max-time 5 -H "Host: $host" "http://$ip:8080/") == 404 ]] || return 1
	done
}

site_is_served() {
	local proxy
	for proxy in $(pods "$proxies"); do
		request "$proxy" &>/dev/null || return 1
	done
}

is_healthy() {
	two_are_ready proxy "$proxies" && two_are_ready holdfast-controller "$controllers" &&
		condition_is Validated True && gauge_is 0 && intent_is Ready True && recovery_is Recoverable && has_checkpoint
}

# edit_template OLD NEW replaces text in the template. It fails if it conflicts with a status update.
edit_template() {
	kube -n "$fleet" get haproxytemplateconfig "$template" -o json | sed "s/$1/$2/" | kube replace -f - >/dev/null 2>&1
}
scale() { kube -n "$1" scale "deployment/$2" --replicas="$3" >/dev/null; }
restore_ingress() { kube create -f - <<<"$deleted_ingress" >/dev/null; }

repair_on_exit() {
	[[ -n $needs_repair ]] || return 0
	say "stopped early; restoring the demo"
	if [[ -n $deleted_ingress ]]; then
		restore_ingress 2>/dev/null || true
		kube -n "$fleet" annotate haproxytemplateconfig "$template" haproxy-haptic.org/pin- >/dev/null || true
	fi
	scale "$web" blocklist 1 || true
	scale "$fleet" proxy 2 || true
	await "the template to be restored" edit_template "$typo" "$correct"
}

kill_controllers() {
	local old_leader
	old_leader=$(leader)
	say_bad "killing both controllers"
	killed_at=$(now)
	kube -n "$fleet" delete pods -l "$controllers" --grace-period=0 --force >/dev/null 2>&1 || die "cannot delete the controllers"
	[[ $(lease_holder) == "$old_leader" ]] || die "the leader released its Lease, so this was not a crash"
	say "there is no leader until the Lease of $old_leader expires"
}

await_leader() {
	await "a new leader" has_leader
	say "$(leader) is the new leader, $(elapsed "$killed_at") s after the kill"
}

# add_proxy scales the proxies to three and sets new_proxy.
add_proxy() {
	local before
	before=$(pods "$proxies")
	say "adding a third proxy"
	scale "$fleet" proxy 3
	await "the third proxy to be created" pod_count_is "$proxies" 3
	new_proxy=$(pods "$proxies" | grep -Fxv "$before")
}

await_new_proxy() {
	await "$new_proxy to become Ready" pod_is_ready "$new_proxy"
	say_good "the new proxy $new_proxy is Ready, $(elapsed "$killed_at") s after the kill"
}

# application_addresses prints the IP addresses of the application's pods.
application_addresses() { kube -n "$web" get pods -l app=shop -o 'jsonpath={.items[*].status.podIP}'; }
# are_gone PODS succeeds if none of these pods of the application exists.
are_gone() {
	local left
	left=$(pods app=shop "$web")
	[[ -n $left ]] && ! grep -qFx "$1" <<<"$left"
}

# move_application replaces all pods of the application.
move_application() {
	local old_pods
	old_pods=$(pods app=shop "$web")
	say "rolling out the application, which runs on $(application_addresses)"
	kube -n "$web" rollout restart deployment/shop >/dev/null
	kube -n "$web" rollout status deployment/shop --timeout="${limit}s" >/dev/null
	await "the application's old pods to stop" are_gone "$old_pods"
	await "the application's new pods to be served" served_without "$old_pods"
	say_good "all three proxies serve the application's new pods on $(application_addresses); the old pods are gone"
}

# finish_act waits for a repair to take effect, and removes the third proxy.
finish_act() {
	local repaired_at
	repaired_at=$(now)
	await "the template to be valid" condition_is Validated True
	await "the fleet to be Ready" intent_is Ready True
	await "the checkpoint to be out of use" gauge_is 0
	say_good "back to normal, $(elapsed "$repaired_at") s after the repair"
	scale "$fleet" proxy 2
	await "the demo to be healthy" is_healthy
}

act_one() {
	heading "Act 1: a typo in the template"
	say "changing \"$correct\" to \"$typo\""
	await "the template to be updated" edit_template "$correct" "$typo"
	await "the typo to be reported" condition_is Validated False
	say_bad "the template is rejected: $(condition Validated message)"
	await "the held template to be reported" template_is_held
	say "the leader keeps the last working template"
	kill_controllers
	show_traffic
	await_leader

	add_proxy
	await_new_proxy
	move_application
	show_traffic
	show_status

	say "correcting the typo"
	await "the template to be updated" edit_template "$typo" "$correct"
	finish_act
	conclude "The site stayed up, although the template had a typo and both controllers crashed."
}

act_two() {
	local since
	heading "Act 2: nothing can be rendered"
	since=$(date -u +%Y-%m-%dT%H:%M:%SZ)
	say "stopping the server of the block list, which is critical and has retain: false"
	scale "$web" blocklist 0
	await "the block list's server to stop" blocklist_is_stopped
	await "the failed fetch to be reported" condition_is HTTPResourcesCurrent False
	say_bad "the leader reports: $(condition HTTPResourcesCurrent message)"
	condition_is Validated True || die "rendering failed although the leader has the block list in memory"
	say "only the running controllers still have the block list"
	kill_controllers
	add_proxy
	await_leader
	await "the render failure to be reported" condition_is Validated False
	say_bad "it cannot render: $(condition Validated message)"
	await "the event RetainedConfigActive" has_recovery_event "$since"
	say "event RetainedConfigActive: $(recovery_event "$since")"
	await_new_proxy
	await "the gauge to report the checkpoint" gauge_is 1
	say "the leader's metrics: $(gauge)"
	await "the DeploymentIntent to report the checkpoint" recovery_is Recovering
	move_application
	show_traffic
	show_status

	say "starting the server of the block list"
	scale "$web" blocklist 1
	finish_act
	conclude "The site stayed up and a new proxy started, although no configuration could be generated."
}

act_three() {
	local checkpoint rollback_at
	heading "Act 3: a change that is valid, but wrong"
	checkpoint=$(field deploymentintent "$template" '{.status.checkpoint}')
	deleted_ingress=$(kube -n "$web" get ingress shop -o json --show-managed-fields)
	say "deleting the Ingress of $host"
	kube -n "$web" delete ingress shop >/dev/null
	await "the site to go down" route_is_gone
	say_bad "http://$host/ responds with 404"
	await "the deletion to have a checkpoint" has_checkpoint
	retained rollback
	rollback_at=$(now)
	retained rollback "$checkpoint" --yes
	echo
	await "the site to be served" site_is_served
	say_good "the site is back, $(elapsed "$rollback_at") s after the command"
	show_traffic
	await "the pinned fleet to be Ready" intent_is Ready True
	show_status

	say "restoring the Ingress"
	restore_ingress
	retained resume --yes
	echo
	await "the demo to be healthy" is_healthy
	show_traffic
	conclude "A rollback brought the site back until its Ingress was restored. The demo is healthy again."
}

"$cluster" status >/dev/null 2>&1 || die "the demo is not running: run make demo"
[[ $(kube -n "$web" get deployment blocklist -o 'jsonpath={.status.readyReplicas}' 2>/dev/null) == 1 ]] ||
	die "the block list's server is not running: run make demo"
await "the demo to be healthy" is_healthy

trap repair_on_exit EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
needs_repair=yes
for act in ${ACTS:-1 2 3}; do
	case $act in
	1) act_one ;;
	2) act_two ;;
	3) act_three ;;
	*) die "ACTS may contain only 1, 2 and 3" ;;
	esac
done
needs_repair=''
