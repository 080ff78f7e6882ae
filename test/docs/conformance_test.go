package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
)

// TestConformancePage_NamesExistingTests checks that each table row's tests are declared in one of
// the packages that the row names.
func TestConformancePage_NamesExistingTests(t *testing.T) {
	page, err := os.ReadFile("../../conformance/decision-records.md")
	if err != nil {
		t.Fatal(err)
	}
	packagePattern := regexp.MustCompile("`((?:pkg|internal|test)/[a-z/]+)`")
	testPattern := regexp.MustCompile(`\bTest[A-Z]\w+`)
	sources := map[string]string{}
	checked := 0
	for line := range strings.Lines(string(page)) {
		var packages []string
		for _, match := range packagePattern.FindAllStringSubmatch(line, -1) {
			if packages = append(packages, match[1]); sources[match[1]] == "" {
				sources[match[1]] = readTestSources(t, match[1])
			}
		}
		for _, name := range testPattern.FindAllString(line, -1) {
			checked++
			if !slices.ContainsFunc(packages, func(p string) bool { return strings.Contains(sources[p], "\nfunc "+name+"(") }) {
				t.Errorf("%s is not declared in any of %q", name, packages)
			}
		}
	}
	if checked == 0 {
		t.Error("the page names no tests")
	}
}

func readTestSources(t *testing.T, directory string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("../..", directory, "*_test.go"))
	if err != nil || len(files) == 0 {
		t.Errorf("%s has no tests: %v", directory, err)
	}
	var all strings.Builder
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(source)
	}
	return all.String()
}

// findInBase returns the object of the base manifests that has the kind and name.
func findInBase(t *testing.T, component, kind, name string) object {
	t.Helper()
	all := buildOverlay(t, "../../manifests/base/"+component)
	i := slices.IndexFunc(all, func(o object) bool { return o.Kind == kind && o.Metadata.Name == name })
	if i < 0 {
		t.Fatalf("%s has no %s %s", component, kind, name)
	}
	return all[i]
}

func TestManifests_ProxyHasNoKubernetesAccess(t *testing.T) {
	if mounted := findInBase(t, "proxy", "Deployment", "proxy").Spec.Template.Spec.AutomountServiceAccountToken; mounted == nil || *mounted {
		t.Error("proxy pods get a service account token")
	}
}

func TestManifests_ControllerMayWriteLeases(t *testing.T) {
	rules := findInBase(t, "controller", "Role", "holdfast-controller").Rules
	for _, verb := range []string{"get", "create", "update"} {
		if !slices.ContainsFunc(rules, func(r rbacv1.PolicyRule) bool {
			return slices.Contains(r.Resources, "leases") && slices.Contains(r.Verbs, verb) && len(r.ResourceNames) == 0
		}) {
			t.Errorf("the controller may not %s Leases", verb)
		}
	}
}
