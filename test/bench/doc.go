// Command bench takes the measurements that the manual publishes. The flag -only selects one benchmark:
//
//   - requests compares the processes of one proxy pod with a minimal HAProxy, nginx and Traefik under load from h2load.
//   - passthrough measures what TLS passthrough costs decrypted requests.
//   - peers compares a full installation with Traefik. With -kind, it compares HTTPRoutes with Ingresses.
//   - scale adds proxies and fleets to such an installation.
//   - ordinary keeps changing the applications of one fleet with the shipped settings.
//   - commands times kubectl and the plugin against such a fleet.
//   - platform runs four such fleets, and tests the steps in docs/tasks/capacity.md#add-fleets.
//   - soak disturbs one fleet under load for a long time, and fails unless its use of resources levels off.
//   - docs generates the documentation's chart and tables from the saved results of requests, peers, scale and soak.
//
// Except for requests, passthrough and docs, they run inside the network of a development cluster that
// hack/bench/bench.sh creates. A benchmark prints tables, and one line for each of its targets:
//
//	target NAME value V bound B ok
//	target NAME value V bound B MISS
//
// The exit code is non-zero if a target is missed, a request or a step fails, or a measurement is missing.
//
// The client and the servers share the machine. Other load on it distorts latency and memory
// results, and to a lesser degree the ratios.
package main
