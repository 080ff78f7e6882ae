package controller_test

import (
	"context"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// skipCounter counts the certificates that the checks of new outputs have skipped.
type skipCounter struct {
	*check.Checker
	skipped atomic.Int64
}

func (c *skipCounter) Check(ctx context.Context, o *checkpoint.Output, p check.Priority) (check.Validation, error) {
	verdict, err := c.Checker.Check(ctx, o, p)
	if p == check.NewOutput {
		c.skipped.Add(int64(verdict.Skipped))
	}
	return verdict, err
}

// cpuSeconds returns the CPU time of this process, and that of its finished runs of HAProxy.
func cpuSeconds() (own, haproxy float64) {
	of := func(who int) float64 {
		var usage syscall.Rusage
		_ = syscall.Getrusage(who, &usage) // it fails only for invalid arguments
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()).Seconds()
	}
	return of(syscall.RUSAGE_SELF), of(syscall.RUSAGE_CHILDREN)
}

func liveHeapMiB() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc) / (1 << 20)
}

// BenchmarkTakeover measures, with 3,000 TLS applications, the CPU time from the end of a leader until the standby has
// deployed a new application, and the cost of the standby's first minute. It uses the real `haproxy -c`. The figures
// include the fake API server and agent. Run it with -benchtime=1x.
func BenchmarkTakeover(b *testing.B) {
	s := NewLargeScenario(b)
	s.Launch()
	s.Poll(func() bool {
		return strings.HasPrefix(strings.Join(s.Condition(v1alpha1.ConditionRetained), " "), "True")
	})

	checker := &skipCounter{Checker: check.New(requires.HAProxy(b), b.TempDir())}
	s.Checker = checker
	defer s.Start("standby").End()
	time.Sleep(20 * time.Second) // the standby has loaded its inputs, and has checked nothing yet

	heap := liveHeapMiB()
	own, haproxy := cpuSeconds()
	time.Sleep(40 * time.Second)
	ownAfter, haproxyAfter := cpuSeconds()
	b.ReportMetric(ownAfter-own+haproxyAfter-haproxy, "cpu-s/standby")
	b.ReportMetric(liveHeapMiB()-heap, "MiB/standby")

	own, haproxy = cpuSeconds()
	s.Leader.End()
	s.PutYAML("Ingress", "team-7/new", `spec: {ingressClassName: holdfast, rules: [`+Rule("new.example", "/", "app-70")+`]}`)
	s.Poll(func() bool { return len(s.Pod.Loaded()) > 1 })
	ownAfter, haproxyAfter = cpuSeconds()
	b.ReportMetric(ownAfter-own, "cpu-s/takeover")
	b.ReportMetric(haproxyAfter-haproxy, "haproxy-s/takeover")
	b.ReportMetric(float64(checker.skipped.Load()), "skipped")
}
