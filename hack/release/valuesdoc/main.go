// Command valuesdoc regenerates the values reference at the end of a Markdown page from the
// comments in values.yaml. A key with a comment becomes a row. A key without one must be a
// group of such keys, so no value can be left undocumented.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strings"

	"sigs.k8s.io/kustomize/kyaml/yaml"
)

const (
	// marker separates the handwritten part of the page from the reference.
	marker = "<!-- The rest is generated from values.yaml by make generate. -->\n"
	// maxDefaultLength keeps the table readable. Longer defaults refer to values.yaml.
	maxDefaultLength = 80
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: valuesdoc VALUES PAGE")
	}
	if err := generate(os.Args[1], os.Args[2]); err != nil {
		log.Fatal("valuesdoc: ", err)
	}
}

func generate(valuesFile, pageFile string) error {
	values, err := yaml.ReadFile(valuesFile)
	if err != nil {
		return fmt.Errorf("reading the values: %w", err)
	}
	text, err := sections(values.YNode())
	if err != nil {
		return err
	}
	page, err := os.ReadFile(pageFile)
	if err != nil {
		return fmt.Errorf("reading the page: %w", err)
	}
	head, _, found := strings.Cut(string(page), marker)
	if !found {
		return fmt.Errorf("%s lacks the line %q", pageFile, marker)
	}
	return os.WriteFile(pageFile, []byte(head+marker+text), 0o644)
}

// sections returns a table for each top-level group, after one for the other top-level values.
func sections(values *yaml.Node) (string, error) {
	const header = "\n\n| Value | Default | Description |\n|---|---|---|\n"
	general := "\n## General" + header
	groups := ""
	for i := 0; i < len(values.Content); i += 2 {
		table, err := rows("", &yaml.Node{Content: values.Content[i : i+2]})
		if err != nil {
			return "", err
		}
		if key := values.Content[i]; key.HeadComment != "" {
			general += table
		} else {
			groups += "\n## " + key.Value + header + table
		}
	}
	return general + groups, nil
}

// rows returns the table rows for the keys of a mapping.
func rows(prefix string, mapping *yaml.Node) (string, error) {
	var table strings.Builder
	for i := 0; i < len(mapping.Content); i += 2 {
		key := mapping.Content[i]
		value := mapping.Content[i+1]
		var text string
		var err error
		switch name := prefix + key.Value; {
		case key.HeadComment != "":
			text, err = row(name, key.HeadComment, value)
		case value.Kind == yaml.MappingNode && len(value.Content) > 0:
			text, err = rows(name+".", value)
		default:
			err = fmt.Errorf("the value %s has no comment", name)
		}
		if err != nil {
			return "", err
		}
		table.WriteString(text)
	}
	return table.String(), nil
}

func row(name, comment string, value *yaml.Node) (string, error) {
	var decoded any
	if err := value.Decode(&decoded); err != nil {
		return "", fmt.Errorf("decoding %s: %w", name, err)
	}
	encoded, err := json.Marshal(decoded)
	if err != nil {
		return "", fmt.Errorf("encoding %s: %w", name, err)
	}
	shown := "`" + string(encoded) + "`"
	if len(encoded) > maxDefaultLength {
		shown = "see `values.yaml`"
	}
	description := strings.ReplaceAll(strings.TrimPrefix(comment, "# "), "\n# ", " ")
	return fmt.Sprintf("| `%s` | %s | %s |\n", name, shown, description), nil
}
