package fencing

import (
	"slices"
	"strings"
)

const (
	// maxTrailBytes bounds an AccessTrail. It is enough for 300 outputs that change no access.
	maxTrailBytes = 5 << 10
	// maxNamespaceBytes bounds the names of one namespace in one step, so that a tenant's bulk edit displaces few steps.
	maxNamespaceBytes = 150
)

// AccessTrail says whose access differs between the intended output and recent ones. It has steps that end with ";", oldest
// first. A step is the checksum of an output, followed by the Ingresses whose access the next output changed. These are
// written as "NAMESPACE/NAME", or as "NAMESPACE/" for all of a namespace.
type AccessTrail string

// withOutput returns the trail after o has replaced the output with the checksum previous.
func (t AccessTrail) withOutput(o Output, previous string) AccessTrail {
	if o.Checksum == previous {
		return t
	}
	// The leader has compared o with another output if the response to its last write was lost.
	if o.AccessChanged == nil || o.Previous != previous {
		return ""
	}
	var names []string
	for namespace, ingresses := range o.AccessChanged {
		own := namespace + "/" + strings.Join(ingresses, " "+namespace+"/")
		if len(own) > maxNamespaceBytes {
			own = namespace + "/"
		}
		names = append(names, " "+own)
	}
	slices.Sort(names)
	text := string(t) + previous + strings.Join(names, "") + ";"
	for len(text) > maxTrailBytes {
		_, text, _ = strings.Cut(text, ";")
	}
	return AccessTrail(text)
}

// AccessChangedSince returns the Ingresses whose access may differ between an output and the intended one, in the notation
// of AccessTrail. known is false if any may differ.
func (i Intent) AccessChangedSince(checksum string) (names []string, known bool) {
	if checksum == i.Checksum {
		return nil, true
	}
	for _, step := range slices.Backward(strings.Split(string(i.AccessTrail), ";")) {
		from, changed, _ := strings.Cut(step, " ")
		names = append(names, strings.Fields(changed)...)
		if from == checksum {
			return names, checksum != ""
		}
	}
	return nil, false
}
