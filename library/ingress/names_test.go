package library

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestExpand_RefusesReservedNames(t *testing.T) {
	for _, field := range []string{
		"templateSnippets: {holdfast.own: {template: x}}",
		"templateSnippets: {maps/holdfast.own.map: {template: x}}",
		"maps: {holdfast.own.map: {template: x}}",
		"files: {holdfast.own.txt: {template: x}}",
		"watchedResources: {holdfast.own: {}}",
		"rollout: {probes: [{name: holdfast-own}]}",
	} {
		_, err := Expand(decodeSpec(t, "ingress: {}, "+field), "edge")
		if !strings.Contains(fmt.Sprint(err), "reserves the name") {
			t.Errorf("%s: error = %v, want a reserved name", field, err)
		}

		// A copy of the built-in template has such names.
		mustExpand(t, "haproxyConfig: {template: x}, "+field)
	}
}

// Any other new name may be in use in a user's template, which an upgrade would then reject.
func TestLibrary_NewNamesAreReserved(t *testing.T) {
	original, err := os.ReadFile("testdata/original-names.txt")
	if err != nil {
		t.Fatal(err)
	}

	spec := mustExpand(t, "ingress: {}")
	names := map[string][]string{
		"templateSnippets": slices.Sorted(maps.Keys(spec.TemplateSnippets)),
		"maps":             slices.Sorted(maps.Keys(spec.Maps)),
		"files":            slices.Sorted(maps.Keys(spec.Files)),
		"watchedResources": slices.Sorted(maps.Keys(spec.WatchedResources)),
	}
	for _, probe := range spec.Rollout.Probes {
		names["probes"] = append(names["probes"], probe.Name)
	}

	for field := range names {
		for _, name := range names[field] {
			isOriginal := strings.Contains(string(original), "\n"+field+" "+name+"\n")
			if !isOriginal && !v1alpha1.IsReservedName(name) {
				t.Errorf(`%s %s needs the prefix "holdfast.", or "holdfast-" for a probe`, field, name)
			}
		}
	}
}
