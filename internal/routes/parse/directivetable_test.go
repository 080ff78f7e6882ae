package parse

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/reference"
)

func TestDirectiveTable_ClassifiesNginxIndex(t *testing.T) {
	index, err := os.ReadFile("testdata/nginx-directives.txt")
	if err != nil {
		t.Fatal(err)
	}

	for name := range strings.SplitSeq(string(index), "\n") {
		isDirective := name != "" && !strings.HasPrefix(name, "#")
		if isDirective && directivesByName[name] == nil && !slices.Contains(blockDirectives, name) {
			t.Errorf("%s has no row", name)
		}
	}
}

func TestDirectiveTable_HasConsistentRows(t *testing.T) {
	for i := range directiveTable {
		group := &directiveTable[i]
		for name := range strings.FieldsSeq(group.names) {
			if directivesByName[name] != group {
				t.Errorf("%s is in two rows", name)
			}
		}
		for _, key := range keys(ingressNginx, group.annotations) {
			if annotationsByKey[key] == nil {
				t.Errorf("%s: annotationTable lacks %s", group.names, key)
			}
		}

		if group.apply != nil && (group.closes || group.annotations != "") || group.closes && group.annotations != "" {
			t.Errorf("%s: want at most one of apply, annotations and closes", group.names)
		}
		if len(strings.Fields(group.annotations)) > 1 && group.convert == nil {
			t.Errorf("%s: several annotations need convert", group.names)
		}
	}
}

func TestDirectiveTable_MissingSemicolonHidesNoDenial(t *testing.T) {
	for name, group := range directivesByName {
		if group.apply != nil {
			continue
		}
		for _, rest := range []string{" 1\ndeny all;", " on\ninternal;", " off\ninternal;", "\ndeny all;"} {
			if new(block).parse(name+rest, configurationSnippet) == nil {
				t.Errorf("%q is accepted", name+rest)
			}
		}
	}
}

func TestReference_Directives(t *testing.T) {
	const page = "../../../docs/reference/snippets.md"

	var text strings.Builder
	text.WriteString("\n| Directives | Annotations | In a `server-snippet` |\n|---|---|---|\n")
	for _, group := range annotationDirectives {
		inServer := "Applies"
		if group.setInEveryLocation {
			inServer = "Ignored"
		}
		fmt.Fprintf(&text, "| %s | `%s` | %s |\n", strings.Join(formatDirectives(&group), ", "), strings.Join(strings.Fields(group.annotations), "`, `"), inServer)
	}

	reference.Check(t, page, "annotation directives", text.String())
	reference.Check(t, page, "ignored directives", tableByDescription(ignoredDirectives))
	reference.Check(t, page, "unsupported directives", tableByDescription(unsupportedDirectives))
}

func formatDirectives(group *directiveGroup) (out []string) {
	for name := range strings.FieldsSeq(group.names) {
		out = append(out, "`"+strings.TrimSpace(name+" "+group.only)+"`")
	}
	return out
}

// tableByDescription prints one line for all rows with the same description.
func tableByDescription(groups []directiveGroup) string {
	var descriptions []string
	names := map[string][]string{}
	for _, group := range groups {
		if names[group.description] == nil {
			descriptions = append(descriptions, group.description)
		}
		names[group.description] = append(names[group.description], formatDirectives(&group)...)
	}

	var text strings.Builder
	text.WriteString("\n| Directives | Notes |\n|---|---|\n")
	for _, description := range descriptions {
		fmt.Fprintf(&text, "| %s | %s |\n", strings.Join(slices.Sorted(slices.Values(names[description])), ", "), description)
	}
	return text.String()
}
