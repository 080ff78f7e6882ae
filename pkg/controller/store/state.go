package store

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/core"
)

// namespaceBudget bounds the stored revisions of one namespace, in bytes of JSON, so that
// a tenant cannot fill the fleet's namespace.
const namespaceBudget = 512 << 10

// State holds the last known good inputs that are stored.
type State struct {
	// Spec is the result of RenderSpec for the last accepted template. It is nil if that
	// template is not available.
	Spec *v1alpha1.HAProxyTemplateConfigSpec
	// HTTPResources are the last accepted bodies, by URLHash.
	HTTPResources map[string]string
	// Quarantined and ResourceVersions are the fields of the same name in core.Stored.
	Quarantined      []core.Entry
	ResourceVersions map[string]uint64
	// Override is the field of the same name in fencing.Inputs. It needs no Secret.
	Override string
}

// sameContent reports whether two states need the same Secrets. It compares pointers, so
// it is cheap enough to call for every output.
func (s State) sameContent(other State) bool {
	return s.Spec == other.Spec && maps.Equal(s.HTTPResources, other.HTTPResources) &&
		slices.EqualFunc(s.Quarantined, other.Quarantined, func(a, b core.Entry) bool {
			return a.Key == b.Key && a.UID == b.UID && a.Hash == b.Hash && a.Reason == b.Reason &&
				a.Accepted == b.Accepted && a.Unserved == b.Unserved && a.RetryDue == b.RetryDue
		})
}

// RenderSpec returns the part of a spec that determines the output, and its hash. The
// other fields always come from the newest spec.
func RenderSpec(spec *v1alpha1.HAProxyTemplateConfigSpec) (_ *v1alpha1.HAProxyTemplateConfigSpec, hash string) {
	spec = spec.DeepCopy()
	spec.PodSelector = v1alpha1.PodSelector{}
	spec.Recovery = v1alpha1.RecoverySettings{Strict: spec.Recovery.Strict}
	spec.Controller = v1alpha1.ControllerSettings{}
	spec.Dataplane = v1alpha1.DataplaneSettings{}
	for name, resource := range spec.HTTPResources {
		resource.Retain = nil
		spec.HTTPResources[name] = resource
	}
	return spec, digest(encode(spec))
}

// URLHash returns the key under which the body of an HTTP resource is stored. The URL
// itself is not stored in the intent, because it can contain a token.
func URLHash(url string) string { return digest([]byte(url))[:32] }

func digest(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

func encode(value any) []byte {
	raw, err := json.Marshal(value)
	if err != nil {
		panic(fmt.Sprintf("encoding a value that was decoded from JSON: %v", err))
	}
	return raw
}

// quarantineList is the stored form of the quarantine list.
type quarantineList struct {
	Entries []storedEntry `json:"entries"`
	// Revisions references the stored revisions of each namespace.
	Revisions map[string]string `json:"revisions,omitempty"`
}

type storedEntry struct {
	Resource  string    `json:"resource"`
	Namespace string    `json:"namespace,omitempty"`
	Name      string    `json:"name"`
	UID       types.UID `json:"uid,omitempty"`
	Hash      string    `json:"hash"`
	Reason    string    `json:"reason"`
	Unserved  bool      `json:"unserved,omitempty"`
	RetryDue  bool      `json:"retryDue,omitempty"`
}

// revisions is the stored form of one namespace's last accepted revisions, by revisionKey.
type revisions map[string]json.RawMessage

func revisionKey(key core.Key) string { return key.Resource + "/" + key.Name }

// groupRevisions encodes the last accepted revisions by namespace. It also returns the
// keys of those that exceed their namespace's budget.
func groupRevisions(entries []core.Entry) (byNamespace map[string]revisions, overBudget []core.Key) {
	byNamespace = map[string]revisions{}
	used := map[string]int{}
	for _, e := range entries {
		// HTTP resources are stored separately, and only if they may be retained.
		if e.Accepted == nil || e.Key.Resource == render.DocumentResource {
			continue
		}
		o := e.Accepted.DeepCopy()
		unstructured.RemoveNestedField(o.Object, "metadata", "managedFields")
		unstructured.RemoveNestedField(o.Object, "metadata", "annotations", corev1.LastAppliedConfigAnnotation)
		raw := encode(o.Object)
		namespace := e.Key.Namespace
		if used[namespace]+len(raw) > namespaceBudget {
			overBudget = append(overBudget, e.Key)
			continue
		}
		if byNamespace[namespace] == nil {
			byNamespace[namespace] = revisions{}
		}
		used[namespace] += len(raw)
		byNamespace[namespace][revisionKey(e.Key)] = raw
	}
	return byNamespace, overBudget
}
