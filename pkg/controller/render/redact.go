package render

import (
	"encoding/base64"
	"regexp"
	"strings"
	"unicode"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

const (
	// redactWhole is the shortest value that is recognised as a whole.
	redactWhole = 6
	// maxTextBytes bounds what is redacted, and so the work it costs.
	maxTextBytes = 4 << 10

	redacted = "[redacted]"
)

// Redact takes out of a text whatever a watched Secret or a fetched document holds, as
// stored or decoded, and cuts the text to a few KiB. Error texts of templates and of
// HAProxy quote their input, so nothing of them may go on without it.
func (s Snapshot) Redact(text string) string {
	if len(text) > maxTextBytes {
		text = strings.ToValidUTF8(text[:maxTextBytes], "") + " …"
	}
	out := []byte(text)
	p, pieces := newOverlap(text), make([]bool, len(text))
	hide := func(value string) {
		p.shared(value, pieces)
		if len(value) < redactWhole || len(value) >= pieceBytes || !strings.Contains(text, value) {
			return
		}
		for at := range len(text) {
			if strings.HasPrefix(text[at:], value) {
				clear(out[at : at+len(value)])
			}
		}
	}
	for _, kind := range s {
		for _, o := range kind.Objects {
			for _, value := range secretValues(o) {
				hide(value)
			}
		}
	}
	words := strings.FieldsFunc(text, betweenWords)
	for _, document := range s.Documents() {
		p.shared(document, pieces)
		for _, word := range words {
			// A sentence ends in a full stop. Words of letters alone are the language's.
			word = strings.Trim(word, ".:")
			if strings.ContainsFunc(word, isNoLetter) && strings.Contains(document, word) {
				hide(word)
			}
		}
	}
	for at, found := range pieces {
		if found {
			clear(out[at : at+pieceBytes])
		}
	}
	return strings.ToValidUTF8(string(cleared.ReplaceAll(out, []byte(redacted))), "")
}

// cleared is where a text is hidden.
var cleared = regexp.MustCompile("\x00+")

// betweenWords is false for what addresses, host names and keys consist of.
func betweenWords(r rune) bool {
	return unicode.IsSpace(r) || strings.ContainsRune("'\"`()[]{}<>,;=", r)
}

func isNoLetter(r rune) bool { return !unicode.IsLetter(r) }

// secretValues are those of a Secret, encoded and decoded, and none of any other object.
func secretValues(o *unstructured.Unstructured) (out []string) {
	if o.GetKind() != "Secret" || o.GroupVersionKind().Group != "" {
		return nil
	}
	for _, field := range []string{"data", "stringData"} {
		values, _ := o.Object[field].(map[string]any)
		for _, value := range values {
			text, _ := value.(string)
			out = append(out, text)
			if raw, err := base64.StdEncoding.DecodeString(text); err == nil {
				out = append(out, string(raw))
			}
		}
	}
	return out
}

// pieceBytes is the shortest piece of a text that is recognised inside another one.
// Shorter ones are too often ordinary words.
const pieceBytes = 16

// overlap finds what other texts share with one.
type overlap struct {
	// at are the places of each piece.
	at map[string][]int
	// begins holds the first two bytes of each piece: most of another text is passed
	// over by them.
	begins [1 << 16]bool
}

func newOverlap(text string) *overlap {
	p := &overlap{at: make(map[string][]int, len(text))}
	for i := 0; i+pieceBytes <= len(text); i++ {
		piece := text[i : i+pieceBytes]
		p.at[piece] = append(p.at[piece], i)
		p.begins[int(text[i])<<8|int(text[i+1])] = true
	}
	return p
}

// shared notes in found where each piece begins that another text has too. One that was
// found is so at all its places: texts that repeat themselves would cost the product of
// their lengths otherwise.
func (p *overlap) shared(other string, found []bool) {
	for i := 0; i+pieceBytes <= len(other); i++ {
		if !p.begins[int(other[i])<<8|int(other[i+1])] {
			continue
		}
		if places := p.at[other[i:i+pieceBytes]]; len(places) > 0 && !found[places[0]] {
			for _, at := range places {
				found[at] = true
			}
		}
	}
}
