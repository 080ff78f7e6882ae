package publish

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func withHistory(p *Publisher) {
	p.settings.History = checkpoint.History{Limit: 10, MaxAge: 10 * time.Minute}
}

// deployEachMinute deploys one sample output per minute.
func (r *runningPublisher) deployEachMinute(t *testing.T, versions ...string) {
	for i, version := range versions {
		r.deploy(sampleOutput(t, version), uint64(i+1))
		pass(time.Minute)
	}
}

func TestRetention_EarlierCheckpointsExpireUnlessPinned(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		pinned := sampleOutput(t, "a").Checksum()
		r := startPublisher(t, newAPI(t), &fakeFence{}, withHistory, func(p *Publisher) {
			p.clients.Pinned = func(p checkpoint.Pointer) bool { return p.Checksum == pinned }
		})
		defer r.stop()
		start := time.Now()
		r.deployEachMinute(t, "a", "b", "c", "d", "b")
		wantPointers(t, r.api, "b", "d", "c", "a")
		pointers, _ := convert.PointersAndPods(read[v1alpha1.HAProxyCfg](r.api, ordinaryKey))
		for i, want := range []time.Time{{}, start.Add(4 * time.Minute), start.Add(3 * time.Minute), start.Add(time.Minute)} {
			if got := pointers[i].ReplacedAt; !got.Equal(want) {
				t.Errorf("pointer %d was replaced at %s, want %s", i, got, want)
			}
		}
		r.api.takeRequests()
		pass(7 * time.Minute)
		wantNoWrites(t, r.api)
		pass(5 * time.Minute)
		wantPointers(t, r.api, "b", "d", "a")
		if got := r.api.names(v1alpha1.KindMapFile); len(got) != 4 {
			t.Errorf("maps = %q, want one ordinary and three shared", got)
		}
	})
}

func TestRetention_StrictModeKeepsNoEarlierCheckpoints(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startPublisher(t, newAPI(t), &fakeFence{}, withHistory, func(p *Publisher) {
			p.clients.Pinned = func(checkpoint.Pointer) bool { return true }
		})
		defer r.stop()
		r.deployEachMinute(t, "a", "b", "c")
		r.api.strict.Store(true)
		pass(verifyInterval)
		wantPointers(t, r.api, "c", "b")
	})
}

// recordEdit records an output as the intent, with one object as its cause.
func (f *fakeFence) recordEdit(o *checkpoint.Output, kind, name string) {
	f.set(func(f *fakeFence) {
		f.intent.Record(fencing.IntentUpdate{
			PlanID: o.PlanID(), Checksum: o.Checksum(), Previous: f.intent.Checksum, Time: time.Now(),
			Change: &fencing.Change{Causes: []fencing.ChangeCause{{Kind: kind, Namespace: "web", Name: name}}},
		})
	})
}

func TestPromotion_PointerNamesTheChange(t *testing.T) {
	t.Parallel()
	api := newAPI(t)
	fence := &fakeFence{}
	p := newPublisher(api, fence)
	withHistory(p)
	deploy := func(version, kind string) {
		fence.recordEdit(sampleOutput(t, version), kind, version)
		must(t, p.checkpointNow(t, sampleOutput(t, version)))
	}
	wantChanges := func(when string, want ...string) {
		t.Helper()
		var got []string
		for _, pointer := range read[v1alpha1.HAProxyCfg](api, ordinaryKey).Status.RetainedConfigs {
			got = append(got, pointer.Change)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("changes %s (-want +got):\n%s", when, diff)
		}
	}

	deploy("a", "Ingress")
	deploy("b", "Ingress")
	fence.recordEdit(sampleOutput(t, "skipped"), "Secret", "tls")
	deploy("c", "Ingress")
	wantChanges("after three checkpoints", "secret web/tls and 1 more", "web/b", "")

	deploy("b", fencing.KindPinned)
	wantChanges("after a rollback", "web/b", "secret web/tls and 1 more", "")

	api.strict.Store(true)
	deploy("d", "Ingress")
	wantChanges("in strict mode", "", "web/b")
}

// pointerPruner renames replacedAt and change in requests, so that the API server prunes them.
type pointerPruner struct{ next http.RoundTripper }

func (p pointerPruner) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Method == http.MethodPut {
		body, err := io.ReadAll(req.Body)
		if err != nil {
			return nil, err
		}
		body = bytes.ReplaceAll(body, []byte("replacedAt"), []byte("notInTheCR"))
		body = bytes.ReplaceAll(body, []byte(`"change"`), []byte(`"pruned"`))
		req.Body = io.NopCloser(bytes.NewReader(body))
	}
	return p.next.RoundTrip(req)
}

func TestRetention_OutdatedCRDDoesNotBlockPromotion(t *testing.T) {
	t.Parallel()
	api := newAPI(t)
	fence := &fakeFence{}
	p := newPublisher(api, fence)
	withHistory(p)
	config := api.Config("controller")
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return pointerPruner{next} })
	p.clients.outputs.client = versioned.NewForConfigOrDie(config).HapticV1alpha1().RESTClient()
	for _, version := range []string{"a", "b", "c"} {
		fence.recordEdit(sampleOutput(t, version), "Ingress", version)
		must(t, p.checkpointNow(t, sampleOutput(t, version)))
	}
	wantPointers(t, api, "c", "b")
	api.takeRequests()
	must(t, p.checkpointNow(t, sampleOutput(t, "c")))
	wantNoWrites(t, api)
}

func TestRetention_EarlierCheckpointsAreNotReadAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		api := newAPI(t)
		p := newPublisher(api, newLeaseFence(t, api))
		withHistory(p)
		for _, version := range []string{"a", "b", "c", "d"} {
			api.takeRequests()
			must(t, p.publishNow(t, outputWithKeys(t, 1, version)))
		}
		requests := api.takeRequests()
		wantLeaseChecks(t, "a renewal", requests)
		current := []string{ordinaryKey.name, checkpointKey(t, api, 0).name}
		for _, r := range requests {
			readsContent := r.Kind != "" && !r.writes() && !r.MetadataOnly
			if readsContent && !slices.Contains(current, r.Name) {
				t.Errorf("unexpected read: %+v", r)
			}
		}
		if cached := p.clients.forKey(objectKey{kind: v1alpha1.KindSecret}).cache.byName; len(cached) != 2 {
			t.Errorf("%d Secrets are cached, want only the two copies of the current key", len(cached))
		}

		time.Sleep(p.settings.History.MaxAge)
		must(t, p.checkpointNow(t, outputWithKeys(t, 1, "d")))
		if diff := cmp.Diff(map[string]int{"list metadata": 1, "delete": 3}, secretRequests(api)); diff != "" {
			t.Errorf("requests for Secrets when the earlier keys expire (-want +got):\n%s", diff)
		}
	})
}
