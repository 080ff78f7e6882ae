package controller

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

// BenchmarkQueue measures, with 3,000 TLS applications, the bytes of stored inputs that one new Ingress writes, and the
// time from a new leader's election until it has recorded its first output. It runs in real time, but with a fake
// API server and agent, and without `haproxy -c`. Run it with -benchtime=1x.
func BenchmarkQueue(b *testing.B) {
	s := newLargeScenario(b)
	var written atomic.Int64
	s.server.Observe(func(c fakeapi.Change) {
		if c.Type != "DELETED" && strings.HasPrefix(c.Name, "holdfast-inputs-") {
			written.Add(int64(len(c.JSON)))
		}
	})
	s.launch()
	s.poll(func() bool {
		return strings.HasPrefix(strings.Join(s.condition(v1alpha1.ConditionRetained), " "), "True")
	})
	s.expectHeld()
	b.ReportMetric(float64(written.Swap(0)), "B/installation")

	s.putYAML("Ingress", "team-7/new", `spec: {ingressClassName: holdfast, rules: [`+rule("new.example", "/", "app-70")+`]}`)
	s.poll(func() bool { return len(s.pod.loaded()) > 1 })
	s.leader.end()
	b.ReportMetric(float64(written.Swap(0)), "B/ingress")

	before := s.intent().Epoch
	s.launch()
	defer s.leader.end()
	s.poll(func() bool { return s.intent().Epoch > before })
	elected := time.Now()
	s.poll(func() bool { return s.intent().Recorded.Epoch > before })
	b.ReportMetric(time.Since(elected).Seconds(), "s/takeover")
	b.ReportMetric(float64(written.Load()), "B/takeover")
}

// newLargeScenario creates 3,000 TLS applications. It starts no controller.
func newLargeScenario(b *testing.B) *scenario {
	in := &installation{t: b, server: fakeapi.New(fakeapi.Options{}), fleet: newProxyPods(), checker: acceptingChecker{}, objects: newWatchedObjects()}
	in.core = kubernetes.NewForConfigOrDie(in.server.Config(fakeapi.Admin))
	in.haptic = versioned.NewForConfigOrDie(in.server.Config(fakeapi.Admin))
	s := &scenario{installation: in, pod: in.addPod()}
	s.spec.PodSelector.MatchLabels = map[string]string{"app": "proxy"}
	s.useIngressLibrary("{}", "[]")
	s.customizeLibrary()
	delete(s.spec.WatchedResources, "fallback") // the fake client ignores its field selector
	authority := certificates.NewAuthority(b, "authority")
	for i := range 3000 {
		name := fmt.Sprint("app-", i)
		key := fmt.Sprintf("team-%d/%s", i/10, name)
		certificate, private := authority.Issue(name+".example", nil)
		(&tenants{scenario: s}).putKeyPair(key, certificate, private)
		s.putYAML("Service", key, `spec: {ports: [{name: http, port: 80}]}`)
		s.putYAML("Ingress", key, `spec: {ingressClassName: holdfast, tls: [{secretName: `+name+`}], rules: [`+rule(name+".example", "/", name)+`]}`)
	}
	return s
}

// poll waits in real time.
func (s *scenario) poll(done func() bool) {
	s.t.Helper()
	polling.Pace{Delay: 20 * time.Millisecond}.True(s.t, "waiting for the controller", 3*time.Minute, done)
}
