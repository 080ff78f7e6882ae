package api

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

func validManifest() Manifest {
	return Manifest{
		IdentityVersion: IdentityVersion, PlanID: "0123456789abcdef", PlanProof: PlanProof([]byte("plan")),
		PlanSchemaVersion: PlanSchemaVersion, Token: Token{LeaderEpoch: 1, RenderSeq: 1}, Mode: ModeAuto,
		Files: []File{Declare(File{Path: ConfigPath, Kind: plan.FileConfig}, []byte("global\n"))},
	}
}

func TestValidateManifest(t *testing.T) {
	mapFile := func(path string) File { return Declare(File{Path: path, Kind: plan.FileMap}, nil) }
	tests := []struct {
		name   string
		change func(m *Manifest)
		field  string // empty when valid
	}{
		{"a complete manifest", func(*Manifest) {}, ""},
		{"a UTF-8 path", func(m *Manifest) { m.Files = append(m.Files, mapFile("maps/größe.map")) }, ""},
		{"a legacy identity", func(m *Manifest) { m.IdentityVersion = 0 }, "identity_version"},
		{"an upper-case plan ID", func(m *Manifest) { m.PlanID = "0123456789ABCDEF" }, "plan_id"},
		{"proof without prefix", func(m *Manifest) { m.PlanProof = strings.TrimPrefix(m.PlanProof, proofPrefix) }, "plan_proof"},
		{"unsupported schema version", func(m *Manifest) { m.PlanSchemaVersion = 2 }, "plan_schema_version"},
		{"no epoch", func(m *Manifest) { m.Token.LeaderEpoch = 0 }, "token.leader_epoch"},
		{"an expected plan without proof", func(m *Manifest) { m.ExpectedPrevPlanID = m.PlanID }, "expected_prev_plan_proof"},
		{"an unknown phase", func(m *Manifest) { m.ExpectedPhase = "new" }, "expected_phase"},
		{"an unknown mode", func(m *Manifest) { m.Mode = "runtime" }, "mode"},
		{"no configuration", func(m *Manifest) { m.Files = nil }, "files"},
		{"configuration with the wrong kind", func(m *Manifest) { m.Files[0].Kind = plan.FileMap }, "files[0].kind"},
		{"a second configuration", func(m *Manifest) {
			m.Files = append(m.Files, Declare(File{Path: "b.cfg", Kind: plan.FileConfig}, nil))
		}, "files[1].kind"},
		{"an unknown kind", func(m *Manifest) {
			m.Files = append(m.Files, Declare(File{Path: "b", Kind: "script"}, nil))
		}, "files[1].kind"},
		{"a negative size", func(m *Manifest) { m.Files[0].Size = -1 }, "files[0].size"},
		{"total size too large", func(m *Manifest) {
			for i := range 3 {
				f := mapFile(fmt.Sprint(i))
				f.Size = plan.LargeApplyBytes / 2
				m.Files = append(m.Files, f)
			}
		}, "files"},
		{"directories that differ in case", func(m *Manifest) { m.Files = append(m.Files, mapFile("a/x"), mapFile("A/y")) }, "files[2].path"},
		{"file inside a file, differing in case", func(m *Manifest) { m.Files = append(m.Files, mapFile("A/x"), mapFile("a")) }, "files[1].path"},
		{"letter whose lower case has a different length", func(m *Manifest) { m.Files = append(m.Files, mapFile("İ/x"), mapFile("İ/y")) }, ""},
		{"a backslash", func(m *Manifest) { m.Files = append(m.Files, mapFile(`a\b`)) }, "files[1].path"},
		{"invalid UTF-8", func(m *Manifest) { m.Files = append(m.Files, mapFile("a\xff")) }, "files[1].path"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			m := validManifest()
			tc.change(&m)
			field := ""
			if err := m.Validate(); err != nil {
				field, _, _ = strings.Cut(err.Error(), ": ")
			}
			if diff := cmp.Diff(tc.field, field); diff != "" {
				t.Errorf("invalid field (-want +got):\n%s", diff)
			}
		})
	}
}

// FuzzManifest checks that validation never panics and that a valid manifest stays valid after a
// JSON round trip.
func FuzzManifest(f *testing.F) {
	seed, err := json.Marshal(validManifest())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Fuzz(func(t *testing.T, raw []byte) {
		var m, again Manifest
		if json.Unmarshal(raw, &m) != nil || m.Validate() != nil {
			return
		}
		encoded, err := json.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(encoded, &again); err != nil {
			t.Fatal(err)
		}
		if err := again.Validate(); err != nil {
			t.Errorf("valid manifest is invalid after a JSON round trip: %v", err)
		}
	})
}

func TestDeclare_ComputesDigestAndProof(t *testing.T) {
	got := Declare(File{Path: "a", Kind: plan.FileMap}, []byte("abc")).FileState
	want := FileState{
		Digest: "44bc2cf5ad770999", // xxHash64, seed 0
		Proof:  "sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad",
		Size:   3,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("identity of abc (-want +got):\n%s", diff)
	}
}

func TestToken_Before(t *testing.T) {
	ordered := []Token{{}, {0, 1}, {1, 0}, {1, 5}, {2, 0}, {2, 1}}
	for i, a := range ordered {
		for j, b := range ordered {
			if got := a.Before(b); got != (i < j) {
				t.Errorf("%v before %v: %t", a, b, got)
			}
		}
	}
}

// Clients of other releases depend on these JSON field names.
func TestState_JSONFieldNames(t *testing.T) {
	encoded, err := json.Marshal(State{AppliedPlan: []byte{0}, LastApply: &Result{}, InvariantViolation: "x"})
	if err != nil {
		t.Fatal(err)
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(encoded, &fields); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{
		"api_version", "agent_version", "plan_schema_version", "agent_ops", "haproxy", "generation",
		"applied_plan_id", "applied_plan_proof", "running_plan_id", "running_plan_proof", "worker_ops_plan_id",
		"worker_ops_plan_proof", "applied_token", "lkg_plan_id", "lkg_plan_proof", "applied_plan",
		"applied_plan_stored", "files", "last_apply", "invariant_violation", "endpoints", "busy",
	} {
		if _, ok := fields[name]; !ok {
			t.Errorf("state has no field %s", name)
		}
	}
}
