package controller_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// BenchmarkQueue measures, with 3,000 TLS applications, the bytes of stored inputs that one new Ingress writes, and the
// time from a new leader's election until it has recorded its first output. It runs in real time, but with a fake
// API server and agent, and without `haproxy -c`. Run it with -benchtime=1x.
func BenchmarkQueue(b *testing.B) {
	s := NewLargeScenario(b)
	var written atomic.Int64
	s.Server.Observe(func(c fakeapi.Change) {
		if c.Type != "DELETED" && strings.HasPrefix(c.Name, "holdfast-inputs-") {
			written.Add(int64(len(c.JSON)))
		}
	})
	s.Launch()
	s.Poll(func() bool {
		return strings.HasPrefix(strings.Join(s.Condition(v1alpha1.ConditionRetained), " "), "True")
	})
	s.ExpectHeld()
	b.ReportMetric(float64(written.Swap(0)), "B/installation")

	s.PutYAML("Ingress", "team-7/new", `spec: {ingressClassName: holdfast, rules: [`+Rule("new.example", "/", "app-70")+`]}`)
	s.Poll(func() bool { return len(s.Pod.Loaded()) > 1 })
	s.Leader.End()
	b.ReportMetric(float64(written.Swap(0)), "B/ingress")

	before := s.Intent().Epoch
	s.Launch()
	defer s.Leader.End()
	s.Poll(func() bool { return s.Intent().Epoch > before })
	elected := time.Now()
	s.Poll(func() bool { return s.Intent().Recorded.Epoch > before })
	b.ReportMetric(time.Since(elected).Seconds(), "s/takeover")
	b.ReportMetric(float64(written.Load()), "B/takeover")
}
