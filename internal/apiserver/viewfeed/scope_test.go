package viewfeed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

var errDenied = apierrors.NewForbidden(schema.GroupResource{Resource: "x"}, "", nil)

// serving prepares a feed for the given namespaces, and a cluster with the fixture.
func serving(namespaces ...string) func(*fakeCluster, *fixture, *Config) {
	return func(c *fakeCluster, f *fixture, config *Config) {
		config.Namespaces = namespaces
		c.putAll(f.all())
	}
}

// manyNamespaces returns the fixture's namespace and 200 others.
func manyNamespaces() []string {
	namespaces := []string{namespace}
	for i := range 200 {
		namespaces = append(namespaces, fmt.Sprint("fleet-", i))
	}
	return namespaces
}

func copyTo(namespace string, obj object) object {
	copied := obj.DeepCopyObject().(object)
	copied.SetNamespace(namespace)
	return copied
}

func (c *fakeCluster) setNamespaceError(namespace string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.namespaceErrors[namespace] = err
}

// expectWatches checks the number of open watches by namespace.
func (p *pipeline) expectWatches(want map[string]int) {
	p.Helper()
	p.cluster.mu.Lock()
	defer p.cluster.mu.Unlock()
	got := map[string]int{}
	for w := range p.cluster.watchers {
		if !w.IsStopped() {
			got[w.namespace]++
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		p.Errorf("watches (-want +got):\n%s", diff)
	}
}

// expectList checks the result of listing the intents of all namespaces.
func (p *pipeline) expectList(intents int, omitted ...string) {
	p.Helper()
	if err := p.feed.CheckFresh(""); err != nil {
		p.Errorf("CheckFresh = %v", err)
	}
	if diff := cmp.Diff(omitted, p.feed.OmitUnavailable(), cmpopts.EquateEmpty()); diff != "" {
		p.Errorf("omitted namespaces (-want +got):\n%s", diff)
	}
	for _, served := range p.feed.config.Namespaces {
		if err := p.feed.CheckFresh(served); (err != nil) != slices.Contains(omitted, served) {
			p.Errorf("CheckFresh(%q) = %v, want an error only for %q", served, err, omitted)
		}
	}
	if found, _, _ := p.views.Intents.List("", nil); len(found) != intents {
		p.Errorf("got %d intents, want %d", len(found), intents)
	}
}

func TestFeed_UsesOneWatchPerKindExceptForSecrets(t *testing.T) {
	for name, namespaces := range map[string][]string{"listed namespaces": manyNamespaces(), "all namespaces": nil} {
		t.Run(name, func(t *testing.T) {
			withFeed(t, func(c *fakeCluster, f *fixture, config *Config) {
				serving(namespaces...)(c, f, config)
				c.intercept = func(_ context.Context, kind, in string) error {
					if namespaces == nil && kind == v1alpha1.KindSecret && in == "" {
						return errDenied
					}
					return nil
				}
			}, func(p *pipeline) {
				shared := len(inventory.Resources) - 1
				p.expect(recoverableStatus)
				p.expectWatches(map[string]int{"": shared, namespace: 1})
				template := copyTo("fleet-1", p.fixture.template)
				p.put(template)
				p.expectWatches(map[string]int{"": shared, namespace: 1, "fleet-1": 1})
				p.expectList(2)
				p.remove(template)
				p.expectWatches(map[string]int{"": shared, namespace: 1})
				p.expectList(1)
			})
		})
	}
}

func TestFeed_IgnoresObjectsOutsideServedNamespaces(t *testing.T) {
	withFeed(t, func(c *fakeCluster, f *fixture, config *Config) {
		serving(namespace, "other")(c, f, config)
		c.put(copyTo("before-start", f.template))
	}, func(p *pipeline) {
		p.put(copyTo("after-start", p.fixture.template))
		p.expect(recoverableStatus)
		p.expectList(1)
		p.expectWatches(map[string]int{"": len(inventory.Resources) - 1, namespace: 1})
	})
}

func TestFeed_DoesNotPollForPermissions(t *testing.T) {
	for name, tc := range map[string]struct {
		denied func(in string) bool
		// perHour is the highest number of requests at rest.
		perHour int64
	}{
		"ClusterRole":              {func(string) bool { return false }, 0},
		"Roles":                    {func(in string) bool { return in == "" }, 0},
		"200 forbidden namespaces": {func(in string) bool { return in != namespace }, 200 * 2 * 12},
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int64
			withFeed(t, func(c *fakeCluster, f *fixture, config *Config) {
				serving(manyNamespaces()...)(c, f, config)
				c.intercept = func(_ context.Context, _, in string) error {
					requests.Add(1)
					if tc.denied(in) {
						return errDenied
					}
					return nil
				}
			}, func(p *pipeline) {
				p.expect(recoverableStatus)
				advance(2 * maxRetry)
				requests.Store(0)
				advance(time.Hour)
				if got := requests.Load(); got > tc.perHour {
					t.Errorf("%d requests in an hour, want at most %d", got, tc.perHour)
				}
			})
		})
	}
}

