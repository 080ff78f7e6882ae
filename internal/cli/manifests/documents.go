package manifests

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// maxDocument is the size limit of one document in bytes. A stored object is at most about 1.5 MiB,
// but a single List may hold the whole input.
const maxDocument = 512 << 20

// Text decodes a file as kubectl does: as UTF-8, unless a byte order mark says UTF-16.
func Text(file io.Reader) io.Reader {
	return transform.NewReader(file, unicode.BOMOverride(unicode.UTF8.NewDecoder()))
}

// eachDocument splits a stream at YAML document markers and calls handle for each non-blank
// document. This is safe for JSON, where no line can start with a marker. The document bytes are
// only valid until handle returns.
func eachDocument(r io.Reader, dropsSecrets bool, handle func(number int, document []byte) error) error {
	lines := bufio.NewReader(r)
	buffer := documentBuffer{itemStart: noItem, dropsSecrets: dropsSecrets}
	for isLineStart := true; ; {
		part, isIncomplete, err := lines.ReadLine()
		if errors.Is(err, io.EOF) {
			return buffer.flush(handle)
		}
		if err != nil {
			return err
		}

		if isLineStart && documentMarker.Match(part) {
			if err := buffer.flush(handle); err != nil {
				return err
			}

			// "..." stays, which makes any content after it invalid. kubectl would silently ignore that content.
			part = bytes.TrimPrefix(part, []byte("---"))
		}
		if isLineStart {
			buffer.startLine(part)
		}
		if len(buffer.text)+len(part) >= maxDocument {
			return fmt.Errorf("%w: a document exceeds %d bytes", ErrTooLarge, maxDocument)
		}

		buffer.text = append(buffer.text, part...)
		isLineStart = !isIncomplete
		if isLineStart {
			buffer.text = append(buffer.text, '\n')
		}
	}
}

var documentMarker = regexp.MustCompile(`^(---|\.\.\.)($|[\s#])`)

// documentBuffer collects the lines of one document at a time.
//
// Unrelated Secrets are dropped from the YAML Lists of a backup before parsing. A namespace can hold hundreds of
// megabytes of them, and parsing YAML needs many times the input size in memory.
//
// List items are recognized by their indentation, as kubectl prints them:
//
//	items:
//	- apiVersion: v1   # starts an item
//	  kind: Secret
//	kind: List         # ends it
type documentBuffer struct {
	text         []byte
	dropsSecrets bool
	// itemStart is the offset in text of the current List item, or noItem.
	itemStart int
	// count is the number of non-blank documents so far.
	count int
}

const noItem = -1

func (b *documentBuffer) startLine(line []byte) {
	// An unindented line ends the item. If it begins with a dash, it also starts the next one.
	isUnindented := len(line) > 0 && line[0] != ' ' && line[0] != '\t'
	if isUnindented {
		b.endItem()
		if line[0] == '-' {
			b.itemStart = len(b.text)
		}
	}
}

// endItem ends the current List item, and drops it if it is an unrelated Secret.
func (b *documentBuffer) endItem() {
	if b.dropsSecrets && b.itemStart != noItem && isUnrelatedSecret(b.text[b.itemStart:]) {
		b.text = b.text[:b.itemStart]
	}
	b.itemStart = noItem
}

// flush empties the buffer, and passes its document to handle unless it is blank.
func (b *documentBuffer) flush(handle func(number int, document []byte) error) error {
	b.endItem()
	document := b.text
	b.text = b.text[:0]
	if isBlank(document) {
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

// isBlank reports whether a document contains only comments, directives, end markers and white space.
func isBlank(document []byte) bool {
	// In YAML 1.1, each of these characters ends a comment.
	isLineBreak := func(r rune) bool { return bytes.ContainsRune([]byte("\n\r\u0085\u2028\u2029"), r) }
	for line := range bytes.FieldsFuncSeq(document, isLineBreak) {
		line = bytes.TrimSpace(bytes.TrimPrefix(line, []byte("...")))
		isContent := len(line) > 0 && line[0] != '#' && line[0] != '%'
		if isContent {
			return false
		}
	}
	return true
}

// embeddedType matches the names of Go types that the decoder puts into the path of a field, as in backendRefs.BackendRef.port.
var embeddedType = regexp.MustCompile(`\b[A-Z]\w*\.`)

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
		return fmt.Errorf("field %s has unexpected type %s", embeddedType.ReplaceAllString(wrongType.Field, ""), is)
	case errors.As(err, &syntax):
		return fmt.Errorf("syntax error at byte %d", syntax.Offset)
	case errors.As(err, &encoding):
		return errors.New("a field is not valid base64")
	case errors.As(err, new(*time.ParseError)):
		return errors.New("a time is not written like 2026-03-01T12:00:00Z")
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("unexpected end of input")
	}
	return errors.New("a field has an invalid value")
}
