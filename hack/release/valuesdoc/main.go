// Command valuesdoc regenerates the values reference at the end of a chart's README from the
// comments in its values.yaml. A key with a comment becomes a row. A key without one must be a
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
	// marker separates the handwritten part of the README from the reference.
	marker = "<!-- The rest is generated from values.yaml by make generate. -->\n"
	// maxDefaultLength keeps the table readable. Longer defaults refer to values.yaml.
	maxDefaultLength = 80
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: valuesdoc VALUES README")
	}
	if err := generate(os.Args[1], os.Args[2]); err != nil {
		log.Fatal("valuesdoc: ", err)
	}
}

func generate(valuesFile, readmeFile string) error {
	values, err := yaml.ReadFile(valuesFile)
	if err != nil {
		return fmt.Errorf("reading the values: %w", err)
	}
	table, err := rows("", values.YNode())
	if err != nil {
		return err
	}
	readme, err := os.ReadFile(readmeFile)
	if err != nil {
		return fmt.Errorf("reading the README: %w", err)
	}
	head, _, found := strings.Cut(string(readme), marker)
	if !found {
		return fmt.Errorf("%s lacks the line %q", readmeFile, marker)
	}
	return os.WriteFile(readmeFile, []byte(head+marker+"\n| Value | Default | Description |\n|---|---|---|\n"+table), 0o644)
}

// rows returns the table rows for the keys of a mapping.
func rows(prefix string, mapping *yaml.Node) (string, error) {
	var table strings.Builder
	for i := 0; i < len(mapping.Content); i += 2 {
		key, value := mapping.Content[i], mapping.Content[i+1]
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
