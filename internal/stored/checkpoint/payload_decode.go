package checkpoint

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// payload is a decoded spec.retainedPlan, together with the decoded configuration.
type payload struct {
	// configuration is nil if it could not be decoded. Otherwise hasher has consumed it and is
	// ready for the artifacts.
	configuration []byte
	hasher        contentHasher

	// The payload has two layers of compressed JSON. outer lists the artifacts, and outer.Plan encodes inner, which
	// holds the plan.
	outer outerPayload
	inner innerPayload
	// decoded is the plan, or nil if it could not be decoded.
	decoded *plan.Decoded
	// unknownFields holds the path of the first unknown JSON field of each layer.
	unknownFields []string
}

var (
	// errNoPlan means that a layer of the payload has no plan field.
	errNoPlan = errors.New("the plan field is missing or empty")
	// errStringTooLong limits the strings that a summary keeps in memory.
	errStringTooLong = &plan.LimitError{What: "bytes in a path, name, digest or ID", Limit: maxStringBytes}
)

// decodePayload decodes both layers, which may have MaxTotalBytes together. On error it still
// returns the parts that were decoded, such as the artifact list of a payload with an unreadable
// plan.
func decodePayload(retainedPlan string) (*payload, error) {
	p := &payload{}
	raw, err := unpack(retainedPlan, MaxTotalBytes)
	if err == nil {
		err = p.readOuter(raw)
	}
	if err != nil {
		return p, fmt.Errorf("outer layer: %w", err)
	}
	if raw, err = unpack(p.outer.Plan, MaxTotalBytes-int64(len(raw))); err == nil {
		err = p.readInner(raw)
	}
	if err != nil {
		return p, fmt.Errorf("inner layer: %w", err)
	}
	return p, nil
}

// DecodePlan returns the plan and the artifacts that a checkpoint's spec.retainedPlan declares. It does not verify them
// against the configuration or the files. The plan of a packed checkpoint is incomplete; see package pack.
func DecodePlan(retainedPlan string) (*plan.Plan, []Descriptor, error) {
	p, err := decodePayload(retainedPlan)
	if err != nil {
		return nil, nil, err
	}
	return p.decoded.Plan, p.outer.Artifacts, nil
}

func (p *payload) noteUnknown(prefix, field string) {
	if field != "" {
		p.unknownFields = append(p.unknownFields, prefix+field)
	}
}

// readOuter decodes the outer layer, enforces its limits and normalizes the artifact descriptors
// as HAPTIC does.
func (p *payload) readOuter(raw []byte) error {
	o, unknown, err := plan.ReadJSON[outerPayload](raw)
	if err != nil {
		return err
	}

	p.noteUnknown("", unknown)
	if o.Plan == "" {
		return errNoPlan
	}
	if len(o.Artifacts) > MaxFiles {
		return &plan.LimitError{What: plan.LimitFiles, Limit: MaxFiles}
	}

	longest := len(o.Evidence)
	for i, d := range o.Artifacts {
		longest = max(longest, len(d.Name), len(d.Path), len(d.RuntimePath), len(d.Seal))
		o.Artifacts[i] = d.normalized()
	}

	if longest > maxStringBytes {
		return errStringTooLong
	}

	p.outer = *o
	return nil
}

func (p *payload) readInner(raw []byte) error {
	inner, unknown, err := plan.ReadJSON[innerPayload](raw)
	if err != nil {
		return err
	}

	p.noteUnknown("", unknown)
	p.inner = *inner
	if len(p.inner.Plan) == 0 || string(p.inner.Plan) == "null" {
		return errNoPlan
	}

	decoded, err := plan.Decode(p.inner.Plan)
	if err == nil {
		err = checkStringLengths(decoded.Plan)
	}
	if err != nil {
		return fmt.Errorf("plan: %w", err)
	}

	p.decoded = decoded
	p.noteUnknown("/plan", decoded.UnknownField)
	return nil
}

// checkStringLengths limits the strings of a plan that a summary keeps in memory.
func checkStringLengths(p *plan.Plan) error {
	longest := len(p.ID)
	for _, f := range p.Files {
		longest = max(longest, len(f.Path), len(f.Seal), len(f.Digest))
	}
	if longest > maxStringBytes {
		return errStringTooLong
	}
	return nil
}

// EqualPayload reports whether two payloads decode to the same data, regardless of how they were
// compressed. A payload that cannot be decoded, or that has unknown fields, is only equal to an
// identical string.
func EqualPayload(a, b string) bool {
	if a == b {
		return true
	}

	left, leftErr := decodePayload(a)
	right, rightErr := decodePayload(b)
	if leftErr != nil || rightErr != nil {
		return false
	}

	fullyDecoded := len(left.unknownFields) == 0 && len(right.unknownFields) == 0
	sameOuter := left.outer.Evidence == right.outer.Evidence && slices.Equal(left.outer.Artifacts, right.outer.Artifacts)
	return fullyDecoded && sameOuter && reflect.DeepEqual(left.inner, right.inner)
}
