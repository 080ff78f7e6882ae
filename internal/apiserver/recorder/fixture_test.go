package recorder

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakesecrets"
)

const (
	namespace  = "edge"
	hostsMap   = "maps/hosts.map"
	secretText = "text-of-a-secret-file"
)

// world is a fleet, the log's namespace and the running recorders. It implements Feed and NamespaceClient.
type world struct {
	*testing.T
	secrets  *fakesecrets.Secrets
	leases   fakeLeases
	replicas []*replica
	state    inventory.Observation
	status   views.DeploymentIntentStatus
	// seen holds the names of the records that an earlier call of want has checked.
	seen map[string]bool

	objects      sync.Map // maps an object's name to its text
	namespaceUID atomic.Value
	failingSince atomic.Pointer[time.Time]
	// intercept replaces each write of a Secret.
	intercept atomic.Pointer[func(apply func() error) error]
}

type replica struct {
	*Recorder
	standby atomic.Bool
	stdout  bytes.Buffer
	stop    func()
}

func inWorld(t *testing.T, body func(w *world)) {
	record.Pack([]byte("x")) // the shared encoder must not be created inside a bubble
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, secrets: fakesecrets.New(), seen: map[string]bool{}}
		w.secrets.Intercept = func(verb, _ string, apply func() error) error {
			if intercept := w.intercept.Load(); intercept != nil && verb != "get" && verb != "list" {
				return (*intercept)(apply)
			}
			return apply()
		}
		w.namespaceUID.Store(types.UID("first-owner"))
		w.failingSince.Store(&time.Time{})
		w.state.Created = time.Now()
		w.status.Template = views.TemplateReference{Name: "web", UID: "t1"}
		defer w.stop()
		w.start()
		body(w)
	})
}

func (w *world) start() *replica {
	r := &replica{}
	r.Recorder = New(Config{
		Secrets: w.secrets, Leases: &w.leases, Namespaces: w, Limits: record.DefaultLimits(), Output: &r.stdout, Metrics: prometheus.NewRegistry(),
		Cache: viewcache.New[views.ChangeRecord](viewcache.Options[views.ChangeRecord]{
			Versions: viewcache.NewVersions(time.Now()), Fields: func(*views.ChangeRecord) fields.Set { return fields.Set{} },
		}),
	})
	ctx, cancel := context.WithCancel(w.Context())
	var running sync.WaitGroup
	running.Go(func() { r.Run(ctx, w, func() bool { return !r.standby.Load() }) })
	r.stop = func() {
		cancel()
		running.Wait()
	}
	w.replicas = append(w.replicas, r)
	w.observe()
	synctest.Wait()
	return r
}

func (w *world) stop() {
	for _, r := range w.replicas {
		r.stop()
	}
	w.replicas = nil
}

// observe passes a copy of the fleet's state to all recorders, and does not wait for them.
func (w *world) observe() {
	o := w.state
	o.Status = new(w.status)
	o.Changes = slices.Clone(o.Changes)
	for _, r := range w.replicas {
		r.Observe(namespace, w.status.Template.Name, &o)
	}
}

// after observes the fleet and lets time pass.
func (w *world) after(d time.Duration) {
	w.observe()
	time.Sleep(d)
	synctest.Wait()
}

func checksumOf(backend string, endpoint int) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, backend, endpoint)))[:16]
}

// intend reports that pay.example now leads to a backend.
func (w *world) intend(backend string) {
	change := &fencing.Change{
		Number: 1, Checksum: checksumOf(backend, 0), Routes: fencing.ChangeCounts{Changed: 1},
		Causes: []fencing.ChangeCause{{Kind: "Ingress", Name: "pay", FieldManager: "to-" + backend}},
	}
	if n := len(w.state.Changes); n > 0 {
		change.Number += w.state.Changes[n-1].Change.Number
	}
	w.state.Changes = append(w.state.Changes, fencing.HistoryEntry{Checksum: change.Checksum, First: time.Now(), Change: change})
}

// merge reports an output as if it differed from the previous one only in its servers.
func (w *world) merge(backend string, endpoint int) {
	w.state.Changes[len(w.state.Changes)-1].Checksum = checksumOf(backend, endpoint)
}

// promote replaces the fleet's checkpoints with a new one.
func (w *world) promote(backend string, endpoint int) {
	checksum := checksumOf(backend, endpoint)
	configuration := fmt.Sprintf("backend %s\n    server s%d 10.0.0.%[2]d:80\n", backend, endpoint)
	w.objects.Store(checksum, configuration)
	file := func(family checkpoint.Family, path, text string) views.ArtifactStatus {
		w.objects.Store(checksum+path, text)
		return views.ArtifactStatus{
			Family: views.FileFamily(family.String()), Path: path, Checksum: checkpoint.FileChecksum([]byte(text)), Object: &views.ObjectReference{Kind: family.Kind(), Name: checksum + path},
		}
	}
	w.state.Checkpoints = []*views.RetainedCheckpoint{{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: checksum, CreationTimestamp: metav1.Now()},
		Status: views.RetainedCheckpointStatus{
			StoredName: checksum, Checksum: checksum, Position: views.PositionNewest,
			Configuration: &views.ConfigurationSummary{Path: plan.ConfigPath, SHA256: checkpoint.FileChecksum([]byte(configuration))},
			StoredFiles: []views.ArtifactStatus{
				file(checkpoint.Map, hostsMap, "pay.example "+backend), file(checkpoint.Certificate, "site.pem", secretText),
				file(checkpoint.SecretFile, "users", secretText), file(checkpoint.SensitiveMap, "tokens.map", secretText),
			},
		},
	}}
}

