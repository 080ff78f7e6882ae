package fencing

import (
	"slices"
	"strings"
)

const (
	// maxTrailBytes bounds an AccessTrail. It is enough for 300 outputs that change no access.
	maxTrailBytes = 5 << 10
	// maxNamespaceBytes bounds the names of one namespace in the whole trail, so that a tenant displaces few steps.
	maxNamespaceBytes = 150
)

// AccessTrail says whose access differs between the intended output and recent ones. It has steps that end with ";", oldest
// first. A step is the checksum of an output, followed by the objects whose access the next output changed. These are
// written as "NAMESPACE/NAME", or as "NAMESPACE/" for all of a namespace. For example, "c1 shop/web;c2;" means that the
// access of shop/web has changed since output c1, and that none has changed since c2.
type AccessTrail string

// withOutput returns the trail after o has replaced the output with the checksum previous. If the
// difference between the two is unknown, the trail is emptied, so that readers assume that any access has changed.
func (t AccessTrail) withOutput(o IntentUpdate, previous string) AccessTrail {
	if o.Checksum == previous {
		return t
	}

	// The leader has compared o with another output if the response to its last write was lost.
	if o.AccessChanged == nil || o.Previous != previous {
		return ""
	}

	var names []string
	for namespace, ingresses := range o.AccessChanged {
		for _, name := range ingresses {
			names = append(names, " "+namespace+"/"+name)
		}
	}

	slices.Sort(names)
	text := compactSteps(string(t)+previous+strings.Join(names, "")) + ";"
	for len(text) > maxTrailBytes {
		_, text, _ = strings.Cut(text, ";")
	}
	return AccessTrail(text)
}

// compactSteps keeps only the newest mention of each name, because a reader of one step also reads all later ones. The
// names of a namespace beyond maxNamespaceBytes become one "NAMESPACE/".
//
// For example, "c1 shop/web shop/api;c2 shop/web" becomes "c1 shop/api;c2 shop/web".
func compactSteps(text string) string {
	steps := strings.Split(text, ";")
	listed := map[string]bool{}
	bytesByNamespace := map[string]int{}
	for i, step := range slices.Backward(steps) {
		checksum, names, _ := strings.Cut(step, " ")
		kept := []string{checksum}
		for name := range strings.FieldsSeq(names) {
			namespace := name[:strings.IndexByte(name, '/')+1]
			if listed[name] || listed[namespace] {
				continue
			}

			bytesByNamespace[namespace] += len(name) + 1
			if bytesByNamespace[namespace] > maxNamespaceBytes {
				kept = slices.DeleteFunc(kept, func(other string) bool { return strings.HasPrefix(other, namespace) })
				name = namespace
			}

			listed[name] = true
			kept = append(kept, name)
		}

		steps[i] = strings.Join(kept, " ")
	}
	return strings.Join(steps, ";")
}

// AccessChangedSince returns the objects whose access may differ between an output and the intended one, in the notation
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
