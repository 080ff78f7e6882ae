package publish

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/zstd"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// publishVersions returns a new server on which each version was published in order, as ordinary
// output and as checkpoint.
func publishVersions(t testing.TB, f *fakeFence, versions ...string) (*testServer, *Publisher) {
	t.Helper()
	api := newAPI(t)
	p := newPublisher(api, f)
	for _, version := range versions {
		must(t, p.outputNow(t, sampleOutput(t, version)))
		must(t, p.checkpointNow(t, sampleOutput(t, version)))
	}
	api.takeRequests()
	return api, p
}

func checksums(t testing.TB, versions ...string) []string {
	t.Helper()
	var sums []string
	for _, version := range versions {
		sums = append(sums, sampleOutput(t, version).Checksum())
	}
	return sums
}

func wantPointers(t testing.TB, api *testServer, versions ...string) {
	t.Helper()
	if diff := cmp.Diff(checksums(t, versions...), verifiedPointers(t, api)); diff != "" {
		t.Errorf("pointers (-want +got):\n%s", diff)
	}
}

func TestCheckpoint_IdenticalReceiptWritesNothing(t *testing.T) {
	t.Parallel()
	api, p := publishVersions(t, &fakeFence{}, "a", "b")
	must(t, p.checkpointNow(t, sampleOutput(t, "b")))
	wantNoWrites(t, api)
}

// For every n, the nth write of publishing b either fails or succeeds with a lost response. The
// committed pointers must stay usable, and the next attempt must finish the publication.
func TestCheckpoint_PointersSurviveInterruptionAtAnyWrite(t *testing.T) {
	t.Parallel()
	step := 1
	if sampleOnly() {
		step = 4
	}
	for _, lost := range []bool{false, true} {
		for n := 1; ; n += step {
			f := &fakeFence{}
			api, p := publishVersions(t, f, "z", "a")
			writes := 0
			failed := false
			interrupt := func(r request) error {
				if !r.writes() {
					return nil
				}
				if writes++; writes == n {
					failed = true
					return apierrors.NewInternalError(errDown)
				}
				return nil
			}
			if lost {
				api.setHooks(nil, interrupt)
			} else {
				api.setHooks(interrupt, nil)
			}
			err := errors.Join(p.outputNow(t, sampleOutput(t, "b")), p.checkpointNow(t, sampleOutput(t, "b")))
			api.setHooks(nil, nil)
			if !failed {
				if n < 9 {
					t.Errorf("only %d writes were interrupted", n-1)
				}
				break
			}
			if err == nil {
				t.Errorf("write %d failed (lost %v) and publication succeeded", n, lost)
			}
			if got := verifiedPointers(t, api); len(got) < 2 {
				t.Errorf("after write %d (lost %v): pointers %v", n, lost, got)
			}
			// The next leader starts with no state in memory.
			p = newPublisher(api, f)
			must(t, p.outputNow(t, sampleOutput(t, "b")))
			must(t, p.checkpointNow(t, sampleOutput(t, "b")))
			wantPointers(t, api, "b", "a")
			if stored := api.names(v1alpha1.KindCfg); len(stored) != 3 {
				t.Errorf("after write %d (lost %v): %d outputs are stored, want 3", n, lost, len(stored))
			}
			if maps := api.names(v1alpha1.KindMapFile); len(maps) != 3 {
				t.Errorf("after write %d (lost %v): %d maps are stored, want one ordinary and two shared", n, lost, len(maps))
			}
		}
	}
}

// checkpointKey returns the key of the checkpoint at the given position in the pointer list.
func checkpointKey(t testing.TB, api *testServer, position int) objectKey {
	t.Helper()
	ordinary := read[v1alpha1.HAProxyCfg](api, ordinaryKey)
	return objectKey{v1alpha1.KindCfg, ordinary.Status.RetainedConfigs[position].Name}
}

func sharedMap(t testing.TB, api *testServer) objectKey {
	t.Helper()
	cfg := read[v1alpha1.HAProxyCfg](api, checkpointKey(t, api, 0))
	return objectKey{v1alpha1.KindMapFile, cfg.Status.AuxiliaryFiles.MapFiles[0].Name}
}

