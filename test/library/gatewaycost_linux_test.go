package library

import (
	"fmt"
	"math"
	"os"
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
