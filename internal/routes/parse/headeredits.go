package parse

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// These limits keep the edits within a map row, and within the room that HAProxy reserves for rewriting a message.
const (
	maxEditedHeaders     = 32
	maxEditedHeaderBytes = 5000
	// maxVariableBytes is the size at which the built-in template cuts a variable, so that its length takes one byte.
	maxVariableBytes = 239
)

// editedHeader has a lower-case name. A header with an empty value is never added.
type editedHeader struct{ name, value string }

type headerList []editedHeader

// headerEdits are changes to the headers of a route, in the order in which they are applied.
type headerEdits struct {
	// request replaces headers of the request.
	request headerList
	// hidden removes response headers that the application sent. replaced overwrites response headers, whether the
	// application or an annotation set them.
	hidden, replaced headerList
	// added and addedOnSuccess add response headers, and keep existing ones of the same name.
	added, addedOnSuccess headerList
	// passesAuthorization keeps the header that basic authentication would remove.
	passesAuthorization bool
}

// result validates the edits and converts them to the model. It returns nil if nothing changes. static has the values
// of the variables that are the same for all requests.
func (e *headerEdits) result(static map[string]string) (*model.Headers, error) {
	switch count := len(slices.Concat(e.request, e.hidden, e.replaced, e.added, e.addedOnSuccess)); {
	case count == 0 && !e.passesAuthorization:
		return nil, nil
	case count > maxEditedHeaders:
		return nil, fmt.Errorf("the snippets change more than %d headers; set some of them in the application", maxEditedHeaders)
	}

	out := &model.Headers{
		RemoveRequest:     e.request.names(),
		Hide:              e.hidden.names(),
		RemoveResponse:    e.replaced.names(),
		PassAuthorization: e.passesAuthorization,
		AddRequest:        e.request.lastOfEachName().expand(static),
		AddResponse:       slices.Concat(e.replaced.lastOfEachName(), e.added).expand(static),
		AddOnSuccess:      e.addedOnSuccess.expand(static),
	}

	if err := validateAddedHeaders(slices.Concat(out.AddRequest, out.AddResponse, out.AddOnSuccess)); err != nil {
		return nil, err
	}
	return out, nil
}

func (l headerList) names() (out []string) {
	for _, h := range l {
		out = append(out, h.name)
	}
	return out
}

func (l headerList) lastOfEachName() (out headerList) {
	for _, h := range l {
		out = append(slices.DeleteFunc(out, func(earlier editedHeader) bool { return earlier.name == h.name }), h)
	}
	return out
}

// perRequestVariables maps nginx variables to their names in the built-in template.
var perRequestVariables = map[string]string{
	"req_id": "id", "request_id": "id", "remote_addr": "client", "host": "host", "http_host": "authority", "best_http_host": "authority",
	"scheme": "scheme", "pass_access_scheme": "scheme", "request_method": "method", "http_origin": "origin",
}

var nginxVariable = regexp.MustCompile(`\$(\{\w+\}|\w*)`)

// expand replaces the static variables in each value, and drops empty headers. A value that is exactly one of
// perRequestVariables, such as "$host", becomes a Header.Variable. Any other variable stays in the text.
func (l headerList) expand(static map[string]string) (out []model.Header) {
	for _, h := range l {
		value := expandStatic(h.value, static)
		variable := perRequestVariables[strings.Trim(value, "${}")]
		isSingleVariable := variable != "" && nginxVariable.FindString(value) == value
		if isSingleVariable {
			out = append(out, model.Header{Name: h.name, Variable: variable})
		} else if value != "" {
			out = append(out, model.Header{Name: h.name, Value: value})
		}
	}

	return out
}

func expandStatic(value string, static map[string]string) string {
	return nginxVariable.ReplaceAllStringFunc(value, func(variable string) string {
		if text, ok := static[strings.Trim(variable, "${}")]; ok {
			return text
		}
		return variable
	})
}

func validateAddedHeaders(headers []model.Header) error {
	for _, h := range headers {
		if strings.Contains(h.Value, "$") || !printableASCII.MatchString(h.Value) {
			return withValue(h.Name, errors.New("a snippet uses an unsupported variable, or combines a variable of the request with other text; set that header in the application"))
		}
	}

	if addedBytes(headers) > maxEditedHeaderBytes {
		return fmt.Errorf("the snippets add more than %d bytes of headers; set some of them in the application", maxEditedHeaderBytes)
	}
	return nil
}

func addedBytes(headers []model.Header) (size int) {
	for _, h := range headers {
		// A header without a Value comes from a variable of the request, so assume the largest size.
		size += len(h.Name) + len(": ") + cmp.Or(len(h.Value), maxVariableBytes)
	}
	return size
}
