package viewfeed

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// pipeline is a running Feed connected to a fakeCluster.
type pipeline struct {
	*testing.T
	cluster *fakeCluster
	fixture *fixture
	views   *Views
	feed    *Feed
}

// withFeed runs a feed in a synctest bubble, so that a leaked goroutine fails the test. If prepare
// is nil, the cluster starts with all objects of the fixture.
func withFeed(t *testing.T, prepare func(c *fakeCluster, f *fixture, config *Config), body func(p *pipeline)) {
	t.Helper()
	fixture := newFixture(t, "one")
	synctest.Test(t, func(t *testing.T) {
		p := &pipeline{T: t, cluster: newCluster(), fixture: fixture}
		metrics := NewMetrics(prometheus.NewRegistry())
		p.views = NewViews(time.Now(), metrics)
		config := Config{Client: p.cluster, Views: p.views, Metrics: metrics}
		if prepare != nil {
			prepare(p.cluster, p.fixture, &config)
		} else {
			p.cluster.putAll(p.fixture.all())
		}
		p.feed = New(config)
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); p.feed.Run(ctx) }()
		synctest.Wait()
		body(p)
		stop()
		<-done
		p.views.Close()
	})
}

func (p *pipeline) put(obj object) {
	p.cluster.put(obj)
	synctest.Wait()
}

func (p *pipeline) remove(obj object) {
	p.cluster.remove(obj)
	synctest.Wait()
}

// advance lets virtual time pass, and waits until the feed is idle.
func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// viewStatus holds the status and reason of the Verified and Recoverable conditions.
type viewStatus struct {
	Verified, Reason, Recoverable, Blocked string
}

func (p *pipeline) checkpoint() *views.RetainedCheckpoint {
	p.Helper()
	v := p.views.Checkpoints.Get(namespace, checkpoint.ViewName(p.fixture.checkpoint.Name))
	if v == nil {
		p.Fatalf("there is no view of checkpoint %s", p.fixture.checkpoint.Name)
	}
	return v
}

func (p *pipeline) intent() *views.DeploymentIntent {
	p.Helper()
	v := p.views.Intents.Get(namespace, templateName)
	if v == nil {
		p.Fatal("there is no view of the intent")
	}
	return v
}

func (p *pipeline) expect(want viewStatus) {
	p.Helper()
	v := p.checkpoint()
	verified := meta.FindStatusCondition(v.Status.Conditions, views.ConditionVerified)
	recoverable := meta.FindStatusCondition(v.Status.Conditions, views.ConditionRecoverable)
	got := viewStatus{string(verified.Status), verified.Reason, string(recoverable.Status), recoverable.Reason}
	if diff := cmp.Diff(want, got); diff != "" {
		p.Errorf("view (-want +got):\n%s\nverified: %s\nrecoverable: %s", diff, verified.Message, recoverable.Message)
	}
}

var recoverableStatus = viewStatus{"True", "Verified", "True", "Recoverable"}

func damaged(reason string) viewStatus { return viewStatus{"False", reason, "False", "NotVerified"} }

func TestFeed_ValidCheckpointIsRecoverable(t *testing.T) {
	withFeed(t, withProxy(0), func(p *pipeline) {
		if err := p.feed.Ready(); err != nil {
			t.Fatalf("not ready: %v", err)
		}
		p.expect(recoverableStatus)
		v := p.checkpoint()
		if v.Status.Position != views.PositionNewest || v.Status.PlanID != p.fixture.planID || v.Status.Receipt == nil || v.Status.Receipt.Pod != "proxy-1" {
			t.Errorf("view = %+v", v.Status)
		}
		intent := p.intent()
		for _, condition := range intent.Status.Conditions {
			want := metav1.ConditionTrue
			switch condition.Type {
			case views.ConditionRehearsed:
				want = metav1.ConditionUnknown // this test has no controller that could rehearse
			case views.ConditionPublished:
				want = metav1.ConditionUnknown // the fixture's ordinary output has no files
			}
			if condition.Status != want {
				t.Errorf("intent condition %s = %s (%s: %s), want %s", condition.Type, condition.Status, condition.Reason, condition.Message, want)
			}
		}
		if intent.Status.Checkpoint != v.Name {
			t.Errorf("the intent names checkpoint %q, want %q", intent.Status.Checkpoint, v.Name)
		}
	})
}

