// Package policy defines how the requests of one object are authenticated. The controller writes a Policy into a map
// row, and HAProxy passes that row to holdfast-auth with each request. The package is pure.
package policy

import (
	"encoding/json"
	"errors"
	"strings"
)

// Policy has at least one method of authentication. It contains no credentials.
type Policy struct {
	// Namespace is the namespace against whose limits the requests count. It is empty in the fleet's default policy,
	// where each request counts against the namespace of its route.
	Namespace string    `json:"namespace"`
	Basic     *Basic    `json:"basic,omitempty"`
	External  *External `json:"external,omitempty"`
	// Any lets a request pass if one method accepts it. By default, all must.
	Any bool `json:"any,omitempty"`
}

// Basic compares the request's user and password with a password file.
type Basic struct {
	// File is relative to the directory of HAProxy's configuration.
	File  string `json:"file"`
	Realm string `json:"realm,omitempty"`
}

// External sends the request's headers to an authentication server.
type External struct {
	// Targets has the server for each host of the object. The entry AllHosts applies to hosts without an entry.
	Targets map[string]Target `json:"targets"`
	// Host is the value of the Host header. It never decides where a connection goes.
	Host   Template `json:"host"`
	Path   Template `json:"path"`
	Query  Template `json:"query,omitempty"`
	Method string   `json:"method,omitempty"`
	// RequestHeaders are set in the request to the server. An empty value removes the header.
	RequestHeaders map[string]Template `json:"requestHeaders,omitempty"`
	// IdentityHeaders are copied from the server's response into the request to the application.
	IdentityHeaders []string `json:"identityHeaders,omitempty"`
	// IdentitySources has the entries of IdentityHeaders that are not plain copies of a header with the same name.
	IdentitySources map[string]HeaderSource `json:"identitySources,omitempty"`
	// SignIn is the URL to which clients are redirected if the server responds with 401.
	SignIn Template `json:"signIn,omitempty"`
}

// HeaderSource is a header of the authentication server's response, and a text such as "Bearer " that precedes its value.
type HeaderSource struct {
	Name   string `json:"name"`
	Prefix string `json:"prefix,omitempty"`
}

// MaxResponseBytes bounds the headers of an authentication server's response.
const MaxResponseBytes = 64 << 10

// AllHosts is a key of External.Targets.
const AllHosts = ""

// Target is an authentication server. Either Backend or Address is set.
type Target struct {
	// Backend names a backend of HAProxy's configuration, whose servers are the pods of a Service.
	Backend string `json:"backend,omitempty"`
	// Address is a host and port that the operator allows.
	Address string `json:"address,omitempty"`
	TLS     bool   `json:"tls,omitempty"`
}

// Encode returns the policy as one line.
func (p *Policy) Encode() string {
	var line strings.Builder
	encoder := json.NewEncoder(&line)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(p) // Strings and booleans cannot fail.
	return strings.TrimSpace(line.String())
}

// Decode is the inverse of Encode. It rejects unknown fields, because a newer controller may use them to restrict access.
func Decode(line string) (*Policy, error) {
	decoder := json.NewDecoder(strings.NewReader(line))
	decoder.DisallowUnknownFields()
	p := &Policy{}
	if err := decoder.Decode(p); err != nil {
		return nil, err
	}
	if p.Basic == nil && p.External == nil {
		return nil, errors.New("the policy has no method of authentication")
	}
	return p, nil
}
