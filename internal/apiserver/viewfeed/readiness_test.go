package viewfeed

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Views that may be stale must not be served as current. They stay in the cache, so that clients
// do not see an empty list when the stream recovers.
func TestCheckFresh_FailsWhileStreamIsFailing(t *testing.T) {
	tests := []struct {
		name, kind string
		refuse     error
		watchAlone bool
	}{
		{"HAProxyCfgs are forbidden", v1alpha1.KindCfg, errDenied, false},
		{"templates are forbidden", v1alpha1.KindTemplateConfig, errDenied, false},
		{"watching HAProxyCfgs is forbidden", v1alpha1.KindCfg, errDenied, true},
		{"watching files is forbidden", v1alpha1.KindMapFile, errDenied, true},
		{"connection refused", v1alpha1.KindCfg, errors.New("connection refused"), false},
		{"internal error for Leases", inventory.KindLease, apierrors.NewInternalError(errors.New("etcd")), false},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			withFeed(t, serving(namespace), func(p *pipeline) {
				refusals := p.cluster.kindErrors
				if tc.watchAlone {
					refusals = p.cluster.watchErrors
				}
				refuse := func(err error) {
					p.cluster.mu.Lock()
					refusals[tc.kind] = err
					p.cluster.mu.Unlock()
					p.cluster.breakWatches()
				}
				refuse(tc.refuse)
				advance(staleAfter / 2)
				p.expect(recoverableStatus)
				revoked := apierrors.IsForbidden(tc.refuse) && !tc.watchAlone
				if err := p.feed.CheckFresh(""); (err != nil) != revoked {
					t.Errorf("after %s: %v, want an error: %t", staleAfter/2, err, revoked)
				}
				advance(staleAfter)
				p.expect(recoverableStatus)
				if err := p.feed.CheckFresh(""); err == nil || !strings.Contains(err.Error(), tc.kind) {
					t.Errorf("after %s: %v, want an error that names %s", 3*staleAfter/2, err, tc.kind)
				}
				if err := p.feed.Ready(); err != nil {
					t.Errorf("Ready = %v, want nil so that discovery keeps working", err)
				}
				if got := testutil.CollectAndCount(p.feed.config.Metrics.Failing); got != 1 {
					t.Errorf("%d streams are reported as failing, want 1", got)
				}
				p.cluster.mu.Lock()
				lists := p.cluster.lists[tc.kind]
				p.cluster.mu.Unlock()
				if most := 2*int(3*staleAfter/2/failedRetry) + 10; lists > most {
					t.Errorf("%d lists in %s, want at most %d", lists, 3*staleAfter/2, most)
				}
				refuse(nil)
				advance(staleAfter)
				p.expect(recoverableStatus)
				if err := p.feed.CheckFresh(""); err != nil {
					t.Errorf("after the stream recovered: %v", err)
				}
				if got := testutil.CollectAndCount(p.feed.config.Metrics.Failing); got != 0 {
					t.Errorf("%d streams are reported as failing, want none", got)
				}
			})
		})
	}
}

// An optional kind that is forbidden, or any kind that is not installed, does not make views
// stale. Their conditions report the unavailable objects.
func TestCheckFresh_ToleratesAbsentAndForbiddenKinds(t *testing.T) {
	absent := apierrors.NewNotFound(schema.GroupResource{Resource: "x"}, "")
	for kind, err := range map[string]error{
		v1alpha1.KindMapFile: errDenied, v1alpha1.KindSecret: errDenied, inventory.KindLease: errDenied,
		v1alpha1.KindCRTListFile: absent, v1alpha1.KindCfg: absent,
	} {
		withFeed(t, nil, func(p *pipeline) {
			p.cluster.setError(kind, err)
			advance(2 * staleAfter)
			if err := p.feed.CheckFresh(""); err != nil {
				t.Errorf("%s: %v", kind, err)
			}
			if got := testutil.CollectAndCount(p.feed.config.Metrics.Failing); got != 0 {
				t.Errorf("%s: %d streams are reported as failing, want none", kind, got)
			}
		})
	}
}

// kube-apiserver keeps open watches running after their permission is revoked.
//
// See rancher/rancher#51830.
func TestCheckFresh_NoticesRevokedPermissionWhenWatchesEnd(t *testing.T) {
	withFeed(t, serving(namespace), func(p *pipeline) {
		p.cluster.setNamespaceError(namespace, errDenied)
		p.put(p.fixture.tampered())
		p.expect(damaged("ContentModified"))
		p.put(p.fixture.hosts)

		p.cluster.breakWatches()
		advance(time.Hour)
		p.cluster.setNamespaceError(namespace, nil)
		if p.feed.CheckFresh(namespace) == nil {
			t.Error("CheckFresh succeeds although the watches could not be renewed")
		}
		// The failed request has ended the backoff.
		advance(minWakeupDelay)
		if err := p.feed.CheckFresh(namespace); err != nil {
			t.Errorf("CheckFresh = %v after the permission was restored", err)
		}
		p.expect(recoverableStatus)
	})
}

func TestCheckFresh_NoticesWatchesThatFailInsideTheStream(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		for _, failure := range []*metav1.Status{{Status: metav1.StatusFailure, Reason: metav1.StatusReasonInternalError, Code: 500}, nil} {
			p.cluster.mu.Lock()
			p.cluster.streamError = failure
			p.cluster.mu.Unlock()
			p.cluster.breakWatches()
			advance(2 * staleAfter)
			if err := p.feed.CheckFresh(namespace); (err == nil) != (failure == nil) {
				t.Errorf("CheckFresh = %v while watches end with %v", err, failure)
			}
		}
	})
}
