package inputstore

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// leadingTerm never ends.
type leadingTerm struct{}

func (leadingTerm) Check(context.Context) error     { return nil }
func (leadingTerm) Trust(fencing.Intent)            {}
func (leadingTerm) SetKey([]byte)                   {}
func (leadingTerm) SignAgain(context.Context) error { return nil }

var template = &v1alpha1.HAProxyTemplateConfig{ObjectMeta: metav1.ObjectMeta{Name: "web", Namespace: "edge", UID: "uid"}}

type fixture struct {
	t      *testing.T
	server *fakeapi.Server
	wg     sync.WaitGroup
}

func run(t *testing.T, test func(t *testing.T, f *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, server: fakeapi.New(fakeapi.Options{})}
		t.Cleanup(f.wg.Wait)
		test(t, f)
	})
}

// start runs a store whose predecessor recorded intent.
func (f *fixture) start(client string, intent fencing.Intent) (*Store, Inherited) {
	f.t.Helper()
	s := New(kubernetes.NewForConfigOrDie(f.server.Config(client)).CoreV1().Secrets(template.Namespace), template, leadingTerm{})
	inherited, err := s.Load(f.t.Context(), intent)
	if err != nil {
		f.t.Fatal(err)
	}
	f.wg.Go(func() { s.Run(f.t.Context()) })
	return s, inherited
}

// block delays the requests that match until release is called.
func (f *fixture) block(matches func(fakeapi.Call) bool) (release func()) {
	released := make(chan struct{})
	f.server.Hooks(fakeapi.Hooks{Before: func(ctx context.Context, c fakeapi.Call) error {
		if matches(c) {
			select {
			case <-ctx.Done():
			case <-released:
			}
		}
		return ctx.Err()
	}})
	return func() { close(released) }
}

// restore returns what a successor reads after s has recorded refs.
func (f *fixture) restore(s *Store, refs fencing.InputRefs) Inherited {
	f.t.Helper()
	var intent fencing.Intent
	signer := fencing.Signer{Key: s.Key()}
	signer.Record(&intent, fencing.IntentUpdate{Inputs: refs})
	_, inherited := f.start("reader", intent)
	return inherited
}

func version(n int) State {
	return State{InputContent: InputContent{Template: NewTemplate(&v1alpha1.HAProxyTemplateConfigSpec{HAProxyConfig: v1alpha1.Template{Template: fmt.Sprint(n)}}, "", "")}}
}

// A deletion arrives after the Secret is used again, by the same leader or by its successor.
func TestStore_ReuseDefeatsPendingDeletion(t *testing.T) {
	for _, bySuccessor := range []bool{false, true} {
		run(t, func(t *testing.T, f *fixture) {
			s, _ := f.start("former", fencing.Intent{})
			s.Save(t.Context(), version(1))
			s.Recorded()
			release := f.block(func(c fakeapi.Call) bool { return c.Verb == "delete" })
			s.Save(t.Context(), version(2))
			s.Recorded()
			synctest.Wait()
			if bySuccessor {
				s, _ = f.start("successor", fencing.Intent{})
			}
			refs, _ := s.Save(t.Context(), version(1))
			if stored := refs.Template != ""; stored != bySuccessor {
				t.Errorf("bySuccessor = %t, but the reference is %q", bySuccessor, refs.Template)
			}
			release()
			synctest.Wait()
			refs, _ = s.Save(t.Context(), version(1))
			if got := f.restore(s, refs); got.State.Template == nil {
				t.Errorf("Load() found no template: %q", got.Problems)
			}
		})
	}
}

func TestStore_KeepsSecretsOfUnconfirmedWrite(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		s, _ := f.start("leader", fencing.Intent{})
		confirmed, _ := s.Save(t.Context(), version(1))
		s.Recorded()
		unconfirmed, _ := s.Save(t.Context(), version(2))
		s.Save(t.Context(), version(3))
		time.Sleep(2 * verifyInterval)
		for _, refs := range []fencing.InputRefs{confirmed, unconfirmed} {
			if got := f.restore(s, refs); got.State.Template == nil {
				t.Errorf("Load() found no template: %q", got.Problems)
			}
		}
	})
}

