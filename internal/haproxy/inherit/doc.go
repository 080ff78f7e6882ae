// Package inherit decides whether an output can skip "haproxy -c", because it differs from a validated output only in
// ways that cannot make it invalid.
//
// The package is pure.
package inherit
