package controllertest

import (
	"fmt"
	"testing"
	"time"

	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

// NewRealTimeScenario creates an installation with one proxy pod and no objects. It starts no controller.
func NewRealTimeScenario(b *testing.B) *Scenario {
	in := &Installation{T: b, Server: fakeapi.New(fakeapi.Options{}), Fleet: newProxyPods(), Checker: AcceptingChecker{}}
	in.Core = kubernetes.NewForConfigOrDie(in.Server.Config(fakeapi.Admin))
	in.Haptic = versioned.NewForConfigOrDie(in.Server.Config(fakeapi.Admin))
	s := &Scenario{Installation: in, Pod: in.AddPod()}
	s.Spec.PodSelector.MatchLabels = map[string]string{"app": "proxy"}
	return s
}

// NewLargeScenario creates 3,000 TLS applications. It starts no controller.
func NewLargeScenario(b *testing.B) *Scenario {
	s := NewRealTimeScenario(b)
	s.Objects = newWatchedObjects()
	s.UseIngressLibrary("{}", "[]")
	s.CustomizeLibrary()
	delete(s.Spec.WatchedResources, "fallback") // the fake client ignores its field selector
	authority := certificates.NewAuthority(b, "authority")
	for i := range 3000 {
		name := fmt.Sprint("app-", i)
		key := fmt.Sprintf("team-%d/%s", i/10, name)
		certificate, private := authority.Issue(name+".example", nil)
		(&Tenants{Scenario: s}).PutKeyPair(key, certificate, private)
		s.PutYAML("Service", key, `spec: {ports: [{name: http, port: 80}]}`)
		s.PutYAML("Ingress", key, `spec: {ingressClassName: holdfast, tls: [{secretName: `+name+`}], rules: [`+Rule(name+".example", "/", name)+`]}`)
	}
	return s
}

// Poll waits in real time.
func (s *Scenario) Poll(done func() bool) {
	s.T.Helper()
	polling.Pace{Delay: 20 * time.Millisecond}.True(s.T, "waiting for the controller", 3*time.Minute, done)
}
