package queue

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// When the removal check or the canary refuses an output, the refusal gets an ID. The operator lifts the refusal by listing
// that ID in the template's override annotation.

// maxOverrides bounds the IDs in a result of overrideFor. One generation of the template can be refused five
// times: once by each rule of the removal check, and once by the canary.
const maxOverrides = 5

// refusalHashBytes is the length of the hash in a refusal ID, before hexadecimal encoding.
const refusalHashBytes = 6

// Policy holds the operator's choices. They always come from the newest template.
type Policy struct {
	TemplateUID string
	Generation  int64
	Mode        fleetmode.Mode
	// Override is the value of the override annotation: refusal IDs, separated by commas.
	Override string
	// MaxRemovedPercent is spec.rollout.maxRemovedPercent, from 0 to 100.
	MaxRemovedPercent int
}

// PolicyOf returns the policy of a template.
func PolicyOf(template *v1alpha1.HAProxyTemplateConfig) Policy {
	return Policy{
		TemplateUID:       string(template.UID),
		Generation:        template.Generation,
		Mode:              template.Spec.Mode(),
		Override:          template.Annotations[v1alpha1.AnnotationOverride],
		MaxRemovedPercent: int(ptr.Deref(template.Spec.Rollout.MaxRemovedPercent, v1alpha1.DefaultMaxRemovedPercent)),
	}
}

// refusalID returns the ID of a refusal, such as "7-1f2e3d4c5b6a". It depends on the last override that was used,
// so an annotation that stays in place does not lift the same refusal a second time. It also depends on the hash of
// the refused template, because a new built-in template does not change the generation.
func (p Policy) refusalID(lastOverride, template, subject string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %d %q %q %q", p.TemplateUID, p.Generation, lastOverride, template, subject))
	return fmt.Sprintf("%d-%x", p.Generation, sum[:refusalHashBytes])
}

// overrideHash identifies the annotation in the intent. The annotation itself may be too long to store there.
func (p Policy) overrideHash() string { return fmt.Sprintf("%x", sha256.Sum256([]byte(p.Override))) }

// overrides reports whether the annotation lists every ID in value, which is a result of refusalID or overrideFor.
func (p Policy) overrides(value string) bool {
	named := strings.Split(p.Override, ",")
	return value != "" && !slices.ContainsFunc(strings.Split(value, ","), func(id string) bool { return !slices.Contains(named, id) })
}

// hasCurrentOverride reports whether the annotation names a refusal of the current generation. For example,
// "7-1f2e3d4c5b6a" stops counting when an edit of the template raises its generation to 8.
func (p Policy) hasCurrentOverride() bool { return len(p.namedRefusals()) > 0 }

// overrideFor returns the annotation that lifts a refusal, in addition to those that the operator has already lifted
// for this generation.
func (p Policy) overrideFor(id string) string {
	earlier := slices.DeleteFunc(p.namedRefusals(), func(named string) bool { return named == id })
	earlier = earlier[max(0, len(earlier)-maxOverrides+1):] // keep the last ones, and leave room for id
	return strings.Join(append(earlier, id), ",")
}

// namedRefusals returns the well-formed IDs of the current generation. The IDs end up in a shell command that
// the operator is asked to run, so any other text in the annotation is dropped.
func (p Policy) namedRefusals() (ids []string) {
	for id := range strings.SplitSeq(p.Override, ",") {
		hash, current := strings.CutPrefix(id, fmt.Sprint(p.Generation, "-"))
		if current && len(hash) == 2*refusalHashBytes && strings.Trim(hash, "0123456789abcdef") == "" {
			ids = append(ids, id)
		}
	}
	return ids
}
