package status

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

var templates = v1alpha1.Resource("haproxytemplateconfigs")

// fakeTemplateAPI stores one template and enforces resourceVersions.
type fakeTemplateAPI struct {
	mu     sync.Mutex
	stored *v1alpha1.HAProxyTemplateConfig
	// stale, if set, is what the cache holds.
	stale *v1alpha1.HAProxyTemplateConfig
	// writeErr fails a write, and responseErr loses its response. termErr fails the term check.
	writeErr, responseErr, termErr error
	reads, writes                  int
}

func (s *fakeTemplateAPI) Get(context.Context, string, metav1.GetOptions) (*v1alpha1.HAProxyTemplateConfig, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads++
	return s.stored.DeepCopy(), nil
}

func (s *fakeTemplateAPI) UpdateStatus(_ context.Context, o *v1alpha1.HAProxyTemplateConfig, _ metav1.UpdateOptions) (*v1alpha1.HAProxyTemplateConfig, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writeErr != nil {
		return nil, s.writeErr
	}
	if o.ResourceVersion != s.stored.ResourceVersion {
		return nil, apierrors.NewConflict(templates, o.Name, errors.New("modified"))
	}
	s.writes++
	s.stored = o.DeepCopy()
	s.stored.ResourceVersion += "+"
	return s.stored.DeepCopy(), s.responseErr
}

func (s *fakeTemplateAPI) cached() *v1alpha1.HAProxyTemplateConfig {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stale != nil {
		return s.stale
	}
	return s.stored
}

func (s *fakeTemplateAPI) checkTerm(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.termErr
}

func (s *fakeTemplateAPI) set(alter func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	alter()
}

// edit modifies the template as another client would.
func (s *fakeTemplateAPI) edit(alter func(*v1alpha1.HAProxyTemplateConfig)) {
	s.set(func() {
		s.stored = s.stored.DeepCopy()
		s.stored.ResourceVersion += "e"
		alter(s.stored)
	})
}

// expect waits and then checks the reason of the only condition, and the total number of writes.
func (s *fakeTemplateAPI) expect(t *testing.T, wait time.Duration, reason string, writes int) {
	t.Helper()
	time.Sleep(wait)
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	got := ""
	for _, c := range s.stored.Status.Conditions {
		got += c.Reason
	}
	if got != reason || s.writes != writes {
		t.Errorf("reason %q after %d writes, want %q after %d", got, s.writes, reason, writes)
	}
}

func validated(reason string) metav1.Condition {
	return metav1.Condition{Type: v1alpha1.ConditionValidated, Status: metav1.ConditionFalse, Reason: reason, ObservedGeneration: 3}
}

func withTemplateWriter(t *testing.T, leads bool, test func(t *testing.T, s *fakeTemplateAPI, w *TemplateWriter)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &fakeTemplateAPI{stored: &v1alpha1.HAProxyTemplateConfig{ObjectMeta: metav1.ObjectMeta{Name: "edge", UID: "u", ResourceVersion: "1"}}}
		config := TemplateConfig{Client: s, Template: s.stored, Cached: s.cached}
		var w *TemplateWriter
		if leads {
			w = NewLeaderTemplateWriter(config, s.checkTerm)
		} else {
			w = NewFollowerTemplateWriter(config)
		}
		go w.Run(t.Context())
		test(t, s, w)
	})
}

func TestTemplateWriter_RestoresEditedStatus(t *testing.T) {
	withTemplateWriter(t, true, func(t *testing.T, s *fakeTemplateAPI, w *TemplateWriter) {
		w.Set(validated("A"), metav1.Condition{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, ObservedGeneration: 3})
		s.expect(t, time.Hour, "A", 1)
		s.set(func() {
			if s.reads > 0 {
				t.Errorf("%d reads with a current cache, want none", s.reads)
			}
		})
		s.edit(func(o *v1alpha1.HAProxyTemplateConfig) { o.Status.Conditions[0].Reason = "Edited" })
		w.TemplateChanged()
		s.expect(t, repairDelay, "A", 2)
		s.edit(func(o *v1alpha1.HAProxyTemplateConfig) { o.Status.ObservedGeneration = 1 })
		s.expect(t, resyncInterval, "A", 3)
	})
}

