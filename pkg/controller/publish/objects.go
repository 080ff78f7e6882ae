package publish

import (
	"cmp"
	"path"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func templateOwner(t checkpoint.TemplateRef) *metav1.OwnerReference {
	return metav1.NewControllerRef(&metav1.ObjectMeta{Name: t.Name, UID: types.UID(t.UID)},
		v1alpha1.SchemeGroupVersion.WithKind(v1alpha1.KindTemplateConfig))
}

func outputOwner(cfg *v1alpha1.HAProxyCfg) *metav1.OwnerReference {
	return metav1.NewControllerRef(cfg, v1alpha1.SchemeGroupVersion.WithKind(v1alpha1.KindCfg))
}

// isControlledBy reports whether owner is the object's controller.
func isControlledBy(object metav1.Object, owner *metav1.OwnerReference) bool {
	found := metav1.GetControllerOf(object)
	return found != nil && isSameOwner(found, owner)
}

// isSameOwner compares two owner references by group, kind, name and UID. It ignores the API
// version.
func isSameOwner(a, b *metav1.OwnerReference) bool {
	return schema.FromAPIVersionAndKind(a.APIVersion,
		a.Kind).GroupKind() == schema.FromAPIVersionAndKind(b.APIVersion, b.Kind).GroupKind() &&
		a.Name == b.Name && a.UID == b.UID
}

// ordinaryLabels returns the labels of the files that the named HAProxyCfg owns.
func ordinaryLabels(outputName string) labels.Set {
	return labels.Set{v1alpha1.LabelRuntimeConfig: checkpoint.LabelValue(outputName)}
}

// sharedLabels returns the labels of a template's checkpoints and of the files that they share.
func sharedLabels(t checkpoint.TemplateRef) labels.Set {
	return labels.Set{v1alpha1.LabelRetainedFor: t.UID}
}

func buildOrdinary(e *encodedOutput, t checkpoint.TemplateRef) *v1alpha1.HAProxyCfg {
	return &v1alpha1.HAProxyCfg{
		ObjectMeta: metav1.ObjectMeta{
			Name: checkpoint.OrdinaryName(t.Name), Namespace: t.Namespace,
			Labels:          map[string]string{v1alpha1.LabelTemplateConfig: checkpoint.LabelValue(t.Name)},
			Annotations:     map[string]string{v1alpha1.AnnotationAuxiliarySetID: e.setID},
			OwnerReferences: []metav1.OwnerReference{*templateOwner(t)},
		},
		Spec: v1alpha1.HAProxyCfgSpec{
			Path: e.output.ConfigurationPath, Content: e.text, Checksum: e.checksum, Compressed: e.compressed,
		},
	}
}

func buildCheckpoint(e *encodedOutput, t checkpoint.TemplateRef, name string) *v1alpha1.HAProxyCfg {
	cfg := buildOrdinary(e, t)
	cfg.Name = name
	cfg.Labels[v1alpha1.LabelRetainedFor] = t.UID
	cfg.Spec.RetainedPlan = e.payload
	return cfg
}

// buildChild returns the object that stores a file. It does not modify meta.Labels, which callers
// share between objects.
func buildChild(f *encodedFile, meta metav1.ObjectMeta, claim string) metav1.Object {
	meta.Annotations = map[string]string{v1alpha1.AnnotationAuxiliaryClaim: claim}
	empty := len(f.content) == 0
	base := path.Base(f.Path)
	switch f.Family {
	case checkpoint.Map:
		return &v1alpha1.HAProxyMapFile{ObjectMeta: meta, Spec: v1alpha1.HAProxyMapFileSpec{
			MapName: base, Path: f.Path, Entries: f.text, Empty: empty, Checksum: f.checksum, Compressed: f.compressed,
		}}
	case checkpoint.CRTList:
		return &v1alpha1.HAProxyCRTListFile{ObjectMeta: meta, Spec: v1alpha1.HAProxyCRTListFileSpec{
			ListName: base, Path: f.Path, Entries: f.text, Empty: empty, Checksum: f.checksum, Compressed: f.compressed,
		}}
	case checkpoint.Certificate, checkpoint.CA, checkpoint.SecretFile:
		return buildSecret(f, meta)
	default:
		return &v1alpha1.HAProxyGeneralFile{ObjectMeta: meta, Spec: v1alpha1.HAProxyGeneralFileSpec{
			FileName: f.Name, Path: f.Path, Content: f.text, Empty: empty, Checksum: f.checksum, Compressed: f.compressed,
			CAFile: f.Family == checkpoint.GeneralCA,
		}}
	}
}

// secretRoles has the type label and the content key of each family that is stored in Secrets.
var secretRoles = map[checkpoint.Family]struct{ label, key string }{
	checkpoint.Certificate: {v1alpha1.SecretTypeCertificate, v1alpha1.SecretKeyCertificate},
	checkpoint.CA:          {v1alpha1.SecretTypeCA, v1alpha1.SecretKeyCA},
	checkpoint.SecretFile:  {v1alpha1.SecretTypeFile, v1alpha1.SecretKeyFile},
}

func buildSecret(f *encodedFile, meta metav1.ObjectMeta) *corev1.Secret {
	meta.Labels = labels.Merge(labels.Set{v1alpha1.LabelType: secretRoles[f.Family].label}, meta.Labels)
	meta.Annotations[v1alpha1.AnnotationAuxiliaryPath] = f.Path
	meta.Annotations[v1alpha1.AnnotationChecksum] = f.IdentityChecksum(f.checksum)
	meta.Annotations[v1alpha1.AnnotationCompressed] = strconv.FormatBool(f.compressed)
	data := map[string][]byte{secretRoles[f.Family].key: []byte(f.text), v1alpha1.SecretKeyPath: []byte(f.Path)}
	if f.Family.IsSealed() {
		data[v1alpha1.SecretKeyChecksum] = []byte(f.checksum)
	}
	return &corev1.Secret{ObjectMeta: meta, Type: corev1.SecretTypeOpaque, Data: data}
}

// references returns the status references to the output's files. The name function returns the
// object name of a file. Each list is sorted by file name, then by path.
func (e *encodedOutput) references(namespace string, name func(*encodedFile) string) *v1alpha1.AuxiliaryFileReferences {
	refs := &v1alpha1.AuxiliaryFileReferences{SetID: e.setID}
	lists := map[checkpoint.Family]*[]v1alpha1.FileReference{
		checkpoint.Map: &refs.MapFiles, checkpoint.General: &refs.GeneralFiles, checkpoint.CRTList: &refs.CRTListFiles,
		checkpoint.Certificate: &refs.SSLCertificates, checkpoint.CA: &refs.SSLCaFiles, checkpoint.SecretFile: &refs.SecretFiles,
	}
	sorted := slices.Clone(e.files)
	slices.SortStableFunc(sorted, func(a, b encodedFile) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Path, b.Path)) })
	for i := range sorted {
		f := &sorted[i]
		list := lists[f.Family.ReferenceList()]
		*list = append(*list, v1alpha1.FileReference{Kind: f.Family.Kind(), Name: name(f), Namespace: namespace})
	}
	return refs
}
