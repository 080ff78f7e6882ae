package fencing

import (
	"fmt"
	"strings"
	"time"
)

// MaxFallbacks bounds Inputs.Fallbacks, because every intent write repeats the list.
const MaxFallbacks = 10

// Inputs references the last known good inputs: the inputs of the intended output that a
// new leader cannot read from the cluster. Their content is stored in Secrets. Every
// reference is the SHA-256 of that content, in hex. An empty reference means that the
// part is not stored.
type Inputs struct {
	// Template references the last accepted template spec.
	Template string `json:"template,omitempty"`
	// HTTPResources references the last accepted body of each HTTP resource, by the hash
	// of its URL.
	HTTPResources map[string]string `json:"httpResources,omitempty"`
	// Quarantine references the quarantine list. It is also empty if the list is empty.
	Quarantine string `json:"quarantine,omitempty"`
	// ResourceVersions has, for each watched resource, the resourceVersion up to which
	// every object is either accepted or quarantined. It is nil if the template or the
	// quarantine list could not be stored.
	ResourceVersions map[string]uint64 `json:"resourceVersions,omitzero"`
	// Override is the ID of the last refusal that an operator overrode.
	Override string `json:"override,omitempty"`
	// Fallbacks lists up to MaxFallbacks inputs of which the output uses an earlier
	// revision. MoreFallbacks counts the rest.
	Fallbacks     []Fallback `json:"fallbacks,omitempty"`
	MoreFallbacks int        `json:"moreFallbacks,omitempty"`
}

// Fallback names an input whose last known good revision is in use. It never quotes the
// input or an error message.
type Fallback struct {
	// Input is "template", "httpResource NAME" or "RESOURCE NAMESPACE/NAME".
	Input string `json:"input"`
	// Reason is the reason code for not using the newest revision.
	Reason string    `json:"reason"`
	Since  time.Time `json:"since"`
}

// DescribeFallbacks returns the message of the UsingLastKnownGood event. It is empty
// if there are no fallbacks.
func (in Inputs) DescribeFallbacks() string {
	if len(in.Fallbacks) == 0 {
		return ""
	}
	items := make([]string, len(in.Fallbacks))
	for i, f := range in.Fallbacks {
		items[i] = fmt.Sprintf("%s (%s, since %s)", f.Input, f.Reason, f.Since.UTC().Format(time.RFC3339))
	}
	if in.MoreFallbacks > 0 {
		items = append(items, fmt.Sprintf("%d more", in.MoreFallbacks))
	}
	return "Using the last known good revision of: " + strings.Join(items, "; ") + "."
}