func (w *world) deploy(backend string) {
	w.intend(backend)
	w.promote(backend, 0)
	w.after(time.Second)
}

// records returns the served records, which must verify.
func (w *world) records() (records []*views.ChangeRecord) {
	w.Helper()
	r := w.replicas[0]
	if warning, err := r.Check(w.Context(), namespace); warning != "" || err != nil {
		w.Fatalf("Check() = %q, %v", warning, err)
	}
	items, _, err := r.config.Cache.List(namespace, nil)
	if err != nil {
		w.Fatal(err)
	}
	for i := range items {
		records = append(records, &items[i])
	}
	if problems := record.Verify(r.store.Keys(), records, nil).Problems; len(problems) > 0 {
		w.Fatal(problems)
	}
	return records
}

// gapNames distinguishes the gaps that share a reason.
var gapNames = map[gapCause]string{
	gapRecorderStarted:   "RecorderStarted",
	gapHistoryIncomplete: "HistoryIncomplete",
	gapWatchFailed:       "WatchFailed",
	gapCheckpointUnread:  "CheckpointUnread",
	gapWriteFailed:       "WriteFailed",
	gapOverloaded:        "Overloaded",
	gapTooMuchDrift:      "TooMuchDrift",
}

// describe returns a record's type, reason and field manager, and the backend in its recorded map.
func (w *world) describe(signed *views.ChangeRecord) string {
	s := &signed.Status
	text := string(s.Type) + " " + s.Reason
	if name, found := gapNames[gapCause{s.Reason, s.Summary}]; found {
		text = string(s.Type) + " " + name
	}
	if s.Object != nil {
		text += " " + s.Object.FieldManager
	} else if s.Reported != nil && s.Link.Chain == views.ChainAccess {
		text += " " + s.Reported.Namespace
	} else if s.Reported != nil {
		text += " " + s.Reported.Causes[0].FieldManager
	}
	if s.Content != nil {
		raw, err := w.replicas[0].Content(w.Context(), signed)
		if err != nil {
			w.Fatal(err)
		}
		content, err := record.DecodeContent(raw, s.Content.Digest)
		if err != nil {
			w.Fatal(err)
		}
		text += " [" + strings.TrimPrefix(string(content.Files[hostsMap]), "pay.example ") + "]"
	}
	return strings.Join(strings.Fields(text), " ")
}

// want waits for held records, and checks and returns those that are new since the last call.
func (w *world) want(want ...string) (added []*views.ChangeRecordStatus) {
	w.Helper()
	w.after(time.Minute)
	var got []string
	for _, signed := range w.records() {
		if !w.seen[signed.Name] {
			w.seen[signed.Name] = true
			got = append(got, w.describe(signed))
			added = append(added, &signed.Status)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		w.Fatalf("new records (-want +got):\n%s", diff)
	}
	return added
}

func (w *world) FailingSince(string) time.Time { return *w.failingSince.Load() }

// Content also returns the text of Secrets, so that the tests do not rely on the feed's refusal.
func (w *world) Content(_ context.Context, _, _, object string, _ int64) ([]byte, error) {
	text, _ := w.objects.Load(object)
	return []byte(text.(string)), nil
}

func (w *world) Get(context.Context, string, metav1.GetOptions) (*corev1.Namespace, error) {
	return &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{UID: w.namespaceUID.Load().(types.UID)}}, nil
}

type fakeLeases struct {
	stored atomic.Pointer[coordinationv1.Lease]
}

func (f *fakeLeases) Get(_ context.Context, name string, _ metav1.GetOptions) (*coordinationv1.Lease, error) {
	if lease := f.stored.Load(); lease != nil {
		return lease.DeepCopy(), nil
	}
	return nil, apierrors.NewNotFound(coordinationv1.Resource("leases"), name)
}

func (f *fakeLeases) Create(ctx context.Context, lease *coordinationv1.Lease, _ metav1.CreateOptions) (*coordinationv1.Lease, error) {
	return f.Update(ctx, lease, metav1.UpdateOptions{})
}

func (f *fakeLeases) Update(_ context.Context, lease *coordinationv1.Lease, _ metav1.UpdateOptions) (*coordinationv1.Lease, error) {
	f.stored.Store(lease.DeepCopy())
	return lease, nil
}