func TestStore_WaitsOnceForSlowAPIServer(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		s, _ := f.start("leader", fencing.Intent{})
		release := f.block(func(fakeapi.Call) bool { return true })
		started := time.Now()
		for n := range 3 {
			if refs, problems := s.Save(t.Context(), version(n)); refs.Template != "" || len(problems) == 0 {
				t.Errorf("Save() = %+v, %q; want no reference and a problem", refs, problems)
			}
		}
		if took := time.Since(started); took != saveWait {
			t.Errorf("three calls of Save took %s, want %s", took, saveWait)
		}
		release()
		synctest.Wait()
		if len(s.Changed()) == 0 {
			t.Error("Changed was not raised")
		}
		if refs, problems := s.Save(t.Context(), version(2)); refs.Template == "" || len(problems) > 0 {
			t.Errorf("Save() = %+v, %q; want a reference and no problem", refs, problems)
		}
	})
}

func TestStore_OverrideNeedsNoRequest(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		s, _ := f.start("leader", fencing.Intent{})
		state := version(1)
		s.Save(t.Context(), state)
		s.Recorded()
		synctest.Wait()
		f.server.ResetRequests()
		state.Override = "refusal"
		refs, _ := s.Save(t.Context(), state)
		s.Recorded()
		synctest.Wait()
		if requests := f.server.Requests(); len(requests) > 0 || len(s.Changed()) > 0 {
			t.Errorf("requests = %v, Changed has %d signals; want none", requests, len(s.Changed()))
		}
		if got := f.restore(s, refs).State.Override; got != state.Override {
			t.Errorf("Load() found the override %q, want %q", got, state.Override)
		}
	})
}

func object(kind, namespace, name, value string) *queue.Object {
	return &queue.Object{Object: map[string]any{"kind": kind, "metadata": map[string]any{"namespace": namespace, "name": name}, "value": value, "port": int64(80)}}
}

func withObjects(objects ...*queue.Object) State {
	state := version(1)
	state.Objects = render.Snapshot{"all": {Objects: objects}}
	return state
}

func TestStore_KeepsOnlyHashesOfSecretsEndpointsAndExcess(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		noise := make([]byte, maxPieceBytes)
		_, _ = rand.Read(noise)
		held := object("Secret", "a", "held", "1")
		objects := []*queue.Object{
			held, object("Ingress", "a", "small", "2"), object("Ingress", "b", "small", "3"),
			object("Secret", "a", "hashed", "4"), object("EndpointSlice", "b", "hashed", "5"), object("Ingress", "a", "hashed-large", hex.EncodeToString(noise)),
		}
		state := withObjects(objects...)
		state.Held = []queue.Held{{ObjectChange: render.ObjectChange{Key: render.KeyOf("all", held), Old: held}, Reason: "Invalid", Hash: "newest"}}
		s, _ := f.start("leader", fencing.Intent{})
		refs, _ := s.Save(t.Context(), state)
		got := f.restore(s, refs).State
		differences := got.Objects.Diff(state.Objects)
		for _, d := range differences {
			if !strings.HasPrefix(d.Key.Name, "hashed") || !queue.IsStub(d.New) || queue.ContentHash(d.New) != queue.ContentHash(d.Old) {
				t.Errorf("%s was restored as %.200v", d.Key, d.New)
			}
		}
		if len(differences) != 3 || len(got.Held) != 1 || got.Held[0].Hash != "newest" {
			t.Errorf("got %d stubs and the held changes %+v, want 3 and 1", len(differences), got.Held)
		}
	})
}

func TestStore_ChangeWritesOnlyItsPieceAndTheIndex(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		var objects []*queue.Object
		for i := range 500 {
			objects = append(objects, object("Ingress", fmt.Sprint("n", i), "web", "1"))
		}
		s, _ := f.start("leader", fencing.Intent{})
		for _, state := range []State{withObjects(objects[1:]...), withObjects(objects...)} {
			f.server.ResetRequests()
			s.Save(t.Context(), state)
			s.Recorded()
			synctest.Wait()
		}
		var verbs []string
		for _, r := range f.server.Requests() {
			verbs = append(verbs, r.Verb)
		}
		if want := []string{"create", "create", "delete", "delete"}; !slices.Equal(verbs, want) {
			t.Errorf("requests = %q, want %q", verbs, want)
		}
		if got, want := len(f.server.Objects("secrets")), buckets+3; got != want {
			t.Errorf("got %d Secrets, want %d: the pieces, the index, the template and the key", got, want)
		}
	})
}

