// Package render turns an HAProxyTemplateConfig and the objects it watches into an output: the
// HAProxy configuration, its auxiliary files, and the plan that describes both. See
// docs/reference/templating.md for the template functions.
//
// Rendering is deterministic. Templates are Go templates with the sprig functions that use no
// clock, environment, network or randomness. Object lists are sorted, and maps are iterated in key
// order.
//
// The input is a Snapshot, which package watches provides. Documents (the content of httpResources)
// are part of it, so a render never waits for the network.
//
// Package routes computes the routes for Ingresses. Templates only print the result.
//
// An error names the template, line and expression, and the watched objects and documents that may
// have caused it. It never quotes a watched Secret or a document.
//
// Limitations: except for certificates, file names are fixed by the HAProxyTemplateConfig. A
// render fails if it takes longer than Timeout or if its output is larger than the agents accept.
//
// This group also holds the sources of a render's inputs (watches, httpsource). It may import routes, inspect, stored, haproxy,
// pkg/apis, util, and the pure packages of endpoints.
package render
