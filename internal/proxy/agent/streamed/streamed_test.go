package streamed

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

func backendIn(namespace, name string) *backend {
	return &backend{name: name, reference: endpoints.Reference{Key: endpoints.Key{Namespace: namespace}}}
}

func TestQueue_NamespacesTakeTurns(t *testing.T) {
	q := newQueue()
	first := backendIn("a", "a1")
	for _, b := range []*backend{first, backendIn("a", "a2"), first, backendIn("a", "a3"), backendIn("b", "b1")} {
		q.push(b)
	}
	var got []string
	for b := q.pop(); b != nil; b = q.pop() {
		got = append(got, b.name)
	}
	if diff := cmp.Diff([]string{"a1", "b1", "a2", "a3"}, got); diff != "" {
		t.Errorf("order (-want +got):\n%s", diff)
	}
}

func TestLimitDraining_ClosesOldestOfLargestNamespace(t *testing.T) {
	since := func(second int64) *drainingServer { return &drainingServer{since: time.Unix(second, 0)} }
	large := &backend{draining: map[string]*drainingServer{"old": since(2), "newer": since(3), "newest": since(4)}}
	small := &backend{draining: map[string]*drainingServer{"oldest": since(1)}}
	small.reference.Namespace = "other"
	w := &worker{config: &Config{MaxDraining: 3}, active: map[*backend]bool{large: true, small: true}}
	w.limitDraining()
	for _, b := range []*backend{large, small} {
		for name, s := range b.draining {
			if s.excess != (name == "old") {
				t.Errorf("server %s: excess is %t", name, s.excess)
			}
		}
	}
}

func TestAvoidance_KeepsTheLastServer(t *testing.T) {
	one := netip.MustParseAddrPort("192.0.2.1:80")
	two := netip.MustParseAddrPort("192.0.2.2:80")
	both := []netip.AddrPort{one, two}
	var a avoidance
	var now time.Time
	count := func(first, second int) {
		a.count(both, map[string]int{endpoints.ServerName(one): first, endpoints.ServerName(two): second}, now)
	}
	check := func(when string, ready []netip.AddrPort, want ...netip.AddrPort) {
		t.Helper()
		if got := a.apply(endpoints.Answer{Ready: ready}); !slices.Equal(want, got.Ready) || got.Len() != len(ready) {
			t.Errorf("%s: got %v, want new sessions for %v", when, got, want)
		}
	}
	count(2, 0)
	check("after two failures", both, one, two)
	count(3, 0)
	check("after three failures", both, two)
	check("without the other pod", both[:1], one)
	a.expire(now.Add(avoidTime))
	count(4, 0)
	check("after the avoidance", both, one, two)
	count(6, 0)
	count(6, 3)
	check("when both fail", both, one, two)
}

func TestAvoidance_KeepsHalfOfTheServers(t *testing.T) {
	var ready []netip.AddrPort
	failures := map[string]int{}
	for port := range 10 {
		at := netip.AddrPortFrom(netip.IPv6Loopback(), uint16(port))
		ready = append(ready, at)
		failures[endpoints.ServerName(at)] = port * maxFailures
	}
	var a avoidance
	a.count(ready, failures, time.Time{})
	if got := a.apply(endpoints.Answer{Ready: ready}).Ready; len(got) != 5 {
		t.Errorf("with nine of ten servers failing, %v get new sessions, want five", got)
	}
}

func TestDerives_AcceptsNoneReadyServer(t *testing.T) {
	o, err := ParseOutput([]byte("backend b\n    # holdfast:service web/shop:80 limit=0\n"))
	if err != nil {
		t.Fatal(err)
	}
	answer := endpoints.Answer{Ready: []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:80")}, NoneReady: true}
	filled := o.fill(func(string) endpoints.Answer { return answer }, map[string]serverLines{})
	if !o.Derives(filled) || !parseFilled(filled)["b"].Equal(answer) {
		t.Errorf("a restarted agent misreads:\n%s", filled)
	}
}

func FuzzDerives(f *testing.F) {
	const config = "backend b\n    # holdfast:service web/shop:80 limit=0 proto h2\n"
	f.Add(config + "    server srv-192-0-2-1-80 192.0.2.1:80 weight 0 proto h2\n")
	f.Add(config + "    server srv-192-0-2-1-80 192.0.2.1:80 weight 1 proto h2\n    http-request allow\n")
	o, err := ParseOutput([]byte(config))
	if err != nil {
		f.Fatal(err)
	}
	allowed := regexp.MustCompile(`^` + config + `(    server srv-([-0-9a-f]+|none-ready) [\[\]0-9a-f.:]+ weight [01] proto h2(` + IdleKeywords + `)?\n)*$`)
	f.Fuzz(func(t *testing.T, filled string) {
		if o.Derives([]byte(filled)) && !allowed.MatchString(filled) {
			t.Errorf("accepted %q", filled)
		}
	})
}

func TestWorker_TickVisitsOnlyBackendsWithWork(t *testing.T) {
	w := newWorker(&Config{}, haproxy.WorkerInfo{})
	now := time.Now()
	for i := range 3000 {
		b := backendIn("a", fmt.Sprint(i))
		switch i {
		case 0:
			b.rejections = 1
		case 1:
			b.draining = map[string]*drainingServer{"old": {nextAttempt: now.Add(time.Hour)}}
		case 2:
			b.avoidance.until = map[netip.AddrPort]time.Time{{}: now.Add(avoidTime)}
		case 3:
			b.want.Omitted = 1
		}
		w.markChanged(b)
	}

	w.queueDue(now)
	if limited := w.limitedNamespaces(); len(w.active) != 4 || !slices.Equal(limited, []string{"a"}) {
		t.Errorf("the next tick visits %d backends, and %q are limited, want 4 and a", len(w.active), limited)
	}

	w.queueDue(now.Add(avoidTime))
	if len(w.active) != 3 {
		t.Errorf("after the avoidance, the next tick visits %d backends, want 3", len(w.active))
	}
}
