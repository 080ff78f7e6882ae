package api

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/holdfast-project/holdfast/pkg/plan"
)

// FeatureInPlaceOps in State.Features says that the agent understands
// Manifest.InPlaceOps. Which operations it can carry out is in State.AgentOps.
const FeatureInPlaceOps = "in_place_ops"

// FeatureS2Parts in State.Features says that the agent takes parts of an apply
// with the Content-Encoding EncodingS2. Packing is what clients wait for: zstd halves
// the bytes again and takes five times as long.
const (
	FeatureS2Parts = "s2_parts"
	EncodingS2     = "s2"
)

const (
	// MaxLineBytes bounds one line, and one payload, of HAProxy's command line,
	// whose buffer has 16 KiB by default and loses what does not fit.
	MaxLineBytes = 12 << 10
	// MaxWeight is HAProxy's own limit for a server.
	MaxWeight = 256
)

// OpResult is what became of one operation. An apply that fell back to a reload
// has those up to the one that ended the attempt.
type OpResult struct {
	Kind plan.OperationKind `json:"kind"`
	OK   bool               `json:"ok"`
	// Message says why not. It never quotes what was sent.
	Message string `json:"message,omitempty"`
}

// validateOps checks operations against the files they come with.
func (m *Manifest) validateOps() error {
	switch {
	case !m.InPlaceOps && len(m.Ops) > 0:
		return invalid("ops", "must be empty without in_place_ops")
	case !m.InPlaceOps:
		return nil
	case m.Mode != ModeAuto:
		return invalid("in_place_ops", "needs mode %s", ModeAuto)
	case m.ExpectedPrevPlanID == "":
		return invalid("in_place_ops", "needs expected_prev_plan_id")
	case len(m.Ops) > plan.MaxOperations:
		return invalid("ops", "%d operations exceed the limit of %d", len(m.Ops), plan.MaxOperations)
	}
	kinds := make(map[string]string, len(m.Files))
	for _, f := range m.Files {
		kinds[f.Path] = f.Kind
	}
	for i, op := range m.Ops {
		if problem := checkOp(op, kinds); problem != "" {
			return invalid(fmt.Sprintf("ops[%d]", i), "%s: %s", op.Kind, problem)
		}
	}
	return nil
}

// checkOp requires the members that the kind has, and no other: what is not
// understood must not be overlooked.
func checkOp(op plan.Operation, files map[string]string) string {
	var own plan.Operation // with the members of its kind alone
	problem := ""
	switch op.Kind {
	case plan.OpBackendAdd:
		own = plan.Operation{Backend: op.Backend, Profile: op.Profile}
		problem = checkNames(op.Backend, op.Profile)
	case plan.OpBackendDelete:
		own = plan.Operation{Backend: op.Backend}
		problem = checkNames(op.Backend)
	case plan.OpServerAddress:
		own = plan.Operation{Backend: op.Backend, Server: op.Server, Address: op.Address, Port: op.Port}
		problem = cmp.Or(checkNames(op.Backend, op.Server), checkAddress(op))
	case plan.OpServerAdd:
		own = plan.Operation{Backend: op.Backend, Server: op.Server, Address: op.Address, Port: op.Port, Weight: op.Weight, Disabled: op.Disabled}
		problem = cmp.Or(checkNames(op.Backend, op.Server), checkAddress(op))
		if op.Weight != nil {
			problem = cmp.Or(problem, checkWeight(op))
		}
	case plan.OpServerWeight:
		own = plan.Operation{Backend: op.Backend, Server: op.Server, Weight: op.Weight}
		problem = cmp.Or(checkNames(op.Backend, op.Server), checkWeight(op))
	case plan.OpServerState:
		own = plan.Operation{Backend: op.Backend, Server: op.Server, Disabled: op.Disabled}
		problem = checkNames(op.Backend, op.Server)
	case plan.OpServerDelete:
		own = plan.Operation{Backend: op.Backend, Server: op.Server}
		problem = checkNames(op.Backend, op.Server)
	case plan.OpMapSet, plan.OpMapAdd:
		own = plan.Operation{Path: op.Path, Key: op.Key, Value: op.Value}
		problem = cmp.Or(checkKind(files[op.Path], plan.FileMap), checkRow(op))
	case plan.OpMapDelete:
		own = plan.Operation{Path: op.Path, Key: op.Key}
		problem = cmp.Or(checkKind(files[op.Path], plan.FileMap), checkRow(op))
	case plan.OpMapReplace:
		own = plan.Operation{Path: op.Path}
		problem = checkKind(files[op.Path], plan.FileMap)
	case plan.OpCertReplace:
		own = plan.Operation{Path: op.Path}
		problem = checkKind(files[op.Path], plan.FileCert)
	default:
		return "is not a kind"
	}
	own.Kind = op.Kind
	if problem == "" && op != own {
		return "has members of another kind"
	}
	return problem
}

func checkKind(got, want string) string {
	if got != want {
		return "path must be a file of kind " + want
	}
	return ""
}

func checkNames(names ...string) string {
	if slices.ContainsFunc(names, func(name string) bool { return !ProperName.MatchString(name) }) {
		return "backend, profile and server must have HAProxy's own names"
	}
	return ""
}

// ProperName is what HAProxy takes as the name of a section or a server.
var ProperName = regexp.MustCompile(`^[A-Za-z0-9_.:-]{1,128}$`)

func checkAddress(op plan.Operation) string {
	address, err := netip.ParseAddr(op.Address)
	if err != nil || address.Zone() != "" {
		return "address must be an IP address"
	}
	if op.Port < 1 || op.Port > 65535 {
		return "port must be between 1 and 65535"
	}
	return ""
}

func checkWeight(op plan.Operation) string {
	if op.Weight == nil || *op.Weight < 0 || *op.Weight > MaxWeight {
		return fmt.Sprintf("weight must be between 0 and %d", MaxWeight)
	}
	return ""
}

// checkRow accepts what can be one row of a map file, and nothing that a command
// line could read as more.
func checkRow(op plan.Operation) string {
	row := op.Key + " " + op.Value
	switch {
	case op.Key == "" || op.Key[0] == '#' || strings.ContainsAny(op.Key, " \t"):
		return "key must be one word that starts with no #"
	case op.Value != strings.Trim(op.Value, " \t"):
		return "value must have no white space around it"
	case op.Kind == plan.OpMapSet && op.Value == "":
		return "value must not be empty"
	case len(op.Key)+len(op.Value) > MaxLineBytes/2:
		return fmt.Sprintf("row exceeds %d bytes", MaxLineBytes/2)
	case !utf8.ValidString(row) || strings.ContainsFunc(row, func(r rune) bool { return r < 0x20 && r != '\t' || r == 0x7f }):
		return "row must be valid UTF-8 without control characters"
	}
	return ""
}

// CanDo reports that an agent in this state can be given the operations, which
// may be none, to bring its worker to another plan.
func (s *State) CanDo(ops []plan.Operation) bool {
	return slices.Contains(s.Features, FeatureInPlaceOps) &&
		!slices.ContainsFunc(ops, func(op plan.Operation) bool { return !slices.Contains(s.AgentOps, string(op.Kind)) })
}
