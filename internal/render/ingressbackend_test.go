package render

import (
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

func TestIngressBackend_ReusedSectionEqualsNewOne(t *testing.T) {
	tests := []struct {
		name  string
		files map[string]checkpoint.Family
	}{
		{name: "with profiles", files: map[string]checkpoint.Family{rows.SettingsMap: checkpoint.Map}},
		{name: "with options"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 2))
			word := func() string { return []string{"", "a", "b"}[random.IntN(3)] }
			b := model.Backend{Name: "web"}
			defaults := ""
			edits := []func(){
				func() { defaults = word() },
				func() { b.Profile = word() },
				func() { b.Service.Name = word() },
				func() { b.Reference.Subject.Name = word() },
				func() { b.Reference.Key = endpoints.Key{Service: word()} },
				func() { b.Reference.External = [][]plan.Server{nil, nil, {{Name: word()}}}[random.IntN(3)] },
				func() { b.Options = [][]string{nil, {}, {"retries " + word()}}[random.IntN(3)] },
				func() { b.ServerOptions = [][]string{nil, {"ssl"}}[random.IntN(2)] },
			}

			assemble := func(r *Renderer) []any {
				state := &renderState{Renderer: r, inMainConfig: true, backends: map[string]*backendSection{}}
				mark, err := state.backend(b)
				if err != nil {
					t.Fatal(err)
				}

				assembled, err := state.assembleSections([]byte("defaults " + defaults + "\n" + mark))
				if err != nil {
					t.Fatal(err)
				}

				r.lastBackends = state.backends
				section := state.backends[b.Name]
				return []any{assembled.text.String(), assembled.sections, section.record, section.lines, state.services}
			}

			used := &Renderer{files: tc.files}
			reuses := 0
			for step := range 500 {
				edits[random.IntN(len(edits))]()
				if diff := cmp.Diff(assemble(&Renderer{files: tc.files}), assemble(used)); diff != "" {
					t.Fatalf("step %d (-new renderer +used renderer):\n%s", step, diff)
				}
				if used.lastBackends[b.Name].isReused {
					reuses++
				}
			}

			if reuses == 0 {
				t.Error("no section was reused")
			}
		})
	}
}
