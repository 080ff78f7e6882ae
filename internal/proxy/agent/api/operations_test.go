package api

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

func withOps(ops ...runtimeops.Operation) Manifest {
	m := validManifest()
	m.ExpectedPrevPlanID = m.PlanID
	m.ExpectedPrevPlanProof = m.PlanProof
	m.Files = append(m.Files, Declare(File{Path: "a.map", Kind: plan.FileMap}, nil), Declare(File{Path: "a.pem", Kind: plan.FileCert}, nil),
		Declare(File{Path: "a.txt", Kind: plan.FileCRTList}, nil), Declare(File{Path: "ca.pem", Kind: plan.FileCA}, nil))
	m.InPlaceOps = true
	m.Ops = ops
	return m
}

// everyOp returns one valid operation of each kind.
func everyOp() []runtimeops.Operation {
	weight := new(int64(0))
	return []runtimeops.Operation{
		{Kind: runtimeops.OpServerAddress, Backend: "b", Server: "s", Address: "::1", Port: 1},
		{Kind: runtimeops.OpServerWeight, Backend: "b", Server: "s", Weight: weight},
		{Kind: runtimeops.OpServerState, Backend: "b", Server: "s", Disabled: true},
		{Kind: runtimeops.OpServerAdd, Backend: "b", Server: "s", Address: "10.0.0.1", Port: 65535, Weight: weight},
		{Kind: runtimeops.OpServerDelete, Backend: "b", Server: "s"},
		{Kind: runtimeops.OpBackendAdd, Backend: "b", Profile: "p"},
		{Kind: runtimeops.OpBackendDelete, Backend: "b"},
		{Kind: runtimeops.OpMapSet, Path: "a.map", Key: `k;\"ü`, Value: "v\tw  x;#"},
		{Kind: runtimeops.OpMapAdd, Path: "a.map", Key: "k"},
		{Kind: runtimeops.OpMapDelete, Path: "a.map", Key: "k"},
		{Kind: runtimeops.OpMapReplace, Path: "a.map"},
		{Kind: runtimeops.OpMapMerge, Path: "a.map"},
		{Kind: runtimeops.OpCertReplace, Path: "a.pem"},
		{Kind: runtimeops.OpCertAdd, Path: "a.pem"},
		{Kind: runtimeops.OpCertDelete, Path: "gone.pem"},
		{Kind: runtimeops.OpCRTListUpdate, Path: "a.txt"},
		{Kind: runtimeops.OpCAAdd, Path: "ca.pem"},
		{Kind: runtimeops.OpCADelete, Path: "old.crl"},
	}
}

func TestValidateOps(t *testing.T) {
	every := everyOp()
	if len(every) != len(runtimeops.OperationKinds()) {
		t.Fatalf("there are %d operation kinds, but the test covers %d", len(runtimeops.OperationKinds()), len(every))
	}
	m := withOps(every...)
	raw, err := json.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	var back Manifest
	if err := json.Unmarshal(raw, &back); err != nil || back.Validate() != nil {
		t.Errorf("manifest with every kind after a JSON round trip: unmarshal error %v, validation error %v", err, back.Validate())
	}
	// For every kind, a field is rejected if its value is invalid or the kind does not use it.
	for _, op := range every {
		for name, change := range map[string]func(*runtimeops.Operation){
			"backend": func(o *runtimeops.Operation) { o.Backend += "/x" }, "profile": func(o *runtimeops.Operation) { o.Profile += " x" }, "server": func(o *runtimeops.Operation) { o.Server += ";x" },
			"address": func(o *runtimeops.Operation) { o.Address += "%eth0" }, "port": func(o *runtimeops.Operation) { o.Port += 65535 },
			"weight": func(o *runtimeops.Operation) { o.Weight = new(int64(257)) }, "path": func(o *runtimeops.Operation) { o.Path += "/" },
			"key": func(o *runtimeops.Operation) { o.Key += "\n" }, "value": func(o *runtimeops.Operation) { o.Value += "\nx" },
		} {
			changed := op
			change(&changed)
			wantFieldError(t, withOps(changed), "ops[0]", string(op.Kind)+" with invalid "+name)
		}
	}
}

