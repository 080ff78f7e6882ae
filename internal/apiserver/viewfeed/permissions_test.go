package viewfeed

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestFeed_WithoutSecretsReportsCertificatesAsUnknown(t *testing.T) {
	withFeed(t, func(c *fakeCluster, f *fixture, config *Config) {
		config.WithoutSecrets = true
		for _, obj := range f.all() {
			if kindOf(obj) != v1alpha1.KindSecret {
				c.put(obj)
			}
		}
		c.kindErrors[v1alpha1.KindSecret] = apierrors.NewInternalError(context.Canceled)
	}, func(p *pipeline) {
		if err := p.feed.Ready(); err != nil {
			t.Fatalf("not ready: %v", err)
		}
		p.expect(viewStatus{"Unknown", "NotPermitted", "Unknown", "NotPermitted"})
		if p.cluster.gets > 0 {
			t.Errorf("%d live reads", p.cluster.gets)
		}
		p.put(p.fixture.tampered())
		p.expect(damaged("ContentModified"))
	})
}

func TestFeed_FetchesUnlabeledSecret(t *testing.T) {
	withFeed(t, func(c *fakeCluster, f *fixture, _ *Config) {
		c.putAll(f.all())
		c.put(f.unlabeledCertificate())
	}, func(p *pipeline) {
		v := p.checkpoint()
		if got := p.feed.CompleteView(namespace, v.Name).Status.StoredFiles[2]; got.Checksum == "" {
			t.Errorf("the Secret was not read: %+v", got)
		}
		p.put(p.fixture.certificate)
		p.expect(recoverableStatus)

		p.cluster.remove(p.fixture.certificate)
		advance(recheckInterval + time.Second)
		p.expect(damaged("ObjectMissing"))
	})
}

func TestFeed_ToleratesMissingCRD(t *testing.T) {
	withFeed(t, func(c *fakeCluster, f *fixture, _ *Config) {
		c.putAll(f.all())
		c.kindErrors[v1alpha1.KindCRTListFile] = apierrors.NewNotFound(schema.GroupResource{Resource: "haproxycrtlistfiles"}, "")
	}, func(p *pipeline) {
		if err := p.feed.Ready(); err != nil {
			t.Fatalf("not ready: %v", err)
		}
		p.expect(recoverableStatus)
		if got := testutil.ToFloat64(p.feed.config.Metrics.Streams.WithLabelValues(v1alpha1.KindCRTListFile, "absent")); got != 1 {
			t.Errorf("absent streams = %v", got)
		}
		p.cluster.setError(v1alpha1.KindCRTListFile, nil)
		advance(absentRetry + time.Second)
		if got := testutil.ToFloat64(p.feed.config.Metrics.Streams.WithLabelValues(v1alpha1.KindCRTListFile, "streaming")); got != 1 {
			t.Errorf("streams after the installation = %v", got)
		}
	})
}

func TestFeed_KeepsObjectsWhileCRDIsBrieflyMissing(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		missing := apierrors.NewNotFound(schema.GroupResource{Resource: "haproxycfgs"}, "")
		p.cluster.setError(v1alpha1.KindCfg, missing)
		advance(absentRetry)
		p.expect(recoverableStatus)
		p.cluster.setError(v1alpha1.KindCfg, nil)
		time.Sleep(time.Minute)
		p.cluster.setError(v1alpha1.KindCfg, missing)
		advance(time.Minute)
		if p.views.Checkpoints.Peek(namespace, checkpoint.ViewName(p.fixture.checkpoint.Name)) != nil {
			t.Error("the checkpoint still has a view after its CRD was removed")
		}
	})
}

func TestFeed_ForbiddenKinds(t *testing.T) {
	tests := []struct {
		name, kind string
		ready      bool
		want       viewStatus
	}{
		{"forbidden files make Verified unknown", v1alpha1.KindMapFile, true, viewStatus{"Unknown", "NotPermitted", "Unknown", "NotPermitted"}},
		{"forbidden Leases make Recoverable unknown", inventory.KindLease, true, viewStatus{"True", "Verified", "Unknown", "NotPermitted"}},
		{"forbidden HAProxyCfgs block readiness", v1alpha1.KindCfg, false, viewStatus{}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			withFeed(t, func(c *fakeCluster, f *fixture, _ *Config) {
				c.putAll(f.all())
				c.kindErrors[tc.kind] = errDenied
			}, func(p *pipeline) {
				if err := p.feed.Ready(); (err == nil) != tc.ready {
					t.Fatalf("Ready = %v, want ready: %v", err, tc.ready)
				}
				if tc.ready {
					p.expect(tc.want)
				}
				p.cluster.setError(tc.kind, nil)
				advance(absentRetry + time.Second)
				if err := p.feed.Ready(); err != nil {
					t.Errorf("Ready = %v after the permission was granted", err)
				}
				p.expect(recoverableStatus)
			})
		})
	}
}

func TestFeed_ReadsTemplateWithForeignSchema(t *testing.T) {
	withFeed(t, func(c *fakeCluster, f *fixture, _ *Config) {
		f.election.Name = "named"
		// These fields have different types in Holdfast's API.
		f.template.Object["spec"] = map[string]any{
			"maps": []any{"x"}, "podSelector": "y",
			"controller": map[string]any{"leaderElection": map[string]any{"enabled": "perhaps", "leaseName": "named"}},
		}
		c.putAll(f.all())
	}, func(p *pipeline) {
		p.expect(recoverableStatus)
		if p.intent().Status.Leader == "" {
			t.Error("the leader was not found in the named Lease")
		}
	})
}

func TestFeed_FindsUnlabeledSecretAfterPermissionIsRestored(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		p.expect(recoverableStatus)
		p.cluster.setError(v1alpha1.KindSecret, apierrors.NewForbidden(corev1.Resource("secrets"), "", nil))
		advance(time.Minute)
		p.put(p.fixture.unlabeledCertificate())
		p.cluster.setError(v1alpha1.KindSecret, nil)
		advance(time.Minute)
		p.expect(damaged("ContentModified"))
	})
}
