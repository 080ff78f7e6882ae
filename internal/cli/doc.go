// Package cli groups the code of the kubectl-retained plugin, in two layers. The folder commands has one package for each
// command, which only cmd/kubectl-retained imports. The other folders hold what the commands share.
//
// This group may import views, stored, routes, inspect, haproxy, changelog, package endpoints, the
// built-in template, the API packages, the embedded CRD and util, but no code that deploys. Only package dryrun may import the renderer, so
// that the other commands work whatever a template does.
package cli
