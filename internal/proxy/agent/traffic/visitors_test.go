package traffic

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// lines returns count lines for each of a number of clients. A %x in address stands for the client's number.
func lines(result, address string, clients, count int) string {
	var text strings.Builder
	for i := range clients {
		text.WriteString(strings.Repeat("<6>"+result+",s,"+strings.ReplaceAll(address, "%x", fmt.Sprint(i+1))+"/0 1 1 -\n", count))
	}
	return text.String()
}

func served(address string, clients, count int) string {
	return lines("200 --", address, clients, count)
}
func denied(address string, clients, count int) string {
	return lines("403 PR", address, clients, count)
}

// recordSeconds returns the counts of a period in which each second has the same lines.
func recordSeconds(m *Metrics, seconds int, second string) (period []Counts) {
	for range seconds {
		period = append(period, m.record(second))
		time.Sleep(time.Second)
	}
	return period
}

func TestBaseline_JudgesByVisitors(t *testing.T) {
	const abuser, others, more = "192.0.2.1", "198.51.100.%x", "203.0.113.%x"
	const handshake = "<6>error SSL_HANDSHAKE PR\n"
	usual := served(abuser, 1, 90) + served(others, 3, 1) + served(more, 7, 1)
	blocked := denied(abuser, 1, 90) + served(others, 3, 1) + served(more, 7, 1)

	for name, tc := range map[string]struct {
		before, control, trial string
		locksOut               bool
	}{
		"the abuser is blocked":     {before: usual, trial: blocked},
		"also in a second trial":    {before: usual, control: usual, trial: blocked},
		"it rotates within a /64":   {before: served("2001:db8::%x", 90, 1) + served(others, 10, 1), trial: denied("2001:db8::%x", 90, 1) + served(others, 10, 1)},
		"most visitors are blocked": {before: usual, trial: served(abuser, 1, 90) + served(others, 3, 1) + denied(more, 7, 1), locksOut: true},
		"most IPv6 networks are":    {before: served("2001:db8:%x::1", 10, 1), trial: served("2001:db8:%x::1", 3, 1) + denied("2001:db8:0:%x::1", 7, 1), locksOut: true},
		"IPv4-mapped visitors are":  {before: served("::ffff:"+others, 10, 1), trial: served(abuser, 1, 1) + denied("::ffff:"+others, 9, 1), locksOut: true},
		"100 bots are blocked":      {before: served(more, 100, 1) + served(others, 10, 1), trial: denied(more, 100, 1) + served(others, 10, 1), locksOut: true},
		"all are behind one proxy":  {before: served(abuser, 1, 100), trial: served(abuser, 1, 30) + denied(abuser, 1, 70), locksOut: true},
		"handshakes fail":           {before: usual, trial: served(others, 3, 1) + strings.Repeat(handshake, 7), locksOut: true},
		"unknown clients":           {before: served("0.0.0.0", 9, 1) + served(abuser, 1, 1), trial: denied("0.0.0.0", 9, 1) + served(abuser, 1, 1), locksOut: true},
		"a site was redirected":     {before: usual, control: served(abuser, 1, 90) + served(others, 3, 1) + denied(more, 7, 1), trial: served(abuser, 1, 90) + served(others, 3, 1) + denied(more, 7, 1)},

		"upgrade beside a scanner":   {before: served("-", 1, 100) + denied("-", 1, 20), trial: served(abuser, 1, 100) + denied(others, 20, 1)},
		"upgrade with a lockout":     {before: served("-", 1, 100), trial: served(others, 10, 1) + denied(abuser, 1, 90), locksOut: true},
		"rollback with a lockout":    {before: served(others, 10, 10), trial: served("-", 1, 30) + denied("-", 1, 70), locksOut: true},
		"rollback without a lockout": {before: usual, trial: served("-", 1, 100)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := NewMetrics(prometheus.NewRegistry())
				before := Minute(recordSeconds(m, historySeconds, tc.before))
				baseline := before.Baseline()
				if tc.control != "" {
					baseline, _ = baseline.AfterControl(before, recordSeconds(m, 5, tc.control))
				}

				seen, got := baseline.Judge(recordSeconds(m, 10, tc.trial))
				if got != tc.locksOut {
					t.Errorf("Judge() = %+v, %t, want %t", seen, got, tc.locksOut)
				}
				if want := float64(strings.Count(tc.before, "200 --")); seen.Usual.Rate != want {
					t.Errorf("the reported rate is %v, want %v requests", seen.Usual.Rate, want)
				}
			})
		})
	}
}

func TestHasAddresses_NeedsTheWholePeriod(t *testing.T) {
	upgraded := slices.Concat(steady(30, 9, 0), slices.Repeat([]Counts{{Forwarded: 9, Addressed: 9}}, 30))
	if hasAddresses(upgraded) {
		t.Error("a minute counts as having addresses, although its first half has none")
	}
}

func TestVisitors_AreBounded(t *testing.T) {
	var v visitors
	v.advance(time.Now())
	var total Counts
	for i := range maxVisitors + 5 {
		for range 2 {
			total.add(v.weigh(netip.AddrFrom4([4]byte{127, 1, byte(i >> 8), byte(i)}), Counts{Forwarded: 1}))
		}
	}

	if got, want := total.weight().Forwarded, float64(maxVisitors+2*5); math.Abs(got-want) > 0.01 || len(v.requests) != maxVisitors {
		t.Errorf("%d addresses are stored, and the weight is %v, want %d and %v", len(v.requests), got, maxVisitors, want)
	}
}
