package checkpoint

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// outerPayload and innerPayload are the two layers of spec.retainedPlan. Each is compressed
// separately. The field order matches what HAPTIC writes.
type outerPayload struct {
	Plan      string       `json:"plan"`
	Artifacts []Descriptor `json:"artifacts"`
	// Evidence is a SHA-256 over the whole output; see the Evidence function. It is a Holdfast
	// extension that HAPTIC ignores.
	Evidence string `json:"evidence,omitempty"`
}

type innerPayload struct {
	Plan     json.RawMessage        `json:"plan"`
	Backends map[string]BackendText `json:"backends"`
}

// EncodePayload returns spec.retainedPlan for an output, including its evidence. It returns an
// error if the output fails CheckPublishable.
func EncodePayload(o *Output) (string, error) {
	if err := CheckPublishable(o); err != nil {
		return "", fmt.Errorf("encoding the checkpoint payload: %w", err)
	}

	rawPlan, err := o.EncodedPlan()
	if err != nil {
		return "", err
	}

	rawBackends := []byte("{}")
	if o.Backends != nil {
		rawBackends, err = json.Marshal(o.Backends)
		if err != nil {
			return "", fmt.Errorf("encoding the inner payload: %w", err)
		}
	}

	// This is the JSON of an innerPayload. json.Marshal would parse the plan again, which takes longer than compressing it.
	rawInner := slices.Concat([]byte(`{"plan":`), rawPlan, []byte(`,"backends":`), rawBackends, []byte("}"))

	outer := outerPayload{Plan: pack(rawInner)}
	sums := artifactSums(o.Artifacts)
	for i := range sums {
		outer.Artifacts = append(outer.Artifacts, sums[i].Descriptor)
	}

	outer.Evidence = Evidence(NewSum(o.Configuration), NewSum(rawPlan), sums)
	rawOuter, err := json.Marshal(outer)
	if err != nil {
		return "", fmt.Errorf("encoding the outer payload: %w", err)
	}
	return packBase64(rawOuter), nil
}

// artifactSums returns the artifacts as Evidence needs them: normalized, hashed and in canonical
// order.
func artifactSums(artifacts []Artifact) []ArtifactSum {
	sums := make([]ArtifactSum, 0, len(artifacts))
	for _, a := range artifacts {
		d := a.normalized()
		sums = append(sums, ArtifactSum{Descriptor: d, Sum: NewSum(d.hashInput(a.Content))})
	}
	slices.SortStableFunc(sums, func(a, b ArtifactSum) int { return compareCanonical(a.Descriptor, b.Descriptor) })
	return sums
}

// CheckPublishable returns an error if the output would fail verification because its plan ID,
// backends, backend lines or artifacts are inconsistent.
func CheckPublishable(o *Output) error {
	if o.Plan == nil {
		return errors.New("the configuration has no plan")
	}

	rawPlan, err := o.EncodedPlan()
	if err != nil {
		return err
	}
	if id := plan.IDFromJSON(rawPlan, o.Plan.ID); o.Plan.ID != id {
		return fmt.Errorf("plan ID is %q, but the plan hashes to %q", o.Plan.ID, id)
	}
	if len(o.Backends) != len(o.Plan.Backends) {
		return fmt.Errorf("the configuration has text for %d backends, but its plan has %d", len(o.Backends), len(o.Plan.Backends))
	}

	for name, declared := range o.Plan.Backends {
		text, ok := o.Backends[name]
		if !ok {
			return fmt.Errorf("backend %q is in the plan, but its body and comments are missing", name)
		}
		if plan.LinesDigest(text.Body) != declared.BodyDigest || plan.LinesDigest(text.Comments) != declared.CommentsDigest {
			return fmt.Errorf("the body or comments of backend %q do not match the digests in the plan", name)
		}
	}
	return validateArtifacts(o.Artifacts)
}

func validateArtifacts(artifacts []Artifact) error {
	taken := make(map[string]string, len(artifacts)+1)
	taken[plan.ConfigPath] = "the configuration"
	for i := range artifacts {
		a := &artifacts[i]
		if !a.Family.Valid() {
			return fmt.Errorf("artifact %s has unknown family %d", a.Path, a.Family)
		}
		if a.Family.IsSealed() && a.Seal == "" {
			return fmt.Errorf("secret file %s has no seal", a.Path)
		}
		if a.Name == "" || a.Path == "" || a.RuntimePath == "" {
			return fmt.Errorf("artifact %q of family %s has an empty name, path or runtime path", a.Path, a.Family)
		}
		if other, ok := taken[a.RuntimePath]; ok {
			return fmt.Errorf("%s and %s share the runtime path %s", other, a.Path, a.RuntimePath)
		}

		taken[a.RuntimePath] = a.Path
	}
	return nil
}
