package endpoints

import (
	"errors"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/unreachable"
)

const (
	// MaxListedNamespaces limits each list in a Status. The first names in alphabetical order are listed.
	MaxListedNamespaces = 10
	// MaxSenderBytes limits the name of a sender. It is the Kubernetes limit for the name of a pod.
	MaxSenderBytes = 253
)

// Status says how current the endpoints of a proxy pod are. It has durations instead of times, so that clocks need not
// agree. In JSON they are nanoseconds.
type Status struct {
	// Sender is the controller pod that the agent follows, or empty.
	Sender string `json:"sender,omitempty"`
	// Subscribed counts the Service ports that the pod's outputs name, and Empty those of them without a server.
	Subscribed int `json:"subscribed"`
	Empty      int `json:"empty"`
	// UnconfirmedFor is the time since a sender last confirmed the endpoints. It is zero if Subscribed is.
	UnconfirmedFor time.Duration `json:"unconfirmed_for"`
	// UnappliedFor is the age of the oldest change that HAProxy does not have yet.
	UnappliedFor time.Duration `json:"unapplied_for"`
	// UnknownNamespaces cannot be read by the sender. Their backends keep their servers.
	UnknownNamespaces []string `json:"unknown_namespaces,omitempty"`
	// LimitedNamespaces have endpoints that get no requests because of a limit.
	LimitedNamespaces []string `json:"limited_namespaces,omitempty"`
	// Unreachable has the backends with endpoints, and the authentication servers, that no request can reach.
	Unreachable unreachable.List `json:"unreachable,omitzero"`
	// Failing has the others whose recent requests have all failed. A visitor can cause that.
	Failing unreachable.List `json:"failing,omitzero"`
}

// Validate returns an error if the status exceeds its limits, or lists an invalid namespace.
func (s *Status) Validate() error {
	if len(s.Sender) > MaxSenderBytes {
		return errors.New("the sender's name is too long")
	}
	for _, list := range [][]string{s.UnknownNamespaces, s.LimitedNamespaces} {
		if len(list) > MaxListedNamespaces || slices.ContainsFunc(list, func(name string) bool { return !isLabel(name) }) {
			return errors.New("the status lists too many or invalid namespaces")
		}
	}
	return errors.Join(s.Unreachable.Validate(), s.Failing.Validate())
}
