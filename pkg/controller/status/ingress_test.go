package status

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// fakeIngressAPI stores Ingresses, checks resourceVersions and records events.
type fakeIngressAPI struct {
	mu     sync.Mutex
	stored map[string]*networkingv1.Ingress
	// stale overrides stored for readers of the cache.
	stale map[string]*networkingv1.Ingress
	// failures are the errors of requests, by name. fenced means that the term has ended.
	failures map[string]error
	fenced   error
	story    []string
	writer   *IngressWriter
}

func (s *fakeIngressAPI) cached(name cache.ObjectName) *networkingv1.Ingress {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i, found := s.stale[name.Name]; found {
		return i
	}
	return s.stored[name.Name]
}

func (s *fakeIngressAPI) get(_ context.Context, name cache.ObjectName) (*networkingv1.Ingress, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.failures[name.Name]; err != nil {
		return nil, err
	}
	return s.stored[name.Name], nil
}

func (s *fakeIngressAPI) patch(_ context.Context, key cache.ObjectName, patch []byte) error {
	var sent networkingv1.Ingress
	if err := json.Unmarshal(patch, &sent); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	name := key.Name
	switch {
	case s.failures[name] != nil:
		s.story = append(s.story, "failed "+name)
		return s.failures[name]
	case sent.ResourceVersion != s.stored[name].ResourceVersion:
		s.story = append(s.story, "conflict "+name)
		return apierrors.NewConflict(networkingv1.Resource("ingresses"), name, errors.New("modified"))
	}
	next := s.stored[name].DeepCopy()
	next.ResourceVersion = next.ResourceVersion + "+"
	next.Status = sent.Status
	s.stored[name] = next
	var ips []string
	for _, address := range sent.Status.LoadBalancer.Ingress {
		ips = append(ips, address.IP)
	}
	s.story = append(s.story, fmt.Sprint(name, " has ", ips))
	return nil
}

func (s *fakeIngressAPI) check(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fenced
}

func (s *fakeIngressAPI) Event(object runtime.Object, _, reason, message string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	uid := types.UID("template")
	if i, ok := object.(*networkingv1.Ingress); ok {
		uid = i.UID
	}
	s.story = append(s.story, fmt.Sprintf("%s %s: %s", uid, reason, message))
}

// expect checks the writes and events since its last call.
func (s *fakeIngressAPI) expect(t *testing.T, when string, want ...string) {
	t.Helper()
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if diff := cmp.Diff(want, s.story, cmpopts.EquateEmpty(), cmpopts.SortSlices(strings.Compare)); diff != "" {
		t.Errorf("%s (-want +got):\n%s", when, diff)
	}
	s.story = nil
}

func (s *fakeIngressAPI) set(alter func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	alter()
}

func withIngressWriter(t *testing.T, test func(t *testing.T, s *fakeIngressAPI)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &fakeIngressAPI{stored: map[string]*networkingv1.Ingress{}}
		s.writer = NewIngressWriter(IngressConfig{Template: &v1alpha1.HAProxyTemplateConfig{}, Events: s, Cached: s.cached, Version: s.version, Get: s.get, Patch: s.patch, CheckTerm: s.check})
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { s.writer.Run(ctx) })
		test(t, s)
		stop()
		running.Wait()
	})
}

func (s *fakeIngressAPI) version(name cache.ObjectName) string {
	if cached := s.cached(name); cached != nil {
		return cached.ResourceVersion
	}
	return ""
}

func served(name, uid, version, address string) *networkingv1.Ingress {
	i := &networkingv1.Ingress{}
	i.Namespace = "web"
	i.Name = name
	i.UID = types.UID(uid)
	i.ResourceVersion = version
	if address != "" {
		i.Status.LoadBalancer.Ingress = []networkingv1.IngressLoadBalancerIngress{{IP: address}}
	}
	return i
}

func problem(name string, reason model.Reason, message string) model.Problem {
	return model.Problem{Object: model.Object{Kind: "Ingress", Namespace: "web", Name: name}, Reason: reason, Message: message}
}

func TestIngressWriter_EmitsOneEventPerProblem(t *testing.T) {
	withIngressWriter(t, func(t *testing.T, s *fakeIngressAPI) {
		missing := problem("shop", model.ReasonServiceNotFound, "no cart")
		report := func(uid string, problems ...model.Problem) {
			s.writer.Report(routes.StatusReport{Served: []*networkingv1.Ingress{served("shop", uid, "1", "")}, Problems: problems})
			time.Sleep(time.Second)
		}
		report("u1", missing)
		report("u1")
		time.Sleep(time.Minute)
		s.expect(t, "a Service that came a moment after its Ingress")
		for range 10 {
			report("u1", missing)
		}
		s.expect(t, "a cause that stays", "u1 ServiceNotFound: no cart")
		report("u1", missing, problem("shop", model.ReasonSecretNotFound, "no tls"))
		time.Sleep(time.Minute)
		s.expect(t, "another cause beside it", "u1 SecretNotFound: no tls")
		report("u1", missing)
		s.expect(t, "one is mended", "u1 ProblemResolved: the SecretNotFound warning no longer applies")
		report("u1")
		report("u1", missing)
		time.Sleep(time.Minute)
		s.expect(t, "mended, and broken again", "u1 ProblemResolved: the ServiceNotFound warning no longer applies", "u1 ServiceNotFound: no cart")
		report("u2", missing)
		time.Sleep(time.Minute)
		s.expect(t, "another Ingress of the same name", "u2 ServiceNotFound: no cart")
		report("u2", model.Problem{Object: model.Object{Kind: "Service", Name: "proxy"}, Reason: model.ReasonServiceNotFound, Message: "no proxy"})
		time.Sleep(time.Minute)
		s.expect(t, "what the template names", "u2 ProblemResolved: the ServiceNotFound warning no longer applies", "template ServiceNotFound: no proxy")
	})
}

