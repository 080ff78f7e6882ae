package dryrun

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestFetchedFiles(t *testing.T) {
	const use = `{{ addresses "blocklist" }}`
	for name, tc := range map[string]struct {
		inMap, inFile, inConfig string
		want                    []string
		wantComplete            bool
	}{
		"a map":                     {inMap: use, want: []string{"maps/denied.map"}, wantComplete: true},
		"a map and a file":          {inMap: use, inFile: use, want: []string{"files/page", "maps/denied.map"}, wantComplete: true},
		"also the configuration":    {inMap: use, inConfig: use, want: []string{"maps/denied.map"}},
		"the name is not a literal": {inMap: "{{ addresses .Name }}"},
	} {
		t.Run(name, func(t *testing.T) {
			got, isComplete := fetchedFiles(v1alpha1.HAProxyTemplateConfigSpec{
				HTTPResources: map[string]v1alpha1.HTTPResource{"blocklist": {}},
				Maps:          map[string]v1alpha1.Template{"denied.map": {Template: tc.inMap}},
				Files:         map[string]v1alpha1.Template{"page": {Template: tc.inFile}},
				HAProxyConfig: v1alpha1.Template{Template: tc.inConfig},
			})
			if diff := cmp.Diff(tc.want, got); diff != "" || isComplete != tc.wantComplete {
				t.Errorf("complete: %t, want %t; paths (-want +got):\n%s", isComplete, tc.wantComplete, diff)
			}
		})
	}
}
