// Package store keeps the change log in the Secrets of one namespace.
//
// Each fleet has three chains of signed records (see package record). The namespace holds these Secrets:
//
//	records-FLEET-CHAIN-FIRST  a segment: consecutive records of one chain, from the sequence number FIRST (segment.go)
//	content-GROUP-N            a chunk of the configurations and files that records refer to (content.go)
//	signing-key                one part of the signing key, and the public keys (key.go)
//
// A chain is a series of segments. A record is appended by updating the newest segment with a
// precondition or, once that segment is closed, by creating the Secret whose name has the next
// sequence number. Two writers therefore cannot fork a chain. Content is written before its record,
// and a Pruned record before any deletion, so the process can be killed at any point.
//
// See docs/design/change-log.md.
package store
