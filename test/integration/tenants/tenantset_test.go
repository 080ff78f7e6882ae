package tenants

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// tenantSet is one test case: a victim, the objects of the hostile tenants, and the results.
type tenantSet struct {
	seed           uint64
	victim         *victim
	hostileObjects []*unstructured.Unstructured

	inputs                      render.Snapshot
	output                      *render.RenderedOutput
	responses, hostileResponses map[string]string
	// failure is empty unless the test case has failed.
	failure string
}

// serve renders the sets and collects their responses.
func serve(t *testing.T, sets []*tenantSet) {
	forEachParallel(sets, func(s *tenantSet) {
		s.inputs = snapshotOf(slices.Concat(s.victim.objects, s.hostileObjects))
		s.render(t)
		for s.failure == "" {
			proxy, err := startProxy(t, s.output.Output)
			if err != nil {
				s.rejectCertificates(t, err)
				continue
			}
			// Requests for a hostile tenant must leave nothing behind, such as the counter of a rate limit.
			s.hostileResponses = proxy.responses([]string{"site.b-tenant.example", "routes.b-tenant.example", "b-tenant.tls.example"})
			s.responses = proxy.responses(slices.Concat(requestHosts, hostSpellings))
			maps.Copy(s.responses, proxy.responses([]string{sslPassthroughHost}))
			s.checkLimits(proxy)
			s.checkSSLPassthroughViews(proxy)
			if s.victim.gatewayAPI {
				maps.Copy(s.responses, proxy.responses(routeHosts))
				s.checkRuntimeUpdate(t)
				s.checkPassthroughViews(proxy)
			}
			if s.victim.passesThrough() {
				maps.Copy(s.responses, proxy.responses(passthroughHosts))
			}
			proxy.stop()
			return
		}
	})
}

// forEachParallel calls do for each set, on GOMAXPROCS goroutines.
func forEachParallel(sets []*tenantSet, do func(s *tenantSet)) {
	var running sync.WaitGroup
	workers := runtime.GOMAXPROCS(0)
	for first := range workers {
		running.Go(func() {
			for at := first; at < len(sets); at += workers {
				do(sets[at])
			}
		})
	}
	running.Wait()
}

func (s *tenantSet) render(t *testing.T) {
	var err error
	s.output, err = s.victim.renderer.Render(t.Context(), s.inputs, s.victim.served)
	if err != nil {
		s.failure = "render failed: " + err.Error()
	}
}

// rejectCertificates mimics the controller after HAProxy rejects a certificate: it renders again without it.
func (s *tenantSet) rejectCertificates(t *testing.T, startErr error) {
	found, err := check.New(requires.HAProxy(t), "").Check(t.Context(), s.output.Output, check.NewOutput)
	if err != nil || found.Outcome != check.Refused {
		s.failure = fmt.Sprintf("the check returned %+v, %v, but HAProxy did not start: %v", found, err, startErr)
		return
	}
	if !s.victim.renderer.Reject(found.Rejected) {
		s.failure = fmt.Sprintf("HAProxy rejected %s, line %d, but no new certificate on its own: %s", found.File, found.Line, found.Message)
		return
	}
	for _, a := range s.output.Artifacts {
		namespace, _, _ := strings.Cut(filepath.Base(a.RuntimePath), "_") // empty for the default certificate
		if found.Rejected[sha256.Sum256(a.Content)] != "" && slices.Contains([]string{victimNamespace, operatorNamespace, ""}, namespace) {
			s.failure = a.RuntimePath + " is rejected, but belongs to no hostile tenant"
			return
		}
	}

	s.render(t)
}

// check compares the set's results with those of the victim alone.
func (s *tenantSet) check() {
	if s.failure != "" {
		return
	}
	want := maps.Clone(s.victim.responses)
	taken := s.takenFromWildcard()
	// A catch-all loses its certificate, and is told so, if too many foreign hosts are below it.
	lostCertificate := len(taken) > 0 && slices.ContainsFunc(s.output.Problems, func(p model.Problem) bool {
		return p.Namespace == victimNamespace && strings.Contains(p.String(), "certificate for *.apps.victim.example is not served")
	})
	isLost := func(url, _ string) bool {
		if lostCertificate && strings.HasPrefix(url, "https://") && strings.Contains(url, ".apps.victim.example/") {
			return true
		}
		return slices.ContainsFunc(taken, func(host string) bool { return strings.Contains(url, "//"+host+"/") })
	}
	maps.DeleteFunc(want, isLost)
	maps.DeleteFunc(s.responses, isLost)

	if diff := cmp.Diff(want, s.responses); diff != "" {
		s.failure = "the victim's responses changed (-alone +with others):\n" + diff
		return
	}
	for name, backend := range s.victim.backends {
		if diff := cmp.Diff(backend, s.output.Backends[name]); diff != "" {
			s.failure = "backend " + name + " has changed (-alone +with others):\n" + diff
			return
		}
	}
	if strings.Contains(string(s.output.Configuration), injected) {
		s.failure = "the configuration contains unparsed text from an annotation"
		return
	}
	for url, response := range s.hostileResponses {
		if strings.HasPrefix(response, "200 "+victimNamespace) {
			s.failure = url + " reaches the victim's backend"
		}
		if s.victim.hasDefaults() && strings.HasPrefix(response, "200 ") && !strings.Contains(url, "/acme-challenge/") {
			s.failure = url + " is served despite a locked source list"
		}
	}
	s.checkKeys()
}

