// Package haproxy groups the knowledge of HAProxy that several programs need: its syntax, validation with its binary,
// the changes that need none, and the redaction of its messages. Code that controls a running HAProxy belongs in proxy.
//
// The group may import stored, package endpoints and util.
package haproxy
