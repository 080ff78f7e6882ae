// Package conformance sends the same script of requests to holdfast-apiserver and to a built-in
// resource of kube-apiserver, and compares the responses. It defines what "behaves like a built-in
// API" means for this project: the responses must be equal, unless differences_test.go lists the
// difference and its reason.
//
// An unlisted difference fails the test. So does a listed difference that has changed or
// disappeared.
//
// The built-in resource is Leases, which nothing else writes in the test's namespace. Requests to
// our server bypass the aggregator, which would forward them unchanged. Each server has its own
// resourceVersions, so only their order is compared.
//
// Behavior that a client cannot provoke is tested elsewhere. internal/apiserver/viewcache covers slow
// watchers, errors in the middle of a stream and leaked goroutines. internal/apiserver covers a
// server that is not ready or is shutting down.
//
// Run the test with "make test-integration SUITE=conformance". It needs the development cluster's binaries in
// HOLDFAST_BIN, and starts and deletes its own cluster.
package conformance
