package convert

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// storedChild converts the fields that are common to all children, the objects that store
// auxiliary files.
func storedChild(m *metav1.ObjectMeta, family checkpoint.Family) *checkpoint.StoredChild {
	return &checkpoint.StoredChild{
		Meta: meta(m), Kind: family.Kind(), Family: family,
		RetainedFor: m.Labels[v1alpha1.LabelRetainedFor], RuntimeConfig: m.Labels[v1alpha1.LabelRuntimeConfig],
		SetIDAnnotation: m.Annotations[v1alpha1.AnnotationAuxiliarySetID],
	}
}

// MapFile converts an HAProxyMapFile.
func MapFile(o *v1alpha1.HAProxyMapFile) *checkpoint.StoredChild {
	c := storedChild(&o.ObjectMeta, checkpoint.Map)
	c.Path = o.Spec.Path
	c.Text = o.Spec.Entries
	c.Checksum = o.Spec.Checksum
	c.Empty = o.Spec.Empty
	c.Compressed = o.Spec.Compressed
	return c
}

// GeneralFile converts an HAProxyGeneralFile, which may hold a CA bundle.
func GeneralFile(o *v1alpha1.HAProxyGeneralFile) *checkpoint.StoredChild {
	family := checkpoint.General
	if o.Spec.CAFile {
		family = checkpoint.GeneralCA
	}

	c := storedChild(&o.ObjectMeta, family)
	c.FileName = o.Spec.FileName
	c.Path = o.Spec.Path
	c.Text = o.Spec.Content
	c.Checksum = o.Spec.Checksum
	c.Empty = o.Spec.Empty
	c.Compressed = o.Spec.Compressed
	return c
}

// CRTListFile converts an HAProxyCRTListFile.
func CRTListFile(o *v1alpha1.HAProxyCRTListFile) *checkpoint.StoredChild {
	c := storedChild(&o.ObjectMeta, checkpoint.CRTList)
	c.Path = o.Spec.Path
	c.Text = o.Spec.Entries
	c.Checksum = o.Spec.Checksum
	c.Empty = o.Spec.Empty
	c.Compressed = o.Spec.Compressed
	return c
}

// secretRole maps a Secret's type label and content key to an artifact family.
type secretRole struct {
	label, key string
	family     checkpoint.Family
}

// secretRoles lists the supported kinds of Secrets. If several have the same content key, the
// label decides. If the label matches none of them, the first is used.
var secretRoles = []secretRole{
	{v1alpha1.SecretTypeCertificate, v1alpha1.SecretKeyCertificate, checkpoint.Certificate},
	{v1alpha1.SecretTypeCA, v1alpha1.SecretKeyCA, checkpoint.CA},
	{v1alpha1.SecretTypeFile, v1alpha1.SecretKeyFile, checkpoint.SecretFile},
	{v1alpha1.SecretTypeSensitiveFile, v1alpha1.SecretKeyFile, checkpoint.SecretFile},
	{v1alpha1.SecretTypeSensitiveMap, v1alpha1.SecretKeyFile, checkpoint.SensitiveMap},
}

// Prefixes in the checksum annotation of a Secret whose content is identified by a seal (an HMAC)
// instead of a plain hash. A seal computed without a key comes from an offline render and must
// never be stored.
const (
	sealPrefix  = "hmac-sha256:"
	unkeyedSeal = "unkeyed-"
)

// Secret converts a Secret that stores an artifact. It also validates the type, label, keys and
// annotations, because StoredChild does not carry them, and reports violations in Problems. These
// messages never contain Secret data.
func Secret(o *corev1.Secret) *checkpoint.StoredChild {
	role := roleOf(o)
	c := storedChild(&o.ObjectMeta, role.family)
	c.Path = o.Annotations[v1alpha1.AnnotationAuxiliaryPath]
	c.Text = string(o.Data[role.key])
	c.Checksum = o.Annotations[v1alpha1.AnnotationChecksum]
	c.Compressed = o.Annotations[v1alpha1.AnnotationCompressed] == "true"
	c.HAProxyReads = role.label == v1alpha1.SecretTypeSensitiveFile
	c.ChecksumAnnotation = c.Checksum
	if i := slices.IndexFunc(secretRoles, func(r secretRole) bool { return r.label == o.Labels[v1alpha1.LabelType] }); i >= 0 {
		c.LabeledFamily = secretRoles[i].family
	}
	if role.family.IsSealed() {
		// The annotation holds the seal, and the plain checksum is part of the Secret's data.
		c.Checksum = string(o.Data[v1alpha1.SecretKeyChecksum])
		if seal, found := strings.CutPrefix(c.ChecksumAnnotation, sealPrefix); found && !strings.HasPrefix(seal, unkeyedSeal) {
			c.Seal = seal
		}
	}

	c.Problems = secretProblems(o, role, c)
	return c
}

// secretProblems returns a finding for each way in which a Secret does not fit its role. c is the converted Secret.
func secretProblems(o *corev1.Secret, role secretRole, c *checkpoint.StoredChild) (problems []checkpoint.Finding) {
	problem := func(format string, args ...any) {
		message := v1alpha1.KindSecret + "/" + o.Name + ": " + fmt.Sprintf(format, args...)
		problems = append(problems, checkpoint.NewFinding(checkpoint.Damaged, checkpoint.CauseSecretMalformed, message))
	}
	if o.Type != corev1.SecretTypeOpaque {
		problem("type: expected %q, found %s", corev1.SecretTypeOpaque, quote(string(o.Type)))
	}
	if label := o.Labels[v1alpha1.LabelType]; label != role.label {
		problem("label %s: expected %q, found %s", v1alpha1.LabelType, role.label, quote(label))
	}

	keys := []string{role.key, v1alpha1.SecretKeyPath}
	if role.family.IsSealed() {
		keys = append(keys, v1alpha1.SecretKeyChecksum)
		if c.Seal == "" {
			problem("annotation %s does not contain a valid seal", v1alpha1.AnnotationChecksum)
		}
	}
	if _, ok := o.Data[role.key]; !ok {
		problem("data has no key %q", role.key)
	}
	if len(o.Data) != len(keys) {
		problem("data has %d keys, expected %s", len(o.Data), strings.Join(keys, ", "))
	}
	if path := string(o.Data[v1alpha1.SecretKeyPath]); c.Path == "" || path != c.Path {
		// Quote only the annotation, because data.path is Secret data.
		problem("data.path differs from annotation %s, which is %s", v1alpha1.AnnotationAuxiliaryPath, quote(c.Path))
	}
	if flag := o.Annotations[v1alpha1.AnnotationCompressed]; flag != "true" && flag != "false" {
		problem("annotation %s: expected \"true\" or \"false\", found %s", v1alpha1.AnnotationCompressed, quote(flag))
	}
	return problems
}

// roleOf returns the role that best matches the Secret. The content key takes precedence over the
// label, so that a wrong label causes one finding instead of making the content unreadable.
func roleOf(o *corev1.Secret) secretRole {
	score := func(r secretRole) (points int) {
		if _, ok := o.Data[r.key]; ok {
			points = 2
		}
		if r.label == o.Labels[v1alpha1.LabelType] {
			points++
		}
		return points
	}
	return slices.MaxFunc(secretRoles, func(a, b secretRole) int { return score(a) - score(b) })
}

// maxQuotedBytes limits a stored value in a message.
const maxQuotedBytes = 256

func quote(text string) string {
	return strconv.Quote(text[:min(len(text), maxQuotedBytes)])
}
