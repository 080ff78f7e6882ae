package v1alpha1

import (
	"fmt"
	"path"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
)

// Kind names, as used in owner references and in FileReference.
const (
	KindTemplateConfig = "HAProxyTemplateConfig"
	KindCfg            = "HAProxyCfg"
	KindMapFile        = "HAProxyMapFile"
	KindGeneralFile    = "HAProxyGeneralFile"
	KindCRTListFile    = "HAProxyCRTListFile"
	// KindSecret is the core kind that holds certificates and CA bundles.
	KindSecret = "Secret"
)

// Labels on stored objects. They are part of the storage format; see docs/design/stored-format.md.
const (
	// LabelTemplateConfig is set on every HAProxyCfg. Its value is the unmodified name of the
	// template.
	LabelTemplateConfig = "haproxy-haptic.org/template-config"
	// LabelRetainedFor is set on checkpoints and their shared files. Its value is the UID of the
	// template.
	LabelRetainedFor = "haproxy-haptic.org/retained-for"
	// LabelRuntimeConfig is set on the file objects that an HAProxyCfg owns. Its value is the
	// owner's name, converted to a valid label value.
	LabelRuntimeConfig = "haproxy-haptic.org/runtime-config"
	// LabelType is set on Secrets. Its value is one of the SecretType constants.
	LabelType = "haproxy-haptic.org/type"
	// LabelInputsFor is set on the Secrets that store a template's last known good inputs. Its
	// value is the UID of the template.
	LabelInputsFor = "haproxy-haptic.org/inputs-for"
)

// Values of LabelType.
const (
	SecretTypeCertificate = "ssl-certificate"
	SecretTypeCA          = "ssl-ca"
	// These three types mark a file that is stored only in a Secret. SecretTypeFile is a secret
	// file, SecretTypeSensitiveFile is a file that HAProxy itself reads, and
	// SecretTypeSensitiveMap is a map.
	SecretTypeFile          = "secret-file"
	SecretTypeSensitiveFile = "sensitive-file"
	SecretTypeSensitiveMap  = "sensitive-map"
)

// AnnotationOverride is the operator's override on a template. Its value is copied from
// status.override, and names one refusal by the removal check or the canary. The controller then deploys
// despite that refusal, once. The annotation has no effect on any later one.
const AnnotationOverride = "haproxy-haptic.org/override"

// OverrideCommand returns the kubectl command that sets AnnotationOverride on a template.
func OverrideCommand(template metav1.Object, value string) string {
	return fmt.Sprintf("kubectl -n %s annotate --overwrite haproxytemplateconfig %s %s=%s",
		template.GetNamespace(), template.GetName(), AnnotationOverride, value)
}

// AnnotationPin is the operator's pin on a template. While it is set, the fleet runs the checkpoint
// that it names, and nothing is rendered. Its value is the name of a RetainedCheckpoint, the name of
// that checkpoint's HAProxyCfg, or PinCurrent.
const AnnotationPin = "haproxy-haptic.org/pin"

// AnnotationPinReason is the operator's explanation of AnnotationPin. Controllers ignore it.
const AnnotationPinReason = "haproxy-haptic.org/pin-reason"

// PinCurrent is the value of AnnotationPin that pauses a fleet at its intended output.
const PinCurrent = "current"

// Mode returns the mode that spec.recovery.strict selects.
func (s *HAProxyTemplateConfigSpec) Mode() fleetmode.Mode { return fleetmode.Mode(s.Recovery.Strict) }

// Pin returns the pin that is in force, or "" if there is none. Strict mode ignores AnnotationPin.
// t may be nil.
func (t *HAProxyTemplateConfig) Pin() string {
	if t == nil || !t.Spec.Mode().HonorsPins() {
		return ""
	}
	return t.Annotations[AnnotationPin]
}

// AnnotationSchemaRevision is set on every CRD. It is an integer that increases with each change of the schema.
const AnnotationSchemaRevision = "haproxy-haptic.org/schema-revision"

// Annotations on stored objects and Leases.
const (
	// AnnotationAuxiliarySetID is set on every HAProxyCfg. It identifies the set of auxiliary
	// files.
	AnnotationAuxiliarySetID = "haproxy-haptic.org/auxiliary-set-id"
	// AnnotationAuxiliaryClaim is set on file objects. It holds the claim of the publication that
	// introduced the object (ADR-0031), and is opaque to readers.
	AnnotationAuxiliaryClaim = "haproxy-haptic.org/auxiliary-claim"
	// AnnotationAuxiliaryPath is set on Secrets. It holds the full path of the file.
	AnnotationAuxiliaryPath = "haproxy-haptic.org/auxiliary-path"
	// AnnotationChecksum is set on Secrets. It holds the checksum that identifies the content:
	// either the SHA-256 of the uncompressed bytes or a keyed checksum.
	AnnotationChecksum = "haproxy-haptic.org/checksum"
	// AnnotationCompressed is set on Secrets. Its value is exactly "true" or "false".
	AnnotationCompressed = "haproxy-haptic.org/compressed"
	// AnnotationDeploymentIntent is set on Leases. It holds the intent record as JSON.
	AnnotationDeploymentIntent = "haproxy-haptic.org/deployment-intent"
	// AnnotationLeaderEpoch is set on the leader-election Lease. It holds the epoch as a decimal
	// uint64. Its prefix differs from the others for historical reasons.
	AnnotationLeaderEpoch = "haptic.io/leader-epoch"
)

// Keys of a Secret's data.
const (
	SecretKeyCertificate = "certificate"
	SecretKeyCA          = "ca"
	SecretKeyPath        = "path"
	// SecretKeyFile and SecretKeyChecksum hold the content and the SHA-256 of a file that is
	// stored only in the Secret.
	SecretKeyFile     = "file"
	SecretKeyChecksum = "checksum"
)

// IsReservedName reports whether only the built-in template may use a name in a template with spec.ingress. The form
// with a hyphen is for probes, whose names cannot have a dot. A directory is ignored, because a snippet named
// maps/NAME conflicts with the map NAME.
func IsReservedName(name string) bool {
	name = path.Base(name)
	return strings.HasPrefix(name, "holdfast.") || strings.HasPrefix(name, "holdfast-")
}
