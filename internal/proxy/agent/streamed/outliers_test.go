package streamed

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/traffic"
)

// requestLog feeds outcomes to an avoidance, one millisecond apart.
type requestLog struct {
	avoidance
	ready int
	now   time.Time
}

// play takes one letter for each request: "a" is a success of the server a, and "A" is a failure.
func (l *requestLog) play(requests string) {
	for _, letter := range requests {
		l.now = l.now.Add(time.Millisecond)
		l.outliers.observe(traffic.Outcome{Server: strings.ToLower(string(letter)), Began: l.now, Failed: unicode.IsUpper(letter)}, l.ready, l.now)
	}
}

func TestOutliers_Detection(t *testing.T) {
	tests := []struct {
		name, requests string
		ready          int
		want           []string
	}{
		{"four failures", "AbcAbcAbcAbc", 3, nil},
		{"five failures", "AbcAbcAbcAbcA", 3, []string{"a"}},
		{"a success in between", "AbcAbcAbcabcAbcAbc", 3, nil},
		{"four successes of others", "AbAbAbAbA", 2, nil},
		{"all pods fail, and then recover", "abcdefg" + strings.Repeat("ABCDEFG", 9) + "abcdefg", 7, nil},
		{"two of three pods fail", strings.Repeat("ABc", 9), 3, []string{"a"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			l := requestLog{ready: tc.ready}
			l.play(tc.requests)
			if diff := cmp.Diff(tc.want, slices.Sorted(maps.Keys(l.outliers.until))); diff != "" {
				t.Errorf("outliers (-want +got):\n%s", diff)
			}
		})
	}
}

func TestOutliers_TellHangsFromLongPolls(t *testing.T) {
	for meanwhile, want := range map[string]int{"bcbcbc": 1, "abcbcbc": 0} {
		l := requestLog{ready: 3}
		abandoned := traffic.Outcome{Server: "a", Began: l.now, Failed: true}
		l.play(meanwhile)
		for range outlierFailures {
			l.outliers.observe(abandoned, l.ready, l.now)
		}
		if l.len() != want {
			t.Errorf("with the successes %s, %d servers are avoided, want %d", meanwhile, l.len(), want)
		}
	}
}

func TestOutliers_AvoidanceDoublesUntilSuccess(t *testing.T) {
	const failing = "AbcAbcAbcAbcA"
	l := requestLog{ready: 3}
	var got []float64
	for _, requests := range append(slices.Repeat([]string{failing}, 7), "a"+failing) {
		l.play(requests)
		got = append(got, l.outliers.until["a"].Sub(l.now).Seconds())
		l.play(failing + "a") // Sessions still reach an avoided server.
		l.now = l.outliers.until["a"]
		l.expire(l.now)
	}
	if diff := cmp.Diff([]float64{10, 20, 40, 80, 160, 300, 300, 10}, got); diff != "" {
		t.Errorf("seconds (-want +got):\n%s", diff)
	}
	l.play(failing)
	l.outliers.retain(nil)
	if l.len()+len(l.outliers.streaks) > 0 {
		t.Errorf("removed servers are remembered: %+v", l.outliers)
	}
}

func TestAvoidance_OutliersYieldToUnreachableServers(t *testing.T) {
	var ready []netip.AddrPort
	for port := range uint16(4) {
		ready = append(ready, netip.AddrPortFrom(netip.IPv6Loopback(), port))
	}
	a := avoidance{outliers: outliers{until: map[string]time.Time{endpoints.ServerName(ready[0]): {}}}}
	a.count(ready, map[string]int{endpoints.ServerName(ready[1]): maxFailures}, time.Time{})
	for pods, want := range map[int][]netip.AddrPort{1: ready[:1], 2: ready[:1], 3: {ready[0], ready[2]}, 4: ready[2:]} {
		if got := a.apply(endpoints.Answer{Ready: ready[:pods]}).Ready; !slices.Equal(want, got) {
			t.Errorf("of %d pods, %v get new sessions, want %v", pods, got, want)
		}
	}
}