// Modifying a file must change the view and its resource version, even though the stored
// checkpoint object is unchanged.
func TestFeed_DetectsTamperedFileAndRepair(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		before := p.cluster.gets
		version := p.checkpoint().ResourceVersion
		p.put(p.fixture.tampered())
		p.expect(damaged("ContentModified"))
		v := p.checkpoint()
		if v.ResourceVersion == version {
			t.Errorf("the verdict changed, but the resource version is still %s", version)
		}
		message := meta.FindStatusCondition(v.Status.Conditions, views.ConditionVerified).Message
		if !strings.Contains(message, p.fixture.hosts.Name) {
			t.Errorf("the message does not name the file: %s", message)
		}
		if got := v.Status.StoredFiles[0]; got.Verdict != "Damaged" || got.Path != "maps/hosts.map" {
			t.Errorf("artifact = %+v", got)
		}
		recoverable := meta.FindStatusCondition(p.intent().Status.Conditions, views.ConditionRecoverable)
		if recoverable.Status != metav1.ConditionFalse {
			t.Errorf("the intent is recoverable: %+v", recoverable)
		}
		p.put(p.fixture.hosts)
		p.expect(recoverableStatus)
		if p.cluster.gets != before {
			t.Errorf("tampering and repair took %d live reads, want none", p.cluster.gets-before)
		}
	})
}

// Alerts are based on this metric. It must follow the view, report one status per condition, and
// disappear when the template is deleted.
func TestMetrics_IntentConditions(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		recoverable := func(status string) float64 {
			return conditionSeries(t, p.feed.config.Metrics, views.ConditionRecoverable, status)
		}
		if yes, no := recoverable("True"), recoverable("False"); yes != 1 || no != 0 {
			t.Errorf("valid checkpoint: series True = %v, False = %v, want 1 and 0", yes, no)
		}
		p.put(p.fixture.tampered())
		if yes, no := recoverable("True"), recoverable("False"); yes != 0 || no != 1 {
			t.Errorf("damaged checkpoint: series True = %v, False = %v, want 0 and 1", yes, no)
		}
		p.remove(p.fixture.template)
		if left := testutil.CollectAndCount(p.feed.config.Metrics.fleets); left != 0 {
			t.Errorf("%d series remain after the template was deleted", left)
		}
	})
}

func TestMetrics_CheckpointsByState(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		expect := func(want map[string]float64) {
			p.Helper()
			for _, state := range []string{"Verified", "Damaged", "Unknown"} {
				if got := testutil.ToFloat64(p.feed.config.Metrics.Checkpoints.WithLabelValues(state)); got != want[state] {
					p.Errorf("got %v checkpoints in state %s, want %v", got, state, want[state])
				}
			}
		}
		expect(map[string]float64{"Verified": 1})
		p.put(p.fixture.tampered())
		expect(map[string]float64{"Damaged": 1})
		p.remove(p.fixture.checkpoint)
		expect(nil)
	})
}

func TestFeed_DetectsModifiedObjectAndRepair(t *testing.T) {
	f := newFixture(t, "one")
	for name, tc := range map[string]struct {
		original, modified object
		want               viewStatus
	}{
		"certificate":   {f.certificate, altered(f.certificate, func(s *corev1.Secret) { s.Data[v1alpha1.SecretKeyCertificate][40] ^= 1 }), damaged("ContentModified")},
		"configuration": {f.checkpoint, altered(f.checkpoint, func(c *v1alpha1.HAProxyCfg) { c.Spec.Content += "# added\n" }), damaged("ContentModified")},
		// The watch reports a deletion, but the Secret is not missing.
		"label of a Secret": {f.certificate, f.unlabeledCertificate(), damaged("ContentModified")},
		"terminating output": {
			f.ordinary, altered(f.ordinary, func(c *v1alpha1.HAProxyCfg) { c.DeletionTimestamp = new(metav1.Unix(1, 0)) }),
			viewStatus{"True", "Verified", "False", "Terminating"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFeed(t, nil, func(p *pipeline) {
				p.put(tc.modified)
				p.expect(tc.want)
				p.expectIntent("False")
				p.put(tc.original)
				p.expect(recoverableStatus)
			})
		})
	}
}