func TestIngressWriter_EventsNameNoOtherTenant(t *testing.T) {
	withIngressWriter(t, func(t *testing.T, s *fakeIngressAPI) {
		lostTo := func(namespace string) model.Problem {
			p := problem("shop", model.ReasonHostTaken, "host *.example does not get the requests for a host of namespace "+namespace)
			p.Redacted.Message = "host *.example does not get the requests for a host of another namespace"
			return p
		}
		s.writer.Report(routes.StatusReport{Served: []*networkingv1.Ingress{served("shop", "u", "1", "")}, Problems: []model.Problem{
			lostTo("a"), lostTo("b"),
		}})
		time.Sleep(time.Minute)
		s.expect(t, "two hosts below a wildcard", "u HostTaken: host *.example does not get the requests for a host of another namespace")
	})
}

// The owner gets an event, because the Ingress suddenly starts to receive traffic.
func TestIngressWriter_ReportsAcquiredHost(t *testing.T) {
	withIngressWriter(t, func(t *testing.T, s *fakeIngressAPI) {
		taken := func(by string) model.Problem {
			p := problem("shop", model.ReasonHostTaken, "it is "+by+"'s")
			p.Host = "shop.example"
			return p
		}
		report := func(version, host string, problems ...model.Problem) {
			i := served("shop", "u", version, "")
			i.Spec.Rules = []networkingv1.IngressRule{{Host: host}}
			s.writer.Report(routes.StatusReport{Served: []*networkingv1.Ingress{i}, Problems: problems})
			time.Sleep(time.Minute)
		}
		report("1", "shop.example", taken("a"))
		report("1", "shop.example", taken("b"))
		s.expect(t, "the host goes from one namespace to another", "u HostTaken: it is a's", "u HostTaken: it is b's")
		report("1", "shop.example")
		s.expect(t, "it is free", "u HostServed: host shop.example is now served for this Ingress because no other namespace claims it")
		report("1", "shop.example", taken("a"))
		report("2", "other.example")
		s.expect(t, "the Ingress does not name it any more", "u HostTaken: it is a's")
	})
}

func TestIngressWriter_NamespacesTakeTurns(t *testing.T) {
	withIngressWriter(t, func(t *testing.T, s *fakeIngressAPI) {
		r := routes.StatusReport{Served: []*networkingv1.Ingress{served("shop", "u", "1", "")}}
		for n := range 3000 {
			r.Problems = append(r.Problems, problem("shop", model.ReasonPathUnsupported, fmt.Sprint("path ", n)))
		}
		s.writer.Report(r)
		time.Sleep(time.Minute)
		other := served("blog", "v", "1", "")
		other.Namespace = "other"
		r.Served = append(r.Served, other)
		r.Problems = append(r.Problems, model.Problem{Object: model.Object{Kind: "Ingress", Namespace: "other", Name: "blog"}, Reason: model.ReasonServiceNotFound, Message: "no blog"})
		s.set(func() { s.story = nil })
		s.writer.Report(r)
		time.Sleep(problemGrace + time.Second)
		synctest.Wait()
		s.mu.Lock()
		defer s.mu.Unlock()
		if !slices.Contains(s.story, "v ServiceNotFound: no blog") {
			t.Errorf("%d events, none of them the other namespace's", len(s.story))
		}
	})
}

func TestIngressWriter_RateLimitsEvents(t *testing.T) {
	withIngressWriter(t, func(t *testing.T, s *fakeIngressAPI) {
		r := routes.StatusReport{Served: []*networkingv1.Ingress{served("shop", "u", "1", "")}}
		for n := range 3000 {
			r.Problems = append(r.Problems, problem("shop", model.ReasonHostTaken, fmt.Sprint("host ", n)))
		}
		for range 30 {
			s.writer.Report(r)
			time.Sleep(time.Second)
		}
		synctest.Wait()
		// A new report can cause one additional event.
		s.mu.Lock()
		sent := len(s.story)
		s.mu.Unlock()
		if sent < 200 || sent > 350 {
			t.Errorf("%d events in 30 s, want about 300", sent)
		}
		time.Sleep(10 * time.Minute)
		synctest.Wait()
		s.mu.Lock()
		defer s.mu.Unlock()
		slices.Sort(s.story)
		if once := slices.Compact(slices.Clone(s.story)); len(s.story) != 3000 || len(once) != 3000 {
			t.Errorf("%d events, %d different ones, want one for each of 3000 problems", len(s.story), len(once))
		}
	})
}

// The API server deletes events after an hour.
func TestIngressWriter_RepeatsEventForLastingProblem(t *testing.T) {
	withIngressWriter(t, func(t *testing.T, s *fakeIngressAPI) {
		s.writer.Report(routes.StatusReport{Served: []*networkingv1.Ingress{served("shop", "u", "1", "")}, Problems: []model.Problem{problem("shop", model.ReasonServiceNotFound, "no web")}})
		time.Sleep(30 * time.Minute)
		s.expect(t, "at first", "u ServiceNotFound: no web")
		time.Sleep(time.Hour)
		s.expect(t, "in the next hour", "u ServiceNotFound: no web")
	})
}
