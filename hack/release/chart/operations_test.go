package chart

import "testing"

// Every YAML block of these pages is a set of chart values.
func TestChart_AcceptsDocumentedValuesOfOperations(t *testing.T) {
	for _, page := range []string{"capacity.md", "keys.md", "manage-the-change-log.md", "overload.md"} {
		for _, values := range yamlBlocks(t, page) {
			t.Run(page, func(t *testing.T) {
				t.Parallel()
				render(t, values)
			})
		}
	}
}
