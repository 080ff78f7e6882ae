package viewfeed

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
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
		p.expect(viewStatus{"False", "ChecksumMismatch", "False", "NotVerified"})
	})
}

func TestFeed_FetchesUnlabeledSecret(t *testing.T) {
	withFeed(t, func(c *fakeCluster, f *fixture, _ *Config) {
		for _, obj := range f.all() {
			c.put(obj)
		}
		unlabelled := f.certificate.DeepCopy()
		unlabelled.Labels = nil
		c.put(unlabelled)
	}, func(p *pipeline) {
		v := p.checkpoint()
		if got := v.Status.StoredFiles[2]; got.Checksum == "" {
			t.Errorf("the Secret was not read: %+v", got)
		}
		p.put(p.fixture.certificate)
		p.expect(recoverableStatus)

		unlabelled := p.fixture.certificate.DeepCopy()
		unlabelled.Labels = nil
		p.cluster.remove(p.fixture.certificate)
		time.Sleep(recheckInterval + time.Second)
		synctest.Wait()
		p.expect(viewStatus{"False", "ChildMissing", "False", "NotVerified"})
	})
}

func TestFeed_ToleratesMissingCRD(t *testing.T) {
	withFeed(t, func(c *fakeCluster, f *fixture, _ *Config) {
		for _, obj := range f.all() {
			c.put(obj)
		}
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
		time.Sleep(absentRetry + time.Second)
		synctest.Wait()
		if got := testutil.ToFloat64(p.feed.config.Metrics.Streams.WithLabelValues(v1alpha1.KindCRTListFile, "streaming")); got != 1 {
			t.Errorf("streams after the installation = %v", got)
		}
	})
}

func TestFeed_KeepsObjectsWhileCRDIsBrieflyMissing(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		missing := apierrors.NewNotFound(schema.GroupResource{Resource: "haproxycfgs"}, "")
		p.cluster.setError(v1alpha1.KindCfg, missing)
		time.Sleep(absentRetry)
		synctest.Wait()
		p.expect(recoverableStatus)
		p.cluster.setError(v1alpha1.KindCfg, nil)
		time.Sleep(time.Minute)
		p.cluster.setError(v1alpha1.KindCfg, missing)
		time.Sleep(time.Minute)
		synctest.Wait()
		if p.views.Checkpoints.Peek(namespace, checkpoint.ViewName(p.fixture.checkpoint.Name)) != nil {
			t.Error("the checkpoint still has a view after its CRD was removed")
		}
	})
}

func TestFeed_ForbiddenKinds(t *testing.T) {
	deny := apierrors.NewForbidden(schema.GroupResource{Resource: "x"}, "", nil)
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
				for _, obj := range f.all() {
					c.put(obj)
				}
				c.kindErrors[tc.kind] = deny
			}, func(p *pipeline) {
				if err := p.feed.Ready(); (err == nil) != tc.ready {
					t.Fatalf("Ready = %v, want ready: %v", err, tc.ready)
				}
				if tc.ready {
					p.expect(tc.want)
				}
				p.cluster.setError(tc.kind, nil)
				time.Sleep(absentRetry + time.Second)
				synctest.Wait()
				if err := p.feed.Ready(); err != nil {
					t.Errorf("Ready = %v after the permission was granted", err)
				}
				p.expect(recoverableStatus)
			})
		})
	}
}

func TestFeed_WatchesOnlyConfiguredNamespaces(t *testing.T) {
	withFeed(t, func(c *fakeCluster, f *fixture, config *Config) {
		config.Namespaces = []string{"other", namespace}
		for _, obj := range f.all() {
			c.put(obj)
		}
		elsewhere := f.template.DeepCopy()
		elsewhere.SetNamespace("elsewhere")
		c.put(elsewhere)
	}, func(p *pipeline) {
		p.expect(recoverableStatus)
		if found, _, _ := p.views.Intents.List("", nil); len(found) != 1 {
			t.Errorf("got %d intents, want only the one in namespace %s", len(found), namespace)
		}
	})
}

func TestFeed_ReadsTemplateWithForeignSchema(t *testing.T) {
	withFeed(t, func(c *fakeCluster, f *fixture, _ *Config) {
		f.election.Name = "named"
		// These fields have different types in Holdfast's API.
		f.template.Object["spec"] = map[string]any{
			"maps": []any{"x"}, "podSelector": "y",
			"controller": map[string]any{"leaderElection": map[string]any{"enabled": "perhaps", "leaseName": "named"}},
		}
		for _, obj := range f.all() {
			c.put(obj)
		}
	}, func(p *pipeline) {
		p.expect(recoverableStatus)
		if p.intent().Status.Leader == "" {
			t.Error("the leader was not found in the named Lease")
		}
	})
}

func TestFeed_SecretWithoutLabelIsNotReportedAsMissing(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		p.expect(recoverableStatus)
		unlabelled := p.fixture.certificate.DeepCopy()
		unlabelled.Labels = nil
		p.put(unlabelled)
		p.expect(viewStatus{"False", "SecretMalformed", "False", "NotVerified"})
		p.put(p.fixture.certificate)
		p.expect(recoverableStatus)
	})
}

func TestFeed_FindsUnlabeledSecretAfterPermissionIsRestored(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		p.expect(recoverableStatus)
		p.cluster.setError(v1alpha1.KindSecret, apierrors.NewForbidden(corev1.Resource("secrets"), "", nil))
		time.Sleep(time.Minute)
		synctest.Wait()
		unlabelled := p.fixture.certificate.DeepCopy()
		unlabelled.Labels = nil
		p.put(unlabelled)
		p.cluster.setError(v1alpha1.KindSecret, nil)
		time.Sleep(time.Minute)
		synctest.Wait()
		p.expect(viewStatus{"False", "SecretMalformed", "False", "NotVerified"})
	})
}