func wantFieldError(t *testing.T, m Manifest, field, what string) {
	t.Helper()
	if err := m.Validate(); err == nil || !strings.HasPrefix(err.Error(), field+": ") {
		t.Errorf("%s: Validate() = %v, want an error for field %s", what, err, field)
	}
}

func TestValidateOps_RejectsInvalidOperations(t *testing.T) {
	row := func(kind runtimeops.OperationKind, key, value string) runtimeops.Operation {
		return runtimeops.Operation{Kind: kind, Path: "a.map", Key: key, Value: value}
	}
	tests := []struct {
		name  string
		field string
		m     Manifest
	}{
		{"an unknown kind", "ops[0]", withOps(runtimeops.Operation{Kind: "backend_add", Backend: "b"})},
		{"no kind", "ops[0]", withOps(runtimeops.Operation{})},
		{"host name as address", "ops[0]", withOps(runtimeops.Operation{Kind: runtimeops.OpServerAddress, Backend: "b", Server: "s", Address: "host", Port: 1})},
		{"no weight", "ops[0]", withOps(runtimeops.Operation{Kind: runtimeops.OpServerWeight, Backend: "b", Server: "s"})},
		{"map operation on a certificate", "ops[0]", withOps(runtimeops.Operation{Kind: runtimeops.OpMapReplace, Path: "a.pem"})},
		{"certificate operation on the configuration", "ops[0]", withOps(runtimeops.Operation{Kind: runtimeops.OpCertReplace, Path: ConfigPath})},
		{"deletion of a certificate that stays", "ops[0]", withOps(runtimeops.Operation{Kind: runtimeops.OpCertDelete, Path: "a.pem"})},
		{"crt-list operation on a CA file", "ops[0]", withOps(runtimeops.Operation{Kind: runtimeops.OpCRTListUpdate, Path: "ca.pem"})},
		{"a key of two words", "ops[0]", withOps(row(runtimeops.OpMapAdd, "a b", ""))},
		{"a key that is a comment", "ops[0]", withOps(row(runtimeops.OpMapAdd, "#1", ""))},
		{"set with an empty value", "ops[0]", withOps(row(runtimeops.OpMapSet, "a", ""))},
		{"a value with space around it", "ops[0]", withOps(row(runtimeops.OpMapSet, "a", " b"))},
		{"value with invalid UTF-8", "ops[0]", withOps(row(runtimeops.OpMapSet, "a", "\xff"))},
		{"row too long", "ops[0]", withOps(row(runtimeops.OpMapAdd, "a", strings.Repeat("x", MaxLineBytes/2)))},
		{"too many operations", "ops", withOps(make([]runtimeops.Operation, runtimeops.MaxOperations+1)...)},
	}
	for _, tc := range tests {
		wantFieldError(t, tc.m, tc.field, tc.name)
	}
	m := withOps(everyOp()...)
	m.InPlaceOps = false
	wantFieldError(t, m, "ops", "operations without in_place_ops")
	m = withOps()
	m.Mode = ModeReload
	wantFieldError(t, m, "in_place_ops", "in_place_ops with mode reload")
	m = withOps()
	m.ExpectedPrevPlanID = ""
	m.ExpectedPrevPlanProof = ""
	wantFieldError(t, m, "in_place_ops", "in_place_ops without a previous plan")
	m = withOps()
	if err := m.Validate(); err != nil {
		t.Errorf("in_place_ops without operations: %v", err)
	}
}

func TestState_SupportsOps(t *testing.T) {
	ops := everyOp()[:2]
	s := State{AgentOps: []runtimeops.OperationKind{ops[0].Kind}}
	if !s.SupportsOps(nil) || !s.SupportsOps(ops[:1]) || s.SupportsOps(ops) {
		t.Error("SupportsOps does not follow AgentOps")
	}
}
