// Package agenttest runs the real agent in tests, with a fake HAProxy. The listeners, TLS, state
// machine, journal and files are production code. The fake serves HAProxy's CLI sockets: it loads
// the files on disk, responds like HAProxy 3.4, and rejects the configurations that the test
// chooses.
//
// The fake serves no traffic, reports no maps, certificates or servers, and has no old workers.
// Tests that need those set Options.HAProxy.
package agenttest
