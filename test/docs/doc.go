// Package docs checks the documentation, the manifests and the Grafana dashboard against the code.
// It checks links, generates parts of docs/reference, and extracts the shell commands from the
// documentation, so that other tests can run them.
//
// Tests that need kubectl are skipped unless bin/kubectl is built or kubectl is on PATH.
package docs
