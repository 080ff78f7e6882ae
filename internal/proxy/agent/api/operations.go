package api

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// EncodingS2 is the Content-Encoding of compressed request parts. S2 is used because compression
// time delays every change: zstd would halve the size but take five times as long.
const EncodingS2 = "s2"

const (
	// MaxLineBytes limits one HAProxy CLI command line, and one payload. HAProxy's buffer is 16
	// KiB by default, and input beyond that is lost.
	MaxLineBytes = 12 << 10
	// MaxOpResults limits the results of one apply to those of its last operations.
	MaxOpResults = 1000
)

// OpResult is the result of one runtime operation. An apply that fell back to a reload reports the
// operations up to and including the first failure.
type OpResult struct {
	Kind runtimeops.OperationKind `json:"kind"`
	OK   bool                     `json:"ok"`
	// Message explains a failure. It never quotes the command, which may be confidential.
	Message string `json:"message,omitempty"`
}

// ValidateOps is the part of Validate that checks the operations against the manifest's files.
func (m *Manifest) ValidateOps() error {
	switch {
	case !m.InPlaceOps && len(m.Ops) > 0:
		return fieldError("ops", "must be empty without in_place_ops")
	case !m.InPlaceOps:
		return nil
	case m.Mode != ModeAuto:
		return fieldError("in_place_ops", "requires mode %s", ModeAuto)
	case m.ExpectedPrevPlanID == "":
		return fieldError("in_place_ops", "requires expected_prev_plan_id")
	case len(m.Ops) > runtimeops.MaxOperations:
		return fieldError("ops", "%d operations exceed the limit of %d", len(m.Ops), runtimeops.MaxOperations)
	}

	kinds := make(map[string]string, len(m.Files))
	for _, f := range m.Files {
		kinds[f.Path] = f.Kind
	}

	for i, op := range m.Ops {
		if problem := checkOp(op, kinds); problem != "" {
			return fieldError(fmt.Sprintf("ops[%d]", i), "%s: %s", op.Kind, problem)
		}
	}
	return nil
}