// A busy tenant slows the API server, and must not add a round trip to the changes of others.
func TestStore_ChangesOfSeveralNamespacesWaitForOneRoundTrip(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		s, _ := f.start("leader", fencing.Intent{})
		s.Save(t.Context(), withObjects())
		synctest.Wait()

		const latency = 100 * time.Millisecond
		f.server.Hooks(fakeapi.Hooks{Before: func(context.Context, fakeapi.Call) error {
			time.Sleep(latency)
			return nil
		}})
		started := time.Now()
		refs, problems := s.Save(t.Context(), withObjects(object("Ingress", "busy", "web", "1"), object("Ingress", "quiet", "web", "1")))
		if took := time.Since(started); took != latency || refs.Index == "" {
			t.Errorf("Save() = %+v, %q after %s; want an index after %s", refs, problems, took, latency)
		}
	})
}

// If a quota has no room for both, a successor needs the inputs more than the delta.
func TestStore_InputsGetTheRestOfAFullQuota(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		s, _ := f.start("leader", fencing.Intent{})
		s.Save(t.Context(), withObjects())
		synctest.Wait()

		var inFlight, mostInFlight atomic.Int32
		var isFull atomic.Bool
		f.server.Hooks(fakeapi.Hooks{Before: func(context.Context, fakeapi.Call) error {
			if isFull.Load() {
				return apierrors.NewForbidden(corev1.Resource("secrets"), "", errors.New("exceeded quota"))
			}
			mostInFlight.Store(max(mostInFlight.Load(), inFlight.Add(1)))
			defer inFlight.Add(-1)
			time.Sleep(time.Millisecond)
			return nil
		}})
		state := withObjects(object("Ingress", "shop", "web", "1"))
		state.Delta = []byte("delta")
		isFull.Store(true)
		s.Save(t.Context(), state)
		isFull.Store(false)
		time.Sleep(time.Second)

		if refs, _ := s.Save(t.Context(), state); refs.Index == "" || mostInFlight.Load() != 1 {
			t.Errorf("the retry stored the index %q with %d requests at once; want an index, and one request at a time", refs.Index, mostInFlight.Load())
		}
	})
}

func TestStore_EarlierInputsGiveWayToFullQuota(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		s, _ := f.start("leader", fencing.Intent{})
		checkpoints := sets.New[string]()
		deploy := func(value string) fencing.InputRefs {
			state := withObjects(object("Ingress", "shop", "web", value))
			state.Output = checkpoint.OutputID{PlanID: value, Checksum: value}
			refs, _ := s.Save(t.Context(), state)
			s.KeepForCheckpoints(checkpoints.Insert(value), true)
			s.Recorded()
			time.Sleep(time.Second)
			return refs
		}
		first := deploy("1")
		deploy("2")
		if got := f.restore(s, first); got.State.Objects == nil {
			t.Errorf("the first checkpoint has lost its objects: %q", got.Problems)
		}

		quota := len(f.server.Objects("secrets"))
		f.server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
			if c.Verb == "create" && len(f.server.Objects("secrets")) >= quota {
				return apierrors.NewForbidden(corev1.Resource("secrets"), "", errors.New("exceeded quota"))
			}
			return nil
		}})
		deploy("3")
		if refs := deploy("3"); refs.Index == "" {
			t.Error("the objects of the intended output are not stored")
		}
	})
}

// Without the key, a signed position would be discarded as forged.
func TestStore_RetriesUnreadableKeyForSignedOrigin(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.server.Hooks(fakeapi.Hooks{Before: func(context.Context, fakeapi.Call) error { return errors.New("unavailable") }})
		s := New(kubernetes.NewForConfigOrDie(f.server.Config("leader")).CoreV1().Secrets(template.Namespace), template, leadingTerm{})
		if _, err := s.LoadKey(t.Context(), fencing.Intent{Origin: fencing.Origin{HMAC: "signed"}}); err == nil {
			t.Error("LoadKey succeeded without the key")
		}
	})
}

