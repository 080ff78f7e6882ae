// Package agenttest runs the real agent in a test's process, beside a real HAProxy.
package agenttest
