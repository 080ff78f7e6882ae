package library

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// cpuTime returns the time for which the main thread of the pod's only worker has run.
func (p *authPod) cpuTime() (used time.Duration) {
	text, err := os.ReadFile("/proc/" + p.Workers()[0] + "/schedstat")
	if err != nil {
		p.t.Skip(err)
	}
	if _, err := fmt.Sscan(string(text), &used); err != nil {
		p.t.Fatal(err)
	}
	return used
}

// A route for preview environments has many matches for one name, and any visitor can send a large request.
func TestGateway_MatchesOfOneNameCostLittleMoreThanOne(t *testing.T) {
	effort.SkipIfShort(t)
	p, objects := startGatewayPod(t, "limits.threads: 1", "accessLog.enabled: false")
	for _, kind := range []string{"headers", "queryParams"} {
		for _, count := range []int{1, 60} {
			var matches []string
			for n := range count {
				matches = append(matches, fmt.Sprintf("{%s: [{name: preview, value: pr-%d}]}", kind, n))
			}
			name := strings.ToLower(fmt.Sprint(kind, count))
			objects += httpRouteYAML(1, "shop/"+name, name+".x.org", "matches: ["+strings.Join(matches, ", ")+"], "+toWeb)
		}
	}
	p.deploy(objects)

	cheapest := func(host, path string, headers ...string) time.Duration {
		least := time.Duration(math.MaxInt64)
		for range 10 {
			before := p.cpuTime()
			for range 10 {
				p.request("GET", host, path, headers...)
			}
			least = min(least, p.cpuTime()-before)
		}
		return least
	}
	for kind, costOf := range map[string]func(host string) time.Duration{
		"headers":     func(host string) time.Duration { return cheapest(host, "/", "A: "+strings.Repeat("a", 20000)) },
		"queryparams": func(host string) time.Duration { return cheapest(host, "/?"+strings.Repeat("a&", 4000)) },
	} {
		one := costOf(kind + "1.x.org")
		many := costOf(kind + "60.x.org")
		if many > 2*one {
			t.Errorf("%s: ten requests take %v with 60 matches, and %v with one", kind, many, one)
		}
	}
}

// The measured host has the largest table, so its requests pass the rows of all other hosts in its map. With -v, the test
// prints the CPU time of a request.
func TestGateway_ExpressionsOfOtherHostsCostLittle(t *testing.T) {
	effort.SkipIfShort(t)
	start := func(otherHosts int, hasOneMap bool) *authPod {
		p, base := startGatewayPod(t, "limits.threads: 1")
		if hasOneMap {
			p.edit = withOneExpressionMap(p.edit)
		}

		route := httpRouteYAML(2, "shop/a", hostA, forPattern("/v[0-9]+/.*")+toWeb, forPattern("/w[0-9]+/.*")+toWeb)
		p.deploy(base + route + hostsWithExpressions(otherHosts, toWeb))
		return p
	}
	pods := []*authPod{start(0, false), start(900, false), start(0, true), start(900, true)}

	const turns, requests = 15, 100
	costs := make([][]time.Duration, len(pods))
	for turn := range turns {
		for i, p := range pods {
			before := p.cpuTime()
			for n := range requests {
				p.request("GET", hostA, fmt.Sprintf("/v%d/%d", turn, n))
			}
			costs[i] = append(costs[i], (p.cpuTime()-before)/requests)
		}
	}

	median := func(pod int) time.Duration { return slices.Sorted(slices.Values(costs[pod]))[turns/2] }
	t.Logf("eight maps: %v alone, %v beside 900 hosts; one map: %v and %v", median(0), median(1), median(2), median(3))
	if median(1)-median(0) > (median(3)-median(2))/2 {
		t.Error("the other hosts cost more than half of what they cost in one map")
	}
}