func TestFeed_FallsBackToNamespacesOnlyAfterLastingDenial(t *testing.T) {
	withFeed(t, serving(namespace, "other"), func(p *pipeline) {
		deny := func(seconds int) {
			p.cluster.setNamespaceError("", errDenied)
			p.cluster.breakWatches()
			for range seconds {
				advance(time.Second)
				p.expectList(1)
				p.expect(recoverableStatus)
			}
			p.cluster.setNamespaceError("", nil)
			advance(time.Minute)
		}
		deny(5)
		p.expectWatches(map[string]int{"": len(inventory.Resources) - 1, namespace: 1})
		deny(90)
		p.expectWatches(map[string]int{namespace: len(inventory.Resources), "other": 2})
		p.put(p.fixture.tampered())
		p.expect(damaged("ContentModified"))
	})
}

func TestFeed_ForgetsLeasesThatAreNoLongerWatched(t *testing.T) {
	withFeed(t, serving(namespace), func(p *pipeline) {
		tracked := func() int {
			p.feed.mu.Lock()
			defer p.feed.mu.Unlock()
			return len(p.feed.renewals)
		}
		lease := p.fixture.election.DeepCopy()
		lease.Spec.RenewTime = &metav1.MicroTime{Time: time.Now()}
		lease.Spec.LeaseDurationSeconds = new(int32(20))
		p.put(lease)
		if tracked() == 0 {
			p.Error("the renewal of a watched Lease is not tracked")
		}
		p.remove(p.fixture.template)
		p.remove(p.fixture.ordinary)
		p.remove(p.fixture.checkpoint)
		advance(time.Minute) // the expiry check is still queued
		if got := tracked(); got != 0 {
			p.Errorf("%d renewals are still tracked, want none", got)
		}
	})
}

func TestFeed_BrokenNamespaceAffectsOnlyItself(t *testing.T) {
	for name, failure := range map[string]error{"forbidden": errDenied, "failing": errors.New("timeout")} {
		t.Run(name, func(t *testing.T) {
			withFeed(t, func(c *fakeCluster, f *fixture, config *Config) {
				serving("other", namespace)(c, f, config)
				c.put(copyTo("other", f.template))
				c.namespaceErrors[""] = errDenied
				c.namespaceErrors["other"] = failure
			}, func(p *pipeline) {
				advance(maxStartupWait)
				p.expectList(1, "other")
				advance(maxVerificationWait)
				if err := p.feed.CheckVerified(""); err != nil {
					t.Errorf("CheckVerified = %v", err)
				}
				p.cluster.setNamespaceError("other", nil)
				advance(maxRetry)
				p.expectList(2)

				p.cluster.setNamespaceError("other", failure)
				p.cluster.breakWatches()
				advance(2 * staleAfter)
				p.expectList(1, "other")
				p.expect(recoverableStatus)
			})
		})
	}
}

func TestFeed_SlowNamespaceAffectsOnlyItself(t *testing.T) {
	for name, atStart := range map[string]bool{"at startup": true, "first template": false} {
		t.Run(name, func(t *testing.T) {
			withFeed(t, func(c *fakeCluster, f *fixture, config *Config) {
				serving("other", namespace)(c, f, config)
				if atStart {
					c.put(copyTo("other", f.template))
				}
				responds := time.Now().Add(time.Minute)
				c.intercept = func(_ context.Context, _, in string) error {
					if in == "other" {
						time.Sleep(time.Until(responds))
					}
					return nil
				}
			}, func(p *pipeline) {
				if !atStart {
					p.put(copyTo("other", p.fixture.template))
					p.expectList(1)
				}
				advance(max(maxStartupWait, maxStreamLag) + time.Second)
				p.expectList(1, "other")
				p.expect(recoverableStatus)
				if err := p.feed.CheckVerified(""); (err != nil) != atStart {
					t.Errorf("CheckVerified = %v, want an error: %t", err, atStart)
				}
				advance(time.Minute)
				p.expectList(2)
				if err := p.feed.CheckVerified(""); err != nil {
					t.Errorf("CheckVerified = %v after the namespace synced", err)
				}
			})
		})
	}
}

// An aggregated API that is not ready blocks namespace deletion in the whole cluster.
func TestFeed_IsReadyIfItsOnlyNamespaceWasDeleted(t *testing.T) {
	withFeed(t, func(c *fakeCluster, _ *fixture, config *Config) {
		config.Namespaces = []string{namespace}
		c.namespaceErrors[namespace] = errDenied
	}, func(p *pipeline) {
		if verified, fresh := p.feed.CheckVerified(""), p.feed.CheckFresh(""); verified != nil || fresh == nil {
			t.Errorf("CheckVerified = %v and CheckFresh = %v, want an error only from the latter", verified, fresh)
		}
	})
}

func TestFeed_HangingReadsLeaveAWorkerForOtherNamespaces(t *testing.T) {
	const reads = 3 * liveReadWorkers
	withFeed(t, func(c *fakeCluster, f *fixture, _ *Config) {
		c.hold = make(chan struct{})
		c.holdIn = "other"
	}, func(p *pipeline) {
		for i := range reads {
			lease := p.fixture.election.DeepCopy()
			lease.Name = fmt.Sprint("lease-", i)
			lease.Spec.RenewTime = new(metav1.NowMicro())
			lease.Spec.LeaseDurationSeconds = new(int32(1))
			p.put(copyTo("other", lease))
		}
		advance(minLeaseTimeout)
		p.cluster.putAll(p.fixture.all())
		synctest.Wait()
		p.expect(recoverableStatus)

		before := p.cluster.gets
		close(p.cluster.hold)
		synctest.Wait()
		if got := p.cluster.gets - before; got != reads {
			t.Errorf("%d of %d reads finished", got, reads)
		}
	})
}
