package ingress

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/reference"
)

func TestAnnotationTable_ListsEachKeyOnce(t *testing.T) {
	for i := range annotationTable {
		group := &annotationTable[i]
		if (group.parse != nil) != (group.support == implemented) {
			t.Errorf("%s: exactly the implemented annotations need a parse function", group.keys[0])
		}
		for _, key := range group.keys {
			if annotationsByKey[key] != group {
				t.Errorf("%s is in two groups", key)
			}
		}
	}
}

func TestReference_Annotations(t *testing.T) {
	reference.Check(t, "../../docs/reference/annotations.md", "annotations", referenceTables())
}

func referenceTables() string {
	var out strings.Builder
	for _, section := range []struct {
		support support
		heading string
	}{
		{implemented, "## Implemented\n\nThese are read from Ingresses. On a Service, the source lists are unsupported and the others are ignored."},
		{ignorable, "## Safe to ignore\n\nThese have no effect. If a row has a condition, all other uses are unsupported."},
		{noticeable, "## Served differently\n\nThese have no effect either, but applications or their clients can notice that. A value that asks for what Holdfast does anyway is safe to ignore."},
		{unsupported, "## Unsupported\n\nThese are common examples. Every key with [a checked prefix](#checked-prefixes) that is not listed above is unsupported too, unless [ingress-nginx does not define it](#keys-that-ingress-nginx-does-not-define)."},
	} {
		fmt.Fprintf(&out, "\n%s\n\n| Annotations | Notes |\n|---|---|\n", section.heading)
		for _, group := range annotationTable {
			if group.support == section.support {
				fmt.Fprintf(&out, "| %s | %s |\n", formatByPrefix(group.keys), asSentence(group.description))
			}
		}
	}
	out.WriteString("\n## Checked prefixes\n\nEach prefix includes its subdomains.\n\n| Controller | Prefixes |\n|---|---|\n")
	for _, v := range vendors {
		fmt.Fprintf(&out, "| %s | `%s` |\n", v.name, strings.Join(v.prefixes, "`, `"))
	}
	return out.String()
}

func asSentence(text string) string {
	return strings.ToUpper(text[:1]) + strings.TrimSuffix(text[1:], ".") + "."
}

// formatByPrefix prints one line for each run of keys with the same prefix.
func formatByPrefix(keys []string) string {
	var lines []string
	last := ""
	for _, key := range keys {
		if prefix, name, _ := strings.Cut(key, "/"); prefix != last {
			lines = append(lines, fmt.Sprintf("**%s/** `%s`", prefix, name))
			last = prefix
		} else {
			lines[len(lines)-1] += ", `" + name + "`"
		}
	}
	return strings.Join(lines, "<br>")
}
