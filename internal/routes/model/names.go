package model

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// Origin is a field of one revision of an object. Field is empty for the whole object.
type Origin struct {
	Object
	Generation int64
	Field      string
}

// At returns another field of the same revision.
func (o Origin) At(field string) Origin { return Origin{o.Object, o.Generation, field} }

// MarshalText returns the object and the field.
func (o Origin) MarshalText() ([]byte, error) {
	return []byte(strings.TrimSpace(o.String() + " " + o.Field)), nil
}

// WildcardOf returns the wildcard that matches host, such as *.example.org for a.example.org. A
// wildcard or a single label is returned unchanged.
func WildcardOf(host string) string {
	if _, domain, ok := strings.Cut(host, "."); ok {
		return "*." + domain
	}
	return host
}

// Digest returns 16 hexadecimal digits for use in names.
func Digest(lines ...string) string {
	text := make([]byte, 0, 1024) // on the stack
	for at, line := range lines {
		if at > 0 {
			text = append(text, '\n')
		}
		text = append(text, line...)
	}

	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

const (
	// shortenedPrefixBytes is how much of a long name Shorten keeps.
	shortenedPrefixBytes = 60
	// shortenedBytes is the length of a shortened name: that prefix, "__" and 31 digits of a hash.
	shortenedBytes = 93
)

// Shorten limits a name to 100 bytes, so that it is a valid HAProxy and file name and stays
// readable. A shortened name contains "__", so it cannot collide with a name built from Kubernetes
// object names.
func Shorten(name string) string {
	if len(name) <= 100 {
		return name
	}
	return fmt.Sprintf("%s__%x", name[:shortenedPrefixBytes], sha256.Sum256([]byte(name)))[:shortenedBytes]
}

// Quote quotes at most 80 bytes of a string for use in a message.
func Quote(text string) string {
	const maxBytes = 80
	if len(text) > maxBytes {
		return fmt.Sprintf("%q…", text[:maxBytes])
	}
	return strconv.Quote(text)
}
