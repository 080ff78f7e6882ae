// Package routes decides what a fleet serves for the Ingresses, Gateways and routes of a cluster. Decider.Decide calls the
// stages in order, package model has the data that they share, and docs/reference/templating.md describes the rules.
//
// An object never affects a host that another namespace owns, unless the operator shares it. An exact host does take
// its requests from another namespace's wildcard. A protection that cannot be enforced closes its routes, and so does
// one whose object is not served. Equal objects produce an equal Result in any order.
//
// This group holds everything that decides routes, and is pure. It may import pkg/apis, stored,
// haproxy/syntax, util, and the pure packages of endpoints. It does not import inspect, render or proxy.
package routes
