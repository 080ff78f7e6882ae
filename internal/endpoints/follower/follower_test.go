package follower

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
)

func TestFollower_IgnoresLateUpdateAfterSwitchingBack(t *testing.T) {
	key := endpoints.Key{Namespace: "web", Service: "shop", Port: "http"}
	readable := stream.Progress{"web": {}}
	f := New(Config{})
	f.Subscribe([]endpoints.Reference{{Key: key}})
	connect := func(name string) *sender {
		s := &sender{name: name, progress: readable, outdated: wakeup.New()}
		if err := f.add(t.Context(), s); err != nil {
			t.Fatal(err)
		}
		return s
	}
	// answer returns an update for the sender's current subscription.
	answer := func(s *sender, address string) stream.Update {
		return stream.Update{
			Serial: f.subscriptionFor(s).Serial, Progress: readable,
			Answers: map[endpoints.Key]endpoints.Answer{key: {State: endpoints.Known, Ready: []netip.AddrPort{netip.MustParseAddrPort(address)}}},
		}
	}
	check := func(wantSender *sender, want stream.Update) {
		t.Helper()
		if got := f.Status().Sender; got != wantSender.name {
			t.Fatalf("following %q, want %q", got, wantSender.name)
		}
		if diff := cmp.Diff(want.Answers[key], f.Answer(key), cmpopts.EquateComparable(netip.AddrPort{})); diff != "" {
			t.Fatalf("answer (-want +got):\n%s", diff)
		}
	}
	a := connect("a")
	b := connect("b")
	late := answer(a, "10.0.0.1:80")

	// Sender a reports that it can read nothing, so b replaces it.
	f.receive(t.Context(), a, stream.Update{})
	newer := answer(b, "10.0.0.2:80")
	f.receive(t.Context(), b, newer)
	check(b, newer)

	// Sender b disconnects, and then the answer to the first subscription arrives.
	f.remove(t.Context(), b)
	f.receive(t.Context(), a, late)
	check(a, newer)

	newest := answer(a, "10.0.0.3:80")
	f.receive(t.Context(), a, newest)
	check(a, newest)
}
