package streamed

import (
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
	now time.Time
}

// play takes one letter for each request: "a" is a success of the server a, and "A" is a failure. A dot is ten seconds.
func (l *requestLog) play(requests string) {
	for _, letter := range requests {
		if letter == '.' {
			l.now = l.now.Add(10 * time.Second)
			l.expire(l.now)
			continue
		}
		l.now = l.now.Add(time.Millisecond)
		l.outliers.observe(traffic.Outcome{Server: strings.ToLower(string(letter)), Began: l.now, Failed: unicode.IsUpper(letter)}, l.now)
	}
}

func TestOutliers_Detection(t *testing.T) {
	const aFails, bFails = "AbcAbcAbcAbcA", "BacBacBacBacB"
	tests := []struct{ name, requests, want string }{
		{"four failures", "AbcAbcAbcAbc", ""},
		{"five failures", aFails, "a"},
		{"a success in between", "AbcAbcAbcabcAbcAbc", ""},
		{"four successes of others", "AbAbAbAbA", ""},
		{"all pods fail, and then recover", "abcdefg" + strings.Repeat("ABCDEFG", 9) + "abcdefg", ""},
		{"two of three pods fail", strings.Repeat("ABc", 20), ""},
		{"the only other pod fails", aFails + "BBBBB", ""},
		{"another pod fails now and then", aFails + strings.Repeat("BBBBb", 9), "a"},
		{"another pod fails soon afterwards", aFails + "......" + bFails + aFails, ""},
		{"another pod fails much later", aFails + "......." + bFails, "b"},
		{"during a suspension", aFails + "BBBBB....." + bFails, ""},
		{"after a suspension", aFails + "BBBBB......" + bFails, "b"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			l := requestLog{}
			l.play(tc.requests)
			got := ""
			if l.outliers.isAvoided {
				got = l.outliers.latest
			}
			if got != tc.want {
				t.Errorf("avoided %q, want %q", got, tc.want)
			}
		})
	}
}

func TestOutliers_TellHangsFromLongPolls(t *testing.T) {
	for meanwhile, want := range map[string]int{"bcbcbc": 1, "abcbcbc": 0} {
		l := requestLog{}
		abandoned := traffic.Outcome{Server: "a", Began: l.now, Failed: true}
		l.play(meanwhile)
		for range outlierFailures {
			l.outliers.observe(abandoned, l.now)
		}
		if l.len() != want {
			t.Errorf("with the successes %s, %d servers are avoided, want %d", meanwhile, l.len(), want)
		}
	}
}

func TestOutliers_AvoidanceDoublesUntilSuccess(t *testing.T) {
	const failing = "AbcAbcAbcAbcA"
	l := requestLog{}
	var got []float64
	for _, requests := range append(slices.Repeat([]string{failing}, 7), "a"+failing) {
		l.play(requests)
		got = append(got, l.outliers.until.Sub(l.now).Seconds())
		l.play(failing + "a") // Sessions still reach an avoided server.
		l.now = l.outliers.until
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
	a := avoidance{outliers: outliers{latest: endpoints.ServerName(ready[0]), isAvoided: true}}
	a.count(ready, map[string]int{endpoints.ServerName(ready[1]): maxFailures}, time.Time{})
	for pods, want := range map[int][]netip.AddrPort{1: ready[:1], 2: ready[:1], 3: {ready[0], ready[2]}, 4: ready[2:]} {
		if got := a.apply(endpoints.Answer{Ready: ready[:pods]}).Ready; !slices.Equal(want, got) {
			t.Errorf("of %d pods, %v get new sessions, want %v", pods, got, want)
		}
	}
}
