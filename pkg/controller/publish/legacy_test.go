package publish

import (
	"context"
	"reflect"
	"strconv"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// createLegacyFiles stores the files of an output with the names and owner that an earlier HAPTIC release
// used.
func createLegacyFiles(api *testServer, e *encodedOutput, owner *metav1.OwnerReference, labels map[string]string, name func(*encodedFile) string) {
	for i := range e.files {
		f := &e.files[i]
		made := buildChild(f, metav1.ObjectMeta{
			Name: name(f), Namespace: namespace, Labels: labels, OwnerReferences: []metav1.OwnerReference{*owner},
		}, "some-claim")
		clients := api.clients(fakeapi.Admin)
		_, err := clients.forKey(objectKey{kind: f.Family.Kind()}).create(context.Background(), made)
		must(api.t, err)
	}
}

// createLegacyCheckpoint stores and promotes a checkpoint in the format of HAPTIC 0.5 and 0.6: the
// checkpoint owns its files, and their names end with the checkpoint's suffix.
func createLegacyCheckpoint(t *testing.T, api *testServer, o *checkpoint.Output) (name string) {
	t.Helper()
	e, err := encode(o, testSettings(), nil)
	must(t, err)
	cfg := buildCheckpoint(e, api.web, checkpoint.CheckpointName(api.web.Name, e.checksum, e.payload))
	suffix := cfg.Name[strings.Index(cfg.Name, "-retained-"):]
	childName := func(f *encodedFile) string { return "haproxy-old" + f.ContentSuffix(f.checksum) + suffix }
	stored := promoteLegacyCheckpoint(api, e, childName)
	createLegacyFiles(api, e, outputOwner(stored), map[string]string{v1alpha1.LabelRuntimeConfig: checkpoint.LabelValue(cfg.Name)}, childName)
	return cfg.Name
}

// promoteLegacyCheckpoint stores a checkpoint that references files by the given names, and adds a
// pointer to it.
func promoteLegacyCheckpoint(api *testServer, e *encodedOutput, childName func(*encodedFile) string) *v1alpha1.HAProxyCfg {
	cfg := buildCheckpoint(e, api.web, checkpoint.CheckpointName(api.web.Name, e.checksum, e.payload))
	cfg.Status.AuxiliaryFiles = e.references(namespace, childName)
	setReceipt(cfg, receiptFor(e.output, "pod-0", 1), e)
	cfg.APIVersion = v1alpha1.SchemeGroupVersion.String()
	cfg.Kind = v1alpha1.KindCfg
	api.create(cfg)
	stored := read[v1alpha1.HAProxyCfg](api, objectKey{v1alpha1.KindCfg, cfg.Name})
	edit(api, ordinaryKey, func(o *v1alpha1.HAProxyCfg) {
		o.Status.RetainedConfigs = append(o.Status.RetainedConfigs, v1alpha1.RetainedConfigReference{
			Name: cfg.Name, UID: stored.UID, Checksum: e.checksum,
		})
	})
	return stored
}

func TestLegacyCheckpoint_FilesAreDeletedWithIt(t *testing.T) {
	t.Parallel()
	api := newAPI(t)
	p := newPublisher(api, &fakeFence{})
	must(t, p.outputNow(t, sampleOutput(t, "z")))
	createLegacyCheckpoint(t, api, sampleOutput(t, "z"))
	wantPointers(t, api, "z")
	must(t, p.publishBoth(t, sampleOutput(t, "a")))
	wantPointers(t, api, "a", "z")

	// Publishing output "b" drops the checkpoint of output "z" from the pointer list.
	must(t, p.publishBoth(t, sampleOutput(t, "b")))
	wantPointers(t, api, "b", "a")
	for _, kind := range []string{v1alpha1.KindMapFile, v1alpha1.KindGeneralFile, v1alpha1.KindCRTListFile, v1alpha1.KindSecret} {
		for _, name := range api.names(kind) {
			if strings.Contains(name, "haproxy-old") {
				t.Errorf("%s %s was left behind", kind, name)
			}
		}
	}
}

func TestLegacyCheckpoint_IsReusedUnchanged(t *testing.T) {
	t.Parallel()
	api := newAPI(t)
	p := newPublisher(api, &fakeFence{})
	must(t, p.outputNow(t, sampleOutput(t, "z")))
	name := createLegacyCheckpoint(t, api, sampleOutput(t, "z"))
	api.takeRequests()
	must(t, p.checkpointNow(t, sampleOutput(t, "z")))
	wantNoWrites(t, api)
	if got := checkpointKey(t, api, 0).name; got != name {
		t.Errorf("the pointer names %s, want %s", got, name)
	}
	wantPointers(t, api, "z")
}

func (p *Publisher) publishBoth(t *testing.T, o *checkpoint.Output) error {
	t.Helper()
	must(t, p.outputNow(t, o))
	return p.checkpointNow(t, o)
}

func TestGC_KeepsFilesOfUnlabeledPromotedCheckpoint(t *testing.T) {
	t.Parallel()
	api, p := publishVersions(t, &fakeFence{}, "a", "b")
	edit(api, checkpointKey(t, api, 0), func(o *v1alpha1.HAProxyCfg) { delete(o.Labels, v1alpha1.LabelRetainedFor) })
	must(t, p.publishBoth(t, sampleOutput(t, "c")))
	if sharedMapOf(api, "b").name == "" {
		t.Error("a file of a promoted checkpoint was garbage collected")
	}
}

// Before ADR-0031, the set ID had a different format. It was also an annotation on the children
// and the suffix of their names.
func TestLegacyOutput_IsMigratedAndCleanedUp(t *testing.T) {
	t.Parallel()
	api := newAPI(t)
	p := newPublisher(api, &fakeFence{})
	e, err := encode(sampleOutput(t, "a"), testSettings(), nil)
	must(t, err)
	const digest = "3a6eb0790f39ac87c94f3856b2dd2c5d110e6811602261a9a923d3bb23adc8b7"
	old := buildOrdinary(e, api.web)
	old.Annotations[v1alpha1.AnnotationAuxiliarySetID] = "sha256:" + digest
	childName := func(f *encodedFile) string {
		return "haproxy-" + strings.ToLower(f.Family.Kind()) + "-" + f.checksum[7:15] + "-" + digest
	}
	old.Status.AuxiliaryFiles = e.references(namespace, childName)
	old.Status.AuxiliaryFiles.SetID = "sha256:" + digest
	old.Status.DeployedToPods = []v1alpha1.PodDeploymentStatus{{PodName: "pod-1", Checksum: e.checksum}}
	old.APIVersion = v1alpha1.SchemeGroupVersion.String()
	old.Kind = v1alpha1.KindCfg
	api.create(old)
	stored := read[v1alpha1.HAProxyCfg](api, ordinaryKey)
	createLegacyFiles(api, e, outputOwner(stored), ordinaryLabels(old.Name), childName)
	for i := range e.files {
		if e.files[i].Family == checkpoint.Map {
			edit(api, objectKey{v1alpha1.KindMapFile, childName(&e.files[i])}, func(o *v1alpha1.HAProxyMapFile) {
				o.Annotations = map[string]string{v1alpha1.AnnotationAuxiliarySetID: "sha256:" + digest}
			})
		}
	}

	must(t, p.publishBoth(t, sampleOutput(t, "a")))
	cfg := read[v1alpha1.HAProxyCfg](api, ordinaryKey)
	if cfg.UID != stored.UID || len(cfg.Status.DeployedToPods) != 1 {
		t.Errorf("the HAProxyCfg was not preserved: UID %s, entries %v", cfg.UID, cfg.Status.DeployedToPods)
	}
	if !strings.HasPrefix(cfg.Status.AuxiliaryFiles.SetID, "content-sha256:") ||
		cfg.Annotations[v1alpha1.AnnotationAuxiliarySetID] != cfg.Status.AuxiliaryFiles.SetID {
		t.Errorf("set ID = %s, want a content-sha256 ID that matches the annotation", cfg.Status.AuxiliaryFiles.SetID)
	}
	for _, c := range api.children() {
		if strings.HasSuffix(c.Name, digest) {
			t.Errorf("%s %s was left behind", c.Kind, c.Name)
		}
	}
	wantPointers(t, api, "a")
}

// A file must not be garbage collected, whichever reference list names it.
func TestReferencedObjects_CoversEveryReferenceList(t *testing.T) {
	t.Parallel()
	refs := v1alpha1.AuxiliaryFileReferences{}
	lists := 0
	for _, field := range reflect.ValueOf(&refs).Elem().Fields() {
		if list, ok := field.Addr().Interface().(*[]v1alpha1.FileReference); ok {
			lists++
			*list = []v1alpha1.FileReference{{Kind: "k", Name: strconv.Itoa(lists)}}
		}
	}
	if named := referencedObjects(&v1alpha1.HAProxyCfg{Status: v1alpha1.HAProxyCfgStatus{AuxiliaryFiles: &refs}}); len(named) != lists || lists < 6 {
		t.Errorf("referencedObjects() covers %d of %d reference lists", len(named), lists)
	}
}
