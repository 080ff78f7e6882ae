package model

import (
	"bytes"
	"cmp"
	"strings"
)

// SiteName identifies a Site. For a host or a wildcard of Ingresses, only Host is set.
//
// The routes of the Gateway API are in sites of another kind. A table has the routes that name one hostname on one listener:
//
//	listener   route     Host      Hostname   stored form
//	*.x.org    a.x.org   a.x.org   a.x.org    a.x.org@https
//	*.x.org    *         *.x.org   *          *.x.org@https@*
type SiteName struct {
	// Host is the host or wildcard whose requests the site can get.
	Host string
	// Scheme is that of a table's listener, and Hostname that of its routes.
	Scheme, Hostname string
}

// HostSite returns the name of the site that has the routes of Ingresses for a host or a wildcard.
func HostSite(host string) SiteName { return SiteName{Host: host} }

// AnySite has the rules of Ingresses that name no host.
var AnySite = HostSite(AnyHost)

// Table returns the name of the table for the routes with a hostname. It is zero if the listener gets none of their requests.
func (l Listener) Table(hostname string) SiteName {
	switch {
	case Covers(l.Host, hostname):
		return SiteName{Host: hostname, Scheme: l.Scheme, Hostname: hostname}
	case Covers(hostname, l.Host):
		return SiteName{Host: l.Host, Scheme: l.Scheme, Hostname: hostname}
	}
	return SiteName{}
}

// IsZero reports whether the name stands for no site.
func (s SiteName) IsZero() bool { return s == SiteName{} }

// IsTable reports whether the site is for routes of the Gateway API.
func (s SiteName) IsTable() bool { return s.Scheme != "" || s.Hostname != "" }

// IsBroadTable reports whether the site is a table for a wildcard or for all hosts.
func (s SiteName) IsBroadTable() bool { return s.IsTable() && strings.HasPrefix(s.Host, "*") }

// Covers reports whether the hostname of the site's routes matches every host that name does. The wildcard of an Ingress
// stands for one label.
func (s SiteName) Covers(name string) bool {
	if s.IsTable() {
		return Covers(s.Host, name)
	}
	return s.Host == name || s.Host == AnyHost || s.Host == WildcardOf(name)
}

// SharesHostsWith reports whether the routes of another site can get requests for a host that this one covers. Only a table
// gets those of a more specific hostname.
func (s SiteName) SharesHostsWith(other SiteName) bool {
	return s.Covers(other.Host) || s.IsTable() && other.IsTable() && other.Covers(s.Host)
}

// IsMoreSpecificThan reports whether a table is for fewer hosts than another or, for the same hosts, has a narrower hostname.
func (s SiteName) IsMoreSpecificThan(other SiteName) bool {
	if s.Host != other.Host {
		return Covers(other.Host, s.Host)
	}
	return s.Hostname != other.Hostname && Covers(other.Hostname, s.Hostname)
}

// Compare orders names by their stored form.
func (s SiteName) Compare(other SiteName) int {
	common := min(len(s.Host), len(other.Host))
	if order := strings.Compare(s.Host[:common], other.Host[:common]); order != 0 {
		return order
	}

	var a, b [typicalNameBytes]byte
	return bytes.Compare(s.Append(a[:0]), other.Append(b[:0]))
}

// typicalNameBytes is the size of a buffer on the stack that holds most names.
const typicalNameBytes = 128

// String returns the stored form, which starts the keys of map rows.
func (s SiteName) String() string {
	if !s.IsTable() {
		return s.Host
	}
	return string(s.Append(make([]byte, 0, typicalNameBytes)))
}

// Append appends the stored form.
func (s SiteName) Append(text []byte) []byte {
	text = append(text, s.Host...)
	if !s.IsTable() {
		return text
	}

	text = append(append(text, '@'), s.Scheme...)
	if s.Hostname != s.Host {
		text = append(append(text, '@'), s.Hostname...)
	}
	return text
}

// ParseSiteName is the inverse of String.
func ParseSiteName(stored string) SiteName {
	host, rest, isTable := strings.Cut(stored, "@")
	if !isTable {
		return HostSite(host)
	}
	scheme, hostname, _ := strings.Cut(rest, "@")
	return SiteName{Host: host, Scheme: scheme, Hostname: cmp.Or(hostname, host)}
}

// MarshalText returns the stored form.
func (s SiteName) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText reads the stored form.
func (s *SiteName) UnmarshalText(stored []byte) error {
	*s = ParseSiteName(string(stored))
	return nil
}

// NamespaceSite identifies the routes of one namespace in one site.
type NamespaceSite struct {
	Namespace string
	Site      SiteName
}
