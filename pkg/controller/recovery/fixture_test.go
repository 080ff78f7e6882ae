package recovery

import (
	"maps"
	"os"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

var web = checkpoint.TemplateRef{Namespace: "ns", Name: "web", UID: fleettest.TemplateUID}

func ownedByTemplate() []metav1.OwnerReference {
	yes := true
	return []metav1.OwnerReference{{
		APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: v1alpha1.KindTemplateConfig, Name: web.Name, UID: types.UID(web.UID),
		Controller: &yes, BlockOwnerDeletion: &yes,
	}}
}

// storedCheckpoint is a published checkpoint with its child objects.
type storedCheckpoint struct {
	output     *checkpoint.Output
	checkpoint *v1alpha1.HAProxyCfg
	children   []runtime.Object
}

func (s *storedCheckpoint) pointer() v1alpha1.RetainedConfigReference {
	return v1alpha1.RetainedConfigReference{Name: s.checkpoint.Name, UID: s.checkpoint.UID, Checksum: s.checkpoint.Spec.Checksum}
}

// publish builds the objects that the publisher would store for o.
func publish(t testing.TB, o *checkpoint.Output) *storedCheckpoint {
	t.Helper()
	payload, err := checkpoint.EncodePayload(o)
	if err != nil {
		t.Fatal(err)
	}
	var checksums []string
	refs := &v1alpha1.AuxiliaryFileReferences{}
	s := &storedCheckpoint{output: o}
	for _, a := range o.Artifacts {
		sum := checkpoint.FileChecksum(a.Content)
		checksums = append(checksums, sum)
		name := checkpoint.SharedChildName(a.Descriptor, sum, web.Name, web.UID)
		meta := metav1.ObjectMeta{Namespace: web.Namespace, Name: name, UID: types.UID("uid-" + name), OwnerReferences: ownedByTemplate(),
			Labels: map[string]string{v1alpha1.LabelRetainedFor: web.UID}}
		ref := v1alpha1.FileReference{Kind: a.Family.Kind(), Name: name, Namespace: web.Namespace}
		switch a.Family {
		case checkpoint.Map:
			refs.MapFiles = append(refs.MapFiles, ref)
			s.children = append(s.children, &v1alpha1.HAProxyMapFile{ObjectMeta: meta, Spec: v1alpha1.HAProxyMapFileSpec{
				MapName: "hosts.map", Path: a.Path, Entries: string(a.Content), Checksum: sum,
			}})
		case checkpoint.Certificate:
			refs.SSLCertificates = append(refs.SSLCertificates, ref)
			meta.Labels[v1alpha1.LabelType] = v1alpha1.SecretTypeCertificate
			meta.Annotations = map[string]string{
				v1alpha1.AnnotationAuxiliaryPath: a.Path, v1alpha1.AnnotationChecksum: sum, v1alpha1.AnnotationCompressed: "false",
			}
			s.children = append(s.children, &corev1.Secret{ObjectMeta: meta, Type: corev1.SecretTypeOpaque, Data: map[string][]byte{
				v1alpha1.SecretKeyCertificate: a.Content, v1alpha1.SecretKeyPath: []byte(a.Path),
			}})
		case checkpoint.SecretFile:
			refs.SecretFiles = append(refs.SecretFiles, ref)
			meta.Labels[v1alpha1.LabelType] = v1alpha1.SecretTypeFile
			meta.Annotations = map[string]string{
				v1alpha1.AnnotationAuxiliaryPath: a.Path, v1alpha1.AnnotationChecksum: a.IdentityChecksum(sum), v1alpha1.AnnotationCompressed: "false",
			}
			s.children = append(s.children, &corev1.Secret{ObjectMeta: meta, Type: corev1.SecretTypeOpaque, Data: map[string][]byte{
				v1alpha1.SecretKeyFile: a.Content, v1alpha1.SecretKeyPath: []byte(a.Path), v1alpha1.SecretKeyChecksum: []byte(sum),
			}})
		default:
			refs.GeneralFiles = append(refs.GeneralFiles, ref)
			s.children = append(s.children, &v1alpha1.HAProxyGeneralFile{ObjectMeta: meta, Spec: v1alpha1.HAProxyGeneralFileSpec{
				FileName: a.Name, Path: a.Path, Content: string(a.Content), Checksum: sum,
			}})
		}
	}
	refs.SetID = checkpoint.SetID(o.Descriptors(), checksums)
	name := checkpoint.CheckpointName(web.Name, o.Checksum(), payload)
	s.checkpoint = &v1alpha1.HAProxyCfg{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: web.Namespace, Name: name, UID: types.UID("uid-" + name), OwnerReferences: ownedByTemplate(),
			Labels:      map[string]string{v1alpha1.LabelTemplateConfig: web.Name, v1alpha1.LabelRetainedFor: web.UID},
			Annotations: map[string]string{v1alpha1.AnnotationAuxiliarySetID: refs.SetID},
		},
		Spec: v1alpha1.HAProxyCfgSpec{
			Path: o.ConfigurationPath, Content: string(o.Configuration), Checksum: o.Checksum(), RetainedPlan: payload,
		},
		Status: v1alpha1.HAProxyCfgStatus{AuxiliaryFiles: refs, DeployedToPods: []v1alpha1.PodDeploymentStatus{{
			PodName: "gone", PodUID: "gone-uid", PodRuntimeID: "1-1", Checksum: o.Checksum(),
			AppliedPlanID: o.Plan.ID, RunningPlanID: o.Plan.ID, Mode: v1alpha1.ModeReload,
		}}},
	}
	return s
}

// ordinary returns the ordinary HAProxyCfg with pointers to the checkpoints, newest first.
func ordinary(promoted ...*storedCheckpoint) *v1alpha1.HAProxyCfg {
	cfg := &v1alpha1.HAProxyCfg{ObjectMeta: metav1.ObjectMeta{
		Namespace: web.Namespace, Name: checkpoint.OrdinaryName(web.Name), UID: "ordinary-uid", OwnerReferences: ownedByTemplate(),
	}}
	for _, s := range promoted {
		cfg.Status.RetainedConfigs = append(cfg.Status.RetainedConfigs, s.pointer())
	}
	return cfg
}

// modifiedState returns a copy of s with change applied.
func modifiedState(s *api.State, change func(*api.State)) *api.State {
	copied := *s
	copied.Files = maps.Clone(s.Files)
	change(&copied)
	return &copied
}

func reasons(refusals []*selection.Refusal) []selection.Cause {
	out := []selection.Cause{}
	for _, f := range refusals {
		out = append(out, f.Cause)
	}
	return out
}

func names(pods []observation) []string {
	out := []string{}
	for _, p := range pods {
		out = append(out, p.pod.Name)
	}
	slices.Sort(out)
	return out
}

// TestMain initializes the shared compressor outside of any synctest bubble. Otherwise its
// channels would belong to the bubble of the first test that uses it.
func TestMain(m *testing.M) {
	text, _ := checkpoint.EncodeContent(make([]byte, 1<<10), 1)
	if _, err := checkpoint.DecodeContent(text, true, nil); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

func prepared(t testing.TB, output *checkpoint.Output, sequence uint64) *fleet.Prepared {
	t.Helper()
	o, err := fleet.Prepare(output, sequence, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	return o
}
