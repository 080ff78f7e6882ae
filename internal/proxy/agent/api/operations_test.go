package api

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

func withOps(ops ...plan.Operation) Manifest {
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
func everyOp() []plan.Operation {
	weight := new(int64(0))
	return []plan.Operation{
		{Kind: plan.OpServerAddress, Backend: "b", Server: "s", Address: "::1", Port: 1},
		{Kind: plan.OpServerWeight, Backend: "b", Server: "s", Weight: weight},
		{Kind: plan.OpServerState, Backend: "b", Server: "s", Disabled: true},
		{Kind: plan.OpServerAdd, Backend: "b", Server: "s", Address: "10.0.0.1", Port: 65535, Weight: weight},
		{Kind: plan.OpServerDelete, Backend: "b", Server: "s"},
		{Kind: plan.OpBackendAdd, Backend: "b", Profile: "p"},
		{Kind: plan.OpBackendDelete, Backend: "b"},
		{Kind: plan.OpMapSet, Path: "a.map", Key: `k;\"ü`, Value: "v\tw  x;#"},
		{Kind: plan.OpMapAdd, Path: "a.map", Key: "k"},
		{Kind: plan.OpMapDelete, Path: "a.map", Key: "k"},
		{Kind: plan.OpMapReplace, Path: "a.map"},
		{Kind: plan.OpMapMerge, Path: "a.map"},
		{Kind: plan.OpCertReplace, Path: "a.pem"},
		{Kind: plan.OpCertAdd, Path: "a.pem"},
		{Kind: plan.OpCertDelete, Path: "gone.pem"},
		{Kind: plan.OpCRTListUpdate, Path: "a.txt"},
		{Kind: plan.OpCAAdd, Path: "ca.pem"},
		{Kind: plan.OpCADelete, Path: "old.crl"},
	}
}

func TestValidateOps(t *testing.T) {
	every := everyOp()
	if len(every) != len(plan.OperationKinds()) {
		t.Fatalf("there are %d operation kinds, but the test covers %d", len(plan.OperationKinds()), len(every))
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
		for name, change := range map[string]func(*plan.Operation){
			"backend": func(o *plan.Operation) { o.Backend += "/x" }, "profile": func(o *plan.Operation) { o.Profile += " x" }, "server": func(o *plan.Operation) { o.Server += ";x" },
			"address": func(o *plan.Operation) { o.Address += "%eth0" }, "port": func(o *plan.Operation) { o.Port += 65535 },
			"weight": func(o *plan.Operation) { o.Weight = new(int64(257)) }, "path": func(o *plan.Operation) { o.Path += "/" },
			"key": func(o *plan.Operation) { o.Key += "\n" }, "value": func(o *plan.Operation) { o.Value += "\nx" },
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
	row := func(kind plan.OperationKind, key, value string) plan.Operation {
		return plan.Operation{Kind: kind, Path: "a.map", Key: key, Value: value}
	}
	tests := []struct {
		name  string
		field string
		m     Manifest
	}{
		{"an unknown kind", "ops[0]", withOps(plan.Operation{Kind: "backend_add", Backend: "b"})},
		{"no kind", "ops[0]", withOps(plan.Operation{})},
		{"host name as address", "ops[0]", withOps(plan.Operation{Kind: plan.OpServerAddress, Backend: "b", Server: "s", Address: "host", Port: 1})},
		{"no weight", "ops[0]", withOps(plan.Operation{Kind: plan.OpServerWeight, Backend: "b", Server: "s"})},
		{"map operation on a certificate", "ops[0]", withOps(plan.Operation{Kind: plan.OpMapReplace, Path: "a.pem"})},
		{"certificate operation on the configuration", "ops[0]", withOps(plan.Operation{Kind: plan.OpCertReplace, Path: ConfigPath})},
		{"deletion of a certificate that stays", "ops[0]", withOps(plan.Operation{Kind: plan.OpCertDelete, Path: "a.pem"})},
		{"crt-list operation on a CA file", "ops[0]", withOps(plan.Operation{Kind: plan.OpCRTListUpdate, Path: "ca.pem"})},
		{"a key of two words", "ops[0]", withOps(row(plan.OpMapAdd, "a b", ""))},
		{"a key that is a comment", "ops[0]", withOps(row(plan.OpMapAdd, "#1", ""))},
		{"set with an empty value", "ops[0]", withOps(row(plan.OpMapSet, "a", ""))},
		{"a value with space around it", "ops[0]", withOps(row(plan.OpMapSet, "a", " b"))},
		{"value with invalid UTF-8", "ops[0]", withOps(row(plan.OpMapSet, "a", "\xff"))},
		{"row too long", "ops[0]", withOps(row(plan.OpMapAdd, "a", strings.Repeat("x", MaxLineBytes/2)))},
		{"too many operations", "ops", withOps(make([]plan.Operation, plan.MaxOperations+1)...)},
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
	s := State{AgentOps: []plan.OperationKind{ops[0].Kind}}
	if !s.SupportsOps(nil) || !s.SupportsOps(ops[:1]) || s.SupportsOps(ops) {
		t.Error("SupportsOps does not follow AgentOps")
	}
}