func TestCheckpoint_Retention(t *testing.T) {
	t.Parallel()
	report := func(version string) func(t *testing.T, api *testServer, f *fakeFence) {
		return func(t *testing.T, api *testServer, _ *fakeFence) {
			edit(api, ordinaryKey, func(o *v1alpha1.HAProxyCfg) {
				o.Status.DeployedToPods = append(o.Status.DeployedToPods, v1alpha1.PodDeploymentStatus{
					PodName: "pod-" + version, Checksum: sampleOutput(t, version).Checksum(),
				})
			})
		}
	}
	intend := func(version string) func(t *testing.T, api *testServer, f *fakeFence) {
		return func(t *testing.T, _ *testServer, f *fakeFence) {
			f.set(func(f *fakeFence) {
				f.intent = fencing.Intent{PlanID: "p", Checksum: sampleOutput(t, version).Checksum()}
			})
		}
	}
	tests := []struct {
		name string
		with func(t *testing.T, api *testServer, f *fakeFence)
		want []string
	}{
		{name: "newest checkpoint and its predecessor are kept", want: []string{"d", "c"}},
		{name: "checkpoint that a pod reports is kept", with: report("a"), want: []string{"d", "c", "a"}},
		{name: "checkpoint that the intent names is kept", with: intend("a"), want: []string{"d", "c", "a"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			f := &fakeFence{}
			api, p := publishVersions(t, f, "a", "b")
			if tc.with != nil {
				tc.with(t, api, f)
			}
			for _, version := range []string{"c", "d"} {
				must(t, p.outputNow(t, sampleOutput(t, version)))
				must(t, p.checkpointNow(t, sampleOutput(t, version)))
			}
			wantPointers(t, api, tc.want...)
			if n := len(api.names(v1alpha1.KindCfg)); n != len(tc.want)+1 {
				t.Errorf("%d outputs are stored, want %d", n, len(tc.want)+1)
			}
			if n := len(api.names(v1alpha1.KindMapFile)); n != len(tc.want)+1 {
				t.Errorf("%d maps are stored, want %d", n, len(tc.want)+1)
			}
			if n := len(api.names(v1alpha1.KindSecret)); n != 4 {
				t.Errorf("%d Secrets are stored, want two ordinary and two shared", n)
			}
		})
	}
}

func TestGC_KeepsSharedFilesWhileReferencesAreUnknown(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name   string
		change func(status object)
	}{
		{"a checkpoint whose references are not committed", func(status object) { delete(status, "auxiliaryFiles") }},
		{"a checkpoint with a reference list of a later release", func(status object) {
			status["auxiliaryFiles"].(object)["luaFiles"] = []any{object{"kind": "HAProxyMapFile", "name": "x"}}
		}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			api, p := publishVersions(t, &fakeFence{}, "a", "b")
			key := checkpointKey(t, api, 1)
			editRaw(api, key, func(o object) { tc.change(o["status"].(object)) })
			before := len(api.names(v1alpha1.KindMapFile))
			edit(api, ordinaryKey, func(o *v1alpha1.HAProxyCfg) {
				// A pod that reports this checkpoint keeps it in the pointer list. Otherwise it
				// would be garbage collected with its file.
				o.Status.DeployedToPods = []v1alpha1.PodDeploymentStatus{{PodName: "p", Checksum: sampleOutput(t, "a").Checksum()}}
			})
			createOrphan(t, api)
			must(t, p.checkpointNow(t, sampleOutput(t, "c")))
			if after := len(api.names(v1alpha1.KindMapFile)); after != before+2 {
				t.Errorf("%d maps are stored, want the previous %d plus the orphan and the new map", after, before)
			}
		})
	}
}

// createOrphan stores a shared map of this template that no checkpoint references.
func createOrphan(t *testing.T, api *testServer) {
	t.Helper()
	o := read[v1alpha1.HAProxyMapFile](api, sharedMap(t, api))
	o.ObjectMeta = metav1.ObjectMeta{
		Name: "orphan", Namespace: namespace, Labels: o.Labels, Annotations: o.Annotations, OwnerReferences: o.OwnerReferences,
	}
	api.create(o)
}

func TestGC_KeepsObjectsOfOtherTemplates(t *testing.T) {
	t.Parallel()
	api, p := publishVersions(t, &fakeFence{}, "a")
	for _, key := range []objectKey{checkpointKey(t, api, 0), sharedMap(t, api)} {
		copied := object{}
		mustConvert(api.stored(key), &copied)
		old := copied["metadata"].(object)
		owners := old["ownerReferences"].([]any)
		owners[0].(object)["name"] = api.other.Name
		owners[0].(object)["uid"] = api.other.UID
		copied["metadata"] = object{"name": "foreign", "labels": old["labels"], "annotations": old["annotations"], "ownerReferences": owners}
		api.create(copied)
	}
	must(t, p.checkpointNow(t, sampleOutput(t, "b")))
	for _, kind := range []string{v1alpha1.KindCfg, v1alpha1.KindMapFile} {
		if read[v1alpha1.HAProxyMapFile](api, objectKey{kind, "foreign"}) == nil {
			t.Errorf("a foreign %s was deleted", kind)
		}
	}
}

