package fleettest

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Template owns the objects that Publish and Ordinary return.
var Template = checkpoint.TemplateRef{Namespace: "ns", Name: "web", UID: TemplateUID}

func ownedByTemplate() []metav1.OwnerReference {
	return []metav1.OwnerReference{{
		APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: v1alpha1.KindTemplateConfig,
		Name: Template.Name, UID: types.UID(Template.UID),
		Controller: new(true), BlockOwnerDeletion: new(true),
	}}
}

// StoredCheckpoint is a published checkpoint with its child objects.
type StoredCheckpoint struct {
	Output     *checkpoint.Output
	Checkpoint *v1alpha1.HAProxyCfg
	Children   []runtime.Object
}

func (s *StoredCheckpoint) pointer() v1alpha1.RetainedConfigReference {
	return v1alpha1.RetainedConfigReference{Name: s.Checkpoint.Name, UID: s.Checkpoint.UID, Checksum: s.Checkpoint.Spec.Checksum}
}

// Secret returns the child that holds the certificate, or nil.
func (s *StoredCheckpoint) Secret() *corev1.Secret {
	for _, child := range s.Children {
		if secret, ok := child.(*corev1.Secret); ok {
			return secret
		}
	}
	return nil
}

// Publish builds the objects that the publisher would store for o.
func Publish(t testing.TB, o *checkpoint.Output) *StoredCheckpoint {
	t.Helper()
	payload, err := checkpoint.EncodePayload(o)
	if err != nil {
		t.Fatal(err)
	}
	var checksums []string
	refs := &v1alpha1.AuxiliaryFileReferences{}
	s := &StoredCheckpoint{Output: o}
	for _, a := range o.Artifacts {
		sum := checkpoint.FileChecksum(a.Content)
		checksums = append(checksums, sum)
		name := checkpoint.SharedChildName(a.Descriptor, sum, Template.Name, Template.UID)
		meta := metav1.ObjectMeta{
			Namespace: Template.Namespace, Name: name, UID: types.UID("uid-" + name), OwnerReferences: ownedByTemplate(),
			Labels: map[string]string{v1alpha1.LabelRetainedFor: Template.UID},
		}
		ref := v1alpha1.FileReference{Kind: a.Family.Kind(), Name: name, Namespace: Template.Namespace}
		switch a.Family {
		case checkpoint.Map:
			refs.MapFiles = append(refs.MapFiles, ref)
			s.Children = append(s.Children, &v1alpha1.HAProxyMapFile{ObjectMeta: meta, Spec: v1alpha1.HAProxyMapFileSpec{
				MapName: "hosts.map", Path: a.Path, Entries: string(a.Content), Checksum: sum,
			}})
		case checkpoint.Certificate:
			refs.SSLCertificates = append(refs.SSLCertificates, ref)
			meta.Labels[v1alpha1.LabelType] = v1alpha1.SecretTypeCertificate
			meta.Annotations = map[string]string{
				v1alpha1.AnnotationAuxiliaryPath: a.Path, v1alpha1.AnnotationChecksum: sum, v1alpha1.AnnotationCompressed: "false",
			}
			s.Children = append(s.Children, &corev1.Secret{ObjectMeta: meta, Type: corev1.SecretTypeOpaque, Data: map[string][]byte{
				v1alpha1.SecretKeyCertificate: a.Content, v1alpha1.SecretKeyPath: []byte(a.Path),
			}})
		case checkpoint.SecretFile:
			refs.SecretFiles = append(refs.SecretFiles, ref)
			meta.Labels[v1alpha1.LabelType] = v1alpha1.SecretTypeFile
			meta.Annotations = map[string]string{
				v1alpha1.AnnotationAuxiliaryPath: a.Path, v1alpha1.AnnotationChecksum: a.IdentityChecksum(sum), v1alpha1.AnnotationCompressed: "false",
			}
			s.Children = append(s.Children, &corev1.Secret{ObjectMeta: meta, Type: corev1.SecretTypeOpaque, Data: map[string][]byte{
				v1alpha1.SecretKeyFile: a.Content, v1alpha1.SecretKeyPath: []byte(a.Path), v1alpha1.SecretKeyChecksum: []byte(sum),
			}})
		default:
			refs.GeneralFiles = append(refs.GeneralFiles, ref)
			s.Children = append(s.Children, &v1alpha1.HAProxyGeneralFile{ObjectMeta: meta, Spec: v1alpha1.HAProxyGeneralFileSpec{
				FileName: a.Name, Path: a.Path, Content: string(a.Content), Checksum: sum,
			}})
		}
	}
	refs.SetID = checkpoint.SetID(o.Descriptors(), checksums)
	name := checkpoint.CheckpointName(Template.Name, o.Checksum(), payload)
	s.Checkpoint = &v1alpha1.HAProxyCfg{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: Template.Namespace, Name: name, UID: types.UID("uid-" + name), OwnerReferences: ownedByTemplate(),
			Labels:      map[string]string{v1alpha1.LabelTemplateConfig: Template.Name, v1alpha1.LabelRetainedFor: Template.UID},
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

// Ordinary returns the ordinary HAProxyCfg with pointers to the checkpoints, newest first.
func Ordinary(promoted ...*StoredCheckpoint) *v1alpha1.HAProxyCfg {
	cfg := &v1alpha1.HAProxyCfg{ObjectMeta: metav1.ObjectMeta{
		Namespace: Template.Namespace, Name: checkpoint.OrdinaryName(Template.Name), UID: "ordinary-uid", OwnerReferences: ownedByTemplate(),
	}}
	for _, s := range promoted {
		cfg.Status.RetainedConfigs = append(cfg.Status.RetainedConfigs, s.pointer())
	}
	return cfg
}
