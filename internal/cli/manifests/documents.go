package manifests

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
	"go.yaml.in/yaml/v3"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// maxDocument is the size limit of one document in bytes. A stored object is at most about 1.5 MiB,
// but a single List may hold the whole input.
const maxDocument = 512 << 20

var errDocumentTooLarge = fmt.Errorf("%w: a document exceeds %d bytes", ErrTooLarge, maxDocument)

// EachDocument splits a stream at YAML document markers and calls handle for each non-blank
// document. This is safe for JSON, where no line can start with a marker. The document bytes are
// only valid until handle returns.
//
// Unrelated Secrets are dropped from YAML Lists (see documentBuffer).
func EachDocument(r io.Reader, handle func(number int, document []byte) error) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxDocument)
	buffer := documentBuffer{itemStart: noItem}
	for lines.Scan() {
		line := lines.Bytes()
		if rest, mark := cutDocumentMarker(line); mark {
			if err := buffer.flush(handle); err != nil {
				return err
			}

			line = rest
		}
		if err := buffer.addLine(line); err != nil {
			return err
		}
	}

	if err := lines.Err(); errors.Is(err, bufio.ErrTooLong) {
		return errDocumentTooLarge
	} else if err != nil {
		return err
	}
	return buffer.flush(handle)
}

// documentBuffer collects the lines of one document at a time.
//
// Unrelated Secrets are dropped from YAML Lists before parsing. A namespace can hold hundreds of
// megabytes of them, and parsing YAML needs many times the input size in memory.
//
// List items are recognized by their indentation, as kubectl prints them:
//
//	items:
//	- apiVersion: v1   # starts an item
//	  kind: Secret
//	kind: List         # ends it
type documentBuffer struct {
	text []byte
	// itemStart is the offset in text of the current List item, or noItem.
	itemStart int
	// count is the number of non-blank documents so far.
	count int
}

const noItem = -1

func (b *documentBuffer) addLine(line []byte) error {
	// An unindented line ends the item. If it begins with a dash, it also starts the next one.
	isUnindented := len(line) > 0 && line[0] != ' ' && line[0] != '\t'
	if isUnindented {
		b.endItem()
		if line[0] == '-' {
			b.itemStart = len(b.text)
		}
	}
	if len(b.text)+len(line) >= maxDocument {
		return errDocumentTooLarge
	}

	b.text = append(append(b.text, line...), '\n')
	return nil
}

// endItem ends the current List item, and drops it if it is an unrelated Secret.
func (b *documentBuffer) endItem() {
	if b.itemStart != noItem && isUnrelatedSecret(b.text[b.itemStart:]) {
		b.text = b.text[:b.itemStart]
	}
	b.itemStart = noItem
}

// flush empties the buffer, and passes its document to handle unless it is blank.
func (b *documentBuffer) flush(handle func(number int, document []byte) error) error {
	b.endItem()
	document := b.text
	b.text = b.text[:0]
	if IsBlank(document) {
		return nil
	}
	b.count++
	return handle(b.count, document)
}

// isUnrelatedSecret reports whether a YAML List item is a Secret with no label, annotation or name
// that suggests it stores a checkpoint file.
func isUnrelatedSecret(item []byte) bool {
	return bytes.Contains(item, []byte("\n  kind: Secret\n")) && IsUnrelated(item)
}

// IsUnrelated reports whether a text has neither the HAPTIC API group nor the name of a stored file.
func IsUnrelated(text []byte) bool {
	return !bytes.Contains(text, []byte(v1alpha1.GroupName)) && !bytes.Contains(text, []byte("-content-"))
}

// cutDocumentMarker returns the rest of a line that starts with a YAML document marker.
func cutDocumentMarker(line []byte) (rest []byte, found bool) {
	for _, mark := range [...]string{"---", "..."} {
		rest, ok := bytes.CutPrefix(line, []byte(mark))
		if ok && (len(rest) == 0 || bytes.ContainsRune([]byte(" \t\r\n"), rune(rest[0]))) {
			return rest, true
		}
	}
	return nil, false
}

// IsBlank reports whether a document contains only comments, directives and white space.
func IsBlank(document []byte) bool {
	// In YAML 1.1, each of these characters ends a comment.
	isLineBreak := func(r rune) bool { return bytes.ContainsRune([]byte("\n\r\u0085\u2028\u2029"), r) }
	for line := range bytes.FieldsFuncSeq(document, isLineBreak) {
		line = bytes.TrimSpace(line)
		isContent := len(line) > 0 && line[0] != '#' && line[0] != '%'
		if isContent {
			return false
		}
	}
	return true
}

// ToJSON converts a YAML or JSON document to JSON. Its errors read as the rest of a sentence that
// starts with the name of the source.
func ToJSON(document []byte, budget *Budget) ([]byte, error) {
	if bytes.HasPrefix(document, []byte("\xff\xfe")) || bytes.HasPrefix(document, []byte("\xfe\xff")) {
		// PowerShell's output redirection writes UTF-16.
		return nil, errors.New("is encoded as UTF-16; only UTF-8 is supported")
	}
	document = bytes.TrimPrefix(document, []byte("\xef\xbb\xbf")) // the byte order mark of UTF-8
	if trimmed := bytes.TrimLeft(document, " \t\r\n"); len(trimmed) > 0 && trimmed[0] == '{' {
		return document, nil
	}
	return YAMLToJSON(document, budget)
}