// "kubectl delete --cascade=orphan" leaves the ordinary output, and a new template of the same name adopts it.
func TestCheckpoint_DropsPointersOfEarlierTemplate(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, version string
		recreates     bool
		want          []string
	}{
		{name: "new output", version: "c", recreates: true, want: []string{"c"}},
		{name: "same output", version: "b", recreates: true, want: []string{"b"}},
		{name: "earlier output", version: "a", recreates: true, want: []string{"a"}},
		{name: "same template keeps the evidence of damage", version: "b", want: []string{"b", "a"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			api, _ := publishVersions(t, &fakeFence{}, "a", "b")
			for _, kind := range []string{v1alpha1.KindCfg, v1alpha1.KindMapFile, v1alpha1.KindGeneralFile, v1alpha1.KindCRTListFile, v1alpha1.KindSecret} {
				for _, name := range api.names(kind) {
					editRaw(api, objectKey{kind, name}, func(o object) { delete(o["metadata"].(object), "ownerReferences") })
				}
			}
			if tc.recreates {
				api.remove(objectKey{v1alpha1.KindTemplateConfig, api.web.Name})
				api.web = api.makeTemplate(api.web.Name)
			}

			p := newPublisher(api, &fakeFence{})
			must(t, p.outputNow(t, sampleOutput(t, tc.version)))
			must(t, p.checkpointNow(t, sampleOutput(t, tc.version)))

			var got []string
			for _, pointer := range read[v1alpha1.HAProxyCfg](api, ordinaryKey).Status.RetainedConfigs {
				got = append(got, pointer.Checksum)
			}
			if diff := cmp.Diff(checksums(t, tc.want...), got); diff != "" {
				t.Errorf("pointers (-want +got):\n%s", diff)
			}
		})
	}
}

// A checkpoint's name depends on the compressed bytes. An equal payload that is stored under
// another name must not result in a second checkpoint.
func TestCheckpoint_ReusedIfCompressedDifferently(t *testing.T) {
	t.Parallel()
	api := newAPI(t)
	p := newPublisher(api, &fakeFence{})
	o := sampleOutput(t, "a")
	must(t, p.outputNow(t, o))
	e, err := encode(o, settingsOf(api.web), nil)
	must(t, err)
	e.payload = recompress(t, e.payload)
	_, err = p.publishCheckpoint(quietContext(), receiptFor(o, "pod-1", 1), e)
	must(t, err)
	stored := api.names(v1alpha1.KindCfg)
	must(t, p.checkpointNow(t, o))
	if diff := cmp.Diff(stored, api.names(v1alpha1.KindCfg)); diff != "" {
		t.Errorf("stored outputs (-want +got):\n%s", diff)
	}
	wantPointers(t, api, "a")
}

func recompress(t *testing.T, payload string) string {
	t.Helper()
	packed, err := base64.StdEncoding.DecodeString(payload)
	must(t, err)
	decoder, err := zstd.NewReader(nil)
	must(t, err)
	defer decoder.Close()
	raw, err := decoder.DecodeAll(packed, nil)
	must(t, err)
	if !json.Valid(raw) {
		t.Fatal("the outer layer is not JSON")
	}
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithEncoderCRC(false))
	must(t, err)
	other := base64.StdEncoding.EncodeToString(encoder.EncodeAll(raw, nil))
	if other == payload {
		t.Fatal("recompressing did not change the payload")
	}
	return other
}

func TestCheckpoint_KeepsFirstReceipt(t *testing.T) {
	t.Parallel()
	api, p := publishVersions(t, &fakeFence{}, "a")
	p.statuses.update(nil, map[string]string{})
	must(t, p.applyEntries(quietContext(), true))
	cfg := read[v1alpha1.HAProxyCfg](api, checkpointKey(t, api, 0))
	if len(cfg.Status.DeployedToPods) != 1 {
		t.Errorf("the checkpoint has %d entries, want its receipt", len(cfg.Status.DeployedToPods))
	}
	again := sampleOutput(t, "a")
	e, err := encode(again, settingsOf(api.web), nil)
	must(t, err)
	_, err = p.publishCheckpoint(quietContext(), receiptFor(again, "pod-2", 9), e)
	must(t, err)
	cfg = read[v1alpha1.HAProxyCfg](api, checkpointKey(t, api, 0))
	if got := cfg.Status.DeployedToPods; len(got) != 1 || got[0].PodName != "pod-1" {
		t.Errorf("entries %v, want the first receipt", got)
	}
}

// sampleOnly reports whether tests run only a sample of similar cases. The race detector is ten times
// slower, and any one of the cases would expose the same races.
func sampleOnly() bool { return effort.HasRaceDetector || testing.Short() }
