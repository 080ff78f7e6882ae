package controller_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
)

// BenchmarkIdleLeader measures, with 3,000 TLS applications, the live heap and the idle minute of a leader that has taken
// over and deployed four changes. The figures include the fake API server and agent. Run it with -benchtime=1x.
func BenchmarkIdleLeader(b *testing.B) {
	s := NewLargeScenario(b)
	s.Launch()
	s.Poll(func() bool {
		return strings.HasPrefix(strings.Join(s.Condition(v1alpha1.ConditionRetained), " "), "True")
	})
	s.Leader.End()

	s.Launch()
	defer s.Leader.End()
	for i := range 4 {
		loaded := len(s.Pod.Loaded())
		s.PutYAML("Ingress", "team-7/new", `spec: {ingressClassName: holdfast, rules: [`+Rule(fmt.Sprint("new.example", i), "/", "app-70")+`]}`)
		s.Poll(func() bool { return len(s.Pod.Loaded()) > loaded })
	}

	time.Sleep(25 * time.Second) // for the checkpoint and its rehearsal
	b.ReportMetric(liveHeapMiB(), "MiB")

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	began, _ := cpuSeconds()
	time.Sleep(time.Minute)
	ended, _ := cpuSeconds()
	runtime.ReadMemStats(&after)
	b.ReportMetric(ended-began, "cpu-s/min")
	b.ReportMetric(float64(after.TotalAlloc-before.TotalAlloc)/(1<<20), "MiB/min")
}