// Until the store has a key, the intent is unsigned, and a successor would ignore the stored inputs.
func TestStore_GetsTheKeySoonAfterBriefOutage(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.server.Hooks(fakeapi.Hooks{Before: func(context.Context, fakeapi.Call) error { return errors.New("unavailable") }})
		s, _ := f.start("leader", fencing.Intent{})
		synctest.Wait()
		f.server.Hooks(fakeapi.Hooks{})
		time.Sleep(time.Second)
		if s.Key() == nil {
			t.Error("the store has no key one second after the outage")
		}
	})
}

func TestEncodeParts_ChangeInLargeNamespaceRewritesASmallPart(t *testing.T) {
	var objects []*queue.Object
	for i := range 2 * maxBucketEntries {
		objects = append(objects, object("Ingress", "web", fmt.Sprint("app", i), "1"))
	}
	before := encodeParts(withObjects(objects[1:]...), nil).encodings
	var all, rewritten int
	for _, p := range encodeParts(withObjects(objects...), before).encodings[0].pieces {
		all += len(p.entries)
		if !slices.Contains(before[0].pieces, p) {
			rewritten += len(p.entries)
		}
	}
	if all != len(objects) || rewritten > all/10 {
		t.Errorf("rewrote %d of %d entries, want at most a tenth of %d", rewritten, all, len(objects))
	}
}

func TestStore_PrepareDoesNotChangeWhatIsSaved(t *testing.T) {
	web := object("Ingress", "shop", "web", "1")
	prepared := withObjects(web, object("Ingress", "shop", "api", "1"))
	withHeld := prepared
	creation := render.ObjectChange{Key: queue.Key{Resource: "ingresses", Namespace: "shop", Name: "new"}}
	withHeld.Held = []queue.Held{{ObjectChange: creation, Reason: "Invalid", Hash: "1"}}
	for name, c := range map[string]struct {
		saved    State
		isReused bool
	}{
		"the same objects":  {saved: prepared, isReused: true},
		"another revision":  {saved: withObjects(web, object("Ingress", "shop", "api", "2"))},
		"a new held change": {saved: withHeld},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, f *fixture) {
				s, _ := f.start("leader", fencing.Intent{})
				s.Save(t.Context(), withObjects(web))
				s.Prepare(prepared.Objects)
				inAdvance := s.encodings[len(s.encodings)-1]

				refs, _ := s.Save(t.Context(), c.saved)
				if want := encodeParts(c.saved, nil).refs.Index; refs.Index != want {
					t.Errorf("got the index %q, want %q", refs.Index, want)
				}
				if isReused := slices.Contains(s.encodings, inAdvance); isReused != c.isReused {
					t.Errorf("got isReused %t, want %t", isReused, c.isReused)
				}
			})
		})
	}
}

// Prepare runs before HAProxy has accepted an edit. If it compressed large pieces, a tenant could keep the leader busy
// with edits that are never deployed.
func TestStore_PrepareSkipsALargePiece(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		s, _ := f.start("leader", fencing.Intent{})
		s.Save(t.Context(), withObjects())
		s.Prepare(withObjects(object("Ingress", "flood", "web", strings.Repeat("x", maxPieceBytes))).Objects)
		if !slices.Equal(s.encodings, s.desired.encodings) {
			t.Error("the piece was encoded in advance")
		}
	})
}

func TestStore_OversizedNamespaceCostsItsNeighborNothing(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		neighbor := "n"
		for crc32.ChecksumIEEE([]byte(neighbor))%buckets != crc32.ChecksumIEEE([]byte("flood"))%buckets {
			neighbor += "n"
		}
		// The neighbor has more bytes, but they compress.
		objects := []*queue.Object{object("Ingress", neighbor, "web", strings.Repeat("x", 3<<20))}
		noise := make([]byte, 1100)
		for range 1000 {
			_, _ = rand.Read(noise)
			objects = append(objects, object("Secret", "flood", hex.EncodeToString(noise), ""))
		}
		s, _ := f.start("leader", fencing.Intent{})
		refs, problems := s.Save(t.Context(), withObjects(objects...))
		if len(problems) != 1 || !strings.Contains(problems[0], "namespace flood") {
			t.Errorf("problems = %q, want one that names the namespace", problems)
		}
		if got := f.restore(s, refs).State.Objects["all"].Objects; len(got) != 1 || !render.SameRevision(got[0], objects[0]) {
			t.Errorf("restored %d objects, want only the neighbor's, with its content", len(got))
		}
	})
}
