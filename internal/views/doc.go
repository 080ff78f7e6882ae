// Package views groups the pure code that computes the read-only views from stored objects. The
// API server and the kubectl plugin share it, so that they report the same.
//
// The group may import stored, routes, inspect, haproxy/syntax, package endpoints, pkg/apis and util. It
// never imports code that renders or deploys.
package views
