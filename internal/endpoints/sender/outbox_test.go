package sender

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
)

func TestOutbox_NamespacesTakeTurns(t *testing.T) {
	quiet := endpoints.Key{Namespace: "quiet", Service: "z"}
	topics := stream.Topics{{Key: quiet}}
	for port := range 100 {
		topics = append(topics, stream.Topic{Key: endpoints.Key{Namespace: "busy", Service: "a", Port: fmt.Sprint(port)}})
	}
	large := func(endpoints.Key) (endpoints.Answer, bool) {
		return endpoints.Answer{Ready: make([]netip.AddrPort, batchSize)}, true
	}
	o := newOutbox(topics, &outbox{})
	if got := len(o.take(large)); got != 1 {
		t.Errorf("the first batch has %d large answers, want 1", got)
	}
	if _, sent := o.take(large)[quiet]; !sent {
		t.Error("the second batch lacks the other namespace")
	}
}
