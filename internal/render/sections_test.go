package render

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// A backend's profile is the named defaults section above it.
func TestAssembleSections_NamedDefaultsAreProfiles(t *testing.T) {
	const mark = markStart + "b" + markEnd + "\n"
	tests := []struct {
		name, text, profile string
		sections            []string
		hasRules            bool
	}{
		{name: "a profile", text: "global\ndefaults web\n  mode http\nfrontend f\n" + mark, profile: "web", sections: []string{"core ", "profile web", "core ", "backend b"}},
		{name: "right above the backend", text: "defaults web from base\n  mode http\n\n" + mark + "frontend f\n", profile: "web", sections: []string{"profile web", "backend b", "core "}},
		{name: "with rules", text: "defaults web\n  http-response del-header Server\n" + mark, profile: "web", sections: []string{"profile web", "backend b"}, hasRules: true},
		{name: "without a name", text: "defaults web\ndefaults\n  mode tcp\n" + mark, sections: []string{"profile web", "core ", "backend b"}},
		{name: "unnamed, inheriting from another", text: "defaults web\ndefaults from web\n" + mark, sections: []string{"profile web", "core ", "backend b"}},
		{name: "duplicate name", text: "defaults web\ndefaults web\n" + mark, sections: []string{"profile web", "core ", "backend b"}},
		{name: "two profiles", text: "defaults a\ndefaults b\n" + mark, profile: "b", sections: []string{"profile a", "profile b", "backend b"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			made, err := newBackend(map[string]any{"name": "b", "servers": []any{}})
			if err != nil {
				t.Fatal(err)
			}
			state := &renderState{Renderer: &Renderer{}, backends: map[string]*backendSection{"b": made}}
			assembled, err := state.assembleSections([]byte(tc.text))
			if err != nil {
				t.Fatal(err)
			}
			var sections []string
			for _, s := range assembled.sections {
				sections = append(sections, s.Kind+" "+s.Name)
				if _, declared := assembled.profiles[s.Name]; declared != (s.Kind == plan.SectionProfile) && s.Name != "b" {
					t.Errorf("profile %q declared: %t", s.Name, declared)
				}
			}
			if diff := cmp.Diff(tc.sections, sections); diff != "" {
				t.Errorf("sections (-want +got):\n%s", diff)
			}
			if got := state.backends["b"].record.Profile; got != tc.profile || assembled.profiles[tc.profile].HasRules != tc.hasRules {
				t.Errorf("profile %q, %+v", got, assembled.profiles)
			}
		})
	}
}
