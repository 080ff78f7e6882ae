// Package contents describes what an output serves: its routes, backends and TLS names. The
// controller compares these tables to find out what an output would lose.
//
// A table is computed from a plan and its certificates, so it works for any template. Handwritten
// backends, and maps whose rows the plan does not list, are invisible to it.
//
// A route's key can be a credential in a custom template. Only Loss.String and the counts are safe to
// show to users who may not read the configuration.
//
// The package is pure.
package contents
