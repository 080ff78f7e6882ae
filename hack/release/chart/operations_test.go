package chart

import "testing"

// Every YAML block of these pages is a set of chart values.
func TestChart_AcceptsDocumentedValuesOfOperations(t *testing.T) {
	pages := []string{
		"capacity.md", "keys.md", "manage-the-change-log.md", "overload.md",
		"../concepts/canary.md", "../concepts/checkpoints-and-intents.md", "../concepts/strict-mode.md", "../troubleshooting/controllers.md",
	}

	for _, page := range pages {
		for _, values := range yamlBlocks(t, page) {
			t.Run(page, func(t *testing.T) {
				t.Parallel()
				render(t, values)
			})
		}
	}
}
