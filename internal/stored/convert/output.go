package convert

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// checkpointInfix is part of the name of every checkpoint.
const checkpointInfix = "-haproxycfg-retained-"

// IsCheckpoint reports whether an HAProxyCfg is a checkpoint. It also considers the label and the
// name, so that a checkpoint that lost spec.retainedPlan is reported as damaged instead of being
// mistaken for the HAProxyCfg with the template's current output.
func IsCheckpoint(cfg *v1alpha1.HAProxyCfg) bool {
	return cfg.Spec.RetainedPlan != "" || cfg.Labels[v1alpha1.LabelRetainedFor] != "" ||
		strings.Contains(cfg.Name, checkpointInfix)
}

// TemplateOf returns the name and UID of a checkpoint's template. It uses the controller owner if
// that is a template, and the labels otherwise.
func TemplateOf(cfg *v1alpha1.HAProxyCfg) (name, uid string) {
	owner := ControllerOwner(&cfg.ObjectMeta)
	group, _, _ := strings.Cut(owner.APIVersion, "/")
	if owner.Kind == v1alpha1.KindTemplateConfig && group == v1alpha1.GroupName {
		return owner.Name, owner.UID
	}
	return cfg.Labels[v1alpha1.LabelTemplateConfig], cfg.Labels[v1alpha1.LabelRetainedFor]
}

// Checkpoint converts an HAProxyCfg that is a checkpoint.
func Checkpoint(cfg *v1alpha1.HAProxyCfg) *checkpoint.StoredCheckpoint {
	return &checkpoint.StoredCheckpoint{
		Meta:            meta(&cfg.ObjectMeta),
		TemplateLabel:   cfg.Labels[v1alpha1.LabelTemplateConfig],
		RetainedFor:     cfg.Labels[v1alpha1.LabelRetainedFor],
		Path:            cfg.Spec.Path,
		Content:         cfg.Spec.Content,
		Checksum:        cfg.Spec.Checksum,
		Compressed:      cfg.Spec.Compressed,
		RetainedPlan:    cfg.Spec.RetainedPlan,
		SetIDAnnotation: cfg.Annotations[v1alpha1.AnnotationAuxiliarySetID],
		References:      references(cfg.Status.AuxiliaryFiles),
		Receipts:        podEntries(cfg.Status.DeployedToPods),
	}
}

// PointersAndPods returns the checkpoint pointers, newest first, and status.deployedToPods of a
// template's ordinary (non-checkpoint) HAProxyCfg.
func PointersAndPods(cfg *v1alpha1.HAProxyCfg) ([]checkpoint.Pointer, []checkpoint.PodEntry) {
	pointers := make([]checkpoint.Pointer, 0, len(cfg.Status.RetainedConfigs))
	for _, p := range cfg.Status.RetainedConfigs {
		pointer := checkpoint.Pointer{Name: p.Name, UID: string(p.UID), Checksum: p.Checksum, Change: p.Change}
		if p.ReplacedAt != nil {
			pointer.ReplacedAt = p.ReplacedAt.UTC()
		}
		pointers = append(pointers, pointer)
	}
	return pointers, podEntries(cfg.Status.DeployedToPods)
}

func meta(m *metav1.ObjectMeta) checkpoint.Meta {
	converted := checkpoint.Meta{
		Namespace:       m.Namespace,
		Name:            m.Name,
		UID:             string(m.UID),
		ResourceVersion: m.ResourceVersion,
		Created:         m.CreationTimestamp.Time,
		Terminating:     m.DeletionTimestamp != nil,
	}
	for i := range m.OwnerReferences {
		converted.Owners = append(converted.Owners, owner(&m.OwnerReferences[i]))
	}
	return converted
}

// references flattens status.auxiliaryFiles in the order that HAPTIC's loader reads the lists. The
// generalFiles list is marked General even though it also holds CA bundles.
func references(files *v1alpha1.AuxiliaryFileReferences) *checkpoint.References {
	if files == nil {
		return nil
	}

	converted := &checkpoint.References{SetID: files.SetID, Unsupported: files.Unsupported}
	for _, list := range []struct {
		family checkpoint.Family
		refs   []v1alpha1.FileReference
	}{
		{checkpoint.Map, files.MapFiles},
		{checkpoint.General, files.GeneralFiles},
		{checkpoint.CRTList, files.CRTListFiles},
		{checkpoint.Certificate, files.SSLCertificates},
		{checkpoint.CA, files.SSLCaFiles},
		{checkpoint.SecretFile, files.SecretFiles},
	} {
		for _, ref := range list.refs {
			converted.Lists = append(converted.Lists, checkpoint.Reference{
				List: list.family, Kind: ref.Kind, Name: ref.Name, Namespace: ref.Namespace,
			})
		}
	}
	return converted
}

// PodStatus converts a pod entry to its API type.
func PodStatus(e checkpoint.PodEntry) v1alpha1.PodDeploymentStatus {
	return v1alpha1.PodDeploymentStatus{
		PodName:         e.PodName,
		PodUID:          e.PodUID,
		PodRuntimeID:    e.PodRuntimeID,
		Checksum:        e.Checksum,
		AppliedPlanID:   e.AppliedPlanID,
		RunningPlanID:   e.RunningPlanID,
		WorkerOpsPlanID: e.WorkerOpsPlanID,
		Mode:            e.Mode,
		LastError:       e.LastError,
	}
}

func podEntries(stored []v1alpha1.PodDeploymentStatus) []checkpoint.PodEntry {
	entries := make([]checkpoint.PodEntry, 0, len(stored))
	for i := range stored {
		e := &stored[i]
		entries = append(entries, checkpoint.PodEntry{
			PodName:         e.PodName,
			PodUID:          e.PodUID,
			PodRuntimeID:    e.PodRuntimeID,
			Checksum:        e.Checksum,
			AppliedPlanID:   e.AppliedPlanID,
			RunningPlanID:   e.RunningPlanID,
			WorkerOpsPlanID: e.WorkerOpsPlanID,
			Mode:            e.Mode,
			LastError:       e.LastError,
		})
	}
	return entries
}
