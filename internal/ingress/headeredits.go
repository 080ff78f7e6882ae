package ingress

import (
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// These limits keep the edits within a map row, and within the room that HAProxy reserves for rewriting a message.
const (
	maxEditedHeaders     = 32
	maxEditedHeaderBytes = 5000
	// maxVariableBytes is the size at which the Ingress library cuts a variable, so that its length takes one byte.
	maxVariableBytes = 239
)

// editedHeader has a lower-case name. A header with an empty value is never added.
type editedHeader struct{ name, value string }

type headerList []editedHeader

// headerEdits are changes to the headers of a route, in the order in which they are applied.
type headerEdits struct {
	// request replaces headers of the request.
	request headerList
	// hidden removes headers that the application sent. replaced also replaces those that annotations added.
	hidden, replaced      headerList
	added, addedOnSuccess headerList
	// passesAuthorization keeps the header that basic authentication would remove.
	passesAuthorization bool
}

// snippetVariables maps nginx variables to their names in the Ingress library.
var snippetVariables = map[string]string{
	"req_id": "id", "request_id": "id", "remote_addr": "client", "host": "host", "http_host": "authority", "best_http_host": "authority",
	"scheme": "scheme", "pass_access_scheme": "scheme", "request_method": "method", "http_origin": "origin",
}

var snippetVariable = regexp.MustCompile(`\$(\{\w+\}|\w*)`)

// encode returns the value of the setting "headers", or "" if nothing changes. Its fields are three lists of names
// to remove, and two fields for each of three lists of headers to add. One row holds all, so an edit is atomic.
func (e *headerEdits) encode(static map[string]string) (string, error) {
	count := len(slices.Concat(e.request, e.hidden, e.replaced, e.added, e.addedOnSuccess))
	if count == 0 {
		return "", nil
	}
	if count > maxEditedHeaders {
		return "", fmt.Errorf("the snippets change more than %d headers; set some of them in the application", maxEditedHeaders)
	}
	fields := []string{e.request.encodeNames(), e.hidden.encodeNames(), e.replaced.encodeNames()}
	size := 0
	for _, list := range []headerList{e.request.lastOfEachName(), slices.Concat(e.replaced.lastOfEachName(), e.added), e.addedOnSuccess} {
		var constant []byte
		var variable strings.Builder
		for _, h := range list {
			value := expandStatic(h.value, static)
			name := snippetVariables[strings.Trim(value, "${}")]
			switch {
			case value == "":
			case name != "" && snippetVariable.FindString(value) == value:
				fmt.Fprintf(&variable, "<%%%02X%s:%s>", len(h.name), h.name, name)
				size += len(h.name) + maxVariableBytes
			case strings.Contains(value, "$"), !printableASCII.MatchString(value):
				return "", errors.New("a snippet uses an unsupported variable, or combines a variable of the request with other text; set that header in the application")
			default:
				constant = appendWithLength(appendWithLength(constant, h.name), value)
			}
		}
		size += len(constant)
		fields = append(fields, base64.StdEncoding.EncodeToString(append(constant, 0, 0)), variable.String())
	}
	if size > maxEditedHeaderBytes {
		return "", fmt.Errorf("the snippets add more than %d bytes of headers; set some of them in the application", maxEditedHeaderBytes)
	}
	return strings.Join(fields, "|"), nil
}

func expandStatic(value string, static map[string]string) string {
	return snippetVariable.ReplaceAllStringFunc(value, func(variable string) string {
		if text, ok := static[strings.Trim(variable, "${}")]; ok {
			return text
		}
		return variable
	})
}

func (l headerList) lastOfEachName() (out headerList) {
	for _, h := range l {
		out = append(slices.DeleteFunc(out, func(earlier editedHeader) bool { return earlier.name == h.name }), h)
	}
	return out
}

// encodeNames returns the argument of del-headers-bin in base64.
func (l headerList) encodeNames() string {
	var out []byte
	for _, h := range l {
		out = appendWithLength(out, h.name)
	}
	return base64.StdEncoding.EncodeToString(append(out, 0))
}

// appendWithLength appends text after its length, which is a variable-length integer of HAProxy's peers protocol.
func appendWithLength(out []byte, text string) []byte {
	n := len(text)
	if n >= 240 {
		out = append(out, byte(n)|240)
		for n = (n - 240) >> 4; n >= 128; n = (n - 128) >> 7 {
			out = append(out, byte(n)|128)
		}
	}
	return append(append(out, byte(n)), text...)
}
