package scripts

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"
)

func readRepositoryFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile("../../" + path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// stagesOf returns the stages that the recipe of a target passes to hack/test/test.sh.
func stagesOf(t *testing.T, makefile, target string) sets.Set[string] {
	t.Helper()
	recipe := regexp.MustCompile(`(?m)^` + target + `:.*\n\t.*hack/test/test\.sh((?:.*\\\n)*.*)`).FindStringSubmatch(makefile)
	if recipe == nil {
		t.Fatalf("the target %s does not call hack/test/test.sh", target)
	}

	// A workflow must not skip an optional stage.
	plain := strings.NewReplacer("'", " ", `\`, " ", "$(STAGES)", " ", ",OPTIONAL=1", "")
	return sets.New(strings.Fields(plain.Replace(recipe[1]))...)
}

func TestNightlyWorkflow_RunsEveryStage(t *testing.T) {
	makefile := readRepositoryFile(t, "Makefile")
	workflow := readRepositoryFile(t, ".github/workflows/nightly.yaml")

	covered := stagesOf(t, makefile, "stages")
	for _, job := range regexp.MustCompile(`(?m)^ +stages: (.+)$`).FindAllStringSubmatch(workflow, -1) {
		covered.Insert(strings.Fields(job[1])...)
	}

	for _, target := range []string{"test-all", "nightly"} {
		if missing := stagesOf(t, makefile, target).Difference(covered); missing.Len() > 0 {
			t.Errorf("make %s has stages that no workflow runs: %v; add them to .github/workflows/nightly.yaml", target, sets.List(missing))
		}
	}
}
