package plan

import "bytes"

// ServiceMarker starts the comment with which a backend names a Service port. See package endpoints.
const ServiceMarker = "holdfast:service"

// MutualTLSMarker replaces ServiceMarker if the servers present a client certificate.
//
// The programs of release 0.2.0 refuse a whole output if a ServiceMarker has the keyword crt. They take this marker for an
// ordinary comment, so their agents give only that backend no servers, and never connect without the certificate.
const MutualTLSMarker = "holdfast:mtls-service"

// IsServiceComment reports whether a line of a configuration is a comment with one of those markers.
func IsServiceComment(line []byte) bool {
	comment, isComment := bytes.CutPrefix(line, []byte("    # "))
	return isComment && (bytes.HasPrefix(comment, []byte(ServiceMarker)) || bytes.HasPrefix(comment, []byte(MutualTLSMarker)))
}