const (
	// MaxNesting limits the nesting depth of YAML values. Stored objects have fewer than ten
	// levels.
	MaxNesting = 100
	// MaxYAMLIndicators limits the number of characters in a YAML document that can start a node.
	// Each node costs a few hundred bytes of memory, however short it is.
	MaxYAMLIndicators = 8 << 20
)

// YAMLToJSON converts one YAML document to JSON. It rejects aliases: tools that write Kubernetes
// objects do not use them, and a few bytes of aliases can expand to exhaust memory.
func YAMLToJSON(document []byte, budget *Budget) ([]byte, error) {
	if err := ChargeYAMLIndicators(document, budget); err != nil {
		return nil, err
	}

	decoder := yaml.NewDecoder(bytes.NewReader(document))
	var root yaml.Node
	if err := decoder.Decode(&root); err != nil {
		return nil, YAMLError(err)
	}
	if err := decoder.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return nil, errors.New("has unexpected content after the end of the YAML document")
	}

	var out bytes.Buffer

	// Allow duplicate fields here, so that the object decoder can report them by name.
	err := writeNode(jsontext.NewEncoder(&out, jsontext.AllowDuplicateNames(true)), &root, 0)
	return out.Bytes(), err
}

// ChargeYAMLIndicators rejects a document whose nodes would take too much memory or time.
func ChargeYAMLIndicators(document []byte, budget *Budget) error {
	marks := 0
	for _, mark := range "\n,[{:-" {
		marks += bytes.Count(document, []byte(string(mark)))
	}
	if marks > MaxYAMLIndicators {
		return fmt.Errorf("%w: a YAML document has more than %d lines and separators; use JSON instead", ErrTooLarge, MaxYAMLIndicators)
	}
	return budget.YAMLIndicators.Charge(int64(marks))
}

// YAMLError strips quoted text from a parser error, because that text comes from the input and may
// be secret.
func YAMLError(err error) error {
	message, _, _ := strings.Cut(err.Error(), "'")
	message, _, _ = strings.Cut(message, "`")
	return fmt.Errorf("is not valid YAML: %s", strings.TrimSpace(message))
}

func writeNode(out *jsontext.Encoder, n *yaml.Node, depth int) error {
	if depth > MaxNesting {
		return fmt.Errorf("line %d: values are nested more than %d deep", n.Line, MaxNesting)
	}

	start := jsontext.BeginArray
	end := jsontext.EndArray
	switch n.Kind {
	case yaml.DocumentNode:
		return writeNode(out, n.Content[0], depth)
	case yaml.ScalarNode:
		return out.WriteToken(scalarToken(n))
	case yaml.AliasNode:
		return fmt.Errorf("line %d: anchors and aliases are not supported", n.Line)
	case yaml.MappingNode:
		start = jsontext.BeginObject
		end = jsontext.EndObject
	}

	if err := out.WriteToken(start); err != nil {
		return err
	}

	for i, item := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 { // keys and values alternate
			if item.Kind != yaml.ScalarNode {
				return fmt.Errorf("line %d: a mapping key is not a string", item.Line)
			}

			item.Style = yaml.DoubleQuotedStyle // JSON keys are always strings
		}
		if err := writeNode(out, item, depth+1); err != nil {
			return err
		}
	}
	return out.WriteToken(end)
}

// scalarToken converts a YAML scalar to JSON. An unquoted scalar stays a string unless it is
// clearly null, a boolean or an integer. Stored objects contain no floats, and some YAML writers
// do not quote a checksum such as 12e4567890123456, which would parse as one.
func scalarToken(n *yaml.Node) jsontext.Token {
	const quoted = yaml.DoubleQuotedStyle | yaml.SingleQuotedStyle | yaml.LiteralStyle | yaml.FoldedStyle
	taggedAsString := n.Style&yaml.TaggedStyle != 0 && n.Tag == "!!str"
	if n.Style&quoted != 0 || taggedAsString {
		return jsontext.String(n.Value)
	}

	switch n.Value {
	case "", "~", "null", "Null", "NULL":
		return jsontext.Null
	case "true", "True", "TRUE":
		return jsontext.True
	case "false", "False", "FALSE":
		return jsontext.False
	}

	// Only the canonical form counts as an integer, so a checksum with leading zeros stays a
	// string.
	if number, err := strconv.ParseInt(n.Value, 10, 64); err == nil && strconv.FormatInt(number, 10) == n.Value {
		return jsontext.Int(number)
	}
	return jsontext.String(n.Value)
}

// MaxLists limits the nesting depth of Lists.
const MaxLists = 4

// DecodeError describes a JSON decoding error without quoting the input, which may be secret.
func DecodeError(err error) error {
	var wrongType *json.UnmarshalTypeError
	var syntax *json.SyntaxError
	var encoding base64.CorruptInputError
	switch {
	case errors.As(err, &wrongType):
		is, _, _ := strings.Cut(wrongType.Value, " ")
		if wrongType.Field == "" {
			return fmt.Errorf("found a JSON %s", is)
		}
		if wrongType.Field == "metadata.annotations" && (is == "bool" || is == "number") {
			return fmt.Errorf("an annotation is a %s, and must be a quoted string", is)
		}
		return fmt.Errorf("field %s has unexpected type %s", wrongType.Field, is)
	case errors.As(err, &syntax):
		return fmt.Errorf("syntax error at byte %d", syntax.Offset)
	case errors.As(err, &encoding):
		return errors.New("a field is not valid base64")
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("unexpected end of input")
	}
	return errors.New("a field has an invalid value")
}
