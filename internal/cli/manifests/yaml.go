package manifests

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
	"go.yaml.in/yaml/v3"
)

const (
	// maxNesting limits the nesting depth of YAML values. Stored objects have fewer than ten levels.
	maxNesting = 100
	// maxYAMLValues limits one document. Each value costs a few hundred bytes of memory, however short it is.
	maxYAMLValues = 3_000_000
)

// quotedInput matches a name from the input in the parser's error, as in "unknown anchor 'name' referenced". That may be
// a password that starts with "*". The parser's other errors quote only the expected punctuation, as in "expected ':'".
var quotedInput = regexp.MustCompile(`(unknown anchor) '.*'`)

// yamlToJSON converts one YAML document. Unlike sigs.k8s.io/yaml, it limits its memory, never quotes the input in an
// error, and keeps duplicate fields, so that the decoder of an object can report them by name.
func (w *Walker) yamlToJSON(document []byte) ([]byte, error) {
	count := countValues(document)
	if count > maxYAMLValues {
		return nil, fmt.Errorf("%w: more than %d values in one YAML document; split it, or use JSON", ErrTooLarge, maxYAMLValues)
	}
	if err := w.Budget.YAMLValues.Charge(count); err != nil {
		return nil, err
	}

	decoder := yaml.NewDecoder(bytes.NewReader(document))
	var root yaml.Node
	if err := decoder.Decode(&root); err != nil {
		return nil, fmt.Errorf("is not valid YAML: %s", quotedInput.ReplaceAllString(err.Error(), "$1"))
	}
	if err := decoder.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return nil, errors.New("has unexpected content after the end of the YAML document")
	}

	// Aliases may multiply the size of a document only by a small factor, plus 64 KiB for short documents.
	const maxExpansion = 8
	room := maxExpansion*len(document) + 1<<16
	if err := w.measure(&root, &room, 0, false); err != nil {
		return nil, err
	}

	var out bytes.Buffer
	err := w.writeNode(jsontext.NewEncoder(&out, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)), root.Content[0])
	return out.Bytes(), err
}

// countValues estimates the fields and list items of YAML or JSON without parsing it.
func countValues(text []byte) (count int64) {
	for i, c := range text {
		switch c {
		case ',', '[', '{', ':':
			count++
		case '-', '?':
			if isInWord := i+1 < len(text) && text[i+1] > ' ' && text[i+1] <= '~'; !isInWord {
				count++
			}
		}
	}
	return count
}

// measure checks the depth and size that a node would have with its aliases expanded, and thereby rejects cycles.
// room is the number of bytes that the document has left.
func (w *Walker) measure(n *yaml.Node, room *int, depth int, isCopy bool) (err error) {
	if depth > maxNesting {
		return fmt.Errorf("has values that are nested more than %d deep, in line %d", maxNesting, n.Line)
	}
	if n.Alias != nil {
		return w.measure(n.Alias, room, depth+1, true)
	}

	*room -= 1 + len(n.Value)
	if *room < 0 {
		return errors.New("is too large after expanding its YAML aliases; write some of them out")
	}
	if isCopy {
		const emptyValueBytes = 16
		err = w.Budget.AliasBytes.Charge(int64(emptyValueBytes + len(n.Value)))
	}

	for i := 0; err == nil && i < len(n.Content); i++ {
		err = w.measure(n.Content[i], room, depth+1, isCopy)
	}
	return err
}

func (w *Walker) writeNode(out *jsontext.Encoder, n *yaml.Node) error {
	n = resolveAlias(n)
	switch n.Kind {
	case yaml.MappingNode:
		fields, err := w.fieldsOf(n)
		if err == nil {
			err = out.WriteToken(jsontext.BeginObject)
		}
		for i := 0; err == nil && i < len(fields); i++ {
			err = errors.Join(out.WriteToken(jsontext.String(fields[i].name)), w.writeNode(out, fields[i].value))
		}
		if err != nil {
			return err
		}
		return out.WriteToken(jsontext.EndObject)
	case yaml.SequenceNode:
		err := out.WriteToken(jsontext.BeginArray)
		for i := 0; err == nil && i < len(n.Content); i++ {
			err = w.writeNode(out, n.Content[i])
		}
		if err != nil {
			return err
		}
		return out.WriteToken(jsontext.EndArray)
	}

	value := w.scalarOf(n)
	if text, isText := value.(string); isText {
		return out.WriteToken(jsontext.String(text))
	}

	raw, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("has a number that is not finite, in line %d", n.Line)
	}
	return out.WriteValue(raw)
}

func resolveAlias(n *yaml.Node) *yaml.Node {
	if n.Alias != nil {
		return n.Alias
	}
	return n
}

type field struct {
	name  string
	value *yaml.Node
}

// fieldsOf returns the fields of a mapping, including those that its key "<<" merges into it. As in kubectl, a merged
// field replaces one that is written above it, and the first of several merged mappings wins.
func (w *Walker) fieldsOf(n *yaml.Node) (fields []field, err error) {
	hasMerge := false
	for pair := range slices.Chunk(n.Content, 2) {
		key := resolveAlias(pair[0])
		if key.Kind != yaml.ScalarNode {
			return nil, fmt.Errorf("has a mapping key that is not a string, in line %d", key.Line)
		}
		if isMerge := pair[0].Value == "<<" && key.Tag == "!!merge"; !isMerge {
			fields = append(fields, field{fmt.Sprint(w.scalarOf(key)), pair[1]})
			continue
		}

		hasMerge = true
		sources := pair[1:]
		if pair[1].Kind == yaml.SequenceNode {
			sources = pair[1].Content
		}

		for _, source := range slices.Backward(sources) {
			if resolveAlias(source).Kind != yaml.MappingNode {
				return nil, fmt.Errorf("merges a value that is not a mapping, in line %d", source.Line)
			}

			merged, err := w.fieldsOf(resolveAlias(source))
			if err != nil {
				return nil, err
			}

			fields = append(fields, merged...)
		}
	}

	if hasMerge { // keep the last field of each name
		slices.Reverse(fields)
		slices.SortStableFunc(fields, func(a, b field) int { return strings.Compare(a.name, b.name) })
		fields = slices.CompactFunc(fields, func(a, b field) bool { return a.name == b.name })
	}
	return fields, nil
}

// scalarOf returns the value that kubectl reads, which follows YAML 1.1.
//
// In a backup, an unquoted scalar stays a string unless it is clearly null, a boolean or an integer. Stored objects have
// no floats, and some YAML writers do not quote a checksum such as 12e4567890123456 or 0123456789012345.
func (w *Walker) scalarOf(n *yaml.Node) any {
	isPlain := n.Style == 0
	if isPlain && w.IsBackup && (n.Tag == "!!int" || n.Tag == "!!float") {
		if number, err := strconv.ParseInt(n.Value, 10, 64); err != nil || strconv.FormatInt(number, 10) != n.Value {
			return n.Value
		}
	}
	if isPlain && !w.IsBackup || n.Tag == "!!bool" {
		switch n.Value {
		case "y", "Y", "yes", "Yes", "YES", "on", "On", "ON":
			return true
		case "n", "N", "no", "No", "NO", "off", "Off", "OFF":
			return false
		}
	}

	var value any
	if n.Tag == "!!str" || n.Tag == "!!timestamp" || n.Decode(&value) != nil {
		return n.Value
	}
	return value
}
