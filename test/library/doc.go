// Package library tests the built-in template in library/ingress. Most tests render Ingresses, start a
// real HAProxy with the output, and send requests through it. They need no cluster.
package library