// After A, B and A again, a cache that still shows the first A must not suppress the last write.
func TestTemplateWriter_ConvergesWhileCacheIsBehind(t *testing.T) {
	for name, responseErr := range map[string]error{"the write is confirmed": nil, "the response is lost": context.DeadlineExceeded} {
		t.Run(name, func(t *testing.T) {
			withTemplateWriter(t, true, func(t *testing.T, s *fakeTemplateAPI, w *TemplateWriter) {
				w.Set(validated("A"))
				s.expect(t, batchDelay, "A", 1)
				s.set(func() {
					s.stale = s.stored
					s.responseErr = responseErr
				})
				w.Set(validated("B"))
				s.expect(t, batchDelay, "B", 2)
				w.Set(validated("A"))
				s.expect(t, batchDelay, "A", 3)
			})
		})
	}
}

func TestTemplateWriter_RetriesUntilFenced(t *testing.T) {
	withTemplateWriter(t, true, func(t *testing.T, s *fakeTemplateAPI, w *TemplateWriter) {
		s.set(func() {
			s.stale = s.stored
			s.writeErr = apierrors.NewForbidden(templates, "edge", errors.New("no permission"))
		})
		s.edit(func(*v1alpha1.HAProxyTemplateConfig) {})
		w.Set(validated("A"))
		w.Set(validated("B"))
		s.expect(t, time.Hour, "", 0)
		s.set(func() { s.writeErr = nil })
		s.expect(t, maxRetryDelay, "B", 1)
		s.set(func() { s.termErr = fencing.ErrFenced })
		w.Set(validated("C"))
		s.expect(t, batchDelay, "B", 1)
		s.set(func() { s.termErr = nil })
		s.expect(t, time.Hour, "B", 1)
	})
}

func TestTemplateWriter_RetriesConflict(t *testing.T) {
	withTemplateWriter(t, true, func(t *testing.T, s *fakeTemplateAPI, w *TemplateWriter) {
		s.set(func() { s.stale = s.stored })
		s.edit(func(*v1alpha1.HAProxyTemplateConfig) {})
		w.Set(validated("A"))
		s.expect(t, 100*time.Millisecond, "A", 1)
	})
}

func TestTemplateWriter_IgnoresRecreatedTemplate(t *testing.T) {
	withTemplateWriter(t, true, func(t *testing.T, s *fakeTemplateAPI, w *TemplateWriter) {
		s.edit(func(o *v1alpha1.HAProxyTemplateConfig) { o.UID = "another" })
		w.Set(validated("A"))
		s.expect(t, time.Hour, "", 0)
	})
}

// A replica that has recovered must not keep removing the report of one that has not.
func TestTemplateWriter_FollowerRemovesConditionOnce(t *testing.T) {
	withTemplateWriter(t, false, func(t *testing.T, s *fakeTemplateAPI, w *TemplateWriter) {
		w.Set(validated("A"))
		s.expect(t, batchDelay, "A", 1)
		w.Remove(v1alpha1.ConditionValidated)
		s.expect(t, batchDelay, "", 2)
		s.edit(func(o *v1alpha1.HAProxyTemplateConfig) { o.Status.Conditions = []metav1.Condition{validated("Other")} })
		s.expect(t, time.Hour, "Other", 2)
	})
}

func TestTemplateWriter_FollowerKeepsTrueCondition(t *testing.T) {
	withTemplateWriter(t, false, func(t *testing.T, s *fakeTemplateAPI, w *TemplateWriter) {
		s.edit(func(o *v1alpha1.HAProxyTemplateConfig) {
			o.Status.Conditions = []metav1.Condition{NewCondition(v1alpha1.ConditionLeaderElected, true, "Leader", "")}
		})
		w.Remove(v1alpha1.ConditionLeaderElected)
		s.expect(t, time.Hour, "Leader", 0)
	})
}

func TestTemplateWriter_LeaderKeepsConditionRemovedUntilSet(t *testing.T) {
	withTemplateWriter(t, true, func(t *testing.T, s *fakeTemplateAPI, w *TemplateWriter) {
		w.Remove(v1alpha1.ConditionValidated)
		s.expect(t, batchDelay, "", 0)

		s.edit(func(o *v1alpha1.HAProxyTemplateConfig) { o.Status.Conditions = []metav1.Condition{validated("Other")} })
		s.expect(t, time.Hour, "", 1)

		w.Set(validated("A"))
		s.expect(t, time.Hour, "A", 2)
	})
}

func TestTemplateWriter_WritesConditionsOfOneChangeTogether(t *testing.T) {
	withTemplateWriter(t, true, func(t *testing.T, s *fakeTemplateAPI, w *TemplateWriter) {
		w.Set(validated("A"))
		synctest.Wait()
		w.Set(metav1.Condition{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: "B"})
		s.expect(t, batchDelay, "AB", 1)
	})
}
