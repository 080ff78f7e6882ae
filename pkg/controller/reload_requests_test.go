package controller_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// The requests for one template change, excluding Lease renewals, grow with the number of pods
// but not of files. The limit includes replacing the input Secret and its two term checks, the
// canary's intent write, status write and event, and the term check for writing Ready.
func TestRequests_ReloadScalesWithPods(t *testing.T) {
	effort.SkipIfShort(t)
	const pods, maps, most = 10, 20, 10 + 8 + 4 + 6 + 2
	// Dropping the delta reads the Leases three times, and the term check for deleting its Secret twice.
	const mostReads = most + 3 + 2
	spec := func(v int) v1alpha1.HAProxyTemplateConfigSpec {
		s := Version(v)
		s.Files = nil
		s.Maps = map[string]v1alpha1.Template{}
		for i := range maps {
			s.Maps[fmt.Sprint(i, ".map")] = v1alpha1.Template{Template: fmt.Sprint("key", i, " value\n")}
		}
		return s
	}
	Install(t, func(t *testing.T, in *Installation) {
		for range pods {
			in.AddPod()
		}
		in.Set(spec(1))
		in.Start("c1")
		Pass(5 * time.Minute)
		// countRequests counts the requests of the next two minutes.
		countRequests := func() (writes, reads int, what []string) {
			in.Server.ResetRequests()
			Pass(2 * time.Minute)
			for _, r := range in.Server.Requests() {
				switch {
				case r.Client != "c1" || DescribeRequest(r) == "update leases web-leader":
				case r.Writes():
					writes++
					what = append(what, DescribeRequest(r))
				case r.Resource == "leases" && r.Verb == "get":
					reads++
				}
			}
			return writes, reads, what
		}
		periodic, idle, _ := countRequests()
		for v := 2; v <= 4; v++ {
			// A change restarts the timers of periodic work. If the next change came exactly two minutes later, it would
			// race with that work, whose requests could then be counted as the change's.
			Pass(7 * time.Second)
			in.Set(spec(v))
			if writes, reads, what := countRequests(); writes-periodic > most || reads-idle > mostReads {
				t.Errorf("change %d: %d writes and %d reads of Leases, want at most %d and %d:\n%s",
					v, writes-periodic, reads-idle, most, mostReads, strings.Join(what, "\n"))
			}
		}
	})
}