func TestFeed_LeaseRenewalsChangeNoView(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		was := testutil.ToFloat64(p.feed.config.Metrics.Evaluations)
		_, version := listed(p.views.Intents, nil)
		for range 5 {
			renewed := p.fixture.election.DeepCopy()
			renewed.Spec.RenewTime = &metav1.MicroTime{Time: time.Now()}
			p.put(renewed)
		}
		if now := testutil.ToFloat64(p.feed.config.Metrics.Evaluations); now != was {
			t.Errorf("renewals caused %v evaluations, want 0", now-was)
		}
		if _, now := listed(p.views.Intents, nil); now != version {
			t.Errorf("renewals moved the version from %s to %s", version, now)
		}
	})
}

func TestFeed_ForgetsDeletedLease(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		lease := p.fixture.election.DeepCopy()
		lease.Spec.RenewTime = &metav1.MicroTime{Time: time.Now()}
		lease.Spec.LeaseDurationSeconds = new(int32(20))
		p.put(lease)
		p.remove(lease)
		advance(time.Minute) // the expiry check is still queued
		p.feed.mu.Lock()
		defer p.feed.mu.Unlock()
		if p.feed.renewals[task{namespace, inventory.File{Kind: inventory.KindLease, Name: lease.Name}}] != nil {
			p.Error("the renewal of a deleted Lease is still tracked")
		}
	})
}

func TestFeed_EvaluatesOnlyDependentViews(t *testing.T) {
	other := newFixture(t, "two")
	withFeed(t, func(c *fakeCluster, f *fixture, _ *Config) {
		c.putAll(f.all())
		c.put(other.checkpoint)
	}, func(p *pipeline) {
		unrelated := p.fixture.hosts.DeepCopy()
		unrelated.Name = "unrelated"
		was := testutil.ToFloat64(p.feed.config.Metrics.Evaluations)
		p.put(unrelated)
		if now := testutil.ToFloat64(p.feed.config.Metrics.Evaluations); now != was {
			t.Errorf("an unreferenced file caused %v evaluations, want 0", now-was)
		}
		p.put(other.checkpoint)
		if now := testutil.ToFloat64(p.feed.config.Metrics.Evaluations); now != was+1 {
			t.Errorf("updating one checkpoint caused %v evaluations, want 1", now-was)
		}
	})
}

func TestFeed_DeletedAndRestoredFile(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		p.remove(p.fixture.page)
		p.expect(damaged("ObjectMissing"))
		p.put(p.fixture.page)
		p.expect(recoverableStatus)
		p.remove(p.fixture.checkpoint)
		if p.views.Checkpoints.Peek(namespace, checkpoint.ViewName(p.fixture.checkpoint.Name)) != nil {
			t.Error("a deleted checkpoint still has a view")
		}
	})
}

func TestFeed_LateFileIsNotReportedAsDamage(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		p.remove(p.fixture.checkpoint)
		p.remove(p.fixture.page)
		hold := make(chan struct{})
		p.cluster.hold = hold
		p.put(p.fixture.checkpoint)
		p.expect(viewStatus{"Unknown", "Verifying", "Unknown", "Verifying"})
		p.put(p.fixture.page)
		close(hold)
		synctest.Wait()
		p.expect(recoverableStatus)
	})
}

func TestFeed_ServesUnfinishedCheckpointsAsVerifying(t *testing.T) {
	withFeed(t, func(c *fakeCluster, f *fixture, _ *Config) {
		c.putAll(f.all())
		c.hold = make(chan struct{})
	}, func(p *pipeline) {
		metrics := p.feed.config.Metrics
		if fresh, verified := p.feed.CheckFresh(""), p.feed.CheckVerified(""); fresh != nil || verified == nil {
			t.Errorf("CheckFresh = %v and CheckVerified = %v, want an error only from the latter", fresh, verified)
		}
		p.expect(viewStatus{"Unknown", "Verifying", "Unknown", "Verifying"})
		if v, i := p.checkpoint().Status, p.intent().Status; v.State != views.CheckpointUnknown || v.Reason != "Verifying" || i.Recovery != views.IntentUnknown || inventory.FindCondition(i.Conditions, views.ConditionRecoverable).Reason != "Verifying" {
			t.Errorf("the checkpoint is %s (%s) and the intent %s (%s)", v.State, v.Reason, i.Recovery, i.Reason)
		}
		got := []float64{
			testutil.ToFloat64(metrics.Ready), testutil.ToFloat64(metrics.Checkpoints.WithLabelValues("Damaged")), testutil.ToFloat64(metrics.Checkpoints.WithLabelValues("Unknown")),
			conditionSeries(t, metrics, views.ConditionRecoverable, "Unknown"),
		}
		if diff := cmp.Diff([]float64{0, 0, 1, 1}, got); diff != "" {
			t.Errorf("ready, damaged and unknown checkpoints, unknown intents (-want +got):\n%s", diff)
		}

		time.Sleep(time.Second)
		close(p.cluster.hold)
		synctest.Wait()
		if err, took := p.feed.CheckVerified(""), testutil.ToFloat64(metrics.InitialVerification); err != nil || took != 1 || testutil.ToFloat64(metrics.Ready) != 1 {
			t.Errorf("CheckVerified = %v after the initial verification, which took %v s", err, took)
		}
		p.expect(recoverableStatus)
	})
}

