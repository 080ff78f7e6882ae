// Command bench measures Holdfast against its performance targets. It prints one line for each
// target:
//
//	target NAME value V bound B ok
//	target NAME value V bound B MISS
//
// It runs inside the network of a development cluster that hack/bench/bench.sh creates, with the API
// server as the only Holdfast component. The benchmarks build stored objects with the real
// renderer and checkpoint code, and write them as the publisher would, for a template that has no
// controller.
//
// The peers benchmark is different. It compares a full installation with Traefik, and prints tables.
// With -kind, it takes the measurements that compare HTTPRoutes with Ingresses.
// The scale benchmark adds proxies and fleets to such an installation. Both save their results as
// JSON, from which "-only docs" generates the chart and the tables of the documentation.
// The ordinary benchmark grows one fleet with the shipped settings, and keeps changing its applications.
// The commands benchmark times kubectl and the plugin against such a fleet.
// The platform benchmark runs four such fleets, and tests the steps in docs/tasks/capacity.md#add-fleets.
// The soak disturbs one fleet under load for a long time, and fails unless its use of resources levels off.
// The requests benchmark compares the processes of one proxy pod with a minimal HAProxy, nginx and
// Traefik under load from h2load, and also saves its results.
//
// All results come from one run on one machine, and compared operations run alternately under the
// same conditions. Measurement starts only after all checkpoints are verified. A missed target
// does not affect the exit code, which is non-zero only if a benchmark could not run or a soak failed.
//
// The client and the servers share the machine. Other load on it distorts latency and memory
// results, and to a lesser degree the ratios.
package main