// checkOp returns a description of what is wrong with op, or "" if it is valid. Fields that do not
// belong to the operation's kind are rejected rather than silently ignored.
func checkOp(op runtimeops.Operation, fileKinds map[string]string) string {
	var expected runtimeops.Operation // op with only the fields that its kind uses
	problem := ""
	switch op.Kind {
	case runtimeops.OpBackendAdd:
		expected = runtimeops.Operation{Backend: op.Backend, Profile: op.Profile}
		problem = checkNames(op.Backend, op.Profile)
	case runtimeops.OpBackendDelete:
		expected = runtimeops.Operation{Backend: op.Backend}
		problem = checkNames(op.Backend)
	case runtimeops.OpServerAddress:
		expected = runtimeops.Operation{Backend: op.Backend, Server: op.Server, Address: op.Address, Port: op.Port}
		problem = cmp.Or(checkNames(op.Backend, op.Server), checkAddress(op))
	case runtimeops.OpServerAdd:
		expected = runtimeops.Operation{
			Backend:  op.Backend,
			Server:   op.Server,
			Address:  op.Address,
			Port:     op.Port,
			Weight:   op.Weight,
			Disabled: op.Disabled,
		}
		problem = cmp.Or(checkNames(op.Backend, op.Server), checkAddress(op))
		if op.Weight != nil {
			problem = cmp.Or(problem, checkWeight(op))
		}
	case runtimeops.OpServerWeight:
		expected = runtimeops.Operation{Backend: op.Backend, Server: op.Server, Weight: op.Weight}
		problem = cmp.Or(checkNames(op.Backend, op.Server), checkWeight(op))
	case runtimeops.OpServerState:
		expected = runtimeops.Operation{Backend: op.Backend, Server: op.Server, Disabled: op.Disabled}
		problem = checkNames(op.Backend, op.Server)
	case runtimeops.OpServerDelete:
		expected = runtimeops.Operation{Backend: op.Backend, Server: op.Server}
		problem = checkNames(op.Backend, op.Server)
	case runtimeops.OpMapSet, runtimeops.OpMapAdd:
		expected = runtimeops.Operation{Path: op.Path, Key: op.Key, Value: op.Value}
		problem = cmp.Or(checkKind(fileKinds[op.Path], plan.FileMap), checkRow(op))
	case runtimeops.OpMapDelete:
		expected = runtimeops.Operation{Path: op.Path, Key: op.Key}
		problem = cmp.Or(checkKind(fileKinds[op.Path], plan.FileMap), checkRow(op))
	case runtimeops.OpMapReplace, runtimeops.OpMapMerge:
		expected = runtimeops.Operation{Path: op.Path}
		problem = checkKind(fileKinds[op.Path], plan.FileMap)
	case runtimeops.OpCertReplace, runtimeops.OpCertAdd:
		expected = runtimeops.Operation{Path: op.Path}
		problem = checkKind(fileKinds[op.Path], plan.FileCert)
	case runtimeops.OpCAAdd:
		expected = runtimeops.Operation{Path: op.Path}
		problem = checkKind(fileKinds[op.Path], plan.FileCA)
	case runtimeops.OpCertDelete, runtimeops.OpCADelete:
		expected = runtimeops.Operation{Path: op.Path}
		if fileKinds[op.Path] != "" || plan.ValidatePath(op.Path) != nil {
			problem = "path must be a valid path that is not among the files"
		}
	case runtimeops.OpCRTListUpdate:
		expected = runtimeops.Operation{Path: op.Path}
		// A crt-list may also be declared as a general file.
		if fileKinds[op.Path] != plan.FileGeneral {
			problem = checkKind(fileKinds[op.Path], plan.FileCRTList)
		}
	default:
		return "unknown operation kind"
	}

	expected.Kind = op.Kind
	if problem == "" && op != expected {
		return "sets fields that this kind does not use"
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
	if slices.ContainsFunc(names, func(name string) bool { return !plan.NamePattern.MatchString(name) }) {
		return "backend, profile and server must be valid HAProxy names"
	}
	return ""
}

func checkAddress(op runtimeops.Operation) string {
	address, err := netip.ParseAddr(op.Address)
	if err != nil || address.Zone() != "" {
		return "address must be an IP address"
	}
	if op.Port < 1 || op.Port > 65535 {
		return "port must be between 1 and 65535"
	}
	return ""
}

func checkWeight(op runtimeops.Operation) string {
	if op.Weight == nil || *op.Weight < 0 || *op.Weight > plan.MaxWeight {
		return fmt.Sprintf("weight must be between 0 and %d", plan.MaxWeight)
	}
	return ""
}

// checkRow checks that the key and value form exactly one row of a map file and cannot inject CLI
// commands.
func checkRow(op runtimeops.Operation) string {
	row := op.Key + " " + op.Value
	switch {
	case op.Key == "" || op.Key[0] == '#' || strings.ContainsAny(op.Key, " \t"):
		return "key must be a single word that does not start with #"
	case op.Value != strings.Trim(op.Value, " \t"):
		return "value must not have leading or trailing whitespace"
	case op.Kind == runtimeops.OpMapSet && op.Value == "":
		return "value must not be empty"
	case len(op.Key)+len(op.Value) > MaxLineBytes/2:
		return fmt.Sprintf("row exceeds %d bytes", MaxLineBytes/2)
	case !utf8.ValidString(row) || strings.ContainsFunc(row, isForbiddenInRow):
		return "row must be valid UTF-8 without control characters"
	}
	return ""
}

// SupportsOps reports whether the agent supports all of the given runtime operations.
func (s *State) SupportsOps(ops []runtimeops.Operation) bool {
	return !slices.ContainsFunc(ops, func(op runtimeops.Operation) bool { return !slices.Contains(s.AgentOps, op.Kind) })
}

func isForbiddenInRow(r rune) bool {
	isControl := r < 0x20 || r == 0x7f
	return isControl && r != '\t'
}
