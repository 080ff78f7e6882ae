package status

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const ours, theirs = "192.0.2.1", "198.51.100.1"

// store creates or replaces an Ingress as another client would.
func (s *fakeIngressAPI) store(i *networkingv1.Ingress) *networkingv1.Ingress {
	s.set(func() { s.stored[i.Name] = i })
	return i
}

func (s *fakeIngressAPI) serve(address string, all ...*networkingv1.Ingress) {
	s.writer.Report(routes.StatusReport{Served: all, Addresses: served("", "", "", address).Status.LoadBalancer.Ingress})
	synctest.Wait()
}

func TestIngressWriter_WritesOnlyChangedAddresses(t *testing.T) {
	withIngressWriter(t, func(t *testing.T, s *fakeIngressAPI) {
		shop := s.store(served("shop", "u", "1", ""))
		blog := s.store(served("blog", "v", "1", ours))
		s.serve("", shop, blog)
		s.expect(t, "no address is known")
		for range 3 {
			s.serve(ours, shop, blog)
			time.Sleep(resyncInterval)
		}
		s.expect(t, "one Ingress lacks the address", "shop has [192.0.2.1]")
		s.serve("", shop, blog, s.store(served("wiki", "w", "1", "")))
		time.Sleep(resyncInterval)
		s.expect(t, "the address is no longer known")
		s.store(served("wiki", "recreated", "2", ""))
		s.serve("192.0.2.2", shop, blog, served("wiki", "w", "1", ""))
		s.expect(t, "the rendered revisions are outdated", "shop has [192.0.2.2]", "blog has [192.0.2.2]")
		s.set(func() { s.fenced = fencing.ErrFenced })
		time.Sleep(time.Minute)
		s.serve("192.0.2.3", shop)
		s.expect(t, "after the end of the term")
	})
}

func TestIngressWriter_DeniedPatchDelaysNoOtherIngress(t *testing.T) {
	withIngressWriter(t, func(t *testing.T, s *fakeIngressAPI) {
		s.set(func() {
			s.failures = map[string]error{"shop": apierrors.NewForbidden(networkingv1.Resource("ingresses"), "shop", errors.New("denied by policy"))}
		})
		shop := s.store(served("shop", "u", "1", ""))
		blog := s.store(served("blog", "v", "1", ""))
		s.serve(ours, shop, blog)
		s.expect(t, "the first patch is denied", "failed shop", "blog has [192.0.2.1]")
		for range 60 {
			time.Sleep(time.Second)
			s.serve(ours, shop, blog)
		}
		s.expect(t, "retries back off despite new reports", slices.Repeat([]string{"failed shop"}, 5)...)
		s.set(func() { s.failures = nil })
		time.Sleep(maxRetryDelay)
		s.expect(t, "the patch is allowed", "shop has [192.0.2.1]")
	})
}

func TestIngressWriter_RestoresEditedAddress(t *testing.T) {
	withIngressWriter(t, func(t *testing.T, s *fakeIngressAPI) {
		shop := s.store(served("shop", "u", "1", ours))
		s.serve(ours, shop)
		s.store(served("shop", "u", "2", theirs))
		time.Sleep(resyncInterval)
		s.expect(t, "another client changed the address", "shop has [192.0.2.1]")

		s.set(func() { s.stale = map[string]*networkingv1.Ingress{"shop": shop} })
		s.serve("192.0.2.2", shop)
		s.set(func() { s.stale = nil })
		time.Sleep(minRetryDelay)
		s.expect(t, "the cache is behind", "conflict shop", "shop has [192.0.2.2]")

		moved := served("shop", "u", "3", theirs)
		moved.Spec.IngressClassName = new("other")
		s.store(moved)
		time.Sleep(2 * resyncInterval)
		s.expect(t, "the class changed while rendering is blocked")
	})
}

func TestIngressWriter_RemovesAddressOfUnservedIngress(t *testing.T) {
	withIngressWriter(t, func(t *testing.T, s *fakeIngressAPI) {
		both := served("shop", "u", "1", ours)
		both.Status.LoadBalancer.Ingress = append(both.Status.LoadBalancer.Ingress, networkingv1.IngressLoadBalancerIngress{IP: theirs})
		unserved := []*networkingv1.Ingress{s.store(both), s.store(served("wiki", "w", "1", ""))}
		blog := s.store(served("blog", "v", "1", ours))
		s.writer.Report(routes.StatusReport{Served: append(unserved, blog), Unserved: unserved, Addresses: blog.Status.LoadBalancer.Ingress})
		s.expect(t, "two Ingresses have no usable host", "shop has [198.51.100.1]")
		s.serve(ours)
		s.expect(t, "all have left the class", "blog has []")
		s.store(served("blog", "v", "2", ours))
		s.serve(ours)
		time.Sleep(2 * resyncInterval)
		s.expect(t, "the new controller publishes the same address")
	})
}

// docs/tasks/migrate-from-ingress-nginx.md relies on this.
func TestIngressWriter_WritesNothingWithoutPublishService(t *testing.T) {
	withIngressWriter(t, func(t *testing.T, s *fakeIngressAPI) {
		in := &routes.Input{Objects: routes.Objects{Ingresses: []*networkingv1.Ingress{served("shop", "u", "1", "192.0.2.9"), served("refused", "v", "1", "192.0.2.9")}}}
		in.Ingresses[0].Spec.Rules = []networkingv1.IngressRule{{Host: "shop.example"}}
		for _, i := range in.Ingresses {
			i.Spec.IngressClassName = new("nginx")
			s.store(i)
		}
		decider := routes.Decider{Options: parse.Options{IngressConfig: v1alpha1.IngressConfig{Class: "nginx"}, PublishService: model.Object{Namespace: "edge"}}}
		report := decider.Decide(in).StatusReport
		if len(report.Served) != 2 || len(report.Unserved) != 1 {
			t.Fatalf("%d Ingresses are served and %d unserved, want 2 and 1", len(report.Served), len(report.Unserved))
		}
		report.Problems = nil
		s.writer.Report(report)
		time.Sleep(resyncInterval)
		s.serve("")
		s.expect(t, "the Ingresses were served, refused and released")
	})
}

func TestIngressWriter_RemovesAddressOfUnwatchedIngress(t *testing.T) {
	withIngressWriter(t, func(t *testing.T, s *fakeIngressAPI) {
		var all []*networkingv1.Ingress
		uncached := map[string]*networkingv1.Ingress{}
		for _, name := range []string{"shop", "deleted", "adopted", "unavailable", "forbidden"} {
			all = append(all, s.store(served(name, name, "1", ours)))
			uncached[name] = nil
		}
		s.serve(ours, all...)

		s.store(served("adopted", "adopted", "2", theirs))
		s.set(func() {
			s.stale = uncached
			delete(s.stored, "deleted")
			s.failures = map[string]error{
				"unavailable": errors.New("timeout"),
				"forbidden":   apierrors.NewForbidden(networkingv1.Resource("ingresses"), "", errors.New("revoked")),
			}
		})
		s.serve(ours)
		s.expect(t, "the watch has ended", "shop has []")

		s.set(func() { s.failures = nil })
		time.Sleep(resyncInterval)
		s.expect(t, "only the transient error is retried", "unavailable has []")
	})
}
