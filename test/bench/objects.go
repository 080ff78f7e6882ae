package main

import (
	"fmt"
	"path"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// compressionThreshold is the default of HAPTIC. It keeps the maps in plain text, so that the
// benchmarks can tamper with them.
const compressionThreshold = 1 << 20

// storedSet holds all objects that the publisher stores for one checkpoint.
type storedSet struct {
	checkpoint *v1alpha1.HAProxyCfg
	maps       []*v1alpha1.HAProxyMapFile
	files      []*v1alpha1.HAProxyGeneralFile
	secrets    []*corev1.Secret
}

// newStoredSet builds the stored objects for an output, including a receipt from one pod.
func newStoredSet(template *v1alpha1.HAProxyTemplateConfig, output *checkpoint.Output) (*storedSet, error) {
	payload, err := checkpoint.EncodePayload(output)
	if err != nil {
		return nil, err
	}
	s := &storedSet{}
	references := &v1alpha1.AuxiliaryFileReferences{}
	var checksums []string
	for i := range output.Artifacts {
		a := &output.Artifacts[i]
		checksum := checkpoint.FileChecksum(a.Content)
		checksums = append(checksums, checksum)
		meta := childMeta(template, a.Descriptor, checksum)
		list, err := s.add(meta, a, checksum, references)
		if err != nil {
			return nil, err
		}
		*list = append(*list, v1alpha1.FileReference{Kind: a.Family.Kind(), Name: meta.Name, Namespace: meta.Namespace})
	}
	references.SetID = checkpoint.SetID(output.Descriptors(), checksums)

	checksum := output.Checksum()
	content, compressed := checkpoint.EncodeContent(output.Configuration, compressionThreshold)
	s.checkpoint = &v1alpha1.HAProxyCfg{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: template.Namespace,
			Name:      checkpoint.CheckpointName(template.Name, checksum, payload),
			Labels: map[string]string{
				v1alpha1.LabelTemplateConfig: template.Name,
				v1alpha1.LabelRetainedFor:    string(template.UID),
			},
			Annotations:     map[string]string{v1alpha1.AnnotationAuxiliarySetID: references.SetID},
			OwnerReferences: ownedBy(template),
		},
		Spec: v1alpha1.HAProxyCfgSpec{
			Path: output.ConfigurationPath, Content: content, Compressed: compressed, Checksum: checksum, RetainedPlan: payload,
		},
		Status: v1alpha1.HAProxyCfgStatus{
			AuxiliaryFiles: references,
			DeployedToPods: []v1alpha1.PodDeploymentStatus{{
				PodName: "proxy-0", PodUID: "7b0f4f46-5d7c-4a2c-9c62-3e8a5d1f0000", PodRuntimeID: "1767225600000000-42",
				Checksum: checksum, AppliedPlanID: output.Plan.ID, RunningPlanID: output.Plan.ID, Mode: v1alpha1.ModeReload,
			}},
		},
	}
	return s, nil
}

// add builds the object for one artifact and returns the reference list that it belongs in.
func (s *storedSet) add(
	meta metav1.ObjectMeta, a *checkpoint.Artifact, checksum string, references *v1alpha1.AuxiliaryFileReferences,
) (*[]v1alpha1.FileReference, error) {
	text, compressed := checkpoint.EncodeContent(a.Content, compressionThreshold)
	switch a.Family {
	case checkpoint.Map:
		s.maps = append(s.maps, &v1alpha1.HAProxyMapFile{ObjectMeta: meta, Spec: v1alpha1.HAProxyMapFileSpec{
			MapName: path.Base(a.Path), Path: a.Path, Entries: text, Compressed: compressed, Checksum: checksum,
		}})
		return &references.MapFiles, nil
	case checkpoint.General:
		s.files = append(s.files, &v1alpha1.HAProxyGeneralFile{ObjectMeta: meta, Spec: v1alpha1.HAProxyGeneralFileSpec{
			FileName: a.Name, Path: a.Path, Content: text, Compressed: compressed, Checksum: checksum,
		}})
		return &references.GeneralFiles, nil
	case checkpoint.Certificate:
		meta.Labels[v1alpha1.LabelType] = v1alpha1.SecretTypeCertificate
		meta.Annotations = map[string]string{
			v1alpha1.AnnotationAuxiliaryPath: a.Path,
			v1alpha1.AnnotationChecksum:      checksum,
			v1alpha1.AnnotationCompressed:    strconv.FormatBool(compressed),
		}
		s.secrets = append(s.secrets, &corev1.Secret{ObjectMeta: meta, Type: corev1.SecretTypeOpaque, Data: map[string][]byte{
			v1alpha1.SecretKeyCertificate: []byte(text),
			v1alpha1.SecretKeyPath:        []byte(a.Path),
		}})
		return &references.SSLCertificates, nil
	default:
		return nil, fmt.Errorf("file %s has family %s, which the benchmarks do not support", a.Path, a.Family)
	}
}

// childMeta returns the metadata of a file object that checkpoints can share.
func childMeta(template *v1alpha1.HAProxyTemplateConfig, d checkpoint.Descriptor, checksum string) metav1.ObjectMeta {
	return metav1.ObjectMeta{
		Namespace:       template.Namespace,
		Name:            checkpoint.SharedChildName(d, checksum, template.Name, string(template.UID)),
		OwnerReferences: ownedBy(template),
		Labels:          map[string]string{v1alpha1.LabelRetainedFor: string(template.UID)},
	}
}

func ownedBy(template *v1alpha1.HAProxyTemplateConfig) []metav1.OwnerReference {
	controller := true
	return []metav1.OwnerReference{{
		APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: v1alpha1.KindTemplateConfig,
		Name: template.Name, UID: template.UID, Controller: &controller,
	}}
}
