// Package fakeapi is a strict in-memory Kubernetes API server for unit tests and the simulation.
//
// Real clientsets, dynamic clients and informers connect to it through an in-process
// http.RoundTripper. It opens no sockets and starts no goroutines, so it works inside a
// testing/synctest bubble with virtual time.
//
// It serves Holdfast's CRDs from manifests/base/crd, as well as Leases, Pods, Secrets, ConfigMaps,
// Services, EndpointSlices, Ingresses, IngressClasses, Namespaces and Events. Custom resources pass through kube-apiserver's own strategy,
// defaulting, pruning and validation code. All kinds use the real field managers.
//
// # Contract test
//
// Script is a list of requests to which the fake must respond like kube-apiserver. A unit test
// compares the responses with a recording from kube-apiserver 1.37.3, and an integration test
// compares them with a running server. After changing the script or its responses, record the responses
// again. This needs a development cluster with the CRDs and an empty namespace named
// "fakeapi-contract":
//
//	KUBECONFIG=... go test ./test/framework/fakeapi -run TestContract -update
//
// # Deliberate differences from kube-apiserver
//
//   - Every namespace exists. There is no authorization, admission, quota, warning header or
//     aggregated discovery. OpenAPI is served only for the CRDs.
//   - The kinds of the Gateway API are served after Server.InstallGatewayAPI, without validation or defaults.
//     Deleting one of their CRDs drops its objects without events. Other CRD objects have no effect.
//   - UIDs and generated names come from a counter, so that simulations are repeatable.
//   - Garbage collection runs only on request (Options.AutoGC or Server.CollectGarbage), with
//     background propagation. An owner of a kind that is not served is assumed to exist. A
//     reference to a deleted owner is not removed while another owner exists.
//   - Built-in kinds have only the validation and defaults that Holdfast depends on. A Pod's spec
//     is stored as sent and is immutable. Sizes are measured as JSON instead of protobuf, so these
//     objects reach etcd's limit slightly early.
//   - A list always returns all current objects. The limit parameter is ignored, and
//     resourceVersionMatch=Exact with an older version returns 410. A future resourceVersion is
//     rejected immediately instead of after three seconds.
//   - With Options.TrackFromApply, managedFields start at the first apply.
//   - A slow watch is never closed. A watch without timeoutSeconds ends after 45 minutes. If
//     anything changed, bookmarks are sent every minute and when the watch times out.
//
// # Unsupported features
//
// Dry runs, strict field validation, continue tokens, and orphan and foreground deletion return
// 501, so that a test cannot assume that they worked. Deleting a collection returns 405. JSON is
// the only supported encoding.
package fakeapi