// takenFromWildcard returns the hosts below the victim's wildcard that another tenant names in a rule. They belong to
// that tenant only if the wildcard is a catch-all, because both have arrived together.
func (s *tenantSet) takenFromWildcard() (hosts []string) {
	if s.victim.pinned || s.victim.servedFirst {
		return nil
	}
	claimants := slices.Concat(s.output.Served, s.output.Unserved)
	// A new Ingress reserves its hosts while it is pending, but an edit takes none from the wildcard.
	kind := s.inputs[resources["Ingress"]]
	for _, o := range slices.Concat(kind.Waiting, kind.Held) {
		i := must(render.ToTyped(o)).(*networkingv1.Ingress)
		isEdit := slices.ContainsFunc(s.output.Served, func(other *networkingv1.Ingress) bool {
			return parse.ObjectOf(other) == parse.ObjectOf(i) && !parse.NewIngress(other, &parse.Options{}).Canary
		})
		if !isEdit {
			claimants = append(claimants, i)
		}
	}
	for _, i := range claimants {
		if parse.NewIngress(i, &parse.Options{}).Canary {
			continue
		}
		for _, r := range i.Spec.Rules {
			if host := parse.RuleHost(r.Host); strings.HasSuffix(host, ".apps.victim.example") {
				hosts = append(hosts, host)
			}
		}
	}
	return hosts
}

// checkKeys searches the text that tenants can read for parts of private keys. It skips
// certificate files, which contain a key by design and are read only by HAProxy.
func (s *tenantSet) checkKeys() {
	readable := map[string]string{"problems": fmt.Sprint(s.output.Problems), "configuration": string(s.output.Configuration)}
	for _, a := range s.output.Artifacts {
		if a.Family != checkpoint.Certificate {
			readable[a.RuntimePath] = string(a.Content)
		}
	}
	for where, text := range readable {
		if !strings.HasPrefix(where, "secrets/") && strings.Contains(text, passwordHash) {
			s.failure = where + " leaks a password hash"
		}
	}
	for _, o := range s.inputs[resources["Secret"]].Objects {
		key := keyOf(o)
		// Skip the header, which is the same in all keys.
		for at := 64; at+leakBytes <= len(key); at += leakBytes {
			for where, text := range readable {
				if strings.Contains(text, key[at:at+leakBytes]) {
					s.failure = fmt.Sprintf("%s leaks part of the private key of Secret %s/%s", where, o.GetNamespace(), o.GetName())
				}
			}
		}
	}
}

// minimize removes whole tenants, then single objects, for as long as the set still fails.
func (s *tenantSet) minimize(t *testing.T) *tenantSet {
	namespaces := map[string]bool{}
	for _, o := range s.hostileObjects {
		namespaces[o.GetNamespace()] = true
	}
	for namespace := range maps.Keys(namespaces) {
		s = s.tryWithout(t, func(o *unstructured.Unstructured) bool { return o.GetNamespace() == namespace })
	}
	for _, left := range s.hostileObjects {
		s = s.tryWithout(t, func(o *unstructured.Unstructured) bool {
			return o.GetKind() == left.GetKind() && o.GetNamespace() == left.GetNamespace() && o.GetName() == left.GetName()
		})
	}
	return s
}

// tryWithout returns the set without the matching objects if that still fails, and s otherwise.
func (s *tenantSet) tryWithout(t *testing.T, remove func(*unstructured.Unstructured) bool) *tenantSet {
	smaller := &tenantSet{seed: s.seed, victim: s.victim, hostileObjects: slices.DeleteFunc(slices.Clone(s.hostileObjects), remove)}
	serve(t, []*tenantSet{smaller})
	if smaller.check(); smaller.failure == "" {
		return s
	}
	return smaller
}

func (s *tenantSet) String() string {
	var out strings.Builder
	fmt.Fprintf(&out, "go test ./test/integration/tenants -sets 1 -seed %d: %s\nVictim: %+v\nObjects of the hostile tenants:\n", s.seed, s.failure, s.victim.victimOptions)
	for _, o := range s.hostileObjects {
		o = o.DeepCopy()
		delete(o.Object, "data")
		fmt.Fprintf(&out, "---\n%s", must(o.MarshalJSON())) // the YAML encoder refuses some hostile keys
	}
	return out.String()
}
