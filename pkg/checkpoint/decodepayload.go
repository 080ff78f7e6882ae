package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/holdfast-project/holdfast/pkg/plan"
)

// payload is a decoded spec.retainedPlan, and what was read beside it.
type payload struct {
	// configuration is nil if it was not read. The stream has taken it, and awaits the files.
	configuration []byte
	stream        contentStream

	outer outerPayload
	inner innerPayload
	// decoded is the plan; nil if it cannot be read.
	decoded *plan.Decoded
	// unknownMembers are paths of members of a later release, one for each layer.
	unknownMembers []string
}

var (
	// errNoPlan says that a layer of the payload has no plan in it.
	errNoPlan = errors.New("there is no plan in it")
	// errLongText bounds what is kept as long as the checkpoint is stored.
	errLongText = &plan.BoundError{What: "bytes of a path, name, digest or ID", Limit: maxText}
)

// decodePayload decodes both layers, which have MaxTotal together. On error the
// payload holds what was readable: the artifacts of a plan that is not.
func decodePayload(retainedPlan string) (*payload, error) {
	p := &payload{}
	raw, err := unpack(retainedPlan, MaxTotal)
	if err == nil {
		err = p.readOuter(raw)
	}
	if err != nil {
		return p, fmt.Errorf("outer layer: %w", err)
	}
	if raw, err = unpack(p.outer.Plan, MaxTotal-int64(len(raw))); err == nil && !p.readInnerAsWritten(raw) {
		err = p.readInner(raw)
	}
	if err != nil {
		return p, fmt.Errorf("inner layer: %w", err)
	}
	return p, nil
}

// PlanIn is the plan that a stored checkpoint declares. It proves nothing of what is
// stored beside it.
func PlanIn(retainedPlan string) (*plan.Plan, error) {
	p, err := decodePayload(retainedPlan)
	if err != nil {
		return nil, err
	}
	return p.decoded.Plan, nil
}

func (p *payload) noteUnknown(prefix, member string) {
	if member != "" {
		p.unknownMembers = append(p.unknownMembers, prefix+member)
	}
}

// readOuter bounds the artifacts and reads them as all readers do.
func (p *payload) readOuter(raw []byte) error {
	o, unknown, err := plan.Read[outerPayload](raw)
	if err != nil {
		return err
	}
	p.noteUnknown("", unknown)
	if o.Plan == "" {
		return errNoPlan
	}
	if len(o.Artifacts) > MaxFiles {
		return &plan.BoundError{What: plan.BoundFiles, Limit: MaxFiles}
	}
	longest := len(o.Evidence)
	for i, d := range o.Artifacts {
		longest = max(longest, len(d.Name), len(d.Path), len(d.RuntimePath), len(d.Seal))
		o.Artifacts[i] = d.settled()
	}
	if longest > maxText {
		return errLongText
	}
	p.outer = *o
	return nil
}

// maxRetried is the size in bytes up to which a layer may be read a second time: more
// than an agent takes of a plan is not worth the memory.
const maxRetried = 8 << 20

// readInnerAsWritten reads a sound inner layer that has its two members as all known
// releases write them, without a pass over the plan to find its end. If both pieces
// are JSON, the cut was the right one. Everything else is left to readInner.
func (p *payload) readInnerAsWritten(raw []byte) bool {
	const between = `,"backends":`
	rest, begins := bytes.CutPrefix(raw, []byte(`{"plan":`))
	rest, ends := bytes.CutSuffix(rest, []byte(`}`))
	at := bytes.LastIndex(rest, []byte("}"+between)) + 1
	if !begins || !ends || at == 0 || rest[0] != '{' || len(raw) > maxRetried {
		return false
	}
	if _, err := plan.CheckSize(raw); err != nil { // bounds are those of the whole
		return false
	}
	backends, unknown, err := plan.Read[map[string]BackendText](rest[at+len(between):])
	if err != nil || unknown != "" {
		return false
	}
	p.inner = innerPayload{Plan: rest[:at], Backends: *backends}
	return p.readPlan() == nil
}

func (p *payload) readInner(raw []byte) error {
	inner, unknown, err := plan.Read[innerPayload](raw)
	if err != nil {
		return err
	}
	p.noteUnknown("", unknown)
	p.inner = *inner
	return p.readPlan()
}

func (p *payload) readPlan() error {
	if len(p.inner.Plan) == 0 || string(p.inner.Plan) == "null" {
		return errNoPlan
	}
	decoded, err := plan.Decode(p.inner.Plan)
	if err == nil {
		err = checkTexts(decoded.Plan)
	}
	if err != nil {
		return fmt.Errorf("plan: %w", err)
	}
	p.decoded = decoded
	p.noteUnknown("/plan", decoded.UnknownMember)
	return nil
}

// checkTexts bounds what is kept of a plan.
func checkTexts(p *plan.Plan) error {
	longest := len(p.ID)
	for _, f := range p.Files {
		longest = max(longest, len(f.Path), len(f.Seal), len(f.Digest))
	}
	if longest > maxText {
		return errLongText
	}
	return nil
}

// EqualPayload tells whether two payloads decode to the same, whatever
// compressor wrote them. A payload that does not decode equals nothing else, and one
// with members of a later release only itself: what is not understood cannot be compared.
func EqualPayload(a, b string) bool {
	if a == b {
		return true
	}
	left, leftErr := decodePayload(a)
	right, rightErr := decodePayload(b)
	return leftErr == nil && rightErr == nil && len(left.unknownMembers)+len(right.unknownMembers) == 0 &&
		left.outer.Evidence == right.outer.Evidence &&
		slices.Equal(left.outer.Artifacts, right.outer.Artifacts) && reflect.DeepEqual(left.inner, right.inner)
}
