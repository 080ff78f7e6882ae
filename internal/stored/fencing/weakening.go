package fencing

import (
	"encoding/json"
	"slices"
	"time"
)

const (
	// MaxWeakenings and maxWeakeningBytes limit the list, because it is rewritten with every intent.
	MaxWeakenings     = 50
	maxWeakeningBytes = 16 << 10
	// weakeningsKeptFor is how long an entry is kept, so that the aggregated API server can copy it to the change log.
	weakeningsKeptFor = 24 * time.Hour
)

// Weakening reports the Ingresses and routes of one namespace whose access an output has weakened,
// or that their access is unknown; see NotCompared.
type Weakening struct {
	// Number is one higher than that of the previous entry, so a reader can tell that entries were dropped.
	Number    uint64    `json:"number"`
	Time      time.Time `json:"time"`
	Checksum  string    `json:"checksum"`
	Namespace string    `json:"namespace,omitempty"`
	// Objects has at most MaxChangeNames elements. Truncated means that there were more.
	Objects   []WeakenedObject `json:"ingresses,omitempty"`
	Truncated bool             `json:"truncated,omitempty"`
	// Causes are the changed inputs that may have weakened Objects, apart from Objects themselves. It has at most
	// MaxChangeNames elements, and OmittedCauses counts the others.
	Causes        []ChangeCause `json:"causes,omitempty"`
	OmittedCauses int           `json:"omittedCauses,omitempty"`
}

// NamespaceNotCompared returns the entry for a namespace that could not be compared with the previous output.
func NamespaceNotCompared(namespace string) Weakening { return Weakening{Namespace: namespace} }

// OutputNotCompared returns the entry for an output whose comparison is incomplete. It names no namespace.
func OutputNotCompared() Weakening { return Weakening{} }

// NotCompared reports whether the entry is from NamespaceNotCompared or OutputNotCompared.
// The stored format has no field for that: only these entries lack Objects.
func (w Weakening) NotCompared() bool { return len(w.Objects) == 0 }

// WeakenedObject says how the access of one object has changed.
// It names levels and kinds of protection, but never their settings, a host or a path.
type WeakenedObject struct {
	Name   string `json:"name"`
	Before string `json:"before"`
	After  string `json:"after"`
	Reason string `json:"reason"`
	// FieldManager is empty if the client is unknown.
	FieldManager string `json:"fieldManager,omitempty"`
}

// Weakenings is a buffer for the change log like History, but oldest first. Other changes do not displace its entries.
type Weakenings []Weakening

// UnmarshalJSON implements json.Unmarshaler. A malformed list decodes as empty, so that the intent remains usable.
func (w *Weakenings) UnmarshalJSON(raw []byte) error {
	var entries []Weakening
	if json.Unmarshal(raw, &entries) != nil {
		entries = nil
	}
	*w = entries
	return nil
}

// withOutput returns the list after recording o. It does not modify w. The newest entry always stays.
func (w Weakenings) withOutput(o IntentUpdate) Weakenings {
	w = slices.Clone(w)
	for _, next := range o.Weakenings {
		next.Time = o.Time.UTC().Truncate(time.Second)
		next.Checksum = o.Checksum
		next.Number = 1
		if len(w) > 0 {
			next.Number += w[len(w)-1].Number
		}

		w = append(w, next)
		if len(w) > MaxWeakenings {
			w = w.dropOne()
		}
	}

	for len(w) > 1 && o.Time.Sub(w[0].Time) > weakeningsKeptFor {
		w = w[1:]
	}

	for len(w) > 1 && len(o.Weakenings) > 0 && w.size() > maxWeakeningBytes {
		w = w.dropOne()
	}
	return w
}

func (w Weakenings) size() int {
	raw, _ := json.Marshal(w) // see Intent.Encode
	return len(raw)
}

// dropOne removes the oldest entry of the namespace that has the most entries, so that a busy tenant displaces its own first.
func (w Weakenings) dropOne() Weakenings {
	counts := map[string]int{}
	most := 0
	for _, e := range w {
		counts[e.Namespace]++
		most = max(most, counts[e.Namespace])
	}
	at := slices.IndexFunc(w, func(e Weakening) bool { return counts[e.Namespace] == most })
	return slices.Delete(w, at, at+1)
}