func TestFeed_CatchesUpAfterBrokenWatches(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		p.cluster.breakWatches()
		p.cluster.put(p.fixture.tampered())
		advance(time.Minute)
		p.expect(damaged("ContentModified"))

		p.cluster.breakWatches()
		p.cluster.remove(p.fixture.page)
		p.cluster.put(p.fixture.hosts)
		advance(time.Minute)
		p.expect(damaged("ObjectMissing"))
	})
}

func TestFeed_ViewsContainNoContentOrSecrets(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		p.put(p.fixture.tampered())
		for _, v := range []any{p.checkpoint(), p.intent()} {
			text, err := json.Marshal(v)
			if err != nil {
				t.Fatal(err)
			}
			for _, secret := range []string{"PRIVATE KEY", "Zm9ydHkgY2hhcmFjdGVycyBvZiBhIHByaXZhdGUga2V5", "maxconn", "a.example", "SECRETCLAIM"} {
				if strings.Contains(string(text), secret) {
					t.Errorf("%T contains %q", v, secret)
				}
			}
		}
	})
}

func TestFeed_UnpromotedCheckpointCannotReplaceViewWithSameName(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		forged := p.fixture.checkpoint.DeepCopy()
		forged.Name = "forged"
		forged.UID = "forged"
		// Simulate a hash collision by storing the real view under the forged object's view name.
		genuine := p.checkpoint()
		genuine.Name = checkpoint.ViewName(forged.Name)
		p.views.Checkpoints.Set(genuine)
		for _, step := range []func(object){p.put, p.remove} {
			step(forged)
			if got := p.views.Checkpoints.Peek(namespace, genuine.Name); got != genuine {
				t.Errorf("the view is now %+v", got)
			}
		}
	})
}

// Every deployment updates the intent in a Lease. The feed must not verify the files of a
// checkpoint again after such an update.
func TestFeed_IntentChangeDoesNotVerifyAgain(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		// A verification allocates the list of artifacts, so its address identifies the verification.
		verificationAfter := func(obj object) (id *checkpoint.ArtifactVerdict) {
			o, err := inventory.Read(obj)
			if err != nil {
				p.Fatal(err)
			}
			p.feed.withInventory(namespace, func(stored *inventory.Namespace) {
				stored.Put(o)
				stored.Update(func(e *inventory.Evaluation) *views.RetainedCheckpoint {
					id = &e.Verdict.Artifacts[0]
					return p.feed.setCheckpoint(namespace, e)
				}, func(string, *views.DeploymentIntent) {})
			})
			return id
		}
		first := verificationAfter(p.fixture.hosts)
		lease := p.fixture.retained.DeepCopy()
		intent := lease.Annotations[v1alpha1.AnnotationDeploymentIntent]
		lease.Annotations[v1alpha1.AnnotationDeploymentIntent] = strings.Replace(intent, p.fixture.checksum, "0123456789abcdef", 1)
		if verificationAfter(lease) != first {
			t.Error("a new intent verified the checkpoint again")
		}
		p.expect(viewStatus{"True", "Verified", "False", "NotIntended"})

		ordinary := p.fixture.ordinary.DeepCopy()
		ordinary.Status.RetainedConfigs[0].UID = "another"
		p.put(ordinary)
		p.expect(damaged("ContentModified"))
	})
}
