// Package stream carries endpoints from a sender to an agent.
//
// The sender opens a WebSocket on the agent's mutual TLS port, and both sides exchange JSON messages. The sender sends
// an Update at once, and then at least every HeartbeatInterval. The agent sends a Request as often. Neither side has a
// queue: a writer that is blocked later sends the state that is newest by then.
package stream

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints"
)

const (
	// HeartbeatInterval is the longest time between two messages in each direction.
	HeartbeatInterval = 2 * time.Second
	// Timeout is the time after which a stream ends if a message cannot be sent, or none arrives.
	Timeout = 7 * time.Second
	// MaxMessageBytes limits an encoded message. It fits MaxTopics with the longest names.
	MaxMessageBytes = 8 << 20
	// MaxTopics limits the Service ports of one subscription.
	MaxTopics = 32 << 10
)

// Request is a message from the agent.
type Request struct {
	// Subscription, if set, replaces the previous one. It has no topics while the agent follows another sender.
	Subscription *Subscription    `json:"subscription,omitempty"`
	Status       endpoints.Status `json:"status"`
}

// Validate returns an error if the request exceeds a limit that decoding does not enforce.
func (r Request) Validate() error { return r.Status.Validate() }

// Subscription lists the Service ports that an agent needs.
type Subscription struct {
	// Serial increases whenever the agent changes its sender. Updates repeat it, so that late ones can be discarded.
	Serial uint64 `json:"serial"`
	// Relist changes if the agent may have newer answers than this sender. The sender then answers only after a new
	// consistent list. Comparing resourceVersions would not be enough, because a restore of etcd lowers them.
	Relist uint64 `json:"relist"`
	Topics Topics `json:"topics"`
}

// Topic is one subscribed Service port.
type Topic struct {
	Key endpoints.Key
	// Limit is the endpoints.Reference.Limit of the key's namespace.
	Limit int
	// Resend asks for the answer even if the sender has already sent it.
	Resend bool
}

// Topics is encoded as text with one line for each topic, so that decoding can stop at MaxTopics.
type Topics []Topic

// MarshalText implements encoding.TextMarshaler.
func (t Topics) MarshalText() (text []byte, _ error) {
	for _, topic := range t {
		text = fmt.Appendf(text, "%s %d %t\n", topic.Key, topic.Limit, topic.Resend)
	}
	return text, nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *Topics) UnmarshalText(text []byte) error {
	*t = nil
	for line := range bytes.Lines(text) {
		if len(*t) == MaxTopics {
			return fmt.Errorf("a subscription may name at most %d Service ports", MaxTopics)
		}

		words := bytes.SplitN(bytes.TrimSpace(line), []byte(" "), 3)
		if len(words) != 3 {
			return errors.New("a topic must have three words")
		}

		limit, err := strconv.Atoi(string(words[1]))
		if err != nil || limit < 0 {
			return errors.New("a topic has an invalid limit")
		}

		topic := Topic{Limit: limit, Resend: string(words[2]) == "true"}
		if err := topic.Key.UnmarshalText(words[0]); err != nil {
			return err
		}

		*t = append(*t, topic)
	}
	return nil
}

// Update is a message from the sender. One without answers is a heartbeat.
type Update struct {
	// Sender is the name of the sender's pod.
	Sender string `json:"sender"`
	// Serial repeats the serial of the newest subscription.
	Serial   uint64   `json:"serial,omitempty"`
	Progress Progress `json:"progress,omitempty"`
	// Answers holds the answers that are new or have changed.
	Answers map[endpoints.Key]endpoints.Answer `json:"answers,omitempty"`
}

// Validate returns an error unless every address is safe to pass to HAProxy.
func (u Update) Validate() error {
	if len(u.Sender) > endpoints.MaxSenderBytes {
		return errors.New("the sender's name is too long")
	}

	// Reject IPv6 zones, because they can contain arbitrary text.
	invalid := func(at netip.AddrPort) bool { return !at.IsValid() || at.Port() == 0 || at.Addr().Zone() != "" }
	for key, a := range u.Answers {
		if a.Len() > endpoints.MaxAddresses || slices.ContainsFunc(a.Ready, invalid) || slices.ContainsFunc(a.Terminating, invalid) {
			return fmt.Errorf("the answer for %s has too many or invalid addresses", key)
		}
	}
	return nil
}

// Progress has an entry for each namespace that a sender can read. The key "" stands for all namespaces.
type Progress map[string]Positions

// Positions says how far the two watches of a namespace have come.
type Positions struct {
	Services       Position `json:"services"`
	EndpointSlices Position `json:"endpoint_slices"`
}

// Position holds two resourceVersions of a watch. Observed can be higher than Changed, because the resourceVersion of a
// list also grows with changes to other resources. Behind compares one sender's Observed with the other's Changed, so
// that a later list alone does not put a sender ahead.
type Position struct {
	// Observed is the resourceVersion up to which the sender has seen all changes.
	Observed uint64 `json:"observed"`
	// Changed is the resourceVersion of the newest of those changes.
	Changed uint64 `json:"changed"`
}

// Of returns the positions for a namespace, and whether the sender can read it.
func (p Progress) Of(namespace string) (Positions, bool) {
	if positions, ok := p[""]; ok {
		return positions, true
	}
	positions, ok := p[namespace]
	return positions, ok
}

// Behind reports whether this sender cannot read a namespace that the other one can, or has missed a change that the
// other one has seen.
func (p Progress) Behind(other Progress) bool {
	for namespace, theirs := range other {
		own, ok := p.Of(namespace)
		if !ok || own.Services.Observed < theirs.Services.Changed || own.EndpointSlices.Observed < theirs.EndpointSlices.Changed {
			return true
		}
	}
	return false
}
